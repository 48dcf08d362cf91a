//! Tells the workloads of a combined run apart, in its history and among its checks.
//!
//! Each workload has a range of the workers. The number of a process grows by the number of all
//! workers after an `info`, so it names its worker, and thus its workload.

use std::borrow::Cow;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Deserializer, Serialize};
use workloads::checker::Check;
use workloads::history::{Event, Process};

/// The entry of [`RunInfo::options`](crate::results::RunInfo::options) with a list of
/// [`RecordedPart`]. A run of one workload has none.
pub const PARTS: &str = "workloads";

/// One workload of a combined run, as `run.json` has it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RecordedPart {
    /// The name of the workload.
    pub name: String,
    /// The number of the workload's workers. They are numbered after those of the previous workload.
    pub clients: usize,
    /// The property that replaces those of the workload.
    pub property: Option<String>,
}

/// The workers of one workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Clients {
    first: usize,
    count: usize,
    total: usize,
}

impl Clients {
    /// The workers of a run with one workload.
    pub fn all(count: usize) -> Clients {
        Clients { first: 0, count, total: count }
    }

    /// Consecutive ranges with these numbers of workers.
    pub fn divide(counts: &[usize]) -> Vec<Clients> {
        let total = counts.iter().sum();
        let next = |first: &mut usize, &count: &usize| {
            Some(Clients { first: std::mem::replace(first, *first + count), count, total })
        };
        counts.iter().scan(0, next).collect()
    }

    /// The numbers of these workers.
    pub fn workers(self) -> Range<usize> {
        self.first..self.first + self.count
    }

    /// Whether the run has no other workers.
    pub fn are_all(self) -> bool {
        self.count == self.total
    }

    /// Whether `process` belongs to one of these workers.
    pub fn contains_process(self, process: Process) -> bool {
        let is_theirs = |number| self.workers().contains(&((number % self.total as u64) as usize));
        self.are_all() || matches!(process, Process::Client(number) if is_theirs(number))
    }

    /// The events of these workers, with their indexes in the whole history.
    pub fn events(self, events: &[Event]) -> Cow<'_, [Event]> {
        if self.are_all() {
            return Cow::Borrowed(events);
        }
        events.iter().filter(|event| self.contains_process(event.process)).cloned().collect()
    }
}

/// The folder with the record of a workload that is not built in.
pub fn folder_of(run: &Path, workload: &str) -> PathBuf {
    run.join(PARTS).join(workload)
}

/// Reads stored checks. Earlier releases had no field `workload`, and began the summary and the reason
/// with `workload NAME: `.
pub(crate) fn read_checks<'de, D: Deserializer<'de>>(stored: D) -> Result<Vec<Check>, D::Error> {
    let upgraded = |check: Check| {
        let label = check.summary.strip_prefix("workload ").and_then(|it| it.split_once(": "));
        match label {
            Some((name, summary)) if check.workload.is_none() && !name.contains(' ') => {
                let label = format!("workload {name}: ");
                let reason = check.reason.as_ref().map(|it| it.trim_prefix(&label).to_owned());
                let (workload, summary) = (Some(name.to_owned()), summary.to_owned());
                Check { workload, summary, reason, ..check }
            }
            _ => check,
        }
    };
    Ok(Vec::deserialize(stored)?
        .into_iter()
        .map(upgraded)
        .map(crate::checklist::with_stored_omission)
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_stays_with_its_workload_after_an_info() {
        let divided = Clients::divide(&[2, 3]);
        let part =
            |number| divided.iter().position(|part| part.contains_process(Process::Client(number)));
        assert_eq!([1, 2, 4, 5, 6, 7, 14].map(part), [0, 1, 1, 0, 0, 1, 1].map(Some));
    }

    #[test]
    fn an_earlier_release_named_the_workload_in_its_sentences() {
        let stored = serde_json::json!([
            {"name": "a", "verdict": "unknown", "summary": "workload set: b: c", "reason": "workload set: d"},
            {"name": "a", "verdict": "valid", "summary": "workload was idle: b"},
        ]);
        let checks = read_checks(stored).unwrap();
        let parts = Vec::from_iter(
            checks.iter().map(|it| (it.workload.as_deref(), &*it.summary, it.reason.as_deref())),
        );
        assert_eq!(parts, [(Some("set"), "b: c", Some("d")), (None, "workload was idle: b", None)]);
    }
}
