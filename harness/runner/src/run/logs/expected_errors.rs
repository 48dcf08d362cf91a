//! The parts of a node's log in which errors are expected, as its journal tells them. Pure.

use std::ops::Range;

use nix::errno::Errno;

use crate::node_journal::{Change, NodeEvent};

/// The parts of a log in which a healthy node may write alarming lines. Offsets are in bytes.
#[derive(Debug, Default)]
pub(in crate::run) struct Expected {
    /// Errors are expected here, because the node's disk has failed.
    pub(in crate::run) after_disk_faults: Vec<Range<u64>>,
    /// The node may refuse to work here, because a fault has damaged one of its files.
    pub(in crate::run) with_damaged_file: Vec<Range<u64>>,
    /// The offset since which the current process has been running on after its disk had failed.
    pub(in crate::run) outlived_since: Option<u64>,
    /// The injected errors that excuse a crash after a disk fault, if its message quotes one.
    pub(in crate::run) disk_errors: Vec<Errno>,
    /// The output of each process that has made an ordinary exit after a disk fault.
    pub(in crate::run) gave_up: Vec<Range<u64>>,
    /// Errors are expected outside of this part; none if the system must never log one.
    pub(in crate::run) errors_outside: Option<Range<u64>>,
    /// The offset at which the first fault began that may damage the data of any node.
    pub(in crate::run) first_damage: Option<u64>,
    /// The offsets at which the node's processes began to log, in ascending order.
    pub(in crate::run) process_starts: Vec<u64>,
}

impl Expected {
    /// What is expected after these `events` of one node.
    pub(in crate::run) fn after<'a>(events: impl IntoIterator<Item = &'a NodeEvent>) -> Expected {
        let mut expected = Expected::default();
        events.into_iter().for_each(|event| expected.apply(event));
        expected
    }

    pub(super) fn apply(&mut self, event: &NodeEvent) {
        let offset = event.log_length;
        match event.change {
            Change::Started => {
                self.process_starts.push(offset);
                // A new process has met no errors.
                let outlived = self.outlived_since.take().map(|since| since..offset);
                self.after_disk_faults.splice(..0, outlived);
            }
            Change::DiskFaultBegan => self.after_disk_faults.push(offset..u64::MAX),
            Change::FileDamaged => self.with_damaged_file.push(offset..u64::MAX),
            Change::DiskFaultEnded => {
                let last = self.after_disk_faults.last_mut();
                let damaged = self.with_damaged_file.last_mut().filter(|it| it.end == u64::MAX);
                last.into_iter().chain(damaged).for_each(|part| part.end = offset);
            }
            Change::DiskFails { errno } => self.disk_errors.push(Errno::from_raw(errno)),
            Change::OutlivedDiskFault => _ = self.outlived_since.get_or_insert(offset),
            Change::DamagePossible => _ = self.first_damage.get_or_insert(offset),
            Change::QuietPart { from, to } => self.errors_outside = Some(from..to),
            Change::Exited(_)
            | Change::ChildDied { .. }
            | Change::Paused
            | Change::Resumed
            | Change::ExitAllowed
            | Change::HungAtStop { .. }
            | Change::Wiped
            | Change::Joining
            | Change::FirstFault
            | Change::TriggeredFault
            | Change::Stopping => {}
        }
    }

    pub(in crate::run) fn is_after_disk_fault(&self, offset: u64) -> bool {
        self.after_disk_faults.iter().any(|part| part.contains(&offset))
            || self.outlived_since.is_some_and(|since| since <= offset)
    }

    pub(super) fn has_damaged_file(&self, offset: u64) -> bool {
        self.with_damaged_file.iter().any(|part| part.contains(&offset))
    }

    /// The offset at which the latest process began to log.
    pub(in crate::run) fn process_start(&self) -> u64 {
        self.process_starts.last().copied().unwrap_or(0)
    }

    /// Whether the latest process has met a disk fault.
    pub(super) fn has_met_disk_fault(&self) -> bool {
        self.may_give_up() || self.after_disk_faults.iter().any(|it| it.end >= self.process_start())
    }

    /// Whether the latest process has outlived a disk fault, and so may still exit because of that fault.
    pub(in crate::run) fn may_give_up(&self) -> bool {
        self.outlived_since.is_some()
    }
}
