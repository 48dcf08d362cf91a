//! Runs with the file operations that they pass, for a short crash at each of those in turn.
//!
//! The files after a crash depend on the operation that it follows, and programs have few kinds of
//! them. So all kinds are tried, many in one run, whether they are rare or not.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use sealed::events::Kind;
use serde::{Deserialize, Serialize};

use super::merge::join_maps;
use super::trial::Trial;

/// Most runs that are kept.
const RUNS_MAX: usize = 48;
/// Most crashes in one run.
const CRASHES_MAX: usize = 12;
/// Seconds that the crashes add to a run.
const CRASHES_COST: f64 = 2.0;
/// A rename gets so many times the crashes of another operation, because it commits a task.
const RENAME_WEIGHT: f64 = 2.5;

/// A pattern of file operations in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct FileOperation {
    /// The key of its injection point.
    pub(super) key: String,
    pub(super) kind: Kind,
    pub(super) name: String,
    /// The times of its first and its last event, in nanoseconds.
    pub(super) first: u64,
    pub(super) last: u64,
}

/// A run that can be repeated with crashes at its file operations.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct BaseRun {
    pub(super) trial: Trial,
    pub(super) seed: u64,
    /// Its duration in seconds.
    pub(super) took: f64,
    #[serde(rename = "stops")]
    pub(super) operations: Vec<FileOperation>,
}

/// The runs, and the number of crashes at each injection point so far.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct FileCrashes {
    #[serde(rename = "routes")]
    runs: Vec<BaseRun>,
    crashes: BTreeMap<String, f64>,
}

impl FileCrashes {
    /// 1 for an operation without a crash so far, and much less with each.
    fn score(&self, operation: &FileOperation) -> f64 {
        let weight = if operation.kind == Kind::Rename { RENAME_WEIGHT } else { 1.0 };
        (1.0 + self.crashes.get(&operation.key).copied().unwrap_or(0.0) / weight).powi(-3)
    }

    /// The score of the operations that one run can try, for each second of it.
    fn worth(&self, run: &BaseRun) -> f64 {
        let mut scores: Vec<_> =
            run.operations.iter().map(|operation| self.score(operation)).collect();
        scores.sort_by(|one, other| other.total_cmp(one));
        scores.iter().take(CRASHES_MAX).sum::<f64>() / (run.took + CRASHES_COST)
    }

    pub(super) fn add(&mut self, run: BaseRun) {
        self.runs.extend((!run.operations.is_empty()).then_some(run));
        if self.runs.len() > RUNS_MAX {
            let worths = (0..).zip(&self.runs).map(|(position, run)| (position, self.worth(run)));
            let least = worths.min_by(|(_, one), (_, other)| one.total_cmp(other));
            self.runs.remove(least.map_or(0, |(position, _)| position));
        }
    }

    pub(super) fn forget(&mut self, seed: u64) {
        self.runs.retain(|run| run.seed != seed);
    }

    pub(super) fn join(&mut self, other: FileCrashes) {
        join_maps(&mut self.crashes, other.crashes, |own, other| *own = own.max(other));
        for run in other.runs {
            if !self.runs.iter().any(|known| known.seed == run.seed && known.trial == run.trial) {
                self.add(run);
            }
        }
    }

    /// Draws one of the best runs that fit, with only the operations to try.
    pub(super) fn draw(
        &self,
        fits: impl Fn(&Trial) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> Option<BaseRun> {
        let open = self.runs.iter().filter(|run| fits(&run.trial));
        let drawn = open.map(|run| (run, self.worth(run) * rng.random_range(0.5..1.0)));
        let (run, _) = drawn.max_by(|(_, one), (_, other)| one.total_cmp(other))?;
        let mut operations: Vec<_> = run
            .operations
            .iter()
            .map(|operation| (operation, self.score(operation) * rng.random_range(0.5..1.0)))
            .collect();
        operations.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        let operations: Vec<_> = operations
            .into_iter()
            .take(CRASHES_MAX)
            .map(|(operation, _)| operation.clone())
            .collect();
        Some(BaseRun { operations, trial: run.trial.clone(), ..*run })
    }

    /// Whether one of the operations of this run has had no crash.
    pub(super) fn has_untried(&self, run: &BaseRun) -> bool {
        run.operations.iter().any(|operation| !self.has_crashed(&operation.key))
    }

    pub(super) fn has_crashed(&self, key: &str) -> bool {
        self.crashes.get(key).is_some_and(|crashes| *crashes > 0.5)
    }

    /// Adds to the number of crashes at an injection point.
    pub(super) fn count(&mut self, key: &str, crashes: f64) {
        *self.crashes.entry(key.to_owned()).or_default() += crashes;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn every_file_operation_gets_a_crash_before_any_gets_a_second() {
        let operation = |number: usize| FileOperation {
            key: number.to_string(),
            kind: Kind::Sync,
            name: String::new(),
            first: 0,
            last: 0,
        };
        let mut file_crashes = FileCrashes::default();
        for numbers in [0..24, 12..36] {
            file_crashes.add(BaseRun {
                trial: Trial::default(),
                seed: 1,
                took: 1.0,
                operations: numbers.map(operation).collect(),
            });
        }
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut tried = BTreeSet::new();
        while let Some(run) =
            file_crashes.draw(|_| true, &mut rng).filter(|run| file_crashes.has_untried(run))
        {
            for FileOperation { key, .. } in run.operations {
                file_crashes.count(&key, 1.0);
                tried.insert(key);
            }
        }
        assert_eq!(tried.len(), 36);
        assert!(file_crashes.crashes.values().sum::<f64>() <= 48.0);
    }
}
