//! The subcommand `why`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use platform::output;
use report::recorded_run::{self, RecordedRun};
use report::{exit_code, files, node_log, words};
use systems::seed::stream;

use super::bisect::bisect;
use super::events;
use crate::run::child_runs::ChildRuns;
use crate::run::scenario_run::{self, Faults, Outcome, failed_checks};
use crate::sealed_world::{self, repetition};
use crate::usage::{BadUsage, duration};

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
    args: &'a WhyArgs,
    runs: ChildRuns,
    original: &'a RecordedRun,
    /// The checks that the run failed.
    checks: &'a [String],
    deadline: Instant,
    /// The folder of the latest future that avoided the violation.
    avoided: Option<PathBuf>,
}

impl Futures<'_> {
    /// Whether a future of this moment avoids the violation; none if the search must end.
    fn is_avoidable(&mut self, at: u64) -> anyhow::Result<Option<bool>> {
        let mut outcomes = Vec::new();
        for number in 0..self.args.futures {
            if Instant::now() >= self.deadline {
                output::note("the budget is used up");
                return Ok(None);
            }
            let out = self.args.run.join("why").join(format!("{at}-{number}"));
            let Some(outcome) = self.make(at, number, &out)? else { return Ok(None) };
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
            std::fs::remove_dir_all(out)?;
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

    /// Makes one future, and returns its outcome; none if the user stopped it.
    fn make(&self, at: u64, number: u32, out: &Path) -> anyhow::Result<Option<Outcome>> {
        std::fs::create_dir_all(out).with_context(|| format!("create {}", out.display()))?;
        let began = self.original.facts.began_at.context("the run has no start time")?;
        let seed = stream(self.original.info.seed, &format!("future {number}"));
        let branch = ["--branch".to_owned(), (began + at).to_string(), seed.to_string()];
        let scenario = self.args.run.join("scenario.toml");
        let run = scenario_run::make_with(&self.runs, &scenario, out, &branch)?;
        if run.interrupted {
            return Ok(None);
        }
        // A future ends the faults, so those that were still planned never act.
        let outcome = run.outcome(Faults::Optional);
        let Some(folder) = run.folder.filter(|folder| folder.join("results.json").exists()) else {
            bail!("the run in {} failed:\n{}", out.display(), run.last_words);
        };
        let past = self.original.events.partition_point(|event| event.time < at);
        if !RecordedRun::read(&folder)?.events.starts_with(&self.original.events[..past]) {
            bail!(
                "the run does not repeat up to {}\nhint: `harness replay` names the first difference",
                words::moment(at)
            );
        }
        Ok(Some(outcome))
    }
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
    let original = RecordedRun::read(&args.run).map_err(|error| BadUsage(error.to_string()))?;
    sealed_world::check_run(&args.run, &original.info)?;
    let results = recorded_run::results(&args.run).map_err(|error| BadUsage(error.to_string()))?;
    let checks = failed_checks(&results);
    if checks.is_empty() {
        let run = args.run.display();
        bail!(BadUsage(format!("{run} is not invalid: there is no violation to explain")));
    }
    repetition::warn_of_changes(&args.run);
    let mut futures = Futures {
        args,
        runs: ChildRuns::prepare()?,
        original: &original,
        checks: &checks,
        deadline: Instant::now() + args.budget,
        avoided: None,
    };
    let Some(bounds) = bisect(original.facts.end, |at| futures.is_avoidable(at))? else {
        output::result("unknown: the futures of the start of the run gave no answer\n");
        return Ok(exit_code::UNKNOWN);
    };
    let logs = node_log::of_run(&args.run, &original.facts);
    let mut text = events::explain(&original, &results, &logs, bounds, args.futures);
    if let Some(avoided) = futures.avoided {
        let report = avoided.join("latest/report.html");
        text += &format!("\nlast future without the violation: {}\n", report.display());
    }
    output::result(&format!("\n{text}"));
    files::write_atomically(&args.run.join("why.txt"), text.as_bytes())?;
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
            Outcome::Undecided(String::new()),
            Outcome::NotRecovered,
            Outcome::Invalid(vec!["crash".to_owned()]),
        ] {
            assert_eq!(avoidability(&[same(), other], &checks), None);
        }
    }
}
