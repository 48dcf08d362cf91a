//! The moments of a run as the source of a night. Each moment that is tried needs a verdict.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use maud::html;
use platform::output;
use quick_junit::Report;
use record::{EVENT, FaultRecord};
use report::{disk_losses, files, recorded_run, words};
use sealed::triggers::Trigger;

use super::{Crashed, Search};
use crate::executor::folder::{INDEX, JUNIT};
use crate::executor::jobs::{EndedJob, Job};
use crate::failure::FaultEffects;
use crate::night::bug_report;
use crate::night::driver::Source;
use crate::night::green::Standing;
use crate::night::judge::{Judge, Purpose};
use crate::night::triage::Triage;
use crate::render::page::page;
use crate::run::process::command_line::{quoted, with_arguments};

pub(super) struct Moments<'a> {
    search: &'a Search,
    judge: Judge,
    all: &'a [Trigger],
    waiting: std::slice::Iter<'a, Trigger>,
    /// The names of the jobs that have not ended.
    running: BTreeSet<String>,
    deadline: Instant,
    longest: Duration,
    /// The lines about each moment that has failed.
    failed: Vec<String>,
    failed_max: usize,
    /// The scenario of a moment could not be written.
    error: Option<io::Error>,
}

impl Source for Moments<'_> {
    fn judge(&mut self) -> &mut Judge {
        &mut self.judge
    }

    fn next(&mut self, _: &mut Triage) -> Vec<Job> {
        if self.error.is_some()
            || self.failed.len() >= self.failed_max
            || Instant::now() + self.longest > self.deadline
        {
            return Vec::new();
        }
        let job = self.waiting.next().map(|moment| self.search.job(moment, None));
        let job = job.and_then(|job| job.map_err(|error| self.error = Some(error)).ok());
        self.running.extend(job.iter().map(|job| job.name.clone()));
        Vec::from_iter(job)
    }

    fn discards(&mut self, EndedJob { job, .. }: &EndedJob) -> bool {
        self.failed.len() >= self.failed_max && self.running.contains(&job.name)
    }

    fn purpose(&self, ended: &EndedJob) -> Purpose {
        let is_crash = |fault: &FaultRecord| {
            fault.parameters[EVENT] == ended.job.name && fault.installed_time.is_some()
        };
        match self.running.contains(&ended.job.name) {
            // The crash may prevent the run's own faults.
            true if faults(ended).iter().any(is_crash) => Purpose::Case(FaultEffects::Optional),
            true => Purpose::Case(FaultEffects::Required),
            false => Purpose::FollowUp,
        }
    }

    fn learn(&mut self, ended: &EndedJob, standing: Option<&Standing>) -> anyhow::Result<bool> {
        let EndedJob { job: Job { name, spec, .. }, run, evidence, .. } = ended;
        let Some(standing) = standing else { return Ok(false) };
        self.running.remove(name);
        self.longest = self.longest.max(run.took);
        let is_accepted = *standing != Standing::Failed && !evidence.failures.is_empty();
        let remark = if is_accepted { ", accepted" } else { "" };
        output::note(&format!("{}: {name}: {evidence}{remark}", self.judge.runs));
        if *standing == Standing::Failed {
            let model =
                disk_losses::model_of(&faults(ended)).map(|model| format!("\n  it {model}"));
            let scenario = quoted(spec.scenario.clone().unwrap_or_default().as_os_str());
            let command = with_arguments(&[format!("--scenario {scenario}")]);
            self.failed.push(format!(
                "\n{} of {name}: {evidence}{}\n  {command}\n",
                self.search.fault,
                model.unwrap_or_default()
            ));
        } else if *standing == Standing::Valid && !is_accepted {
            run.remove();
        }
        Ok(!is_accepted)
    }

    fn save(&mut self) -> anyhow::Result<()> {
        bug_report::write_all(&self.search.folder, &mut self.judge, &|_| Vec::new())
    }
}

impl<'a> Moments<'a> {
    pub(super) fn new(
        search: &'a Search,
        judge: Judge,
        all: &'a [Trigger],
        deadline: Instant,
        failed_max: u32,
    ) -> Moments<'a> {
        Moments {
            search,
            judge,
            all,
            waiting: all.iter(),
            running: BTreeSet::new(),
            deadline,
            longest: Duration::ZERO,
            failed: Vec::new(),
            failed_max: failed_max as usize,
            error: None,
        }
    }

    /// Writes the views of the conclusion.
    pub(super) fn publish(mut self, is_finished: bool, took: Duration) -> anyhow::Result<Crashed> {
        self.error.map_or(Ok(()), Err)?;
        let folder = &self.search.folder;
        self.judge.compare("this run", std::iter::empty());
        let conclusion = self.judge.conclude(is_finished, None).without_code_3();
        let Judge { runs, valid, unknown, failed, .. } = self.judge;
        let [runs, all, valid, undecided] =
            [runs, self.all.len() as u64, valid, unknown + failed].map(words::count);
        let tried =
            format!("{runs} of {all} moments in {}", words::duration(took.as_nanos() as u64));
        let totals = format!("Tried {tried}: {valid} valid, {undecided} undecided.");
        let title = format!("Crash points: {}", conclusion.word());
        conclusion.markdown(&title, &totals, "".as_ref()).publish(folder)?;
        let top = conclusion.page_top(conclusion.word(), "crash points", html! { p { (totals) } });
        files::write_atomically(&folder.join(INDEX), page(&title, top, "Breakwater").as_bytes())?;

        let mut report = Report::new("crash-points");
        report.add_test_suite(conclusion.search_tests(self.search.fault, &self.judge));
        files::write_atomically(
            &folder.join(JUNIT),
            ::report::junit::serialize(report)?.as_bytes(),
        )?;

        let summary = format!(
            "tried     {tried}\nvalid     {valid}\nundecided {undecided}\n{}index       {}\n{}",
            conclusion.terminal(folder),
            folder.join(INDEX).display(),
            self.failed.concat()
        );
        Ok(Crashed { tally: conclusion.tally(), summary })
    }
}

fn faults(ended: &EndedJob) -> Vec<FaultRecord> {
    ended.run.folder.iter().flat_map(|run| recorded_run::faults(run)).flatten().collect()
}
