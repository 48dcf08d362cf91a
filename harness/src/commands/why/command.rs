//! The subcommand `why`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use nix::sys::signal::Signal;
use platform::output;
use record::program;
use report::recorded_run::{self, RecordedRun};
use report::trace::{Contrast, Trace};
use report::{exit_code, files, node_log, words};
use systems::seed::stream;

use super::bisect::{Bounds, bisect};
use super::{contrast, events};
use crate::commands::rerun::{Rerun, STDERR_LINES};
use crate::commands::trace::{self, NO_RETURN};
use crate::run::child_runs::ChildRuns;
use crate::run::outcome::{Faults, Outcome, failures};
use crate::run::pool::{ChildRun, Output, Pool, Request, empty_folder};
use crate::scenario::Scenario;
use crate::sealed_world::{self, Observation, repetition};
use crate::usage::{BadUsage, duration};

/// Most characters of a function or a log line.
const LINE_MAX: usize = 200;

/// Options of `why`.
#[derive(Debug, Args)]
pub struct WhyArgs {
    /// The folder of an invalid run in a sealed world
    pub run: PathBuf,
    /// Number of futures of a moment that must be invalid before the violation counts as certain
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub futures: u32,
    /// Time after which no further run is started; the result is then less precise
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
}

/// Makes the futures of a run.
struct Futures<'a> {
    /// The folder of the run.
    folder: &'a Path,
    /// Number of futures of a moment.
    count: u32,
    /// Each run has its folder as its tag.
    pool: Pool<'a, PathBuf>,
    original: &'a RecordedRun,
    /// The checks that the run failed.
    checks: &'a [String],
    deadline: Instant,
    /// The folder of the latest future that avoided the violation.
    avoided: Option<PathBuf>,
}

impl Futures<'_> {
    /// Bisects the run. None if the futures of its start gave no answer.
    fn search(&mut self) -> anyhow::Result<Option<Bounds>> {
        let began = self.original.facts.began_at.context("the run has no start time")?;
        let mut answers = BTreeMap::new();
        loop {
            // The moments that are still to be tried, if none of them has a valid future.
            let mut open = Vec::new();
            let bounds = bisect(self.original.facts.end, |at| {
                answers.get(&at).copied().unwrap_or_else(|| {
                    open.push(at);
                    Some(false)
                })
            });
            if open.is_empty() {
                return Ok(bounds);
            }
            let mut requests = self.requests(began, &open).into_iter();
            for at in open {
                let answer = self.is_avoidable(at, &mut requests)?;
                answers.insert(at, answer);
                if answer != Some(false) {
                    break;
                }
            }
            self.pool.cancel(Signal::SIGKILL)?;
        }
    }

    /// Compares the good futures of one moment with the failing ones of the next. Functions that the
    /// start of the cluster calls are left out, because every restart calls them. None if a side has no future.
    fn contrast(&mut self, avoidable: u64, certain: u64) -> anyhow::Result<Option<Contrast>> {
        let began = self.original.facts.began_at.context("the run has no start time")?;
        let mut requests = Vec::new();
        // The first one tells the functions of the start.
        let futures =
            self.requests(began, &[avoidable]).into_iter().take(1).map(|future| (future, None));
        let compared = self
            .requests(began, &[avoidable, certain])
            .into_iter()
            .map(|future| (future, Some(avoidable)));
        for (number, ((_, mut request), functions_from)) in futures.chain(compared).enumerate() {
            let out = self.folder.join("why").join(format!("compared-{number}"));
            empty_folder(&out)?;
            request
                .arguments
                .push(Observation { functions_from, ..Observation::default() }.argument()?);
            request.output = Output::Folder(out.clone());
            requests.push((out, request));
        }
        let mut requests = requests.into_iter();
        let mut names = None;
        let mut failing = Vec::new();
        let mut good = Vec::new();
        while let Some((out, run)) = self.pool.next_in_order(|| Ok(requests.next()))? {
            if run.interrupted {
                return self.pool.cancel(Signal::SIGKILL).map(|()| None).map_err(Into::into);
            }
            let observed = sealed_world::observed(folder_with_results(&out, &run)?)?;
            let outcome = run.outcome(Faults::Optional);
            run.remove();
            let Some(names) = &names else {
                let early = observed.calls.iter().filter(|call| call.time < 0);
                let early = BTreeSet::from_iter(early.map(|call| call.function));
                let mut all = trace::function_names(&observed);
                all.retain(|function, _| !early.contains(function));
                names = Some(all);
                continue;
            };
            if outcome == Outcome::Valid {
                good.push(contrast::traits(&observed, names, avoidable));
            } else if outcome.fails_any(self.checks) {
                failing.push(contrast::traits(&observed, names, avoidable));
            }
        }
        Ok((!failing.is_empty() && !good.is_empty())
            .then(|| contrast::contrast(avoidable, &failing, &good)))
    }

    /// All futures of these moments, each with its folder.
    fn requests(&self, began: u64, moments: &[u64]) -> Vec<(PathBuf, Request)> {
        let future = |at: u64, number: u32| {
            let out = self.folder.join("why").join(format!("{at}-{number}"));
            let seed = stream(self.original.info.seed, &format!("future {number}"));
            let branch = ["--branch".to_owned(), (began + at).to_string(), seed.to_string()];
            let mut request = Request::scenario(&self.folder.join("scenario.toml"), &out);
            request.arguments.extend(branch.map(Into::into));
            (out, request)
        };
        let futures = |&at| (0..self.count).map(move |number| future(at, number));
        moments.iter().flat_map(futures).collect()
    }

    /// Whether a future of this moment avoids the violation; none if the search must end. Its
    /// futures are the next runs of the pool, and then of `requests`.
    fn is_avoidable(
        &mut self,
        at: u64,
        requests: &mut impl Iterator<Item = (PathBuf, Request)>,
    ) -> anyhow::Result<Option<bool>> {
        let mut outcomes = Vec::new();
        for _ in 0..self.count {
            let request = || match requests.next() {
                Some((out, request)) if Instant::now() < self.deadline => {
                    empty_folder(&out).map(|()| Some((out, request)))
                }
                Some(_) | None => Ok(None),
            };
            let ended = self.pool.next_in_order(request)?;
            if self.pool.is_stopped() {
                return Ok(None);
            }
            let Some((out, run)) = ended else {
                output::note("the budget is used up");
                return Ok(None);
            };
            let outcome = self.outcome(at, &out, &run)?;
            let is_valid = outcome == Outcome::Valid;
            if !is_valid && !outcome.fails_any(self.checks) {
                output::note(&format!("{:>10}  a future is {outcome}", words::moment(at)));
            }
            outcomes.push(outcome);
            if is_valid {
                if let Some(earlier) = self.avoided.replace(out) {
                    std::fs::remove_dir_all(earlier)?;
                }
                break;
            }
            run.remove();
        }
        let is_avoidable = avoidability(&outcomes, self.checks);
        let answer = match is_avoidable {
            Some(true) => "can still be avoided",
            Some(false) => "every future is invalid",
            None => "no future is valid, but not all have the violation; the search ends",
        };
        output::note(&format!("{:>10}  {answer}", words::moment(at)));
        Ok(is_avoidable)
    }

    /// The outcome of a future. Fails if the future does not repeat the run up to its moment.
    fn outcome(&self, at: u64, out: &Path, run: &ChildRun) -> anyhow::Result<Outcome> {
        let folder = folder_with_results(out, run)?;
        let past = self.original.events.partition_point(|event| event.time < at);
        if !RecordedRun::read(folder)?.events.starts_with(&self.original.events[..past]) {
            bail!(
                "the run does not repeat up to {}\nhint: `{} replay` names the first difference",
                words::moment(at),
                program::command()
            );
        }
        // A future ends the faults, so those that were still planned never act.
        Ok(run.outcome(Faults::Optional))
    }
}

fn folder_with_results<'a>(out: &Path, run: &'a ChildRun) -> anyhow::Result<&'a Path> {
    run.folder.as_deref().filter(|_| run.results.is_some()).with_context(|| {
        format!("the run in {} failed:\n{}", out.display(), run.stderr_tail(STDERR_LINES))
    })
}

/// Whether the futures of a moment show that the violation of these checks could be avoided. None if
/// they show neither that nor the opposite.
fn avoidability(futures: &[Outcome], checks: &[String]) -> Option<bool> {
    if futures.contains(&Outcome::Valid) {
        return Some(true);
    }
    let all_fail = !futures.is_empty() && futures.iter().all(|future| future.fails_any(checks));
    all_fail.then_some(false)
}

/// Finds the moment, and prints the events around it. The exit code is unknown if no moment was found
/// whose futures all have the violation. Must be called while the process has one thread.
pub fn run(args: &WhyArgs) -> anyhow::Result<i32> {
    run_with(args, &Rerun::default())
}

pub(crate) fn run_with(args: &WhyArgs, rerun: &Rerun) -> anyhow::Result<i32> {
    let deadline = Instant::now() + args.budget;
    let info = recorded_run::info(&args.run).map_err(|error| BadUsage(error.to_string()))?;
    sealed_world::check_run(&args.run, &info)?;
    let path = args.run.join("scenario.toml");
    let scenario = Scenario::read(&path).map_err(|error| BadUsage(error.to_string()))?;
    let runs = ChildRuns::prepare()?;
    let mut pool = Pool::new(&runs, rerun.jobs(&scenario));
    let mut folder = args.run.clone();
    if rerun.replaces_adapter() {
        // The adapter is an input of the world, so its futures need a run of their own to repeat.
        let out = args.run.join("why").join("with-adapter");
        empty_folder(&out)?;
        let mut request = Request::scenario(&path, &out);
        request.arguments.extend(rerun.arguments());
        let run = pool.one(out.clone(), request)?;
        if run.interrupted {
            return Ok(exit_code::UNKNOWN);
        }
        folder = folder_with_results(&out, &run)?.to_owned();
        output::note(&format!("with this adapter the run is {}", run.outcome(Faults::Required)));
    }
    let original = RecordedRun::read(&folder).map_err(|error| BadUsage(error.to_string()))?;
    let results = recorded_run::results(&folder).map_err(|error| BadUsage(error.to_string()))?;
    let checks = failures(&results);
    if checks.is_empty() {
        let run = folder.display();
        bail!(BadUsage(format!("{run} is not invalid: there is no violation to explain")));
    }
    repetition::warn_of_maker(&folder);
    repetition::warn_of_changes(&folder);
    let mut futures = Futures {
        folder: &folder,
        count: args.futures,
        pool,
        original: &original,
        checks: &checks,
        deadline,
        avoided: None,
    };
    let Some(bounds) = futures.search()? else {
        output::result("unknown: the futures of the start of the run gave no answer\n");
        return Ok(exit_code::UNKNOWN);
    };
    let logs = node_log::of_run(&folder, &original.facts);
    let mut text = events::explain(&original, &results, &logs, bounds, args.futures);
    let mut contrast = None;
    if let Some((avoidable, certain)) =
        bounds.avoidable.zip(bounds.certain).filter(|_| !futures.pool.is_stopped())
    {
        contrast = futures.contrast(avoidable, certain)?;
    }
    for (heading, rows) in
        contrast.iter().flat_map(Contrast::lists).filter(|(_, rows)| !rows.is_empty())
    {
        text += &format!("\n{heading}:\n");
        text.extend(rows.iter().map(|row| {
            format!("  {}\n", output::one_line(&words::shorten(&row.line(0), LINE_MAX)))
        }));
    }
    let moments = Vec::from_iter(bounds.avoidable.map(|moment| (moment, NO_RETURN)));
    if !futures.pool.is_stopped()
        && let Some(gathered) = trace::gather(&runs, &folder, &moments)?
    {
        trace::publish(&folder, &Trace { contrast, ..gathered })?;
        text += &format!("\ndiagrams: {}", folder.join("report.html").display());
        text.extend(futures.avoided.is_none().then_some('\n'));
    }
    if let Some(avoided) = &futures.avoided {
        let report = avoided.join("latest/report.html");
        text += &format!("\nlast future without the violation: {}\n", report.display());
    }
    output::result(&format!("\n{text}"));
    files::write_atomically(&folder.join("why.txt"), text.as_bytes())?;
    Ok(if bounds.certain.is_some() { exit_code::VALID } else { exit_code::UNKNOWN })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_future_avoids_a_violation_and_only_the_same_violation_confirms_it() {
        let checks = ["set-full".to_owned()];
        let same = || Outcome::Invalid(checks.to_vec());
        assert_eq!(avoidability(&[same(), Outcome::Valid], &checks), Some(true));
        assert_eq!(avoidability(&[same(), same()], &checks), Some(false));
        assert_eq!(avoidability(&[], &checks), None);
        for other in [
            Outcome::Undecided(crate::run::outcome::Reason::Stopped),
            Outcome::NotRecovered,
            Outcome::Invalid(vec!["crash".to_owned()]),
        ] {
            assert_eq!(avoidability(&[same(), other], &checks), None);
        }
    }
}
