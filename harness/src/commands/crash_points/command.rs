//! The subcommand `crash-points`.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use nix::sys::signal::Signal;
use platform::disk::DiskModel;
use platform::output;
use record::{EVENT, program};
use report::{disk_losses, exit_code, recorded_run, words};
use sealed::events::{Event, Kind};
use sealed::triggers::{Scope, Trigger};
use workloads::plural::counted;

use super::moments;
use crate::commands::rerun::{Rerun, STDERR_LINES};
use crate::run::child_runs::ChildRuns;
use crate::run::command_line;
use crate::run::outcome::{Faults, Outcome};
use crate::run::pool::{ChildRun, Pool, Request, empty_folder};
use crate::scenario::{Scenario, Step, StepSeed};
use crate::sealed_world::{self, Observation};
use crate::usage::duration;

/// Start of the count. The nodes serve already, and no client has asked for anything.
const START: Duration = Duration::from_millis(1);
/// Longest time until a crash is healed, and at most a quarter of the run.
const LENGTH_MAX: Duration = Duration::from_secs(3);
/// A number that no event reaches.
const NEVER: u64 = u64::MAX;

/// Options of `crash-points`.
#[derive(Debug, Args)]
pub struct CrashPointsArgs {
    /// The folder of a short run in a sealed world; it must be valid, and keeps its own faults
    pub run: PathBuf,
    /// The crash
    #[arg(long, value_enum, default_value_t = CrashKind::PowerLoss)]
    pub crash: CrashKind,
    /// The nodes that crash
    #[arg(long = "scope", alias = "nodes", value_name = "SCOPE", value_enum, default_value_t = Crashing::All)]
    pub nodes: Crashing,
    /// Time limit; the moments that are tried first are spread over the run
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Number of findings after which the search ends
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub findings: u32,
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
}

impl Tried {
    fn count(&self) -> u64 {
        self.valid + self.findings.len() as u64 + self.undecided
    }

    fn exit_code(&self) -> i32 {
        if !self.findings.is_empty() {
            exit_code::INVALID
        } else if self.valid == 0 || self.undecided > 0 {
            exit_code::UNKNOWN
        } else {
            exit_code::VALID
        }
    }
}

/// The inputs that all runs of a search share.
struct Search {
    scenario: Scenario,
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
    fn request(&self, moment: &Trigger) -> io::Result<Request> {
        let out = self.out(moment);
        empty_folder(&out)?;
        let mut scenario = self.scenario.clone();
        scenario.about = format!("A {} at an exact moment: {moment}.", self.fault);
        scenario.steps.push(Step {
            at: START,
            length: self.length,
            fault: self.fault.to_owned(),
            variant: Some(moment.to_string()),
            // Each moment tears writes in its own way.
            seed: Some(StepSeed(moment.number)),
        });
        let path = out.join("scenario.toml");
        scenario.write(&path).map_err(io::Error::other)?;
        Ok(Request::scenario(&path, &out))
    }

    /// Fails if the harness could not make the run of this moment.
    fn check(&self, moment: &Trigger, run: &ChildRun) -> anyhow::Result<()> {
        if matches!(run.exit_code, exit_code::BAD_USAGE | exit_code::HARNESS_FAILURE) {
            let stderr = run.stderr_tail(STDERR_LINES);
            bail!("the run in {} failed:\n{stderr}", self.out(moment).display());
        }
        Ok(())
    }

    /// Makes the run with a step that waits for this kind of event in vain, and returns the events
    /// of its sort. A wait for writes to sockets changes the order of threads, so files and sockets
    /// need a run each. None if it is undecided.
    fn events(&self, pool: &mut Pool<Trigger>, kind: Kind) -> anyhow::Result<Option<Vec<Event>>> {
        let mut never = Trigger::after(kind);
        never.number = NEVER;
        let mut request = self.request(&never)?;
        request.arguments.push(
            Observation { functions_from: Some(NEVER), ..Observation::default() }.argument()?,
        );
        let run = pool.one(never.clone(), request).context("make a run")?;
        self.check(&never, &run)?;
        if run.interrupted {
            return Ok(None);
        }
        let outcome = run.outcome(Faults::Optional);
        match outcome {
            Outcome::Valid => {}
            Outcome::Undecided(_) => {
                output::result(&format!(
                    "no moment was tried: the run is {outcome} without a crash\n"
                ));
                return Ok(None);
            }
            Outcome::Invalid(_) | Outcome::NotRecovered => {
                bail!(
                    "the run is {outcome} without a crash\nhint: `{} shrink` for such runs",
                    program::command()
                );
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

/// The outcome of the run with a crash at this moment. The crash may prevent the run's own faults.
fn outcome(moment: &Trigger, run: &ChildRun) -> Outcome {
    let faults = run.folder.as_ref().and_then(|folder| recorded_run::faults(folder).ok());
    let has_crashed = faults.iter().flatten().any(|fault| {
        fault.parameters[EVENT] == moment.to_string() && fault.installed_time.is_some()
    });
    run.outcome(if has_crashed { Faults::Optional } else { Faults::Required })
}

/// Tries the moments of a run. Returns the exit code: invalid if there are findings, unknown if no
/// moment was tried or one is undecided. Must be called while the process has one thread.
pub fn crash_points(args: &CrashPointsArgs) -> anyhow::Result<i32> {
    crash_points_with(args, &Rerun::default())
}

pub(crate) fn crash_points_with(args: &CrashPointsArgs, rerun: &Rerun) -> anyhow::Result<i32> {
    let began = Instant::now();
    crate::sealed_world::check_run(&args.run, &recorded_run::info(&args.run)?)?;
    let mut scenario = rerun.applied_to(Scenario::read(&args.run.join("scenario.toml"))?);
    let limit = scenario.options.get("time-limit").context("the run has no time limit")?;
    let limit = duration(&limit).map_err(anyhow::Error::msg)?;
    if args.crash == CrashKind::PowerLoss && scenario.options.get("disk-model").is_none() {
        scenario.options.set("disk-model", DiskModel::default().to_string());
    }
    let runs = ChildRuns::prepare()?;
    let mut pool = Pool::new(&runs, rerun.jobs(&scenario));
    let length = (limit / 4).min(LENGTH_MAX);
    let search = Search {
        scenario,
        fault: args.crash.fault(),
        length,
        end: limit - length * 3 / 2,
        folder: std::path::absolute(&args.run)?.join("crash-points"),
    };
    let mut events = Vec::new();
    for kind in [Kind::Sync, Kind::Answer] {
        let Some(of_sort) = search.events(&mut pool, kind)? else { return Ok(exit_code::UNKNOWN) };
        events.extend(of_sort);
    }
    let scope = if args.nodes == Crashing::All { Scope::All } else { Scope::One };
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
                Ok(Some((moment.clone(), search.request(moment)?)))
            }
            Some(_) | None => Ok(None),
        };
        let Some((moment, run)) = pool.next_in_order(request).context("make a run")? else { break };
        search.check(&moment, &run)?;
        if run.interrupted {
            break;
        }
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
                let scenario = search.out(&moment).join("scenario.toml");
                tried.findings.push(Finding { moment, why: why(&outcome, &run), scenario });
            }
        }
    }
    pool.cancel(Signal::SIGKILL)?;
    output::result(&told(args, &tried, moments.len() as u64, began.elapsed()));
    Ok(tried.exit_code())
}

/// The outcome of a run with a finding, and the disk model that it needs.
fn why(outcome: &Outcome, run: &ChildRun) -> String {
    let faults = run.folder.as_ref().and_then(|folder| recorded_run::faults(folder).ok());
    match disk_losses::model_of(&faults.unwrap_or_default()) {
        Some(model) => format!("{outcome}\n  it {model}"),
        None => outcome.to_string(),
    }
}

fn told(args: &CrashPointsArgs, tried: &Tried, all: u64, took: Duration) -> String {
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
    } else if tried.exit_code() == exit_code::UNKNOWN {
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
    use super::*;

    #[test]
    fn a_search_is_valid_only_if_it_tried_moments_and_decided_all_of_them() {
        let tried = |valid, undecided| Tried { valid, undecided, findings: Vec::new() };
        assert_eq!(tried(5, 0).exit_code(), exit_code::VALID);
        assert_eq!(tried(0, 0).exit_code(), exit_code::UNKNOWN);
        assert_eq!(tried(5, 1).exit_code(), exit_code::UNKNOWN);
        let moment = Trigger::after(Kind::Sync);
        let finding = Finding { moment, why: String::new(), scenario: PathBuf::new() };
        let found = Tried { findings: vec![finding], ..tried(0, 1) };
        assert_eq!(found.exit_code(), exit_code::INVALID);
    }
}
