//! Finds the node whose spinning blocks a simulation, for [`Setup::reports_spins`](crate::Setup::reports_spins).

use crate::ptrace::signals::check_abort;
use crate::ptrace::switches::real_time;
use crate::scheduler::time_shares::Runner;
use crate::tracer::tables::Id;
use crate::tracer::world::World;
use crate::{Spin, WorldError};

impl World {
    /// Charges a thread with the real time of its turn, and of the tracer's work since the previous turn. A turn that
    /// failed while its thread was blocked counts for no node.
    pub(crate) fn charge_turn(&mut self, node: u16, thread: Id, has_failed: bool) {
        let is_blocked = has_failed && self.is_blocked(thread);
        if let Some(shares) = &mut self.time_shares {
            shares.charge((!is_blocked).then_some(Runner { node, thread }), real_time());
        }
    }

    /// The spin that made the world fail with this error, if spins are reported. The clock then has
    /// the time that the node has reached.
    pub(crate) fn spin_behind(&mut self, error: &WorldError) -> Option<Spin> {
        let shares = self.time_shares.as_ref()?;
        let runner = |thread| Some(Runner { node: self.threads.get(&thread)?.node, thread });
        let Runner { node, thread } =
            match *error {
                WorldError::Spins { thread, .. } if !self.is_blocked(thread) => runner(thread)?,
                WorldError::Trace(_) if check_abort().is_err() => shares
                    .dominant_thread(real_time())
                    .or_else(|| runner(self.preemptions.longest_loop()?))?,
                _ => return None,
            };
        if node == 0 {
            return None;
        }
        let thread =
            if self.threads.contains_key(&thread) { thread } else { self.main_thread(node)? };
        // Only the node's own clock has the time that passed in an unfinished turn.
        let known = self.clock.now;
        self.clock.read_back_time(node);
        self.clock.now = self.clock.now.max(known);
        // An abort leaves the thread of an unfinished turn running.
        let tracee = self.threads.get(&thread)?.tracee;
        if tracee.registers().is_err() && !self.is_blocked(thread) {
            let _ = tracee.send_stop().and_then(|()| tracee.wait());
        }
        Some(self.describe_spin(node, thread))
    }

    fn main_thread(&self, node: u16) -> Option<Id> {
        self.processes.get(&self.nodes.get(&node)?.main?)?.threads.first().copied()
    }

    /// Whether a thread sleeps in the kernel, whether or not a signal could wake it.
    fn is_blocked(&self, id: Id) -> bool {
        let Some(thread) = self.threads.get(&id) else { return false };
        let stat = self.enclosure.read_proc_file(thread.tracee.0, "stat").unwrap_or_default();
        matches!(stat.rsplit(|byte| *byte == b')').next(), Some([b' ', b'S' | b'D', ..]))
    }
}
