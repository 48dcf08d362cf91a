//! Tells the workloads of a combined run apart, in its history and among its checks.
//!
//! Each workload has a range of the workers. The number of a process grows by the number of all
//! workers after an `info`, so it names its worker, and thus its workload.

use std::borrow::Cow;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use workloads::checker::Check;
use workloads::history::{Event, Process};

/// The entry of [`RunInfo::options`](crate::results::RunInfo::options) with a list of
/// [`RecordedPart`]. A run of one workload has none.
pub const PARTS: &str = "workloads";
/// The word before the name of the workload in the sentences of a check.
const LABEL: &str = "workload ";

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

/// Labels a check with its workload. The check's name stays, because findings are identified by it.
pub fn label(check: &mut Check, workload: &str) {
    for sentence in [&mut check.summary].into_iter().chain(&mut check.reason) {
        sentence.insert_str(0, &format!("{LABEL}{workload}: "));
    }
}

/// The workload that a check names; none if it is about the whole run.
pub fn workload_of(check: &Check) -> Option<&str> {
    let name = check.summary.strip_prefix(LABEL)?.split_once(": ")?.0;
    (!name.contains(' ')).then_some(name)
}

/// The summary that a check would have in a run of its workload alone.
pub fn plain_summary(check: &Check) -> &str {
    let parted = workload_of(check).and(check.summary.split_once(": "));
    parted.map_or(&check.summary, |(_, summary)| summary)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    #[test]
    fn a_process_stays_with_its_workload_after_an_info() {
        let divided = Clients::divide(&[2, 3]);
        let part =
            |number| divided.iter().position(|part| part.contains_process(Process::Client(number)));
        assert_eq!([1, 2, 4, 5, 6, 7, 14].map(part), [0, 1, 1, 0, 0, 1, 1].map(Some));
    }

    #[test]
    fn a_label_can_be_read_and_left_out() {
        let plain = fixtures::valid_check();
        let mut check = plain.clone();
        label(&mut check, "lease");
        assert_eq!([workload_of(&plain), workload_of(&check)], [None, Some("lease")]);
        assert_eq!(plain_summary(&check), plain.summary);
    }
}
