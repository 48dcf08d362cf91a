//! Counts the log lines of valid runs, so that the page of a finding can point out unusual lines.

use std::collections::BTreeMap;

use logs::pattern::fingerprint;
use report::node_log;
use runner::run::Run;
use serde::{Deserialize, Serialize};

/// Maximum number of distinct kinds of log line that are counted.
const KINDS_MAX: usize = 4_000;

/// The kinds of log line that the nodes wrote in valid runs. Lines are of one kind if they differ only
/// in numbers and similar values.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct UsualLines {
    /// Number of valid runs that were counted.
    pub runs: u64,
    /// For the hash of each kind of line, the number of runs that logged such a line.
    kinds: BTreeMap<String, u64>,
}

impl UsualLines {
    pub(crate) fn add_run(&mut self, run: &Run) {
        let Some(results) = &run.results else { return };
        let kinds = node_log::kinds(run.folder(), &results.facts, u64::MAX);
        let kinds = kinds.iter().map(|kind| (key(&kind.first.text), 1)).collect();
        self.join(UsualLines { runs: 1, kinds });
    }

    pub(crate) fn join(&mut self, other: UsualLines) {
        self.runs += other.runs;
        for (key, runs) in other.kinds {
            if self.kinds.len() < KINDS_MAX || self.kinds.contains_key(&key) {
                *self.kinds.entry(key).or_default() += runs;
            }
        }
    }

    /// The number of valid runs that logged a line like `text`. `None` if no run was counted, or if
    /// the line may be missing only because [`KINDS_MAX`] was reached.
    pub(crate) fn runs_with(&self, text: &str) -> Option<u64> {
        let is_complete = self.runs > 0 && self.kinds.len() < KINDS_MAX;
        self.kinds.get(&key(text)).copied().or(is_complete.then_some(0))
    }
}

fn key(text: &str) -> String {
    format!("{:x}", fingerprint(text))
}
