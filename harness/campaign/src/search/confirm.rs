//! The search of `confirm`: alternates between the finding's scenario with new seeds, and runs that are generated from
//! the finding's workloads and kinds of fault.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nemesis::FaultClass;
use platform::output;
use record::FaultOutcome;
use report::checklist::{CONTROL, waiver};
use report::exit_code::Exit;
use runner::failure::FaultsAndSettings;
use runner::failure::{InconclusiveKind, is_limit};
use runner::run::RunSpec;
use runner::run::phases::control::Observed;
use runner::run::prepare::subject::Subject;
use runner::run::spec::observation;
use runner::scenario::{Identity, Step};

use super::corpus::Corpus;
use super::places::Places;
use super::plan::{Common, Plan};
use super::space::Space;
use super::strategy::Search;
use crate::evaluation::controls::{has_passed, title};
use crate::executor::child_runs::ChildRuns;
use crate::executor::controls::{self, Control, faults_of};
use crate::executor::folder::RUNS;
use crate::executor::jobs::{EndedJob, Job, JobLimits, execute, expected_duration};
use crate::executor::pool::through_scenario;
use crate::executor::programs::Programs;
use crate::explain::confirmation::{Confirmation, RunOrigin};
use crate::explain::oracle::{Oracle, OracleAnswer};
use crate::explain::seeds::ask_about_steps;

/// Time after the budget at which runs are stopped.
const GRACE: Duration = Duration::from_secs(30);

/// The inputs of `confirm`.
pub struct Question<'a> {
    /// The options of the recorded run, with the current binaries.
    pub spec: RunSpec,
    pub subject: Subject,
    pub finding: &'a Identity,
    pub oracle: Oracle,
    pub folder: &'a Path,
    pub jobs: usize,
    pub deadline: Instant,
    /// The number of passing runs that suffice, if the user has given one.
    pub runs: Option<u32>,
    /// The names of `--waive`.
    pub waived: BTreeSet<String>,
}

pub struct Confirmed {
    pub account: Confirmation,
    /// The first run with the failure, and the first run with another failure.
    pub failed_runs: Vec<FailedRun>,
}

pub struct FailedRun {
    pub answer: OracleAnswer,
    pub folder: PathBuf,
}

struct Confirmer<'a> {
    question: &'a Question<'a>,
    /// The recorded run, as a file in which its steps keep their seeds.
    scenario: RunSpec,
    next_seed: u64,
    search: Search,
    corpus: Corpus,
    result: Confirmed,
}

pub fn confirm(runs: &ChildRuns, question: &Question<'_>) -> anyhow::Result<Confirmed> {
    let Question { spec, subject, finding, folder, jobs, .. } = question;
    let programs = Programs::of(subject, spec.programs.as_deref(), spec.upgrade_to.as_deref());
    output::note(&format!("programs: digest {}", programs.digest()));
    let acted = (1..).zip(&spec.steps).filter(|(number, _)| !finding.idle_steps.contains(number));
    let kinds = Vec::from_iter(acted.map(|(_, step)| step.kind()));
    let seed = spec.seed.unwrap_or_default();
    let space = Space::around(subject, spec, &kinds)?;
    let is_about_limit = finding.failures.iter().any(|it| is_limit(&it.check));
    let account = Confirmation {
        rate: finding.rate,
        asked: question.runs,
        // A limit holds only for the faults and the cluster of its scenario.
        can_search: !space.faults(spec.world).is_empty() && !is_about_limit,
        is_exact: is_about_limit
            && spec.is_simulated()
            && spec.steps.is_empty()
            && question.runs.is_none(),
        has_untried_points: spec.steps.iter().any(Step::is_at_event),
        ..Confirmation::default()
    };
    let common = Common { subject: Some(subject.clone()), ..Common::default() };
    let confirmer = RefCell::new(Confirmer {
        question,
        scenario: through_scenario(
            &RunSpec { near: None, ..spec.clone() },
            String::new(),
            &folder.join(RUNS),
        )?,
        next_seed: seed,
        search: Search::new(Plan {
            seed,
            space,
            world: Some(spec.world),
            places: Places::Jobs(1),
            common,
            without: Vec::new(),
        }),
        corpus: Corpus::mature(),
        result: Confirmed { account, failed_runs: Vec::new() },
    });
    let limits =
        JobLimits { jobs: *jobs, deadline: Some(question.deadline), grace: Some(GRACE), reruns: 0 };
    let next = || Vec::from_iter(confirmer.borrow_mut().next());
    let done = |ended: EndedJob| {
        confirmer.borrow_mut().add(&ended);
        Ok(())
    };
    let announce = |each: Duration| {
        let left = confirmer.borrow().result.account.runs_left();
        let budget = question.deadline.saturating_duration_since(Instant::now());
        if left > 1 {
            output::note(&estimate(left, each.div_f64(*jobs as f64), budget));
        }
    };
    if !spec.is_simulated() {
        announce(expected_duration(spec));
    }
    // The recorded run comes alone, because it is the most likely to fail.
    let began = Instant::now();
    execute(runs, folder, next(), limits, Vec::new, done)?;
    if spec.is_simulated() {
        announce(began.elapsed());
    }
    execute(runs, folder, Vec::new(), limits, next, done)?;
    let mut result = confirmer.into_inner().result;
    if result.account.tally().exit() == Exit::Valid {
        run_controls(runs, question, &mut result)?;
    }
    if let Some(file) = programs.changed_code().first() {
        result.account.doubt = Some(format!("{file} changed during the runs"));
    }
    Ok(result)
}

/// Tells the user how long `left` runs will take if one ends every `interval`, and whether `budget` is too short.
fn estimate(left: u32, interval: Duration, budget: Duration) -> String {
    let time = interval.saturating_mul(left);
    let minutes = time.as_secs().div_ceil(60).max(1);
    let mut text = format!("a fix needs {left} more valid runs, which take about {minutes} min");
    if time > budget {
        text += &format!(
            "\nwarning: the budget is too short for that; pass --budget {}m, or more --jobs",
            minutes + minutes / 2 + 1
        );
    }
    text
}

/// Shows that the runs which passed could have failed. A "fix" may have moved the data out of reach of the faults.
fn run_controls(
    runs: &ChildRuns,
    question: &Question<'_>,
    result: &mut Confirmed,
) -> anyhow::Result<()> {
    let Question { spec, subject, oracle, folder, .. } = question;
    let system = &subject.adapter_file;
    if system.external.is_some() {
        return Ok(());
    }
    let spec = subject.applied_to(spec.clone());
    let tests_disks = faults_of(&spec).into_iter().any(controls::tests_disks);
    for control in controls::plan(system, std::slice::from_ref(&spec), tests_disks)? {
        if question.is_waived(CONTROL)
            || question.is_waived(&format!("{CONTROL}:{}", control.workload))
        {
            continue;
        }
        let observed = controls::with_attempts(&control, |spec| {
            let name = format!("{CONTROL}-{}-{}", spec.workload, spec.seed.unwrap_or_default());
            let Some(run) = controls::execute(runs, &spec, &folder.join(RUNS).join(name))? else {
                return Ok((Observed::NotMade { reason: "stopped".to_owned() }, true));
            };
            let (observed, answer) = (run.control_result(), oracle.classify_run(&run.evidence()));
            let has_failed = matches!(answer, OracleAnswer::Same | OracleAnswer::Other(_));
            if has_failed {
                result.account.add(RunOrigin::Scenario, &answer);
                result.failed_runs.extend(run.folder.map(|folder| FailedRun { answer, folder }));
            }
            Ok((observed, has_failed || run.interrupted))
        })?;
        let control = Control { workload: control.workload, setting: String::new(), observed };
        if !has_passed(&control) {
            let remedy = control.observed.hint().map(|it| format!("{it}; or ")).unwrap_or_default();
            result.account.doubt =
                Some(format!("{} (hint: {remedy}--waive {CONTROL})", title(&control)));
            break;
        }
    }
    Ok(())
}

impl Question<'_> {
    /// Whether the command, the finding or the adapter file waives `name`.
    fn is_waived(&self, name: &str) -> bool {
        self.waived.contains(name)
            || self.subject.applied_to(self.spec.clone()).waivers().any(|it| it == name)
    }
}

impl Confirmer<'_> {
    fn next(&mut self) -> Option<Job> {
        if self.result.account.start()? == RunOrigin::Scenario {
            let seed = self.next_seed;
            self.next_seed = seed.wrapping_add(1);
            let name = format!("scenario-{seed}");
            return Some(Job {
                is_short: self.scenario.is_simulated(),
                ..Job::new(&name, self.scenario.clone(), seed, name.clone())
            });
        }
        let job = self.search.next(&mut self.corpus, self.question.spec.world, Duration::MAX);
        // The load and the settings stay as they were recorded.
        let drawn = &job.spec;
        let recorded = RunSpec {
            near: None,
            observe: drawn.observe.clone(),
            episode_gap: drawn.episode_gap,
            ..self.question.spec.clone()
        };
        let spec = recorded
            .seed(job.seed)
            .nodes(drawn.nodes)
            .steps(drawn.steps.clone())
            .episodes(drawn.episodes)
            .await_recovery(drawn.await_recovery)
            .ending(drawn.ending);
        let spec = spec
            .faults(&drawn.faults)
            .fault_order(drawn.program)
            .faults_at_once(drawn.faults_at_once);
        Some(Job { spec: spec.time_limit(drawn.time_limit, drawn.interval), ..job })
    }

    fn add(&mut self, EndedJob { run, record, evidence, .. }: &EndedJob) {
        let Question { oracle, finding, spec, .. } = self.question;
        let started = self.search.record_job_end(&record.case);
        let source = if started.is_some() { RunOrigin::Search } else { RunOrigin::Scenario };
        let known =
            finding.needs.as_ref().or(finding.had.as_ref()).map(|needs| needs.faults.clone());
        let needed = known.unwrap_or_else(|| spec.steps.iter().filter_map(Step::class).collect());
        // An optional fault of an episode leaves its run valid even if it had no effect.
        let faults = run.recorded.iter().flat_map(|recorded| &recorded.faults);
        let confirmed = faults.filter(|fault| fault.outcome == FaultOutcome::Installed);
        let had = FaultsAndSettings {
            faults: confirmed.filter_map(|fault| FaultClass::of(&fault.kind)).collect(),
            ..FaultsAndSettings::default()
        };
        let answer = match oracle.classify_run(evidence) {
            _ if source == RunOrigin::Scenario => ask_about_steps(oracle, run, &finding.idle_steps),
            OracleAnswer::Passed if !had.meet_faults(&needed) => OracleAnswer::NotReached(
                "a fault of the original finding did not take effect in this run".to_owned(),
            ),
            answer => answer,
        };
        // A cluster that is slow to start says nothing about the finding, but has failed.
        let answer = match (answer, oracle.accepted.unaccepted_failures(evidence).first()) {
            (OracleAnswer::NotReached(_), Some(other)) => OracleAnswer::Other(other.to_string()),
            (answer, _) => answer,
        };
        let undecided = evidence.inconclusive.iter().find(|it| {
            it.kind == InconclusiveKind::Undecided && !self.question.is_waived(waiver(&it.check))
        });
        if let Some(it) = undecided.filter(|_| !run.interrupted) {
            let doubt = format!("a run could not be decided ({}: {})", it.check, it.reason);
            self.result.account.doubt.get_or_insert(doubt);
        }
        if let Some((started, recorded)) = started.zip(run.recorded.as_ref())
            && let Ok(read) = recorded.recorded()
        {
            self.corpus.learn_switches(
                &started,
                read,
                &self.search.plan.space,
                &[],
                Vec::new(),
                false,
            );
            let observed = observation::observed(recorded.folder()).ok();
            self.corpus.learn_faults(
                &started,
                read,
                observed.as_ref(),
                &self.search.plan.space,
                false,
            );
            let has_tried_all =
                self.corpus.survey.is_complete && self.corpus.sites.have_all_been_tried();
            self.result.account.has_untried_points &= !has_tried_all;
        }
        let kind = if source == RunOrigin::Search { "search" } else { "scenario" };
        output::note(&format!("{kind}, seed {}: {answer}", record.seed));
        let account = &mut self.result.account;
        let is_first = answer == OracleAnswer::Same && !account.is_seen
            || matches!(answer, OracleAnswer::Other(_)) && !account.has_other_failure;
        account.add(source, &answer);
        match run.folder.clone().filter(|_| is_first) {
            Some(folder) => self.result.failed_runs.push(FailedRun { answer, folder }),
            None => run.remove(),
        }
    }
}

#[cfg(test)]
mod tests {
    use runner::scenario::Rate;

    use super::*;

    #[test]
    fn the_estimate_counts_the_runs_that_a_fix_needs() {
        assert_eq!(Confirmation::default().runs_left(), 90);
        let rate = Some(Rate { failed: 5, runs: 5 });
        assert!(Confirmation { rate, ..Confirmation::default() }.runs_left() < 10);
        assert_eq!(Confirmation { is_seen: true, ..Confirmation::default() }.runs_left(), 0);
        let hour = Duration::from_hours(1);
        assert!(estimate(90, Duration::from_secs(2), hour).ends_with("take about 3 min"));
        assert!(estimate(90, Duration::from_secs(80), hour).contains("--budget 181m"));
    }
}
