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
    /// The seed with which a power loss tears writes; none if it loses all.
    tear_seed: Option<u64>,
}

/// The consequence of a milestone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Passed {
    /// Nothing is left to do; a crash before it has happened.
    Done,
    /// The crash must follow its end.
    CrashFollows,
}

impl World {
    /// Begins to count.
    pub(crate) fn await_crash(&mut self, point: CrashPoint) {
        let tear_seed = self.disks.tear_seed.take();
        let passed = BTreeMap::new();
        self.awaited = Some(Awaited { point, passed, crashed: None, follows: None, tear_seed });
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

    /// Counts the current call of a thread if it is an answer. Returns whether the thread is gone,
    /// because a crash came first.
    pub(crate) fn crashes_before(&mut self, id: Id, number: i64) -> Result<bool, WorldError> {
        let is_awaited = self.awaited.as_ref().is_some_and(|awaited| awaited.crashed.is_none());
        if !is_awaited || self.is_answer(id, number) != Some(true) {
            return Ok(false);
        }
        let Some(thread) = self.threads.get_mut(&id) else { return Ok(false) };
        // The same call may be looked at several times.
        if std::mem::replace(&mut thread.is_counted, true) {
            return Ok(false);
        }
        let node = thread.node;
        if self.pass(node, Milestone::Answer)? == Passed::CrashFollows {
            self.crash_after(id);
        }
        Ok(!self.threads.contains_key(&id))
    }

    /// Counts a milestone of a node that is about to begin, and crashes if that comes before it.
    pub(crate) fn pass(&mut self, node: u16, milestone: Milestone) -> Result<Passed, WorldError> {
        let awaited = self.awaited.as_mut().filter(|awaited| awaited.crashed.is_none());
        let Some(Awaited { point, passed, .. }) = awaited else { return Ok(Passed::Done) };
        let count = passed.entry((node, milestone)).or_default();
        *count += 1;
        if (point.node, point.milestone, point.number) == (node, milestone, *count) {
            if point.is_after {
                return Ok(Passed::CrashFollows);
            }
            self.crash()?;
        }
        Ok(Passed::Done)
    }

    /// Lets the crash follow the current call of a thread.
    pub(crate) fn crash_after(&mut self, id: Id) {
        if let Some(awaited) = &mut self.awaited {
            awaited.follows = Some(id);
        }
    }

    /// Whether a call writes to a connection of a node with the first program.
    fn is_answer(&self, id: Id, number: i64) -> Option<bool> {
        let writes = [libc::SYS_write, libc::SYS_writev, libc::SYS_sendto, libc::SYS_sendmsg];
        let thread = self.threads.get(&id).filter(|_| writes.contains(&number))?;
        let process = self.processes.get(&thread.process)?;
        let socket = process.copy(thread.call.rdi as i32).ok()?;
        Some(process.node != 0 && self.network.peer_node(socket.as_fd())? == 0)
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
    pub(crate) fn crash(&mut self) -> Result<(), WorldError> {
        let Some(awaited) = &mut self.awaited else { return Ok(()) };
        awaited.follows = None;
        let tear_seed = awaited.tear_seed;
        let (crash, nodes) = (awaited.point.crash.clone(), awaited.point.nodes.clone());
        let now = self.clock.now;
        let mut crashed = Crashed { time: Some(now), ..Crashed::default() };
        match &crash {
            Crash::Cut(links) => self.network.links.cut(links.clone()),
            Crash::Kill => nodes.iter().try_for_each(|&node| self.kill_node(node))?,
            Crash::PowerLoss => {
                for &node in &nodes {
                    self.power_off(node)?;
                    let torn = tear_seed.map(|seed| Unsynced::Torn(seed ^ u64::from(node)));
                    let loss = self.disks.lose_power(node, torn.unwrap_or(Unsynced::Lost), now);
                    let loss = loss.map_err(WorldError::Trace)?;
                    crashed.lost += loss.writes_lost + loss.names_lost;
                }
            }
        }
        if let Some(awaited) = &mut self.awaited {
            awaited.crashed = Some(crashed);
        }
        self.record_event(0, "the awaited crash")
    }
}
