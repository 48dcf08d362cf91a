//! Replicas that acknowledge writes too early, or that acknowledge writes and drop them.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;

use server::layers::ReplicaLayer;
use server::replica::{Effects, Input, Replica, Reply};
use server::types::RequestId;

use super::{fake_done_reply, has_simple_answer, is_leader};
use crate::Bug;
use crate::planted::Shared;

/// A leader that acknowledges a write as soon as it is in its own log.
#[derive(Debug, Default)]
pub(super) struct EarlyAcks {
    replies: Vec<(RequestId, Reply)>,
    /// Writes that were acknowledged and have no real answer yet.
    acknowledged: BTreeSet<RequestId>,
}

impl ReplicaLayer for EarlyAcks {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        let request = match &input {
            Input::Write { request, command } if has_simple_answer(command) => Some(*request),
            _ => None,
        };
        let before = request.map(|_| replica.status().last_index);
        replica.step(input);
        let last = request.map(|_| replica.status().last_index);
        if let (Some(request), Some(index)) = (request, last.filter(|_| last > before)) {
            self.replies.push((request, fake_done_reply(replica, index)));
            self.acknowledged.insert(request);
        }
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let mut effects = replica.take_effects();
        effects.replies.retain(|(request, _)| !self.acknowledged.remove(request));
        effects.replies.append(&mut self.replies);
        effects
    }
}

/// A replica that reports a refused write as done.
#[derive(Debug, Default)]
pub(super) struct UncheckedErrors {
    refused: BTreeSet<RequestId>,
}

impl ReplicaLayer for UncheckedErrors {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        let request = match &input {
            Input::Write { request, command } if has_simple_answer(command) => Some(*request),
            _ => None,
        };
        let before = request.map(|_| replica.status().last_index);
        replica.step(input);
        if let Some(request) = request
            && before == Some(replica.status().last_index)
        {
            self.refused.insert(request);
        }
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let mut effects = replica.take_effects();
        let refused = mem::take(&mut self.refused);
        for (request, reply) in &mut effects.replies {
            if refused.contains(request) {
                *reply = fake_done_reply(replica, replica.status().applied);
            }
        }
        effects
    }
}

/// Amount added to the lateness score for each late turn.
const LATE_TURN: u32 = 4;
/// The lateness score from which a leader counts as overloaded.
const OVERLOAD: u32 = 20;
/// Number of ticks that the driver delivers at once if its clock is late.
const LATE_TICKS: u32 = 3;

/// A leader that acknowledges writes and drops them while it is busy with something else.
#[derive(Debug)]
pub(super) struct DroppedWrites {
    shared: Arc<Shared>,
    replies: Vec<(RequestId, Reply)>,
    /// An operator's request for a snapshot that is being taken.
    snapshot: Option<RequestId>,
    /// Ticks since the last effects.
    ticks: u32,
    lateness: u32,
}

impl DroppedWrites {
    pub(super) fn new(shared: Arc<Shared>) -> DroppedWrites {
        DroppedWrites { shared, replies: Vec::new(), snapshot: None, ticks: 0, lateness: 0 }
    }

    fn is_busy(&self, replica: &mut Replica) -> bool {
        match self.shared.bug {
            Bug::TransferAcks => replica.raft().is_some_and(|raft| raft.lead_transferee.is_some()),
            Bug::SnapshotAcks => self.snapshot.is_some(),
            Bug::EndingAcks => self.shared.is_ending(),
            Bug::OverloadAcks => self.lateness >= OVERLOAD,
            Bug::LateSyncAcks => self.shared.is_log_late(),
            _ => false,
        }
    }

    fn count_lateness(&mut self) {
        match mem::take(&mut self.ticks) {
            0 => {}
            ticks if ticks >= LATE_TICKS => {
                self.lateness = (self.lateness + LATE_TURN).min(2 * OVERLOAD);
            }
            ticks => self.lateness = self.lateness.saturating_sub(ticks),
        }
    }
}

impl ReplicaLayer for DroppedWrites {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        match &input {
            Input::Write { request, command }
                if has_simple_answer(command) && is_leader(replica) && self.is_busy(replica) =>
            {
                let index = replica.status().applied;
                self.replies.push((*request, fake_done_reply(replica, index)));
                return;
            }
            Input::Tick => self.ticks += 1,
            Input::TakeSnapshot { request } => self.snapshot = Some(*request),
            _ => {}
        }
        replica.step(input);
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        self.count_lateness();
        let mut effects = replica.take_effects();
        self.snapshot.take_if(|it| effects.replies.iter().any(|(request, _)| request == it));
        effects.replies.append(&mut self.replies);
        effects
    }
}
