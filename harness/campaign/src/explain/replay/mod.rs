//! Repeats a run with the same inputs, and prints the differences.
//!
//! The inputs are the options, the seed, and the planned faults, each with its variant and its
//! seed. The timing of threads, kernel and clock is not an input: two runs with the same inputs
//! differ in timing, and may differ in their verdict.
//!
//! In a simulation timing is an input too, so the new history must be the same, byte for byte.

mod differences;

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use platform::output;
use report::exit_code::{Exit, Tally};
use runner::failure::FaultEffects;
use runner::run::Run;
use runner::run::detection::evidence;
use runner::run::records::recorded_images;
use runner::run::simulation::repetition::{self, HarnessBuild};

use self::differences::{RunOutcome, differences};
use super::rerun::{self, RerunOptions};
use crate::executor::child_runs::ChildRuns;
use crate::executor::pool::{Pool, Request, cancel_signal};
use crate::explain::oracle::{Oracle, OracleAnswer};
use crate::grouping;

/// Options of `replay`.
#[derive(Debug, Args)]
pub struct ReplaySpec {
    /// The folder of the run, or a fault plan of the in-process search
    pub run: PathBuf,
    /// Number of repetitions
    #[arg(long = "runs", value_name = "RUNS", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub runs: u32,
    /// The way in which its runs are made.
    #[command(flatten)]
    pub rerun: RerunOptions,
}

/// Repeats a run, and passes the differences of each repetition to `show`. Counts the new runs.
pub fn replay(runs: &ChildRuns, spec: &ReplaySpec, show: fn(&str)) -> anyhow::Result<Tally> {
    let rerun = spec.rerun.open(&spec.run)?;
    let again = rerun
        .subject
        .iter()
        .fold(rerun::read_original_spec(&spec.run)?, |run, subject| subject.applied_to(run));
    let original = Run::read(&spec.run)?;
    let before = original.checked()?;
    let maker = repetition::warn_of_maker(&spec.run);
    output::note(&format!("replaying {}", rerun.info.run));
    if before.facts.interrupted {
        show("original       was stopped early, so a complete replay differs from it\n");
    }
    let adapter_file = again.adapter.as_deref();
    let recorded = rerun.info.options.adapter.as_deref();
    if let Some(now) = adapter_file.filter(|_| adapter_file != recorded) {
        output::note(&format!("with the adapter file {}", now.display()));
    }
    // An adapter file that is given may be a repair, and has the images of today.
    let has_only_moved = || {
        adapter_file.map(Path::file_name) == recorded.map(Path::file_name)
            && recorded_images::of_run(&rerun.info).next().is_none()
            && repetition::places_now(&spec.run, adapter_file).is_some()
            && repetition::changed_inputs(&spec.run, adapter_file).is_empty()
    };
    let must_repeat = again.is_simulated()
        && !before.facts.interrupted
        && (rerun.subject.is_none() || has_only_moved());
    if must_repeat {
        repetition::warn_of_changes(&spec.run, adapter_file);
    }

    let lead = grouping::group_failures(original.failures().to_vec()).into_iter().take(1);
    let oracle =
        Oracle::new(lead.map(|group| group.lead.signature).collect(), FaultEffects::Required);
    let mut answers = Vec::new();
    let mut tally = Tally::planned(spec.runs.into());
    let mut requests =
        (0..spec.runs).map(|_| Ok(((), Request::new(again.clone(), &new_folder(&spec.run)?))));
    let mut pool = Pool::new(runs, rerun.jobs);
    while let Some(((), run)) = pool.next_in_order(|| requests.next().transpose())? {
        let (Some(replayed), Some(now)) = (&run.recorded, run.results()) else {
            if run.interrupted {
                break;
            }
            pool.cancel(cancel_signal(&again))?;
            return Err(run.no_results_error().into());
        };
        let folder = replayed.folder();
        let lines = differences(
            &RunOutcome {
                results: before,
                faults: &original.faults,
                metrics: original.metrics.clone(),
            },
            &RunOutcome {
                results: now,
                faults: &replayed.faults,
                metrics: replayed.metrics.clone(),
            },
        );
        show(&format!("{}\nreport         {}\n", lines.join("\n"), report(folder)));
        tally.add(run.verdict());
        let answer = oracle.classify_run(&run.evidence());
        if let OracleAnswer::Other(failure) = &answer {
            show(&format!("other failure  {failure}\n"));
        }
        answers.push(answer);
        if run.interrupted {
            show("stopped        this repetition is incomplete\n");
            break;
        }
        if must_repeat {
            let repetition = repetition::compare(&spec.run, folder)?;
            show(&format!("{}\n", repetition.lines.join("\n")));
            let was_preempted =
                [spec.run.as_path(), folder].into_iter().any(repetition::was_preempted);
            tally.extend(
                (!repetition.has_same_history && maker == HarnessBuild::This && !was_preempted)
                    .then_some(Exit::HarnessFailure),
            );
        }
    }
    pool.cancel(cancel_signal(&again))?;
    if runs.is_stopped() {
        tally.stop();
    }
    if spec.runs > 1 {
        let original = oracle.classify_run(&evidence::of(&original));
        show(&format!("reproduction   {}\n", reproduction(&original, &answers)));
    }
    Ok(tally)
}

/// Describes how many repetitions ended like the original run. An inconclusive run never counts as a match.
fn reproduction(original: &OracleAnswer, repetitions: &[OracleAnswer]) -> String {
    let is_undecided = |answer: &&OracleAnswer| matches!(answer, OracleAnswer::NotReached(_));
    let is_same = |answer: &&OracleAnswer| *answer == original && !is_undecided(answer);
    format!(
        "{} of {} ended as before, {} undecided",
        repetitions.iter().filter(is_same).count(),
        repetitions.len(),
        repetitions.iter().filter(is_undecided).count()
    )
}

/// Creates the next free folder of `RUN/replays/1`, `2`, ...
fn new_folder(run: &Path) -> io::Result<PathBuf> {
    let parent = std::path::absolute(run)?.join("replays");
    let failed = |error: io::Error| {
        let hint = "hint: a replay writes into the folder of the run, so use a writable copy";
        io::Error::other(format!("cannot write to {}: {error}\n{hint}", parent.display()))
    };
    std::fs::create_dir_all(&parent).map_err(failed)?;
    let mut number = 1_u32;
    loop {
        let folder = parent.join(number.to_string());
        match std::fs::create_dir(&folder) {
            Ok(()) => return Ok(folder),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(failed(error)),
        }
    }
}

fn report(folder: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    let path = folder.join("report.html");
    path.trim_prefix(&here).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_failure_reproduces_an_invalid_run() {
        let repetitions = [
            OracleAnswer::Same,
            OracleAnswer::Other(String::new()),
            OracleAnswer::Passed,
            OracleAnswer::NotReached(String::new()),
        ];
        for original in [OracleAnswer::Same, OracleAnswer::Passed] {
            assert_eq!(
                reproduction(&original, &repetitions),
                "1 of 4 ended as before, 1 undecided"
            );
        }
    }
}
