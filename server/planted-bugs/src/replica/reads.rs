//! Replicas that answer reads although another one may lead by now, or before they are up to date.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft::ReadOnlyOption;
use raft::eraftpb::{Entry, Message, MessageType};
use server::layers::ReplicaLayer;
use server::replica::{CommittedEntry, Effects, Input, Rejection, Replica, Reply};
use server::types::{LogIndex, RequestId, Term};

use super::is_leader;
use crate::Bug;
use crate::planted::Shared;

/// A replica that answers reads without confirming leadership with a quorum, always or at times.
#[derive(Debug)]
pub(super) struct ReadsAlone {
    shared: Arc<Shared>,
    reads: Vec<RequestId>,
    /// Reads that wait for a majority, and when they came.
    asked: BTreeMap<RequestId, u64>,
}

impl ReadsAlone {
    pub(super) fn new(shared: Arc<Shared>) -> ReadsAlone {
        ReadsAlone { shared, reads: Vec::new(), asked: BTreeMap::new() }
    }

    fn may_answer(&self, replica: &Replica) -> bool {
        match self.shared.bug {
            Bug::LocalReads => true,
            Bug::RemovedReads => is_removed(&self.shared, replica),
            Bug::WallClockLease | Bug::TickLease => self.shared.holds_lease(),
            Bug::KnockReads => is_leader(replica) && self.shared.majority_opens(),
            _ => false,
        }
    }
}

fn is_removed(shared: &Shared, replica: &Replica) -> bool {
    !replica.configuration().is_future_member(shared.node)
}

impl ReplicaLayer for ReadsAlone {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        match &input {
            Input::Read { request } => {
                if self.may_answer(replica) {
                    self.reads.push(*request);
                    return;
                }
                self.asked.insert(*request, self.shared.lease_time());
            }
            Input::Tick => {
                self.shared.lease.ticks.fetch_add(1, Ordering::Relaxed);
                if self.shared.bug == Bug::KnockReads
                    && self.shared.majority_opens()
                    && let Some(raft) = replica.raft()
                {
                    // A leader goes on as long as its peers seem to be there.
                    let peers = raft.mut_prs().iter_mut();
                    peers.for_each(|(_, progress)| progress.recent_active = true);
                }
            }
            _ => {}
        }
        replica.step(input);
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let mut effects = replica.take_effects();
        for read in &effects.reads {
            if let Some(came) = self.asked.remove(read) {
                self.shared.extend_lease(came);
            }
        }
        for (request, _) in &effects.replies {
            self.asked.remove(request);
        }
        self.shared.set_removed(is_removed(&self.shared, replica));
        effects.reads.append(&mut self.reads);
        effects
    }
}

/// A leader that trusts in a lease of raft-rs instead of asking a majority.
#[derive(Debug)]
pub(super) struct LeaseReads;

impl ReplicaLayer for LeaseReads {
    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        if let Some(raft) = replica.raft() {
            raft.read_only.option = ReadOnlyOption::LeaseBased;
        }
        replica.take_effects()
    }
}

/// A replica whose reads do not wait until the entries before them are applied.
#[derive(Debug, Default)]
pub(super) struct EarlyReads {
    overtaken: Vec<CommittedEntry>,
}

impl ReplicaLayer for EarlyReads {
    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        if let Some(raft) = replica.raft() {
            raft.read_states.iter_mut().for_each(|confirmed| confirmed.index = 0);
        }
        let mut effects = replica.take_effects();
        let committed = mem::take(&mut effects.committed);
        self.overtaken.extend(committed);
        let must_apply = effects.install.is_some() || effects.take_snapshot;
        if effects.reads.is_empty() || must_apply {
            effects.committed = mem::take(&mut self.overtaken);
        }
        effects
    }
}

/// A leader that asks for all ReadIndexes of a term with the same context, so that a late answer to
/// an earlier question confirms a later read.
#[derive(Debug, Default)]
pub(super) struct ReusedContext {
    /// Reads that are not confirmed, with the terms in which they came.
    waiting: Vec<(Term, RequestId)>,
    /// Are there reads for which no ReadIndex was asked?
    must_ask: bool,
    /// Reads that are answered when this entry is applied.
    confirmed: Vec<(LogIndex, RequestId)>,
}

impl ReusedContext {
    fn ask(&mut self, replica: &mut Replica) {
        let context = replica.term().0.to_be_bytes().to_vec();
        let Some(raft) = replica.raft() else { return };
        if self.must_ask && raft.commit_to_current_term() {
            self.must_ask = false;
            let entry = Entry { data: context.clone().into(), ..Entry::default() };
            let question = Message {
                msg_type: MessageType::MsgReadIndex,
                entries: vec![entry].into(),
                ..Message::default()
            };
            let _ = raft.step(question);
        }
        let mut index = None;
        raft.read_states.retain(|confirmed| {
            let is_own = confirmed.request_ctx == context;
            if is_own {
                index = Some(LogIndex(confirmed.index));
            }
            !is_own
        });
        if let Some(index) = index {
            self.confirmed.extend(self.waiting.drain(..).map(|(_, request)| (index, request)));
        }
    }
}

impl ReplicaLayer for ReusedContext {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        match input {
            Input::Read { request } if is_leader(replica) => {
                self.waiting.push((replica.term(), request));
                self.must_ask = true;
            }
            input => replica.step(input),
        }
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let now = is_leader(replica).then(|| replica.term());
        let lost = self.waiting.extract_if(.., |(term, _)| Some(*term) != now);
        let lost: Vec<RequestId> = lost.map(|(_, request)| request).collect();
        if now.is_some() {
            self.ask(replica);
        }
        let mut effects = replica.take_effects();
        let status = replica.status();
        let refusal = Reply::Rejected(Rejection::NotLeader { leader: status.leader });
        effects.replies.extend(lost.into_iter().map(|request| (request, refusal.clone())));
        let ready = self.confirmed.extract_if(.., |(index, _)| *index <= status.applied);
        effects.reads.extend(ready.map(|(_, request)| request));
        effects
    }

    fn fingerprint(&self, mut hasher: &mut dyn Hasher) {
        (&self.waiting, self.must_ask, &self.confirmed).hash(&mut hasher);
    }
}
