//! Tests whether a scenario fails, by running it.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use platform::output;
use report::exit_code;
use workloads::checker::Verdict;

use super::minimise::Oracle;
use crate::cli::World;
use crate::run::child_runs::ChildRuns;
use crate::run::scenario_run::{self, ScenarioRun};
use crate::scenario::Scenario;
use report::recorded_run;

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
            smallest: None,
            took: Duration::ZERO,
            broken: None,
        }
    }

    /// Number of runs so far.
    pub(super) fn made(&self) -> u32 {
        self.made
    }

    /// Runs a candidate `times` times. Returns the number of failures and of runs.
    pub(super) fn rate(&mut self, candidate: &Scenario, times: u32) -> (u32, u32) {
        let outcomes = (0..times).map_while(|_| self.run(candidate));
        outcomes.fold((0, 0), |(failed, made), fails| (failed + u32::from(fails), made + 1))
    }

    /// Runs a candidate until it fails. Returns whether it did, and the number of runs.
    fn search(&mut self, candidate: &Scenario) -> (bool, u32) {
        let last_seed = self.smallest.as_ref().unwrap_or(candidate).options.get("seed");
        let last_seed: u64 = last_seed.and_then(|seed| seed.parse().ok()).unwrap_or_default();
        let mut candidate = candidate.clone();
        for made in 0..self.limits.tries {
            if is_sealed(&candidate) {
                candidate.options.set("seed", last_seed.wrapping_add(made.into()).to_string());
            }
            match self.run(&candidate) {
                Some(true) => {
                    self.smallest = Some(candidate);
                    return (true, made + 1);
                }
                Some(false) => {}
                None => return (false, made),
            }
        }
        (false, self.limits.tries)
    }

    /// Runs a candidate once. Returns whether it failed, or none if it was not run.
    fn run(&mut self, candidate: &Scenario) -> Option<bool> {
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
            Ok(ScenarioRun { interrupted: true, .. }) => {
                self.broken = Some(Broken::Stopped);
                None
            }
            Ok(run) => Some(self.is_the_failure(&run)),
            Err(error) => {
                self.broken = Some(Broken::Failed(error));
                None
            }
        }
    }

    fn one(&self, candidate: &Scenario) -> io::Result<ScenarioRun> {
        let out = self.folder.join(format!("{:03}", self.made));
        std::fs::create_dir_all(&out)?;
        let path = out.join("candidate.toml");
        candidate.write(&path).map_err(io::Error::other)?;
        let run = scenario_run::make(self.runs, &path, &out)?;
        // To save space, runs that did not fail are deleted; of the others only the node data is.
        match &run.folder {
            Some(folder) if self.is_the_failure(&run) => remove_data(folder),
            Some(_) | None => {
                let _ = std::fs::remove_dir_all(&out);
            }
        }
        Ok(run)
    }

    /// Whether the run is invalid by one of the same checks. Any other failure is a different
    /// defect.
    fn is_the_failure(&self, run: &ScenarioRun) -> bool {
        run.exit_code == exit_code::INVALID
            && run.folder.as_deref().is_some_and(|folder| {
                failed_checks(folder).iter().any(|check| self.checks.contains(check))
            })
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

/// Names of the invalid checks of a run.
pub(crate) fn failed_checks(folder: &Path) -> Vec<String> {
    let Ok(results) = recorded_run::results(folder) else { return Vec::new() };
    let invalid = results.checks.into_iter().filter(|check| check.verdict == Verdict::Invalid);
    invalid.map(|check| check.name).collect()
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
        let (fails, made) = self.search(candidate);
        if fails || made == self.limits.tries {
            self.answers.insert(text, fails);
            let verdict = if fails { "fails still " } else { "did not fail" };
            output::note(&format!(
                "{verdict}  {what} ({})",
                workloads::plural::counted(u64::from(made), "run")
            ));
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
