//! Crashes a sealed run at every moment that matters for durability,
//! one at a time, and reports those that lose data.
//!
//! ```text
//! RUN/scenario.toml ── without a crash ──> the events of each node
//!                   ── with one more step, at one of them ──> a finding, or nothing
//! ```
//!
//! All these runs are the same up to their crash, so each moment means the same in all of them.

mod moments;

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use nix::sys::signal::Signal;

use platform::output;
use record::{EVENT, program};
use report::exit_code::{Exit, Tally};
use report::{disk_losses, recorded_run, words};
use sealed::events::{Event, Kind};
use sealed::triggers::{Scope, Trigger};
use workloads::plural::counted;

use super::rerun::{Rerun, RerunOptions};
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::folder::FolderLock;
use crate::campaign::outcome::{Faults, Outcome};
use crate::campaign::pool::{ChildRun, NotMade, Pool, Request};
use crate::run::RunSpec;
use crate::run::process::{command_line, relative_paths};
use crate::run::sealed_world::{self, Observation};
use crate::scenario::{self, Step, StepSeed};
use crate::usage::{BadUsage, duration};

/// Start of the count. The nodes serve already, and no client has asked for anything.
const START: Duration = Duration::from_millis(1);
/// Longest time until a crash is healed, and at most a quarter of the run.
const LENGTH_MAX: Duration = Duration::from_secs(3);
/// A number that no event reaches.
const NEVER: u64 = u64::MAX;

/// Options of `crash-points`.
#[derive(Debug, Args)]
pub(crate) struct CrashPointsSpec {
    /// The folder of a short run in a sealed world; it must be valid, and keeps its own faults
    pub(crate) run: PathBuf,
    /// The crash
    #[arg(long, value_enum, default_value_t = CrashKind::PowerLoss)]
    pub(crate) crash: CrashKind,
    /// The nodes that crash
    #[arg(long = "scope", alias = "nodes", value_name = "SCOPE", value_enum, default_value_t = Crashing::All)]
    pub(crate) scope: Crashing,
    /// Time limit; the moments that are tried first are spread over the run
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub(crate) budget: Duration,
    /// Number of findings after which the search ends
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) findings: u32,
    /// The way in which its runs are made.
    #[command(flatten)]
    pub(crate) rerun: RerunOptions,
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
    /// The one of the event.
    One,
}

/// A crash after which the run was not valid.
struct Finding {
    moment: Trigger,
    why: String,
    scenario: PathBuf,
}

/// The moments that were tried, by the outcome of their runs.
#[derive(Default)]
struct Tried {
    valid: u64,
    findings: Vec<Finding>,
    undecided: u64,
    is_stopped: bool,
}

impl Tried {
    fn count(&self) -> u64 {
        self.valid + self.findings.len() as u64 + self.undecided
    }

    /// The budget may leave moments out, but none may be undecided.
    fn tally(&self) -> Tally {
        let mut tally = Tally::default();
        tally.add_many(Exit::Valid, self.valid);
        tally.add_many(Exit::Invalid, self.findings.len() as u64);
        tally.add_many(Exit::Unknown, self.undecided);
        if self.is_stopped {
            tally.stop();
        }
        tally
    }
}

/// The inputs that all runs of a search share.
struct Search {
    spec: RunSpec,
    fault: &'static str,
    length: Duration,
    /// The time of the last moment. After it the nodes serve again, and show what they have lost.
    end: Duration,
    folder: PathBuf,
}

impl Search {
    /// The folder for the run with a crash at this moment, such as `after-answer-17-of-n2`.
    fn out(&self, moment: &Trigger) -> PathBuf {
        self.folder.join(match moment.to_string().split_once(", ") {
            Some((_, event)) if moment.number != NEVER => event.replace(',', "").replace(' ', "-"),
            _ => "without".to_owned(),
        })
    }

    /// Writes the scenario with a crash at this moment.
    fn request(&self, moment: &Trigger, observe: Option<Observation>) -> io::Result<Request> {
        let mut spec = self.spec.clone().step(Step {
            at: START,
            length: self.length,
            fault: self.fault.to_owned(),
            variant: Some(moment.to_string()),
            // Each moment tears writes in its own way.
            seed: Some(StepSeed(moment.number)),
        });
        spec.observe = observe;
        let about = format!("A {} at an exact moment: {moment}.", self.fault);
        Request::with_scenario(&spec, about, &self.out(moment))
    }

    /// Makes the run with a step that waits for this kind of event in vain, and returns the events
    /// of its sort. A wait for writes to sockets changes the order of threads, so files and sockets
    /// need a run each. None if it is undecided.
    fn events(&self, pool: &mut Pool<Trigger>, kind: Kind) -> anyhow::Result<Option<Vec<Event>>> {
        let mut never = Trigger::after(kind);
        never.number = NEVER;
        let request = self.request(
            &never,
            Some(Observation { functions_from: Some(NEVER), ..Observation::default() }),
        )?;
        let Some(run) = pool.one(never, request).context("make a run")? else { return Ok(None) };
        check(&run)?;
        let outcome = run.outcome(Faults::Optional);
        match outcome {
            Outcome::Valid => {}
            Outcome::Undecided(_) => {
                relative_paths::print(&format!(
                    "no moment was tried: the run is {outcome} without a crash\n"
                ));
                return Ok(None);
            }
            Outcome::Invalid(_) | Outcome::NotRecovered => {
                bail!(BadUsage(format!(
                    "the run is {outcome} without a crash\nhint: `{} shrink` for such runs",
                    program::command()
                )));
            }
        }
        let mut events =
            sealed_world::observed(run.folder.as_ref().context("the run left no folder")?)?.events;
        run.remove();
        let times = START.as_nanos() as i64..self.end.as_nanos() as i64;
        events.retain(|event| {
            times.contains(&event.time) && event.kind.is_of_socket() == kind.is_of_socket()
        });
        Ok(Some(events))
    }
}

/// Fails if the harness could not make the run.
fn check(run: &ChildRun) -> Result<(), NotMade> {
    if matches!(run.exit, Exit::BadUsage | Exit::HarnessFailure) {
        Err(run.not_made())
    } else {
        Ok(())
    }
}

/// The outcome of the run with a crash at this moment. The crash may prevent the run's own faults.
fn outcome(moment: &Trigger, run: &ChildRun) -> Outcome {
    let faults = run.folder.as_ref().and_then(|folder| recorded_run::faults(folder).ok());
    let has_crashed = faults.iter().flatten().any(|fault| {
        fault.parameters[EVENT] == moment.to_string() && fault.installed_time.is_some()
    });
    run.outcome(if has_crashed { Faults::Optional } else { Faults::Required })
}

/// The result of a search.
pub(crate) struct Crashed {
    pub(crate) tally: Tally,
    /// The lines for the terminal.
    pub(crate) summary: String,
}

/// Tries the moments of a run.
pub(crate) fn crash_points(runs: &ChildRuns, args: &CrashPointsSpec) -> anyhow::Result<Crashed> {
    let began = Instant::now();
    let Rerun { info, mut spec, jobs, .. } = args.rerun.open(&args.run)?;
    sealed_world::check_run(&args.run, &info)?;
    if args.crash == CrashKind::PowerLoss {
        spec.disk_model.get_or_insert_default();
    }
    let folder = std::path::absolute(&args.run)?.join("crash-points");
    let _lock = FolderLock::create(&folder)?;
    let mut pool = Pool::new(runs, jobs);
    let length = (spec.time_limit / 4).min(LENGTH_MAX);
    let end = spec.time_limit - length * 3 / 2;
    let search = Search { spec, fault: args.crash.fault(), length, end, folder };
    let mut events = Vec::new();
    for kind in [Kind::Sync, Kind::Answer] {
        let Some(of_sort) = search.events(&mut pool, kind)? else {
            return Ok(Crashed { tally: Tally::planned(1), summary: String::new() });
        };
        events.extend(of_sort);
    }
    let scope = if args.scope == Crashing::All { Scope::All } else { Scope::One };
    let moments = moments::all(&events, scope, args.crash);
    let count =
        |fits: fn(Kind) -> bool| events.iter().filter(|event| fits(event.kind)).count() as u64;
    output::note(&format!(
        "{}, {}, {} and {} in the run: {} moments",
        counted(count(|kind| kind == Kind::Sync), "sync"),
        counted(count(|kind| kind.is_of_file() && kind != Kind::Sync), "other file operation"),
        counted(count(|kind| kind == Kind::Message), "message"),
        counted(count(|kind| kind == Kind::Answer), "answer"),
        words::count(moments.len() as u64)
    ));
    let mut tried = Tried::default();
    let mut longest = Duration::ZERO;
    let mut waiting = moments.iter();
    while tried.findings.len() < args.findings as usize {
        let request = || match waiting.next() {
            Some(moment) if began.elapsed() + longest <= args.budget => {
                Ok(Some((moment.clone(), search.request(moment, None)?)))
            }
            Some(_) | None => Ok(None),
        };
        let Some((moment, run)) = pool.next_in_order(request).context("make a run")? else { break };
        if run.interrupted && run.exit != Exit::Invalid {
            break;
        }
        check(&run)?;
        longest = longest.max(run.took);
        let outcome = outcome(&moment, &run);
        output::note(&format!("{}: {moment}: {outcome}", tried.count() + 1));
        match outcome {
            Outcome::Valid => {
                tried.valid += 1;
                run.remove();
            }
            Outcome::Undecided(_) => tried.undecided += 1,
            Outcome::Invalid(_) | Outcome::NotRecovered => {
                let scenario = search.out(&moment).join(scenario::FILE);
                tried.findings.push(Finding { moment, why: why(&outcome, &run), scenario });
            }
        }
    }
    pool.cancel(Signal::SIGKILL)?;
    tried.is_stopped = runs.is_stopped();
    Ok(Crashed {
        summary: told(args, &tried, moments.len() as u64, began.elapsed()),
        tally: tried.tally(),
    })
}

/// The outcome of a run with a finding, and the disk model that it needs.
fn why(outcome: &Outcome, run: &ChildRun) -> String {
    let faults = run.folder.as_ref().and_then(|folder| recorded_run::faults(folder).ok());
    match disk_losses::model_of(&faults.unwrap_or_default()) {
        Some(model) => format!("{outcome}\n  it {model}"),
        None => outcome.to_string(),
    }
}

fn told(args: &CrashPointsSpec, tried: &Tried, all: u64, took: Duration) -> String {
    let mut text = format!(
        "tried     {} of {} moments in {}\nvalid     {}\nundecided {}\nfindings  {}\n",
        words::count(tried.count()),
        words::count(all),
        words::duration(took.as_nanos() as u64),
        words::count(tried.valid),
        words::count(tried.undecided),
        tried.findings.len()
    );
    if tried.count() == 0 {
        text.push_str("unknown   no moment was tried\n");
    } else if tried.is_stopped {
        text.push_str("stopped   before its budget was used\n");
    } else if tried.tally().exit() == Exit::Unknown {
        let folder = args.run.join("crash-points");
        text.push_str(&format!("unknown   the undecided runs are in {}\n", folder.display()));
    }
    for finding in &tried.findings {
        let scenario = command_line::quoted(finding.scenario.as_os_str());
        text.push_str(&format!(
            "\n{} of {}: {}\n  {}\n",
            args.crash.fault(),
            finding.moment,
            finding.why,
            command_line::with_arguments(&[format!("--scenario {scenario}")])
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use report::exit_code;

    use super::*;

    #[test]
    fn a_search_is_valid_only_if_it_tried_moments_and_decided_all_of_them() {
        let tried = |valid, undecided| Tried { valid, undecided, ..Tried::default() };
        assert_eq!(tried(5, 0).tally().exit_code(), exit_code::VALID);
        assert_eq!(tried(0, 0).tally().exit_code(), exit_code::UNKNOWN);
        assert_eq!(tried(5, 1).tally().exit_code(), exit_code::UNKNOWN);
        assert_eq!(
            Tried { is_stopped: true, ..tried(5, 0) }.tally().exit_code(),
            exit_code::UNKNOWN
        );
        let moment = Trigger::after(Kind::Sync);
        let finding = Finding { moment, why: String::new(), scenario: PathBuf::new() };
        let found = Tried { findings: vec![finding], ..tried(0, 1) };
        assert_eq!(found.tally().exit_code(), exit_code::INVALID);
    }
}
