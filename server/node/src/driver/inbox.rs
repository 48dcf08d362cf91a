//! The queues in front of the core thread.
//!
//! Each group has a lane of its own. One turn of the core takes a limited part of each lane, and a
//! lane may fill at most half of the inbox, so that no group can starve the others.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use raft::eraftpb;
use server_core::command::LogCommand;
use server_core::shard::Segment;
use server_core::state_machine::Query;
use server_core::types::GroupId;

use super::administration::{Administer, AdministerReply};
use super::group::{Completion, GroupChange, GroupError};
use super::messages::{KeptAlive, NodeError, ReadReply, WriteReply};
use super::reply_to::{ReplyTo, WakeList};
use super::snapshot_io::IncomingSnapshot;
use super::tasks::Report;

/// Maximum number of queued client requests, for all groups together.
const REQUESTS_MAX: usize = 16_384;
/// Maximum number of queued peer messages, for all groups together.
const MESSAGES_MAX: usize = 65_536;
/// Maximum size of the entries in the queued peer messages.
const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// One group may use up this fraction (1/n) of each of these limits.
const LANE_SHARE: usize = 2;
/// Maximum number of one group's requests that are taken in one turn.
const TURN_REQUESTS_MAX: usize = 1_024;
/// Maximum number of messages to one group that are taken in one turn.
const TURN_MESSAGES_MAX: usize = 1_024;
/// Maximum size of the entries in the messages of one turn. One message is always taken, whatever its size.
const TURN_MESSAGE_BYTES_MAX: usize = 8 << 20;
/// Maximum number of groups that wait to be added or removed.
const CHANGES_MAX: usize = 64;
/// Maximum number of received snapshots that wait to be installed.
const SNAPSHOTS_MAX: usize = 16;

/// A request to a group.
#[derive(Debug)]
pub(super) enum Request {
    /// Apply a command.
    Write { command: LogCommand, reply: ReplyTo<WriteReply> },
    /// Query the state, linearizably.
    Read(PendingRead),
    /// Query this node's state, even if it is stale.
    LocalRead(PendingRead),
    /// Renew a lease.
    KeepAlive { lease: u64, reply: ReplyTo<KeptAlive> },
    /// Perform an operator's request.
    Administer { what: Administer, reply: AdministerReply },
}

impl Request {
    fn refuse(self, refusal: NodeError, wake_list: &mut WakeList) {
        match self {
            Request::Write { reply, .. } => reply.send(Err(refusal), wake_list),
            Request::Read(read) | Request::LocalRead(read) => {
                read.reply.send(Err(refusal), wake_list);
            }
            Request::KeepAlive { reply, .. } => reply.send(Err(refusal), wake_list),
            // An error means that the operator is gone.
            Request::Administer { reply, .. } => drop(reply.send(Err(refusal))),
        }
    }
}

/// A read and the sender of its answer.
#[derive(Debug)]
pub(super) struct PendingRead {
    pub(super) query: Query,
    /// For a part of a scan of several groups: the segments that the group must serve.
    pub(super) segments: Option<Vec<Segment>>,
    pub(super) reply: ReplyTo<ReadReply>,
}

/// The queues that a turn takes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QueueSelection {
    Everything,
    CompletionsOnly,
}

/// The urgency of a completion: the core thread is woken at once, or sees the completion when it
/// wakes next, at the latest with the next tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    Now,
    CanWait,
}

/// The inputs of one turn.
#[derive(Debug)]
pub(super) struct Taken {
    pub(super) completions: Vec<Completion>,
    pub(super) changes: Vec<GroupChange>,
    pub(super) snapshots: Vec<(GroupId, IncomingSnapshot)>,
    pub(super) lanes: Vec<(GroupId, Lane)>,
    /// Was the inbox closed? Then nothing else will follow.
    pub(super) closed: bool,
}

/// The waiting requests and messages of one group.
#[derive(Debug, Default)]
pub(super) struct Lane {
    pub(super) messages: VecDeque<eraftpb::Message>,
    message_bytes: usize,
    pub(super) requests: VecDeque<Request>,
}

/// All queues, and whether the core thread waits for them.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    queues: Mutex<Queues>,
    wakeup: Condvar,
}

#[derive(Debug, Default)]
struct Queues {
    completions: Vec<Completion>,
    changes: Vec<GroupChange>,
    snapshots: Vec<(GroupId, IncomingSnapshot)>,
    /// The lanes that are not empty.
    lanes: BTreeMap<GroupId, Lane>,
    /// The sum of all lanes.
    total: LaneSize,
    closed: bool,
    /// Does the core thread wait for a notification? Only then one is sent, because it costs a
    /// system call.
    waiting: bool,
    /// Does a [`LateWakeup`] exist?
    has_late_wakeup: bool,
}

/// Wakes the core thread when it is dropped, so also if its task is cancelled.
struct LateWakeup<'inbox>(&'inbox Inbox);

impl Drop for LateWakeup<'_> {
    fn drop(&mut self) {
        let mut queues = self.0.lock();
        queues.has_late_wakeup = false;
        if queues.has_any(QueueSelection::Everything) {
            self.0.notify(queues);
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct LaneSize {
    messages: usize,
    message_bytes: usize,
    requests: usize,
}

impl Lane {
    fn size(&self) -> LaneSize {
        LaneSize {
            messages: self.messages.len(),
            message_bytes: self.message_bytes,
            requests: self.requests.len(),
        }
    }

    fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.requests.is_empty()
    }

    /// Removes the oldest requests and messages, up to the limits of one turn.
    fn take_turn(&mut self) -> Lane {
        let fits = self.messages.len() <= TURN_MESSAGES_MAX
            && self.message_bytes <= TURN_MESSAGE_BYTES_MAX
            && self.requests.len() <= TURN_REQUESTS_MAX;
        if fits {
            return mem::take(self);
        }
        let mut turn = Lane::default();
        while turn.messages.len() < TURN_MESSAGES_MAX
            && turn.message_bytes < TURN_MESSAGE_BYTES_MAX
            && let Some(message) = self.messages.pop_front()
        {
            turn.message_bytes += message_bytes(&message);
            turn.messages.push_back(message);
        }
        self.message_bytes -= turn.message_bytes;
        let requests = self.requests.len().min(TURN_REQUESTS_MAX);
        turn.requests = self.requests.drain(..requests).collect();
        turn
    }
}

impl Queues {
    fn has_any(&self, intake: QueueSelection) -> bool {
        let others =
            !self.lanes.is_empty() || !self.changes.is_empty() || !self.snapshots.is_empty();
        !self.completions.is_empty() || (intake == QueueSelection::Everything && others)
    }

    /// Is there room for a request?
    fn admit(&self, group: GroupId) -> Result<(), NodeError> {
        let own = self.lanes.get(&group).map_or(0, |lane| lane.requests.len());
        if self.closed {
            Err(NodeError::Stopping)
        } else if self.total.requests >= REQUESTS_MAX || own >= REQUESTS_MAX / LANE_SHARE {
            Err(NodeError::Busy)
        } else {
            Ok(())
        }
    }

    fn push(&mut self, group: GroupId, request: Request) {
        self.total.requests += 1;
        self.lanes.entry(group).or_default().requests.push_back(request);
    }

    fn take(&mut self, intake: QueueSelection) -> Taken {
        let mut taken = Taken {
            completions: mem::take(&mut self.completions),
            changes: Vec::new(),
            snapshots: Vec::new(),
            lanes: Vec::new(),
            closed: self.closed,
        };
        if self.closed {
            taken.lanes = mem::take(&mut self.lanes).into_iter().collect();
        } else if intake == QueueSelection::Everything {
            taken.lanes = self.take_turn();
        }
        if intake == QueueSelection::Everything || self.closed {
            taken.changes = mem::take(&mut self.changes);
            taken.snapshots = mem::take(&mut self.snapshots);
        }
        taken
    }

    fn take_turn(&mut self) -> Vec<(GroupId, Lane)> {
        let mut taken = Vec::with_capacity(self.lanes.len());
        let total = &mut self.total;
        self.lanes.retain(|group, lane| {
            let turn = lane.take_turn();
            let size = turn.size();
            total.messages -= size.messages;
            total.message_bytes -= size.message_bytes;
            total.requests -= size.requests;
            taken.push((*group, turn));
            !lane.is_empty()
        });
        taken
    }
}

impl Inbox {
    /// Adds a request, unless too many wait.
    pub(super) fn push_request(&self, group: GroupId, request: Request) -> Result<(), NodeError> {
        let mut queues = self.lock();
        queues.admit(group)?;
        queues.push(group, request);
        self.notify(queues);
        Ok(())
    }

    /// Like [`Self::request`], but wakes the core thread only after the other tasks that are ready
    /// have run. Their requests then share a turn, and with it messages and a sync.
    pub(super) async fn request_with_others(
        &self,
        group: GroupId,
        request: Request,
    ) -> Result<(), NodeError> {
        let is_first = {
            let mut queues = self.lock();
            queues.admit(group)?;
            queues.push(group, request);
            queues.waiting && !mem::replace(&mut queues.has_late_wakeup, true)
        };
        if is_first {
            let _wakeup = LateWakeup(self);
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Adds requests in their order under one lock. Those beyond the limits are refused.
    pub(super) fn push_requests(&self, requests: Vec<(GroupId, Request)>) {
        let mut queues = self.lock();
        let mut refused = Vec::new();
        for (group, request) in requests {
            match queues.admit(group) {
                Ok(()) => queues.push(group, request),
                Err(refusal) => refused.push((request, refusal)),
            }
        }
        self.notify(queues);
        let mut wake_list = WakeList::default();
        for (request, error) in refused {
            request.refuse(error, &mut wake_list);
        }
    }

    /// Adds a message of a peer. Returns false if it was dropped because too many wait; Raft
    /// repeats it.
    pub(super) fn push_message(&self, group: GroupId, message: eraftpb::Message) -> bool {
        let bytes = message_bytes(&message);
        let mut queues = self.lock();
        let fits = |size: LaneSize, share: usize| {
            size.messages < MESSAGES_MAX / share
                && size.message_bytes + bytes <= MESSAGE_BYTES_MAX / share
        };
        let own = queues.lanes.get(&group).map_or(LaneSize::default(), Lane::size);
        if queues.closed || !fits(queues.total, 1) || !fits(own, LANE_SHARE) {
            return false;
        }
        queues.total.messages += 1;
        queues.total.message_bytes += bytes;
        let lane = queues.lanes.entry(group).or_default();
        lane.message_bytes += bytes;
        lane.messages.push_back(message);
        self.notify(queues);
        true
    }

    /// Adds a change of the hosted groups, unless too many wait.
    pub(super) fn push_group_change(&self, change: GroupChange) -> Result<(), GroupError> {
        let mut queues = self.lock();
        if queues.closed {
            return Err(GroupError::Stopping);
        }
        if queues.changes.len() >= CHANGES_MAX {
            return Err(GroupError::Busy { max: CHANGES_MAX });
        }
        queues.changes.push(change);
        self.notify(queues);
        Ok(())
    }

    /// Adds a snapshot that a peer sent. Returns false if it was dropped because too many wait.
    pub(super) fn push_snapshot(&self, group: GroupId, snapshot: IncomingSnapshot) -> bool {
        let mut queues = self.lock();
        if queues.closed || queues.snapshots.len() >= SNAPSHOTS_MAX {
            return false;
        }
        queues.snapshots.push((group, snapshot));
        self.notify(queues);
        true
    }

    /// Adds completions, or drops them if the inbox is closed.
    pub(super) fn push_completions(
        &self,
        completions: impl IntoIterator<Item = Completion>,
        urgency: Urgency,
    ) {
        let mut queues = self.lock();
        if !queues.closed {
            queues.completions.extend(completions);
        }
        if urgency == Urgency::Now {
            self.notify(queues);
        }
    }

    /// Adds the completions of a worker thread's step.
    pub(super) fn report(&self, Report { completions, urgency }: Report) {
        if !completions.is_empty() {
            self.push_completions(completions, urgency);
        }
    }

    /// Whether a turn would have inputs.
    pub(super) fn has_any(&self, intake: QueueSelection) -> bool {
        self.lock().has_any(intake)
    }

    /// The number of waiting requests and messages.
    pub(super) fn lengths(&self) -> (usize, usize) {
        let queues = self.lock();
        (queues.total.requests, queues.total.messages)
    }

    /// Takes the inputs of one turn. If there are none, waits for one until the deadline.
    pub(super) fn take(&self, intake: QueueSelection, deadline: Instant) -> Taken {
        let mut queues = self.lock();
        while !queues.has_any(intake) && !queues.closed {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            queues.waiting = true;
            let woken = self.wakeup.wait_timeout(queues, left);
            queues = woken.unwrap_or_else(PoisonError::into_inner).0;
            queues.waiting = false;
        }
        queues.take(intake)
    }

    /// Takes the inputs of one turn, if there are any.
    pub(super) fn take_now(&self, intake: QueueSelection) -> Taken {
        self.lock().take(intake)
    }

    /// Refuses requests and messages from now on.
    pub(super) fn close(&self) {
        let mut queues = self.lock();
        queues.closed = true;
        self.notify(queues);
    }

    /// Wakes the core thread if it waits, after releasing the lock.
    fn notify(&self, mut queues: MutexGuard<'_, Queues>) {
        let waits = mem::take(&mut queues.waiting);
        drop(queues);
        if waits {
            self.wakeup.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Queues> {
        // No code panics between two changes that belong together.
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Refuses requests.
pub(super) fn refuse_all(requests: impl IntoIterator<Item = Request>, refusal: NodeError) {
    let mut wake_list = WakeList::default();
    for request in requests {
        request.refuse(refusal, &mut wake_list);
    }
}

/// Approximate size of a message in memory.
pub(crate) fn message_bytes(message: &eraftpb::Message) -> usize {
    128 + message.entries.iter().map(|entry| 64 + entry.data.len()).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOISY: GroupId = GroupId(1);
    const QUIET: GroupId = GroupId(2);

    fn request() -> Request {
        let (reply, _) = tokio::sync::oneshot::channel();
        let reply = ReplyTo::caller(reply);
        Request::LocalRead(PendingRead { query: Query::Lease { id: 1 }, segments: None, reply })
    }

    #[test]
    fn the_first_of_several_requests_wakes_the_core_later_even_if_it_is_cancelled() {
        use futures_util::FutureExt;

        let inbox = Inbox::default();
        inbox.lock().waiting = true;
        let mut first = Box::pin(inbox.request_with_others(QUIET, request()));
        assert_eq!(first.as_mut().now_or_never(), None);
        assert_eq!(inbox.request_with_others(QUIET, request()).now_or_never(), Some(Ok(())));
        assert!(inbox.lock().waiting, "the core still sleeps");
        drop(first);
        let queues = inbox.lock();
        assert!(!queues.waiting && !queues.has_late_wakeup);
        assert_eq!(queues.total.requests, 2);
    }

    fn message(index: u64) -> eraftpb::Message {
        eraftpb::Message { index, ..Default::default() }
    }

    fn fill(inbox: &Inbox, group: GroupId) -> (usize, usize) {
        let requests = (0..).take_while(|_| inbox.push_request(group, request()).is_ok()).count();
        let messages = (0..).take_while(|index| inbox.push_message(group, message(*index))).count();
        (requests, messages)
    }

    #[test]
    fn a_noisy_group_leaves_room_for_others() {
        let inbox = Inbox::default();
        assert_eq!(fill(&inbox, NOISY), (REQUESTS_MAX / 2, MESSAGES_MAX / 2));
        assert_eq!(fill(&inbox, QUIET), (REQUESTS_MAX / 2, MESSAGES_MAX / 2));
        assert_eq!(fill(&inbox, GroupId(3)), (0, 0));
    }

    #[test]
    fn each_group_gets_its_part_of_a_turn() {
        let inbox = Inbox::default();
        fill(&inbox, NOISY);
        inbox.push_request(QUIET, request()).unwrap();
        let taken = inbox.take(QueueSelection::Everything, Instant::now());
        let sizes: Vec<_> = taken
            .lanes
            .iter()
            .map(|(group, lane)| (*group, lane.requests.len(), lane.messages.len()))
            .collect();
        assert_eq!(sizes, [(NOISY, TURN_REQUESTS_MAX, TURN_MESSAGES_MAX), (QUIET, 1, 0)]);
        // The rest comes with the next turns, in order. After that there is room again.
        let mut next = TURN_MESSAGES_MAX as u64;
        while let [(_, lane)] = &inbox.take(QueueSelection::Everything, Instant::now()).lanes[..] {
            for message in &lane.messages {
                assert_eq!(message.index, next);
                next += 1;
            }
        }
        assert_eq!(next, MESSAGES_MAX as u64 / 2);
        assert_eq!(fill(&inbox, NOISY), (REQUESTS_MAX / 2, MESSAGES_MAX / 2));
    }

    #[test]
    fn the_bytes_of_a_group_are_limited() {
        let inbox = Inbox::default();
        let large = || eraftpb::Message {
            entries: vec![eraftpb::Entry { data: vec![0; 1 << 20].into(), ..Default::default() }]
                .into(),
            ..Default::default()
        };
        let fit = (0..).take_while(|_| inbox.push_message(NOISY, large())).count();
        assert_eq!(fit, (MESSAGE_BYTES_MAX / 2) / message_bytes(&large()));
        assert!(inbox.push_message(QUIET, large()));
        let taken = inbox.take(QueueSelection::Everything, Instant::now());
        let first = &taken.lanes[0].1;
        assert!(first.messages.len() <= 8 && !first.messages.is_empty());
    }

    #[test]
    fn a_closed_inbox_gives_everything_at_once() {
        let inbox = Inbox::default();
        let (requests, _) = fill(&inbox, NOISY);
        inbox.close();
        let taken = inbox.take(QueueSelection::CompletionsOnly, Instant::now());
        assert!(taken.closed && taken.lanes[0].1.requests.len() == requests);
        assert_eq!(inbox.push_request(QUIET, request()), Err(NodeError::Stopping));
    }
}
