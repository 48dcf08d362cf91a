//! Tests whether a scenario fails, by running it.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use platform::output;

use super::minimise::Oracle;
use crate::cli::World;
use crate::run::child_runs::ChildRuns;
use crate::run::scenario_run::{self, Faults, Outcome};
use crate::scenario::Scenario;

/// Duration of a run besides its time limit: start, last operations, judging.
const OVERHEAD: Duration = Duration::from_secs(12);

/// The budget.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// Number of runs before a candidate is rejected.
    pub(super) tries: u32,
    /// Time after which no run is started.
    pub(super) deadline: Instant,
}

/// The runs of one scenario, counted by their outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Reproduction {
    pub(super) runs: usize,
    /// Runs with the failure that is shrunk.
    pub(super) failed: usize,
    /// Runs that were undecided, or failed in another way.
    pub(super) undecided: usize,
}

impl Reproduction {
    fn count(outcomes: &[Outcome], checks: &[String]) -> Reproduction {
        let runs = outcomes.len();
        let failed = outcomes.iter().filter(|outcome| outcome.fails_any(checks)).count();
        let valid = outcomes.iter().filter(|outcome| **outcome == Outcome::Valid).count();
        Reproduction { runs, failed, undecided: runs - failed - valid }
    }
}

/// Runs candidates in child processes.
pub(super) struct Runs<'a> {
    runs: &'a ChildRuns,
    /// Folder for candidates and their runs.
    folder: PathBuf,
    limits: Limits,
    /// The checks of which one must fail, so that it is the same failure.
    checks: Vec<String>,
    answers: HashMap<String, bool>,
    made: u32,
    /// Number of candidates that failed, or were valid in every try.
    pub(super) decided: u32,
    /// Number of the other candidates. Nothing shows that what they left out is needed.
    pub(super) undecided: u32,
    /// The last candidate that failed, as it was run.
    pub(super) smallest: Option<Scenario>,
    /// Duration of the last run.
    took: Duration,
    /// The reason why no further runs are made, if there is one.
    pub(super) broken: Option<Broken>,
}

/// A reason to make no further runs.
#[derive(Debug)]
pub(super) enum Broken {
    /// The budget is spent.
    OutOfTime,
    /// The user stopped the command.
    Stopped,
    /// The harness failed.
    Failed(io::Error),
}

impl<'a> Runs<'a> {
    pub(super) fn new(
        runs: &'a ChildRuns,
        folder: PathBuf,
        limits: Limits,
        checks: Vec<String>,
    ) -> Runs<'a> {
        let answers = HashMap::new();
        Runs {
            runs,
            folder,
            limits,
            checks,
            answers,
            made: 0,
            decided: 0,
            undecided: 0,
            smallest: None,
            took: Duration::ZERO,
            broken: None,
        }
    }

    /// Number of runs so far.
    pub(super) fn made(&self) -> u32 {
        self.made
    }

    /// Runs a candidate `times` times, or until no run can be made.
    pub(super) fn rate(&mut self, candidate: &Scenario, times: u32) -> Reproduction {
        let outcomes: Vec<Outcome> = (0..times).map_while(|_| self.run(candidate)).collect();
        Reproduction::count(&outcomes, &self.checks)
    }

    /// Runs a candidate until it fails. Returns the outcomes of its runs.
    fn search(&mut self, candidate: &Scenario) -> Vec<Outcome> {
        let last_seed = self.smallest.as_ref().unwrap_or(candidate).options.get("seed");
        let last_seed: u64 = last_seed.and_then(|seed| seed.parse().ok()).unwrap_or_default();
        let mut candidate = candidate.clone();
        let mut outcomes = Vec::new();
        for made in 0..self.limits.tries {
            if is_sealed(&candidate) {
                candidate.options.set("seed", last_seed.wrapping_add(made.into()).to_string());
            }
            let Some(outcome) = self.run(&candidate) else { break };
            let fails = outcome.fails_any(&self.checks);
            outcomes.push(outcome);
            if fails {
                self.smallest = Some(candidate);
                break;
            }
        }
        outcomes
    }

    /// Runs a candidate once. None if it was not run to its end.
    fn run(&mut self, candidate: &Scenario) -> Option<Outcome> {
        let began = Instant::now();
        let expected = if is_sealed(candidate) { self.took } else { expected(candidate) };
        if began + expected > self.limits.deadline {
            self.broken = Some(Broken::OutOfTime);
            return None;
        }
        self.made += 1;
        let run = self.one(candidate);
        self.took = began.elapsed();
        match run {
            Ok(None) => {
                self.broken = Some(Broken::Stopped);
                None
            }
            Ok(Some(outcome)) => Some(outcome),
            Err(error) => {
                self.broken = Some(Broken::Failed(error));
                None
            }
        }
    }

    /// Makes a run. None if the user stopped it.
    fn one(&self, candidate: &Scenario) -> io::Result<Option<Outcome>> {
        let out = self.folder.join(format!("{:03}", self.made));
        std::fs::create_dir_all(&out)?;
        let path = out.join("candidate.toml");
        candidate.write(&path).map_err(io::Error::other)?;
        let run = scenario_run::make(self.runs, &path, &out)?;
        let outcome = run.outcome(Faults::Required);
        // To save space, runs that did not fail are deleted; of the others only the node data is.
        match &run.folder {
            Some(folder) if outcome.fails_any(&self.checks) => remove_data(folder),
            Some(_) | None => {
                let _ = std::fs::remove_dir_all(&out);
            }
        }
        Ok((!run.interrupted).then_some(outcome))
    }
}

/// Removes the nodes' data directories, which are large.
fn remove_data(folder: &Path) {
    let nodes = std::fs::read_dir(folder.join("nodes")).into_iter().flatten().flatten();
    for node in nodes {
        // If the data cannot be deleted, the user finds it in the folder.
        let _ = std::fs::remove_dir_all(node.path().join("data"));
    }
}

impl Oracle for Runs<'_> {
    fn fails(&mut self, what: &str, candidate: &Scenario) -> bool {
        if self.broken.is_some() {
            return false;
        }
        let text = candidate.text();
        if let Some(&known) = self.answers.get(&text) {
            return known;
        }
        let outcomes = self.search(candidate);
        let Reproduction { runs, failed, undecided } = Reproduction::count(&outcomes, &self.checks);
        let fails = failed > 0;
        if fails || self.broken.is_none() {
            self.answers.insert(text, fails);
            let mut details = workloads::plural::counted(runs as u64, "run");
            let verdict = if fails || undecided == 0 {
                self.decided += 1;
                if fails { "fails still " } else { "did not fail" }
            } else {
                self.undecided += 1;
                if let Some(outcome) = outcomes.iter().find(|outcome| **outcome != Outcome::Valid) {
                    details.push_str(&format!("; one is {outcome}"));
                }
                "undecided   "
            };
            output::note(&format!("{verdict}  {what} ({details})"));
        }
        fails
    }
}

fn is_sealed(scenario: &Scenario) -> bool {
    scenario.options.get("world") == Some(World::Sealed.to_string())
}

/// Expected duration of a run in real time.
fn expected(candidate: &Scenario) -> Duration {
    let limit = candidate.options.get("time-limit");
    let limit = limit.and_then(|text| humantime::parse_duration(&text).ok());
    limit.unwrap_or(Duration::from_secs(60)) + OVERHEAD
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_is_neither_valid_nor_the_same_failure_is_undecided() {
        let checks = ["set-full".to_owned()];
        let outcomes = [
            Outcome::Valid,
            Outcome::Invalid(checks.to_vec()),
            Outcome::Invalid(vec!["crash".to_owned()]),
            Outcome::NotRecovered,
            Outcome::Undecided(String::new()),
        ];
        let counted = Reproduction::count(&outcomes, &checks);
        assert_eq!(counted, Reproduction { runs: 5, failed: 1, undecided: 3 });
    }
}
