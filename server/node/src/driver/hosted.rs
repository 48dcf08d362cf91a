//! The replicas of this node, and the requests that wait for them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use server_core::consensus::StorageWait;
use server_core::log_store::LogPosition;
use server_core::membership::Configuration;
use server_core::replica::{Effects, Input, Rejection, Repairs, Replica, ReplicaStatus, Reply};
use server_core::shard::first_leader;
use server_core::snapshot::{ReceivedSnapshot, SnapshotSource};
use server_core::types::{GroupId, NodeId, RequestId, Role, Term};
use tokio::sync::watch;

use super::administration::{AdministerReply, Administered};
use super::inbox::PendingRead;
use super::invariants::Invariants;
use super::messages::{KeptAlive, NodeError, WriteReply};
use super::reply_to::{ReplyTo, WakeList};
use super::snapshot_io::IncomingSnapshot;
use crate::layers::ReplicaLayer;

/// A replica, the requests that wait for it, and its published status.
pub(super) struct Hosted {
    replica: Replica,
    layer: Box<dyn ReplicaLayer>,
    pub(super) pending: Pending,
    pub(super) invariants: Invariants,
    status: watch::Sender<ReplicaStatus>,
    /// The snapshots of its state that are kept, newest first.
    pub(super) snapshots: Vec<Arc<dyn SnapshotSource>>,
    /// The members' addresses that were reported last.
    announced: BTreeMap<u64, String>,
    /// The voters that were reported last.
    voters: Vec<u64>,
    /// The repairs that were reported last.
    repairs: Option<Repairs>,
    /// A snapshot that arrived in this turn.
    received: Option<ReceivedSnapshot>,
    /// Ticks still to skip, so that the preferred leader campaigns first; see [`Hosted::new`].
    held_back: usize,
    touched: bool,
}

/// The senders of answers, by request.
#[derive(Debug, Default)]
pub(super) struct Pending {
    writes: HashMap<RequestId, ReplyTo<WriteReply>>,
    /// Each read with the index and the term that the state must have reached.
    reads: HashMap<RequestId, (PendingRead, LogPosition)>,
    keep_alives: HashMap<RequestId, ReplyTo<KeptAlive>>,
    administered: HashMap<RequestId, AdministerReply>,
}

/// All replicas of a node, and those that had inputs in this turn.
#[derive(Default)]
pub(super) struct HostedGroups {
    /// The newest command version that the replicas admit; `None` for all that they know.
    command_version: Option<u32>,
    hosted: BTreeMap<GroupId, Hosted>,
    touched: Vec<GroupId>,
}

impl Hosted {
    /// A replica that was just started.
    ///
    /// The node that starts first would lead all groups of a new cluster. Therefore in each group
    /// only one member, chosen by the group's id, starts its clock at once. The others wait for an
    /// election timeout.
    pub(super) fn new(
        group: GroupId,
        replica: Replica,
        layer: Box<dyn ReplicaLayer>,
        election_ticks: usize,
    ) -> Hosted {
        let now = replica.status();
        let leads_first = first_leader(group, &now.voters).is_none_or(|first| first == now.id);
        let held_back = if leads_first { 0 } else { election_ticks };
        let invariants = Invariants::new(&now);
        let (status, _) = watch::channel(now);
        Hosted {
            replica,
            layer,
            pending: Pending::default(),
            invariants,
            status,
            snapshots: Vec::new(),
            announced: BTreeMap::new(),
            voters: Vec::new(),
            repairs: None,
            received: None,
            held_back,
            touched: false,
        }
    }

    /// A receiver of the replica's status.
    pub(super) fn subscribe_status(&self) -> watch::Receiver<ReplicaStatus> {
        self.status.subscribe()
    }

    pub(super) fn replica(&mut self) -> &mut Replica {
        &mut self.replica
    }

    pub(super) fn step(&mut self, input: Input) {
        self.layer.step(&mut self.replica, input);
    }

    /// Starts a linearizable read, which must see all that is known to be committed by now.
    pub(super) fn read(&mut self, request: RequestId, read: PendingRead) {
        let known = self.replica.least_for_read();
        let least = self.invariants.is_enabled().then_some(known);
        self.pending.reads.insert(request, (read, least.unwrap_or_default()));
        self.step(Input::Read { request });
    }

    /// Passes the message that announced a snapshot to the replica. The replica answers with the
    /// next effects whether it installs the snapshot; see [`Self::take_received`].
    pub(super) fn receive_snapshot(&mut self, snapshot: IncomingSnapshot) {
        self.received = Some(snapshot.received);
        self.step(Input::Message(snapshot.message));
    }

    /// Takes the snapshot of this turn, if it is the one at this position. Must be called once a
    /// turn, because a refused snapshot makes room for the next one.
    pub(super) fn take_received(&mut self, at: Option<LogPosition>) -> Option<ReceivedSnapshot> {
        self.received.take().filter(|received| Some(received.meta().position) == at)
    }

    /// The snapshot at this position, if it is kept.
    pub(super) fn snapshot(&self, at: LogPosition) -> Option<Arc<dyn SnapshotSource>> {
        self.snapshots.iter().find(|source| source.position() == at).cloned()
    }

    /// The members' addresses, if they changed since the last call.
    pub(super) fn new_addresses(&mut self) -> Option<&BTreeMap<u64, String>> {
        let addresses = &self.replica.configuration().addresses;
        if *addresses == self.announced {
            return None;
        }
        self.announced = addresses.clone();
        Some(&self.announced)
    }

    /// The voters, if they changed since the last call. A removed replica knows no current voters.
    pub(super) fn new_voters(&mut self) -> Option<BTreeSet<NodeId>> {
        let is_removed = self.status.borrow().removed;
        let voters = if is_removed { &[][..] } else { &self.replica.configuration().voters };
        if voters == self.voters {
            return None;
        }
        self.voters = voters.to_vec();
        Some(voters.iter().copied().map(NodeId).collect())
    }

    /// The repairs that the replica knows of, if they changed since the last call.
    pub(super) fn new_repairs(&mut self) -> Option<Repairs> {
        let now = self.replica.repair_status();
        (self.repairs.as_ref() != Some(&now)).then(|| self.repairs.insert(now).clone())
    }

    /// Does the replica have work for the next idle moment?
    pub(super) fn awaits_idle(&self) -> bool {
        self.replica.awaits_idle()
    }

    /// Does the replica lead its group?
    pub(super) fn is_leader(&self) -> bool {
        self.replica.role() == Role::Leader
    }

    /// Its term.
    pub(super) fn term(&self) -> Term {
        self.replica.term()
    }

    /// The group's configuration.
    pub(super) fn configuration(&self) -> &Configuration {
        self.replica.configuration()
    }

    pub(super) fn tick(&mut self) {
        if self.held_back > 0 && self.replica.role() == Role::Follower {
            self.held_back -= 1;
        } else {
            self.held_back = 0;
            self.step(Input::Tick);
        }
    }

    pub(super) fn take_effects(&mut self) -> Effects {
        let effects = self.layer.take_effects(&mut self.replica);
        self.invariants.on_effects(&effects);
        effects
    }

    /// Publishes the replica's current status.
    pub(super) fn publish_status(&mut self, group: GroupId) {
        let new = self.replica.status();
        self.status.send_if_modified(|old| {
            if (old.role, old.term, old.leader) != (new.role, new.term, new.leader) {
                tracing::info!(
                    node = new.id.0,
                    group = group.0,
                    term = new.term.0,
                    leader = new.leader.map(|leader| leader.0),
                    "{}",
                    new.role.name()
                );
            }
            let changed = *old != new;
            *old = new;
            changed
        });
    }
}

impl HostedGroups {
    pub(super) fn len(&self) -> usize {
        self.hosted.len()
    }

    pub(super) fn contains(&self, group: GroupId) -> bool {
        self.hosted.contains_key(&group)
    }

    /// Limits the commands of all replicas, also of those that are added later.
    pub(super) fn allow_command_version(&mut self, version: u32) {
        self.command_version = Some(version);
        self.hosted.values_mut().for_each(|hosted| hosted.replica.allow_command_version(version));
    }

    /// Tells each replica the number of its open sessions.
    pub(super) fn count_sessions(&mut self, count: impl Fn(GroupId) -> u64) {
        for (group, hosted) in &mut self.hosted {
            hosted.replica.set_open_sessions(count(*group));
        }
    }

    pub(super) fn insert(&mut self, group: GroupId, mut hosted: Hosted) {
        if let Some(version) = self.command_version {
            hosted.replica.allow_command_version(version);
        }
        self.hosted.insert(group, hosted);
        self.get_for_input(group);
    }

    /// Drops a replica. The clients of its pending requests learn that the outcome is unknown.
    pub(super) fn remove(&mut self, group: GroupId) -> bool {
        self.hosted.remove(&group).is_some()
    }

    /// Returns a replica for an input, and marks it so that its effects are performed in this turn.
    pub(super) fn get_for_input(&mut self, group: GroupId) -> Option<&mut Hosted> {
        let hosted = self.hosted.get_mut(&group)?;
        if !hosted.touched {
            hosted.touched = true;
            self.touched.push(group);
        }
        Some(hosted)
    }

    /// Whether the replica of `group` has had an input in this turn.
    pub(super) fn has_had_input(&self, group: GroupId) -> bool {
        self.hosted.get(&group).is_some_and(|hosted| hosted.touched)
    }

    pub(super) fn tick_all(&mut self, wait: StorageWait) {
        for (group, hosted) in &mut self.hosted {
            hosted.replica.watch_storage(wait);
            hosted.tick();
            if !hosted.touched {
                hosted.touched = true;
                self.touched.push(*group);
            }
        }
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (GroupId, &mut Hosted)> {
        self.hosted.iter_mut().map(|(group, hosted)| (*group, hosted))
    }

    pub(super) fn replicas(&mut self) -> Vec<&mut Replica> {
        self.hosted.values_mut().map(Hosted::replica).collect()
    }

    /// The number of entries by which each follower is behind; empty for groups that this node does
    /// not lead.
    pub(super) fn follower_lags(&self) -> impl Iterator<Item = (GroupId, BTreeMap<NodeId, u64>)> {
        self.hosted.iter().map(|(group, hosted)| (*group, hosted.replica.follower_lags()))
    }

    /// The replicas that had inputs since the last call, each once.
    pub(super) fn take_touched(&mut self) -> Vec<GroupId> {
        let mut touched = std::mem::take(&mut self.touched);
        touched.retain(|group| match self.hosted.get_mut(group) {
            Some(hosted) => std::mem::take(&mut hosted.touched),
            None => false,
        });
        touched
    }

    pub(super) fn replica(&self, group: GroupId) -> Option<&Replica> {
        self.hosted.get(&group).map(|hosted| &hosted.replica)
    }

    pub(super) fn get_mut(&mut self, group: GroupId) -> Option<&mut Hosted> {
        self.hosted.get_mut(&group)
    }
}

impl Pending {
    pub(super) fn write(&mut self, request: RequestId, reply: ReplyTo<WriteReply>) {
        self.writes.insert(request, reply);
    }

    pub(super) fn keep_alive(&mut self, request: RequestId, reply: ReplyTo<KeptAlive>) {
        self.keep_alives.insert(request, reply);
    }

    pub(super) fn add_admin_request(&mut self, request: RequestId, reply: AdministerReply) {
        self.administered.insert(request, reply);
    }

    /// Removes these reads from the pending ones. Returns them, and the least position for them.
    pub(super) fn take_reads(&mut self, requests: &[RequestId]) -> (Vec<PendingRead>, LogPosition) {
        let mut least = LogPosition::default();
        let reads = requests.iter().filter_map(|request| {
            let (read, known) = self.reads.remove(request)?;
            least = least.max(known);
            Some(read)
        });
        (reads.collect(), least)
    }

    pub(super) fn resolve(
        &mut self,
        request: RequestId,
        reply: Reply,
        term: Term,
        wake_list: &mut WakeList,
    ) {
        let answer = match reply {
            Reply::Applied { term, outcome } => {
                if let Some(waiter) = self.writes.remove(&request) {
                    waiter.send(Ok(WriteReply { term, outcome }), wake_list);
                }
                return;
            }
            Reply::KeptAlive { ttl_ticks, ttl_ms } => {
                if let Some(waiter) = self.keep_alives.remove(&request) {
                    waiter.send(Ok(KeptAlive { ttl_ticks, ttl_ms, term }), wake_list);
                }
                return;
            }
            Reply::Rejected(rejection) => return self.reject(request, rejection, wake_list),
            Reply::MembersChanged { configuration } => Administered::Members(configuration),
            Reply::LeaderTransferred { leader } => Administered::Leader(leader),
            Reply::SnapshotTaken { position } => Administered::Snapshot(position),
        };
        if let Some(waiter) = self.administered.remove(&request) {
            // An error means that the operator is gone.
            drop(waiter.send(Ok(answer)));
        }
    }

    fn reject(&mut self, request: RequestId, rejection: Rejection, wake_list: &mut WakeList) {
        let error = NodeError::Rejected(rejection);
        if let Some(waiter) = self.writes.remove(&request) {
            waiter.send(Err(error), wake_list);
        } else if let Some((read, _)) = self.reads.remove(&request) {
            read.reply.send(Err(error), wake_list);
        } else if let Some(waiter) = self.keep_alives.remove(&request) {
            waiter.send(Err(error), wake_list);
        } else if let Some(waiter) = self.administered.remove(&request) {
            drop(waiter.send(Err(error)));
        }
    }
}
