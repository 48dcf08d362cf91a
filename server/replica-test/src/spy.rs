//! Records what the driver of a node does during a step. It sits at the places where a program may put layers, and
//! stands for the network and the callers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use raft::eraftpb::{Message, MessageType};
use server::driver::{
    AnswerSink, Answered, NodeError, OutgoingSnapshot, PeerSender, SnapshotCallback,
};
use server::layers::{Layers, ReplicaLayer, StateMachineLayer};
use server::log_store::{LogPosition, LogStore};
use server::membership::Configuration;
use server::replica::{CommittedEntry, Effects, Input, Persist, Rejection, Replica, Reply};
use server::snapshot::SnapshotStaging;
use server::state_machine::{
    AnyStateMachine, Applied, LeaseChange, Query, QueryReply, SnapshotWork, StateMachineError,
    StateStore, StateStoreError,
};
use server::types::GroupId;

use super::sensing::Sensed;

/// Something that the driver did for one replica.
pub(super) enum Seen {
    Input(Sensed),
    Effects(SeenEffects),
    Message(Message),
    Snapshot(OutgoingSnapshot, SnapshotCallback),
    Applied(Vec<CommittedEntry>, Vec<LeaseChange>),
    SnapshotBegun(LogPosition),
    /// With the snapshot's position, unless it has failed.
    SnapshotEnded(Option<LogPosition>),
    Installed(LogPosition),
}

/// The parts of a replica's effects that the invariants and the rules of a plan need.
pub(super) struct SeenEffects {
    pub(super) persist: Vec<Persist>,
    pub(super) committed: Vec<CommittedEntry>,
    pub(super) install: Option<(LogPosition, Configuration)>,
    pub(super) votes: bool,
    pub(super) ends_transfer: bool,
}

/// The records since the world has last taken them.
#[derive(Default)]
pub(super) struct Records {
    pub(super) seen: Vec<(GroupId, Seen)>,
    /// By tag, because a replica that is removed drops its requests in a random order.
    pub(super) answers: BTreeMap<u64, Result<Answered, NodeError>>,
}

#[derive(Default)]
struct Shared {
    records: Records,
    /// The groups whose next snapshot fails.
    failing: BTreeSet<GroupId>,
}

/// The spy of one process. Cheap to clone.
#[derive(Clone)]
pub(super) struct Spy {
    shared: Arc<Mutex<Shared>>,
    /// The layers of a planted bug, which lie behind the spy.
    planted: Arc<dyn Layers>,
    has_planted_log: bool,
    records_inputs: bool,
}

/// A layer that records the calls to `inner`.
#[derive(Debug)]
struct Spying<L> {
    spy: Spy,
    group: GroupId,
    inner: L,
}

impl Spy {
    pub(super) fn new(
        planted: Arc<dyn Layers>,
        has_planted_log: bool,
        records_inputs: bool,
    ) -> Spy {
        Spy { shared: Arc::default(), planted, has_planted_log, records_inputs }
    }

    pub(super) fn take(&self) -> Records {
        std::mem::take(&mut self.lock().records)
    }

    pub(super) fn fail_snapshot(&self, group: GroupId) {
        self.lock().failing.insert(group);
    }

    fn record(&self, group: GroupId, seen: Seen) {
        self.lock().records.seen.push((group, seen));
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Spy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spy").field("planted", &self.planted).finish_non_exhaustive()
    }
}

impl Layers for Spy {
    fn log_store(&self, store: Box<dyn LogStore>) -> Box<dyn LogStore> {
        if self.has_planted_log { self.planted.log_store(store) } else { store }
    }

    fn replica(&self, group: GroupId) -> Box<dyn ReplicaLayer> {
        Box::new(Spying { spy: self.clone(), group, inner: self.planted.replica(group) })
    }

    fn state_machine(&self, group: GroupId) -> Box<dyn StateMachineLayer> {
        Box::new(Spying { spy: self.clone(), group, inner: self.planted.state_machine(group) })
    }
}

impl PeerSender for Spy {
    fn send(&mut self, group: GroupId, message: Message) -> bool {
        self.record(group, Seen::Message(message));
        true
    }

    fn members(&mut self, _addresses: &BTreeMap<u64, String>) {}

    fn send_snapshot(&mut self, snapshot: OutgoingSnapshot, done: SnapshotCallback) {
        self.record(snapshot.group, Seen::Snapshot(snapshot, done));
    }
}

impl AnswerSink for Spy {
    fn answer(&self, tag: u64, answer: Result<Answered, NodeError>) -> Option<Waker> {
        self.lock().records.answers.insert(tag, answer);
        None
    }
}

impl ReplicaLayer for Spying<Box<dyn ReplicaLayer>> {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        if self.spy.records_inputs
            && let Some(sensed) = Sensed::of_input(replica, &input)
        {
            self.spy.record(self.group, Seen::Input(sensed));
        }
        self.inner.step(replica, input);
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let effects = self.inner.take_effects(replica);
        let mut granted = effects.messages.iter().filter(|message| !message.reject);
        let has_failed = |reply: &Reply| matches!(reply, Reply::Rejected(Rejection::Transfer(_)));
        let seen = SeenEffects {
            persist: effects.persist.clone(),
            committed: effects.committed.clone(),
            install: effects.install.as_ref().map(|it| (it.position, it.configuration.clone())),
            votes: granted.any(|it| it.get_msg_type() == MessageType::MsgRequestVoteResponse),
            ends_transfer: effects.replies.iter().any(|(_, reply)| has_failed(reply)),
        };
        self.spy.record(self.group, Seen::Effects(seen));
        effects
    }
}

impl StateMachineLayer for Spying<Box<dyn StateMachineLayer>> {
    fn apply(
        &mut self,
        machine: &mut dyn AnyStateMachine,
        entries: &[CommittedEntry],
    ) -> Result<Applied, StateMachineError> {
        let applied = self.inner.apply(machine, entries)?;
        self.spy.record(self.group, Seen::Applied(entries.to_vec(), applied.leases.clone()));
        Ok(applied)
    }

    fn query(
        &self,
        machine: &dyn AnyStateMachine,
        query: &Query,
    ) -> Result<QueryReply, StateMachineError> {
        self.inner.query(machine, query)
    }

    fn after_open(&mut self, state: &mut dyn StateStore) -> Result<(), StateStoreError> {
        self.inner.after_open(state)
    }

    fn snapshot_work(&self, state: &dyn StateStore, work: SnapshotWork) -> SnapshotWork {
        let (spy, group, work) =
            (self.spy.clone(), self.group, self.inner.snapshot_work(state, work));
        spy.record(group, Seen::SnapshotBegun(state.applied()));
        Box::new(move || {
            let fails = spy.lock().failing.remove(&group);
            let failure =
                || StateStoreError::Engine { what: "write", reason: "no space".to_owned() };
            let result = if fails { Err(failure()) } else { work() };
            let newest = result.as_ref().ok().and_then(|all| all.first());
            spy.record(group, Seen::SnapshotEnded(newest.map(|it| it.position())));
            result
        })
    }

    fn staging(&self, staging: Arc<dyn SnapshotStaging>) -> Arc<dyn SnapshotStaging> {
        self.inner.staging(staging)
    }

    fn before_install(&mut self, old: &dyn StateStore) -> Result<(), StateStoreError> {
        self.inner.before_install(old)
    }

    fn after_install(&mut self, new: &mut dyn StateStore) -> Result<(), StateStoreError> {
        self.inner.after_install(new)?;
        self.spy.record(self.group, Seen::Installed(new.applied()));
        Ok(())
    }
}
