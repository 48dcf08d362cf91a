//! Errors and exits of a node that are expected after a fault, and so are no findings.

use std::ops::Range;

use nix::errno::Errno;
use serde::{Deserialize, Serialize};

/// The parts of a log in which a healthy node may write alarming lines. Offsets are in bytes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::run) struct Expected {
    /// Errors are expected here, because the node's disk has failed.
    pub(in crate::run) after_disk_faults: Vec<Range<u64>>,
    /// The injected errors that excuse a crash in `after_disk_faults`, if its message quotes one.
    #[serde(skip)]
    pub(in crate::run) disk_errors: Vec<Errno>,
    /// The output of each process that has made an ordinary exit after a disk fault.
    #[serde(default)]
    pub(in crate::run) gave_up: Vec<Range<u64>>,
    /// Errors are expected outside of this part; none if the system must never log one.
    pub(in crate::run) errors_outside: Option<Range<u64>>,
    /// The offset at which the first fault began that may damage the data of any node. Damage travels, for
    /// example in a snapshot, and may be noticed long after its fault.
    #[serde(default)]
    pub(in crate::run) first_damage: Option<u64>,
    /// The offsets at which the node's processes began to log, in ascending order.
    pub(in crate::run) process_starts: Vec<u64>,
}

impl Expected {
    pub(in crate::run) fn is_after_disk_fault(&self, offset: u64) -> bool {
        self.after_disk_faults.iter().any(|part| part.contains(&offset))
    }
}

/// The errors that are expected of one node. Offsets are bytes of the node's log.
#[derive(Debug, Default)]
pub(in crate::run) struct ExpectedErrors {
    /// The parts of the log that were written while a fault was in force.
    during_faults: Vec<Range<u64>>,
    /// The parts that ended processes wrote after they had outlived errors of their disk.
    after_faults: Vec<Range<u64>>,
    /// See [`Expected::disk_errors`].
    pub(in crate::run) disk_errors: Vec<Errno>,
    /// The offset since which the current process has been running on after disk errors.
    outlived_since: Option<u64>,
    /// The offset at which each of the node's processes started.
    starts: Vec<u64>,
    /// See [`Expected::gave_up`].
    pub(in crate::run) gave_up: Vec<Range<u64>>,
    /// See [`Expected::first_damage`].
    pub(in crate::run) first_damage: Option<u64>,
    /// The part before the first fault, for a system that may log errors under faults.
    pub(in crate::run) quiet: Option<Range<u64>>,
}

impl ExpectedErrors {
    pub(in crate::run) fn fault_began(&mut self, offset: u64) {
        self.during_faults.push(offset..u64::MAX);
    }

    pub(in crate::run) fn fault_ended(&mut self, offset: u64) {
        if let Some(part) = self.during_faults.last_mut() {
            part.end = offset;
        }
    }

    /// Notes that the process runs on after errors of its disk. It may still give up: RocksDB, for
    /// example, keeps the error of a flush and returns it for the next write.
    pub(in crate::run) fn outlived_errors(&mut self, offset: u64) {
        self.outlived_since.get_or_insert(offset);
    }

    /// Notes the start of a new process, which has met no errors.
    pub(in crate::run) fn started(&mut self, offset: u64) {
        self.starts.push(offset);
        self.after_faults.extend(self.outlived_since.take().map(|since| since..offset));
    }

    pub(in crate::run) fn expected(&self) -> Expected {
        Expected {
            after_disk_faults: self.parts(),
            disk_errors: self.disk_errors.clone(),
            gave_up: self.gave_up.clone(),
            errors_outside: self.quiet.clone(),
            first_damage: self.first_damage,
            process_starts: self.starts.clone(),
        }
    }

    pub(in crate::run) fn may_give_up(&self) -> bool {
        self.outlived_since.is_some()
    }

    /// The parts of the log in which errors are expected.
    fn parts(&self) -> Vec<Range<u64>> {
        let closed = self.during_faults.iter().chain(&self.after_faults).cloned();
        closed.chain(self.outlived_since.map(|since| since..u64::MAX)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_a_process_are_expected_until_the_next_start() {
        let mut errors = ExpectedErrors::default();
        errors.fault_began(10);
        errors.outlived_errors(19);
        errors.fault_ended(20);
        assert!(errors.may_give_up());
        assert_eq!(errors.parts(), [10..20, 19..u64::MAX]);
        // The next fault restarts the node, and is still in force.
        errors.fault_began(30);
        errors.started(35);
        assert!(!errors.may_give_up());
        assert_eq!(errors.parts(), [10..20, 30..u64::MAX, 19..35]);
    }
}
