//! Crashes a simulated run at every moment that matters for durability,
//! one at a time, and reports those that lose data.
//!
//! ```text
//! RUN/scenario.toml ── without a crash ──> the events of each node
//!                   ── with one more step, at one of them ──> a finding, or nothing
//! ```
//!
//! All these runs are the same up to their crash, so each moment means the same in all of them.

mod moments;
mod source;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::{Args, ValueEnum};
use nemesis::spec::FaultSpec;
use platform::output;
use record::program;
use report::exit_code::{Exit, Tally};
use report::words;
use runner::failure::FaultEffects;
use runner::run::RunSpec;
use runner::run::prepare::refusals;
use runner::run::prepare::subject::Subject;
use runner::run::process::relative_paths;
use runner::run::records::own_files;
use runner::run::spec::observation;
use runner::run::spec::observation::Observation;
use runner::scenario::{Step, StepSeed};
use runner::usage::{BadUsage, duration};
use tracer::events::{Event, Kind};
use tracer::triggers::{Scope, Trigger};
use workloads::plural::format_count;

use self::moments::{Moment, Phase};
use self::source::Moments;
use crate::acceptance::{Accepted, AcceptedFile, EntryReport};
use crate::evaluation::{Campaign, RunStatus, Waivers, current_commit};
use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::{FolderLock, RUNS};
use crate::executor::jobs::{Job, JobLimits};
use crate::executor::machine::Machine;
use crate::executor::pool::{Pool, Request, through_scenario};
use crate::explain::rerun::{self, Rerun, RerunOptions};
use crate::grouping::Occurrence;
use crate::outcome::{RunOutcome, RunPurpose};
use crate::scheduling::{ControlGroup, Driver, FinishedRun, RequiredFaults, RunPlan, read_outcome};

/// The time from which the events of the load are counted. The nodes are already serving, and no client has sent a request yet.
const START: Duration = Duration::from_millis(1);
/// Maximum time until a crash is healed. That time is also limited to a quarter of the run.
const LENGTH_MAX: Duration = Duration::from_secs(3);
/// An event count that no run reaches.
const NEVER: u64 = u64::MAX;

/// Options of `crash-points`.
#[derive(Debug, Args)]
pub struct CrashPointsSpec {
    /// The folder of a short, valid simulated run; its own faults are kept
    pub run: PathBuf,
    /// The kind of crash
    #[arg(long, value_enum, default_value_t = CrashKind::PowerLoss)]
    pub crash: CrashKind,
    /// The nodes that crash
    #[arg(long = "scope", value_name = "SCOPE", value_enum, default_value_t = Crashing::All)]
    pub scope: Crashing,
    /// Time limit; the crash points that are tried first are spread over the run
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Stop after this many crash points have failed
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub findings: u32,
    /// The way in which its runs are made.
    #[command(flatten)]
    pub rerun: RerunOptions,
    #[command(flatten)]
    pub accepted: AcceptedFile,
    #[command(flatten)]
    pub waivers: Waivers,
}

/// A kind of crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum CrashKind {
    /// Killed, and everything that was not synced is lost or torn.
    PowerLoss,
    /// Killed.
    Kill,
    /// Cut off from the other nodes.
    Cut,
}

impl CrashKind {
    fn fault(self) -> &'static str {
        match self {
            CrashKind::PowerLoss => "power-loss",
            CrashKind::Kill => "kill",
            CrashKind::Cut => "partition",
        }
    }
}

/// The nodes that crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Crashing {
    /// All of them.
    All,
    /// The node on which the event happened.
    One,
}

/// The inputs that all runs of a search share.
struct Search {
    spec: RunSpec,
    fault: &'static str,
    length: Duration,
    /// The time of the last crash point. The rest of the run lets the nodes serve again, and show what they lost.
    end: Duration,
    /// Whether the first start of the nodes has crash points too.
    crashes_first_start: bool,
    folder: PathBuf,
}

/// The name of the folder of the run with a crash at this moment.
fn slot(moment: &Moment) -> String {
    match moment.to_string().split_once(", ") {
        Some((_, event)) if moment.trigger.number != NEVER => {
            event.replace(',', "").replace(' ', "-")
        }
        _ => "without".to_owned(),
    }
}

impl Search {
    /// Writes the scenario with a crash at this moment, in a folder such as `after-answer-17-of-n2`.
    fn job(&self, moment: &Moment, observe: Option<Observation>) -> io::Result<Job> {
        let slot = slot(moment);
        let mut spec = self.spec.clone().step(Step {
            at: match moment.phase {
                Phase::FirstStart => Duration::ZERO,
                Phase::Load => START,
            },
            length: self.length,
            fault: FaultSpec::named(self.fault, Some(&moment.trigger.to_string()))
                .map_err(io::Error::other)?,
            // Each moment tears writes in its own way.
            seed: Some(StepSeed(moment.trigger.number)),
        });
        spec.observe = observe;
        let about = format!("A {} at an exact crash point: {moment}.", self.fault);
        let written = through_scenario(&spec, about, &self.folder.join(RUNS).join(&slot))?;
        Ok(Job {
            keeps_order: true,
            ..Job::new(&moment.to_string(), written, spec.seed.unwrap_or_default(), slot)
        })
    }

    /// All crash points of the run. `None` if the run is inconclusive even without a crash.
    fn moments(
        &self,
        runs: &ChildRuns,
        args: &CrashPointsSpec,
        accepted: &Accepted,
        driver: &mut Driver<'_>,
    ) -> anyhow::Result<Vec<Moment>> {
        let mut events = Vec::new();
        for kind in [Kind::Sync, Kind::Answer] {
            let Some(of_sort) = self.events(runs, accepted, driver, kind, Phase::Load)? else {
                return Ok(Vec::new());
            };
            events.extend(of_sort);
        }
        let mut early = Vec::new();
        if self.crashes_first_start {
            let Some(found) = self.events(runs, accepted, driver, Kind::Sync, Phase::FirstStart)?
            else {
                return Ok(Vec::new());
            };
            early = found;
        }
        let scope = if args.scope == Crashing::All { Scope::All } else { Scope::One };
        let [of_load, of_first_start] =
            [&events, &early].map(|it| moments::all(it, scope, args.crash));
        let moments = moments::merged(of_load, of_first_start);
        events.extend(early);
        let count =
            |fits: fn(Kind) -> bool| events.iter().filter(|event| fits(event.kind)).count() as u64;
        output::note(&format!(
            "{}, {}, {} and {} in the run: {} crash points",
            format_count(count(|kind| kind == Kind::Sync), "sync"),
            format_count(
                count(|kind| kind.is_of_file() && kind != Kind::Sync),
                "other file operation"
            ),
            format_count(count(|kind| kind == Kind::Message), "message"),
            format_count(count(|kind| kind == Kind::Answer), "answer"),
            words::count(moments.len() as u64)
        ));
        Ok(moments)
    }

    /// Records the file events or the socket events of a phase, depending on `kind`, with a trigger that never fires.
    /// They need separate runs, because waiting for socket writes changes the order of threads. `None` if the run is
    /// inconclusive.
    fn events(
        &self,
        runs: &ChildRuns,
        accepted: &Accepted,
        driver: &mut Driver<'_>,
        kind: Kind,
        phase: Phase,
    ) -> anyhow::Result<Option<Vec<Event>>> {
        let mut never = Trigger::after(kind);
        never.number = NEVER;
        let observation = Observation { functions_from: Some(NEVER), ..Observation::default() };
        let Job { spec, slot, .. } =
            self.job(&Moment { phase, trigger: never }, Some(observation))?;
        let request = Request::new(spec.clone(), &self.folder.join(RUNS).join(slot));
        let Some(run) = Pool::new(runs, 1).one((), request).context("cannot start a run")? else {
            return Ok(None);
        };
        ensure!(!matches!(run.exit, Exit::BadUsage | Exit::HarnessFailure), run.no_results_error());
        let evidence = run.evidence_of_history(FaultEffects::Optional);
        let plan = RunPlan {
            purpose: RunPurpose::Preflight,
            required_faults: RequiredFaults::None,
            ..RunPlan::default()
        };
        let finished = FinishedRun {
            spec: &spec,
            child: &run,
            evidence: &evidence,
            error: "",
            was_cut_short: false,
        };
        // The files of this run are deleted below.
        let outcome = RunOutcome { folder: None, ..read_outcome(&self.folder, plan, &finished) };
        match RunStatus::of_run(&evidence, &Occurrence::all_of(&outcome.clone().into(), accepted)) {
            // The run shows which refused system calls the system tolerates.
            RunStatus::Valid => driver.record(vec![outcome]),
            RunStatus::Failed => bail!(BadUsage(format!(
                "the run is {evidence} without a crash\nhint: `{} shrink` reduces a run that already fails",
                program::command()
            ))),
            _ => {
                relative_paths::print(&format!(
                    "no crash point was tried: the run is {evidence} without a crash\n"
                ));
                return Ok(None);
            }
        }
        let mut events = observation::observed(run.with_results()?.folder())?.events;
        run.remove();
        let times = match phase {
            Phase::FirstStart => i64::MIN..0,
            Phase::Load => START.as_nanos() as i64..self.end.as_nanos() as i64,
        };
        events.retain(|event| {
            times.contains(&event.time) && event.kind.is_of_socket() == kind.is_of_socket()
        });
        Ok(Some(events))
    }
}

/// The result of a search.
pub struct Crashed {
    pub tally: Tally,
    /// The lines for the terminal.
    pub summary: String,
}

/// Executes the run once for each crash point, with a crash at that point.
pub fn crash_points(runs: &ChildRuns, args: &CrashPointsSpec) -> anyhow::Result<Crashed> {
    let began = Instant::now();
    let Rerun { info, mut spec, jobs, subject } = args.rerun.open(&args.run)?;
    refusals::check_run(&args.run, &info)?;
    if args.crash == CrashKind::PowerLoss {
        spec.disk_model.get_or_insert_default();
    }
    let folder = std::path::absolute(&args.run)?.join("crash-points");
    let _lock = FolderLock::create(&folder)?;
    // The adapter file may have moved since the run.
    let adapter = rerun::read_original_spec(&args.run)?.adapter.clone();
    let subject =
        subject.map_or_else(|| Subject::resolve(&spec.system, adapter.as_deref(), &folder), Ok)?;
    let accepted = args
        .accepted
        .or_beside(subject.adapter.as_deref())
        .read()?
        .and_documented(&subject.adapter_file)?;
    let mut campaign = Campaign { accepted: accepted.clone(), ..Campaign::default() };
    campaign.history.commits.extend(current_commit());
    let reports = accepted
        .entries
        .iter()
        .map(|it| EntryReport::new(it, it.mismatch_reason(subject.name(), &BTreeMap::new())));
    campaign.journal.entry_reports.extend(reports);
    campaign.request.expected.expect_system(&subject.adapter_file);
    let untested = &mut campaign.request.untested;
    untested.waived.extend(args.waivers.names());
    let can_run = untested.check_run(&Machine::probe(Some(&folder))?, &spec, &subject.adapter_file);
    // The crash point is the trigger of a finding, so the driver gets no experiments.
    let mut driver = Driver::new(runs, &folder, campaign, |_| {})?;
    // `prune` must find this folder in the record of the run.
    own_files::create(&folder, &[])?;
    driver.jobs = jobs;
    let length = (spec.time_limit / 4).min(LENGTH_MAX);
    let end = spec.time_limit - length * 3 / 2;
    let crashes_first_start = subject.adapter_file.survives_crash_in_first_start();
    let search =
        Search { spec, fault: args.crash.fault(), length, end, crashes_first_start, folder };
    let moments =
        if can_run { search.moments(runs, args, &accepted, &mut driver)? } else { Vec::new() };
    let mut source = Moments::new(&search, &moments, began + args.budget, args.findings);

    driver.check_abandoned_runs(&mut source)?;
    driver.run(&mut source, JobLimits { jobs, ..JobLimits::ONE_AT_A_TIME })?;
    let evaluation = driver.evaluation();
    if evaluation.counts.valid > 0 && evaluation.failing_findings().next().is_none() {
        let specs = vec![subject.applied_to(search.spec.clone())];
        let tests_disks = args.crash == CrashKind::PowerLoss;
        driver.run_controls(&[ControlGroup {
            system: &subject.adapter_file,
            setting: String::new(),
            specs,
            tests_disks,
        }])?;
    }
    driver.explain(&mut source, Duration::ZERO, Duration::ZERO)?;
    let crashed = source.publish(driver.finish(), !runs.is_stopped(), began.elapsed())?;
    // This command has no stored journal, so its runs count as abandoned until it has finished.
    if !runs.is_stopped() {
        Driver::dismiss_all_runs(&search.folder)?;
    }
    Ok(crashed)
}
