//! Child processes of nodes that crashed. Their parents may go on as if nothing had happened.

use nix::sys::signal::Signal;
use platform::{NodeId, SignalledChild};

use super::Cluster;
use crate::run::logs::crashes;

/// Signals that show a defect. Programs end their children with the others.
const DEFECTS: [Signal; 5] =
    [Signal::SIGSEGV, Signal::SIGILL, Signal::SIGFPE, Signal::SIGSYS, Signal::SIGTRAP];
/// Signals that show one unless the disk has failed: a program then aborts, or loses a mapped page.
const FATAL: [Signal; 2] = [Signal::SIGABRT, Signal::SIGBUS];
/// Most findings of a run.
const FINDINGS_MAX: usize = 64;

impl Cluster {
    /// Judges the children that have ended since the last call. Must be called before the errors that
    /// are expected of the node change.
    pub(super) fn note_crashed_children(&self, node: NodeId) {
        if self.is_of_earlier_release {
            return;
        }
        let expected = self.expected(node);
        let may_give_up = expected.end_from.is_some()
            || expected.after_disk_faults.iter().any(|part| part.end == u64::MAX);
        let ends = self.platform.process().take_signalled_children(node);
        let mut findings = self.crashed_children.lock();
        for SignalledChild { program, signal: number } in ends {
            let Ok(signal) = Signal::try_from(number) else { continue };
            let is_crash = DEFECTS.contains(&signal) || FATAL.contains(&signal) && !may_give_up;
            let finding =
                crashes::of_child(node, signal.as_str(), &program.escape_debug().to_string());
            if is_crash
                && !self.system.may_end_with(128 + number)
                && findings.len() < FINDINGS_MAX
                && findings.iter().all(|known| known.signature != finding.signature)
            {
                findings.push(finding);
            }
        }
    }
}
