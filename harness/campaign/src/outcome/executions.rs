//! The one definition of a count of runs. Pure.

use std::fmt;

use report::words;

use super::{RunOutcome, RunPurpose};

/// How often a system was executed. Only `runs` are independent tests, so no total adds the other two to them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Executions {
    /// Executions that a suite or a search chose in order to test the system.
    pub runs: u64,
    /// Executions with the inputs of a failed run.
    pub repetitions: u64,
    /// Executions that vary a failed run, in order to explain its failure.
    pub experiments: u64,
}

impl Executions {
    /// Counts these outcomes, each of which may come several times.
    pub(crate) fn of<'a>(outcomes: impl IntoIterator<Item = &'a RunOutcome>) -> Executions {
        let mut count = Executions::default();
        let distinct = outcomes.into_iter().map(|outcome| (outcome.id, outcome));
        for outcome in std::collections::BTreeMap::from_iter(distinct).into_values() {
            match outcome.purpose {
                RunPurpose::Case(_)
                | RunPurpose::Generated
                | RunPurpose::Preflight
                | RunPurpose::StoreSimulation => count.runs += 1,
                RunPurpose::Imported { times, .. } => count.runs += times,
                RunPurpose::Repetition { .. } => count.repetitions += 1,
                RunPurpose::Experiment(_) | RunPurpose::RealWorldCheck(_) => count.experiments += 1,
            }
        }
        count
    }

    pub(crate) fn only_runs(runs: u64) -> Executions {
        Executions { runs, ..Executions::default() }
    }

    /// Whether there are repetitions or experiments.
    pub(crate) fn has_follow_ups(self) -> bool {
        self.repetitions + self.experiments > 0
    }
}

/// For example `2 runs and 1 experiment`.
impl fmt::Display for Executions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let follow_ups = [(self.repetitions, "repetition"), (self.experiments, "experiment")];
        let mut parts = Vec::from_iter(follow_ups.into_iter().filter(|(count, _)| *count > 0));
        if self.runs > 0 || parts.is_empty() {
            parts.insert(0, (self.runs, "run"));
        }
        let parts = parts.into_iter().map(|(count, noun)| words::format_count(count, noun));
        formatter.write_str(&words::join_with_and(&Vec::from_iter(parts)))
    }
}
