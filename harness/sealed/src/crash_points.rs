//! Crashes at exact moments: right before or after a system call that matters for durability.
//!
//! ```text
//! order: "after answer 17 of n2" ──> every sync and answer is counted ──> the crash, in the middle
//!                                                                        of the run of a thread
//! ```

use std::collections::BTreeMap;
use std::os::fd::AsFd;

use disk::Unsynced;

use crate::WorldError;
use crate::orders::{Crash, CrashPoint, Crashed, Milestone};
use crate::tables::{Id, Next};
use crate::world::{Action, World};

/// A crash that is awaited.
pub(crate) struct Awaited {
    point: CrashPoint,
    /// The milestones of each node since the order.
    passed: BTreeMap<(u16, Milestone), u64>,
    crashed: Option<Crashed>,
    /// The thread whose current call is followed by the crash.
    follows: Option<Id>,
}

impl World {
    /// Begins to count.
    pub(crate) fn await_crash(&mut self, point: CrashPoint) {
        self.awaited =
            Some(Awaited { point, passed: BTreeMap::new(), crashed: None, follows: None });
    }

    /// Ends the wait for a crash, and returns what was counted.
    pub(crate) fn end_crash(&mut self) -> Crashed {
        let Some(awaited) = self.awaited.take() else { return Crashed::default() };
        let mut crashed = awaited.crashed.unwrap_or_default();
        for ((node, milestone), count) in awaited.passed {
            let counts = crashed.passed.entry(node).or_default();
            counts[milestone as usize] = count;
        }
        crashed
    }

    /// Counts the current call of a thread. Returns whether the thread is gone, because a
    /// crash came first.
    pub(crate) fn crashes_before(&mut self, id: Id, number: i64) -> Result<bool, WorldError> {
        if self.awaited.as_ref().is_none_or(|awaited| awaited.crashed.is_some()) {
            return Ok(false);
        }
        let Some(milestone) = self.milestone(id, number) else { return Ok(false) };
        let Some(thread) = self.threads.get_mut(&id) else { return Ok(false) };
        // The same call may be looked at several times.
        if std::mem::replace(&mut thread.is_counted, true) {
            return Ok(false);
        }
        let node = self.processes.get(&thread.process).map_or(0, |process| process.node);
        let Some(awaited) = &mut self.awaited else { return Ok(false) };
        let count = awaited.passed.entry((node, milestone)).or_default();
        *count += 1;
        let point = &awaited.point;
        let is_here = (point.node, point.milestone, point.number) == (node, milestone, *count);
        if is_here && point.is_after {
            awaited.follows = Some(id);
            return Ok(false);
        }
        if is_here {
            self.crash()?;
        }
        Ok(!self.threads.contains_key(&id))
    }

    /// The milestone that a call stands for, if it does.
    fn milestone(&self, id: Id, number: i64) -> Option<Milestone> {
        match number {
            libc::SYS_fsync | libc::SYS_fdatasync => Some(Milestone::Sync),
            libc::SYS_write | libc::SYS_writev | libc::SYS_sendto | libc::SYS_sendmsg => {
                let thread = self.threads.get(&id)?;
                let process = self.processes.get(&thread.process)?;
                let socket = process.copy(thread.call.rdi as i32).ok()?;
                let is_answer = process.node != 0 && self.network.peer_node(socket.as_fd())? == 0;
                is_answer.then_some(Milestone::Answer)
            }
            _ => None,
        }
    }

    /// Whether the crash follows the current call of a thread.
    fn follows(&self, id: Id) -> bool {
        self.awaited.as_ref().is_some_and(|awaited| awaited.follows == Some(id))
    }

    /// Lets the kernel perform a call so that its end is seen, if the crash follows it. Returns
    /// none if the thread is gone, because a crash came after its call.
    pub(crate) fn crashes_after(
        &mut self,
        id: Id,
        action: Action,
    ) -> Result<Option<Action>, WorldError> {
        match action {
            Action::Go(Next::Leave) if self.follows(id) => Ok(Some(Action::Go(Next::Perform))),
            Action::Go(Next::Answer(_)) if self.follows(id) => {
                self.crash()?;
                Ok(self.threads.contains_key(&id).then_some(action))
            }
            action => Ok(Some(action)),
        }
    }

    /// Crashes if that follows the call of a thread that has just ended.
    pub(crate) fn crash_at_end(&mut self, id: Id) -> Result<(), WorldError> {
        if self.follows(id) { self.crash() } else { Ok(()) }
    }

    /// All of it happens at once.
    fn crash(&mut self) -> Result<(), WorldError> {
        let Some(awaited) = &mut self.awaited else { return Ok(()) };
        awaited.follows = None;
        let (crash, nodes) = (awaited.point.crash.clone(), awaited.point.nodes.clone());
        let now = self.clock.now;
        let mut crashed = Crashed { time: Some(now), ..Crashed::default() };
        match &crash {
            Crash::Cut(links) => self.network.links.cut(links.clone()),
            Crash::Kill | Crash::PowerLoss => {
                for &node in &nodes {
                    self.kill_node(node)?;
                }
            }
        }
        if crash == Crash::PowerLoss {
            for &node in &nodes {
                let loss = self.disks.lose_power(node, Unsynced::Lost, now);
                let loss = loss.map_err(WorldError::Trace)?;
                crashed.lost += loss.writes_lost + loss.names_lost;
            }
        }
        if let Some(awaited) = &mut self.awaited {
            awaited.crashed = Some(crashed);
        }
        self.record_event(0, "the awaited crash")
    }
}
