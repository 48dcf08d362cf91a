//! Processes that die of a crash signal. That is a failure even where the end of a node is expected, such
//! as after SIGTERM, and even if the node is started again or a parent process goes on.

use logs::fatal_lines::ABORTED;
use nix::sys::signal::Signal;
use platform::{NodeId, ProcessState, SignalledChild};
use systems::service::CRASH_STATUSES;

use super::Cluster;
use crate::failure::Failure;
use crate::run::logs::crashes;

/// Maximum number of crashes that are listed for one node.
const CRASHES_MAX: usize = 16;

impl Cluster {
    /// Checks the exit of a node's process, and of its children, for crashes. Must be called before the next start.
    pub(super) fn note_end(&self, node: NodeId, state: ProcessState) {
        self.note_crashed_children(node);
        let ProcessState::Gone { status: Some(status) } = state else { return };
        if self.is_crash(node, status) {
            self.note_crash(Failure { exit: None, ..self.exit_failure(node, Some(status)) });
        } else if self.had_disk_fault(node)
            && self.restarts_after_disk_fault(status)
            // The harness itself ends nodes with these signals.
            && ![Signal::SIGKILL, Signal::SIGTERM].iter().any(|it| status == 128 + *it as i32)
        {
            let output = self.log_start(node)..self.log_length(node);
            self.with_expected_errors(node, |expected| expected.gave_up.push(output));
        }
    }

    /// Whether the node's process has died of a crash signal that nothing excuses.
    pub(super) fn is_crash(&self, node: NodeId, status: i32) -> bool {
        let is_announced = || {
            self.flush_log(node);
            self.read_log(node, |log| log.announces_abort(&self.expected(node)))
        };
        self.is_unlisted_signal(node, status)
            && status != self.system.shutdown_status()
            && !(status == ABORTED && is_announced())
    }

    /// Checks the children that have exited since the last call for crashes. Must be called before the errors that are
    /// expected of the node change.
    pub(super) fn note_crashed_children(&self, node: NodeId) {
        let is_announced = || {
            self.flush_log(node);
            self.read_log(node, |log| log.has_given_up(&self.expected(node)))
        };
        for child in self.platform.process().take_signalled_children(node) {
            let SignalledChild { program, signal: number } = child;
            if let Ok(signal) = Signal::try_from(number)
                && self.is_unlisted_signal(node, 128 + number)
                && !(signal == Signal::SIGABRT && is_announced())
            {
                let stack = self.platform.process().crash_stack(node, number, Some(&program));
                let program = program.escape_debug().to_string();
                let crash = crashes::of_child(node, signal.as_str(), &program);
                self.note_crash(crashes::with_stack(crash, stack));
            }
        }
    }

    /// Whether `status` stands for a crash signal that the adapter file's `[exits]` does not allow now.
    fn is_unlisted_signal(&self, node: NodeId, status: i32) -> bool {
        CRASH_STATUSES.contains(&status)
            && !self.system.may_end_with(status)
            && !(self.had_disk_fault(node) && self.system.gives_up_with(status))
    }

    /// Whether the node's latest process has met a disk fault.
    fn had_disk_fault(&self, node: NodeId) -> bool {
        let start = self.log_start(node);
        self.expected(node).after_disk_faults.iter().any(|part| part.end >= start)
    }

    fn note_crash(&self, crash: Failure) {
        let own = crash.node.map(|node| self.crashes_of(node)).unwrap_or_default();
        if own.len() < CRASHES_MAX && own.iter().all(|known| known.signature != crash.signature) {
            self.crashes.lock().push(crash);
        }
    }

    pub(super) fn crashes_of(&self, node: NodeId) -> Vec<Failure> {
        self.crashes.lock().iter().filter(|it| it.node == Some(node)).cloned().collect()
    }
}
