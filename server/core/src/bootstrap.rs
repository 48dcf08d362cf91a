//! The bootstrap of a cluster: a record of the data directories that it began with, so that a node
//! that lost its data cannot vote as the member that it was.
//!
//! A voter must remember its vote and its log. If it restarts with an empty directory under its old
//! identity, it can form a majority with a follower that was behind, and that majority loses
//! entries that another majority committed. Neither of the two can notice, because the cluster
//! looks new to both. A new cluster therefore starts in two steps:
//!
//! ```text
//! Bootstrapping ── exchanged incarnations with all other first members ──> Founder
//! Joined           started with --join: no configuration, no vote until a leader adds it
//! ```
//!
//! - every data directory has an incarnation, a random number; without a directory each process has
//!   one;
//! - a node that is bootstrapping sends no Raft messages and accepts none;
//! - a founder stores the incarnation of every first member, and a joined node those of the
//!   founders that it has met. Neither replaces the stored incarnation of a first member: a node
//!   that comes with another one, and does not come to be added, has lost its data and is refused;
//! - a member of the cluster refuses every node that wants to bootstrap it again.
//!
//! Guarantee: each node that takes part in a decision (an election or a commit) is a founder or was
//! added. A first member that lost its data would have to bootstrap again, which needs every other
//! first member, and the founders among them refuse it. So it does not take part under its old
//! identity while any other first member that took part keeps its data. Raft needs no more, because
//! it tolerates the loss of a minority only. An added member that lost its data has no
//! configuration and no vote if it is started with `--join`; without `--join` it wants to bootstrap
//! the cluster, and all members refuse it.
//!
//! Groups that are added later have the incarnations of their founders in the shard map. A node
//! with another incarnation starts without a configuration, like one that joins.
//!
//! A single first member has no peer that could refuse it. It cannot tell a new cluster from the loss
//! of its data, however long it waits, so it becomes a founder only on request
//! ([`Founders::found_alone`]).
//!
//! If all first members have lost their data, only the members that were added later remember the
//! cluster. They keep dialling the first members. A node that they reach during its bootstrap
//! records that, and never completes the bootstrap.
//!
//! Limits: a directory that was replaced by an older copy of itself is not detected; and several
//! first members that have all lost their data bootstrap a new cluster if no old member reaches them
//! first. That cluster has another identity (`cluster_id.rs`), so it exchanges no data with the old
//! members, and its nodes stop when an old member reaches them (`origin.rs` of the node).

mod admission;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

pub use self::admission::{Direction, NotAdmitted};
use crate::cluster_id::ClusterId;
use crate::data_dir_error::DataDirError;
use crate::types::NodeId;

/// The role of a node in the bootstrap of its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Standing {
    /// The node is to bootstrap a cluster, and has not met all other initial members yet.
    #[serde(rename = "gathering")]
    Bootstrapping,
    /// The node is one of the cluster's initial members.
    Founder,
    /// The node was added later, or is going to be.
    Joined,
}

/// What a node stores in its data directory about the founders, the cluster's initial members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FoundersRecord {
    /// The node's own role.
    pub standing: Standing,
    /// The incarnations (data directory ids) of the initial members that the node has met. During the bootstrap, an
    /// entry for the node itself means that an existing cluster has claimed it as a member.
    pub incarnations: BTreeMap<u64, u64>,
}

impl FoundersRecord {
    /// The record of a node that starts for the first time.
    pub fn new(standing: Standing) -> FoundersRecord {
        FoundersRecord { standing, incarnations: BTreeMap::new() }
    }

    /// The cluster of the node with this record and this incarnation; unknown during the bootstrap.
    pub fn cluster_id(&self, node: NodeId, incarnation: u64) -> ClusterId {
        let mut founders = self.incarnations.clone();
        match self.standing {
            Standing::Bootstrapping => founders.clear(),
            Standing::Founder => drop(founders.insert(node.0, incarnation)),
            Standing::Joined => {}
        }
        ClusterId { founders }
    }
}

/// The identity that a node sends to its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Greeting {
    /// The node.
    pub node: NodeId,
    /// The incarnation of its data directory.
    pub incarnation: u64,
    /// Its role in the bootstrap.
    pub standing: Standing,
}

/// A peer was refused, or its identity could not be stored.
#[derive(Debug, thiserror::Error)]
pub enum MeetError {
    /// The peer was an initial member, but now has another data directory.
    #[error(
        "node {0} has lost its data: its data directory is not the one that it began this cluster \
         with\nhint: remove it (`ctl member remove {0}`), delete its data, start it with \
         --join, and add it again"
    )]
    LostData(NodeId),
    /// The peer wants to bootstrap a cluster that exists already.
    #[error(
        "node {0} wants to start a new cluster, but this node belongs to an existing one\n\
         hint: delete its data, start it with --join, and add it (`ctl member add`)"
    )]
    BeginsAnew(NodeId),
    /// The record cannot be written.
    #[error("store the identity of node {node}: {source}")]
    Keep {
        /// The peer.
        node: NodeId,
        /// The error of the data directory.
        source: DataDirError,
    },
}

/// A node does not found a cluster of its own.
#[derive(Debug, thiserror::Error)]
pub enum FoundError {
    /// A member of an existing cluster has called the node.
    #[error(
        "node {0} has no data, but an existing cluster knows it as a member, so it starts no new \
         cluster and serves no keys\n\
         hint: remove it (`ctl member remove {0}`), delete its data, start it with --join and \
         all members in --peers, and add it again; if the cluster has no majority left, use \
         `recover`; for a separate cluster, use an empty directory and another --cluster"
    )]
    Claimed(NodeId),
    /// The node has other first members.
    #[error(
        "node {0} is not alone in its --peers\n\
         hint: start the other nodes; the cluster starts when all of them have met"
    )]
    NotAlone(NodeId),
    /// The node waits to be added to a cluster.
    #[error("node {0} was started with --join\nhint: add it to its cluster with `ctl member add`")]
    Joins(NodeId),
    /// The record cannot be written.
    #[error(transparent)]
    Keep(#[from] DataDirError),
}

/// Stores a record durably.
pub type Keep = Box<dyn Fn(&FoundersRecord) -> Result<(), DataDirError> + Send + Sync>;

/// The founders that this node has met, and its own role in the bootstrap.
pub struct Founders {
    node: NodeId,
    incarnation: u64,
    /// The initial members, except for this node.
    others: BTreeSet<NodeId>,
    state: Mutex<State>,
    standing: watch::Sender<Standing>,
    keep: Keep,
}

struct State {
    record: FoundersRecord,
    /// The last incarnation that each peer sent.
    heard: BTreeMap<NodeId, u64>,
    /// The last incarnation that answered at the address of each peer.
    reached: BTreeMap<NodeId, u64>,
    /// The peers that have stored this node's incarnation.
    known_to: BTreeSet<NodeId>,
}

impl Founders {
    /// The record of a node with this incarnation. `first` are the members that the cluster begins
    /// with, this node included; they matter during the bootstrap only.
    pub fn new(
        node: NodeId,
        incarnation: u64,
        mut first: BTreeSet<NodeId>,
        record: FoundersRecord,
        keep: Keep,
    ) -> Result<Founders, DataDirError> {
        first.remove(&node);
        let standing = watch::Sender::new(record.standing);
        let state = Mutex::new(State {
            record,
            heard: BTreeMap::new(),
            reached: BTreeMap::new(),
            known_to: BTreeSet::new(),
        });
        let founders = Founders { node, incarnation, others: first, state, standing, keep };
        // Stored at once, so that a later start with other options does not change the role.
        (founders.keep)(&founders.lock().record)?;
        if founders.with_record(|record| founders.is_claimed(record)) {
            log_claim(node);
        } else if founders.standing() == Standing::Bootstrapping && !founders.others.is_empty() {
            let others: Vec<u64> = founders.others.iter().map(|node| node.0).collect();
            tracing::info!(
                node = node.0,
                ?others,
                "the cluster starts when this node has met all other first members"
            );
        }
        Ok(founders)
    }

    /// Whether this node is its only first member, and waits for [`Self::found_alone`].
    pub fn awaits_request(&self) -> bool {
        self.others.is_empty()
            && self.with_record(|it| it.standing == Standing::Bootstrapping && !self.is_claimed(it))
    }

    /// Founds a cluster whose only first member is this node. Does nothing if the node belongs to a
    /// cluster already, so that a request can be repeated. Blocks on disk I/O.
    pub fn found_alone(&self) -> Result<(), FoundError> {
        let mut state = self.lock();
        match state.record.standing {
            _ if state.record.cluster_id(self.node, self.incarnation).is_known() => Ok(()),
            _ if self.is_claimed(&state.record) => Err(FoundError::Claimed(self.node)),
            Standing::Bootstrapping if self.others.is_empty() => Ok(self.found(&mut state)?),
            Standing::Bootstrapping | Standing::Founder => Err(FoundError::NotAlone(self.node)),
            Standing::Joined => Err(FoundError::Joins(self.node)),
        }
    }

    /// Records that a member of the cluster `named` has called this node. If that cluster began without this data
    /// directory, the bootstrap never ends. Blocks on disk I/O.
    pub fn called_by(&self, peer: NodeId, named: &ClusterId) -> Result<(), DataDirError> {
        let mut state = self.lock();
        // Another first member holds up the bootstrap by its own refusal.
        if state.record.standing != Standing::Bootstrapping
            || self.others.contains(&peer)
            || self.is_claimed(&state.record)
            || !named.is_known()
            || named.founders.get(&self.node.0) == Some(&self.incarnation)
        {
            return Ok(());
        }
        log_claim(self.node);
        // This holds even if it cannot be stored.
        state.record.incarnations.insert(self.node.0, self.incarnation);
        (self.keep)(&state.record)
    }

    fn is_claimed(&self, record: &FoundersRecord) -> bool {
        record.standing == Standing::Bootstrapping && record.incarnations.contains_key(&self.node.0)
    }

    /// The identity of this node.
    pub fn greeting(&self) -> Greeting {
        let (node, incarnation) = (self.node, self.incarnation);
        Greeting { node, incarnation, standing: self.standing() }
    }

    /// The role of this node in the bootstrap.
    pub fn standing(&self) -> Standing {
        *self.standing.borrow()
    }

    /// Returns once the bootstrap is complete, at once for a node that joined.
    pub async fn wait_for_bootstrap(&self) {
        let mut standing = self.standing.subscribe();
        // `self` holds the sender, so this cannot fail.
        let _ = standing.wait_for(|standing| *standing != Standing::Bootstrapping).await;
    }

    /// Checks the identity of a peer, and stores its incarnation if necessary. Blocks on disk I/O.
    pub fn verify_peer(&self, peer: Greeting) -> Result<(), MeetError> {
        let mut state = self.lock();
        self.recognise(&mut state, peer)?;
        state.heard.insert(peer.node, peer.incarnation);
        Ok(())
    }

    fn recognise(&self, state: &mut State, peer: Greeting) -> Result<(), MeetError> {
        let Greeting { node, incarnation, standing } = peer;
        let known = state.record.incarnations.get(&node.0).copied();
        match (state.record.standing, standing) {
            // The other first members must not begin without this node either.
            _ if self.is_claimed(&state.record) => Err(MeetError::LostData(self.node)),
            // A joined node has no vote that it could have lost.
            (_, Standing::Joined) => Ok(()),
            _ if known == Some(incarnation) => Ok(()),
            (Standing::Bootstrapping, _) if self.others.contains(&node) => {
                // An earlier incarnation of the peer has taken part in no decision that this node
                // knows of.
                state.known_to.remove(&node);
                self.write_down(state, peer)
            }
            _ if known.is_some() => Err(MeetError::LostData(node)),
            (_, Standing::Bootstrapping) => Err(MeetError::BeginsAnew(node)),
            // A founder that this node has not met yet. Other founders know it.
            (_, Standing::Founder) => self.write_down(state, peer),
        }
    }

    fn write_down(&self, state: &mut State, peer: Greeting) -> Result<(), MeetError> {
        let Greeting { node, incarnation, .. } = peer;
        let mut record = state.record.clone();
        record.incarnations.insert(node.0, incarnation);
        (self.keep)(&record).map_err(|source| MeetError::Keep { node, source })?;
        state.record = record;
        Ok(())
    }

    /// The identity of this node's cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.with_record(|record| record.cluster_id(self.node, self.incarnation))
    }

    /// Calls `read` with the record, which is neither changed nor stored meanwhile.
    pub fn with_record<T>(&self, read: impl FnOnce(&FoundersRecord) -> T) -> T {
        read(&self.lock().record)
    }

    /// The incarnation of this node, or the last one that a peer sent since this process started.
    pub fn incarnation_of(&self, node: NodeId) -> Option<u64> {
        if node == self.node {
            Some(self.incarnation)
        } else {
            self.lock().heard.get(&node).copied()
        }
    }

    /// Did this data directory exist when a group with these founders was created? Only then the
    /// node may start the group as one of its voters.
    pub fn was_there(&self, incarnations: &BTreeMap<u64, u64>) -> bool {
        match incarnations.get(&self.node.0) {
            Some(incarnation) => *incarnation == self.incarnation,
            // Older versions created groups without incarnations. Their founders are the founders
            // of the cluster.
            None => self.standing() == Standing::Founder,
        }
    }

    /// Records that a peer has stored this node's incarnation. Blocks on disk I/O.
    pub fn mark_known_to(&self, peer: NodeId) -> Result<(), MeetError> {
        let mut state = self.lock();
        state.known_to.insert(peer);
        let has_met = |other: &NodeId| {
            state.known_to.contains(other) && state.record.incarnations.contains_key(&other.0)
        };
        let all_met = !self.others.is_empty() && self.others.iter().all(has_met);
        let record = &state.record;
        if all_met && record.standing == Standing::Bootstrapping && !self.is_claimed(record) {
            self.found(&mut state).map_err(|source| MeetError::Keep { node: peer, source })?;
        }
        Ok(())
    }

    /// Completes the bootstrap.
    fn found(&self, state: &mut State) -> Result<(), DataDirError> {
        let record = FoundersRecord { standing: Standing::Founder, ..state.record.clone() };
        (self.keep)(&record)?;
        state.record = record;
        self.standing.send_replace(Standing::Founder);
        tracing::info!(node = self.node.0, "all first members have met");
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // A record is replaced as a whole, so a panic cannot leave it half changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn log_claim(node: NodeId) {
    tracing::warn!("{}", FoundError::Claimed(node));
}

impl fmt::Debug for Founders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Founders")
            .field("node", &self.node)
            .field("incarnation", &self.incarnation)
            .field("record", &self.lock().record)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    /// The stored record of a node.
    type Disk = Arc<Mutex<Option<FoundersRecord>>>;

    /// Node `node` of the first members 1, 2 and 3.
    fn start(node: u64, incarnation: u64, disk: &Disk, first: Standing) -> Founders {
        let record = disk.lock().unwrap().clone().unwrap_or_else(|| FoundersRecord::new(first));
        let disk = Arc::clone(disk);
        let keep = move |record: &FoundersRecord| {
            *disk.lock().unwrap() = Some(record.clone());
            Ok(())
        };
        let members = [1, 2, 3].map(NodeId).into();
        Founders::new(NodeId(node), incarnation, members, record, Box::new(keep)).unwrap()
    }

    fn bootstrapping(node: u64, incarnation: u64) -> (Founders, Disk) {
        let disk = Disk::default();
        (start(node, incarnation, &disk, Standing::Bootstrapping), disk)
    }

    /// One node greets another, which stores its identity unless it refuses.
    fn meet(one: &Founders, other: &Founders) -> Result<(), MeetError> {
        other.verify_peer(one.greeting())?;
        one.verify_peer(other.greeting())?;
        one.mark_known_to(other.node)
    }

    fn all_meet(all: &[&Founders]) {
        for one in all {
            for other in all.iter().filter(|other| other.node != one.node) {
                meet(one, other).unwrap();
            }
        }
    }

    #[test]
    fn the_bootstrap_ends_when_all_first_members_have_met() {
        let ((one, _), (two, _), (three, _)) =
            (bootstrapping(1, 11), bootstrapping(2, 12), bootstrapping(3, 13));
        meet(&one, &two).unwrap();
        meet(&two, &one).unwrap();
        // Two of three are a majority, but if one of them lost its data, no other node would know
        // it.
        assert_eq!([one.standing(), two.standing()], [Standing::Bootstrapping; 2]);
        meet(&one, &three).unwrap();
        assert_eq!(one.standing(), Standing::Founder);
        assert_eq!(two.standing(), Standing::Bootstrapping);
        meet(&two, &three).unwrap();
        meet(&three, &one).unwrap();
        meet(&three, &two).unwrap();
        assert_eq!([two.standing(), three.standing()], [Standing::Founder; 2]);
    }

    #[test]
    fn a_founder_that_lost_its_data_is_refused_by_the_others() {
        let ((one, _), (two, disk), (three, _)) =
            (bootstrapping(1, 11), bootstrapping(2, 12), bootstrapping(3, 13));
        all_meet(&[&one, &two, &three]);
        let (wiped, _) = bootstrapping(1, 99);
        for other in [&two, &three] {
            let error = meet(&wiped, other).unwrap_err();
            assert!(matches!(error, MeetError::LostData(NodeId(1))), "{error}");
            let error = meet(other, &wiped).unwrap_err();
            assert!(matches!(error, MeetError::LostData(NodeId(1))), "{error}");
        }
        assert_eq!(wiped.standing(), Standing::Bootstrapping);
        // Founders refuse it after their own restart too, and if another one lost its data
        // meanwhile.
        let two = start(2, 12, &disk, Standing::Bootstrapping);
        assert_eq!(two.standing(), Standing::Founder);
        let (also_wiped, _) = bootstrapping(3, 98);
        meet(&wiped, &also_wiped).unwrap();
        std::assert_matches!(meet(&wiped, &two), Err(MeetError::LostData(_)));
        assert_eq!(wiped.standing(), Standing::Bootstrapping);
        // A node that comes back with `--join` is accepted.
        let joining = start(1, 97, &Disk::default(), Standing::Joined);
        meet(&joining, &two).unwrap();
        meet(&two, &joining).unwrap();
        meet(&start(3, 13, &Disk::default(), Standing::Joined), &two).unwrap();
        assert_eq!(joining.standing(), Standing::Joined);
    }

    #[test]
    fn a_node_can_restart_during_the_bootstrap() {
        let ((one, disk), (two, _), (three, _)) =
            (bootstrapping(1, 11), bootstrapping(2, 12), bootstrapping(3, 13));
        meet(&one, &two).unwrap();
        // A node restarts with its directory, and another time without it.
        let one = start(1, 11, &disk, Standing::Bootstrapping);
        meet(&one, &three).unwrap();
        assert_eq!(one.standing(), Standing::Bootstrapping, "whom it is known to is asked again");
        let (one, _) = bootstrapping(1, 21);
        all_meet(&[&one, &two, &three]);
        for node in [&one, &two, &three] {
            assert_eq!(node.standing(), Standing::Founder);
        }
        std::assert_matches!(meet(&bootstrapping(1, 11).0, &two), Err(MeetError::LostData(_)));
    }

    #[test]
    fn a_joined_node_refuses_a_second_bootstrap_and_trusts_founders() {
        let joined = start(9, 19, &Disk::default(), Standing::Joined);
        let (anew, _) = bootstrapping(1, 11);
        assert!(matches!(
            joined.verify_peer(anew.greeting()),
            Err(MeetError::BeginsAnew(NodeId(1)))
        ));
        let founder = Greeting { standing: Standing::Founder, ..anew.greeting() };
        joined.verify_peer(founder).unwrap();
        let other = Greeting { incarnation: 12, ..founder };
        std::assert_matches!(joined.verify_peer(other), Err(MeetError::LostData(NodeId(1))));
        joined.verify_peer(founder).unwrap();
    }

    #[test]
    fn a_group_is_started_by_the_directories_in_its_incarnations() {
        let ((one, _), (two, _), (three, _)) =
            (bootstrapping(1, 11), bootstrapping(2, 12), bootstrapping(3, 13));
        all_meet(&[&one, &two, &three]);
        let joining = start(3, 23, &Disk::default(), Standing::Joined);
        let heard = |of: u64| one.incarnation_of(NodeId(of));
        assert_eq!([1, 2, 3, 4].map(heard), [Some(11), Some(12), Some(13), None]);
        let made = [(1, 11), (2, 12), (3, 13)].into();
        assert!(one.was_there(&made) && three.was_there(&made) && !joining.was_there(&made));
        // An older version created the group without incarnations.
        assert!(three.was_there(&BTreeMap::new()) && !joining.was_there(&BTreeMap::new()));
        meet(&joining, &one).unwrap();
        assert_eq!(one.incarnation_of(NodeId(3)), Some(23));
        assert!(joining.was_there(&[(3, 23)].into()));
    }

    /// Data directories have the word `gathering` for a node that is bootstrapping.
    #[test]
    fn stored_records_keep_their_format() {
        let stored = r#"{"standing":"gathering","incarnations":{"2":12}}"#;
        let record: FoundersRecord = serde_json::from_str(stored).unwrap();
        assert_eq!(record.standing, Standing::Bootstrapping);
        assert_eq!(serde_json::to_string(&record).unwrap(), stored);
    }

    #[test]
    fn first_members_that_all_lost_their_data_give_way_to_an_added_member() {
        let ((one, disk), (two, _), (three, _)) =
            (bootstrapping(1, 21), bootstrapping(2, 22), bootstrapping(3, 23));
        one.called_by(NodeId(4), &ClusterId::parse("1:b,2:c,3:d").unwrap()).unwrap();
        // A node that waits to be added names no cluster.
        two.called_by(NodeId(4), &ClusterId::default()).unwrap();
        let one = start(1, 21, &disk, Standing::Bootstrapping);
        all_meet(&[&two, &three]);
        for (from, to) in [(&one, &two), (&two, &one), (&one, &three), (&three, &one)] {
            std::assert_matches!(meet(from, to), Err(MeetError::LostData(NodeId(1))));
            assert_eq!(from.standing(), Standing::Bootstrapping);
        }
    }

    /// Node 1, which is its only first member.
    fn alone() -> Founders {
        let record = FoundersRecord::new(Standing::Bootstrapping);
        Founders::new(NodeId(1), 11, [NodeId(1)].into(), record, Box::new(|_| Ok(()))).unwrap()
    }

    #[test]
    fn a_single_first_member_founds_its_cluster_only_on_request() {
        let alone = alone();
        alone.mark_known_to(NodeId(2)).unwrap();
        assert!(alone.awaits_request());
        for _ in 0..2 {
            alone.found_alone().unwrap();
            assert_eq!((alone.standing(), alone.awaits_request()), (Standing::Founder, false));
        }
        let other =
            Greeting { node: NodeId(2), incarnation: 12, standing: Standing::Bootstrapping };
        std::assert_matches!(alone.verify_peer(other), Err(MeetError::BeginsAnew(_)));
    }

    #[test]
    fn no_request_founds_a_cluster_on_a_node_that_belongs_to_others() {
        let claimed = alone();
        claimed.called_by(NodeId(2), &ClusterId::parse("1:f").unwrap()).unwrap();
        let (listed, _) = bootstrapping(1, 11);
        let joining = start(4, 14, &Disk::default(), Standing::Joined);
        std::assert_matches!(claimed.found_alone(), Err(FoundError::Claimed(_)));
        std::assert_matches!(listed.found_alone(), Err(FoundError::NotAlone(_)));
        std::assert_matches!(joining.found_alone(), Err(FoundError::Joins(_)));
        for node in [claimed, listed, joining] {
            assert!(!node.awaits_request() && !node.cluster_id().is_known());
        }
    }
}
