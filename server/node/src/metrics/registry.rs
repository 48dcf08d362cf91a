//! All counters, gauges and histograms.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use server_core::shard::SHARDS_MAX;
use server_core::types::NodeId;

use super::instruments::{Counter, Gauge, Histogram};
pub use crate::operations::{OPERATIONS, Operation};

/// The reasons why connections and requests are refused, as a label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refused {
    /// A connection over the limit.
    Connection,
    /// A TLS handshake that failed: no certificate, one of another CA, or no TLS at all.
    Handshake,
    /// The token is missing or unknown.
    Token,
    /// A token whose role does not allow what was asked for.
    Permission,
    /// A caller that used the peer protocol but is not a peer of this node.
    Peer,
}

/// Every refusal and its label, in the order of their numbers.
pub const REFUSALS: &[(Refused, &str)] = &[
    (Refused::Connection, "connection"),
    (Refused::Handshake, "handshake"),
    (Refused::Token, "token"),
    (Refused::Permission, "permission"),
    (Refused::Peer, "peer"),
];

/// Names of limits, as sent in `ErrorDetail.limit`. An unknown name counts as the last one.
pub const LIMITS: &[&str] = &[
    "key-bytes",
    "value-bytes",
    "message-bytes",
    "reply-bytes",
    "lease-bytes",
    "txn-operations",
    "txn-bytes",
    "scan-keys",
    "requests-in-flight",
    "waiting-bytes",
    "waiting-ms",
    "unread-bytes",
    "proposals",
    "reads",
    "leases",
    "log-bytes",
    "room-bytes",
    "quota-bytes",
    "disk-reserve-bytes",
    "watches",
    "lease-ttl-ms",
    "lease-ttl-ms-min",
    "other",
];

/// The metrics of one group's operations.
#[derive(Debug, Default)]
pub struct GroupMetrics {
    latencies: [Histogram; OPERATIONS.len()],
    failures: [Counter; OPERATIONS.len()],
    /// Sessions that its state machine remembers.
    pub sessions: Gauge,
    /// 1 while its replica is under repair.
    pub repair: Gauge,
    /// Entries by which each follower is behind, as the leader knows; empty elsewhere.
    lags: RwLock<BTreeMap<NodeId, u64>>,
}

impl GroupMetrics {
    /// An operation was answered.
    pub fn operation(&self, operation: Operation, latency: Duration) {
        self.latencies[operation as usize].observe(latency);
    }

    /// An operation was refused or given up.
    pub fn record_failure(&self, operation: Operation) {
        self.failures[operation as usize].increment();
    }

    /// Sets the number of entries by which each follower is behind; empty if this node does not
    /// lead.
    pub(crate) fn set_lags(&self, lags: BTreeMap<NodeId, u64>) {
        *self.lags.write().unwrap_or_else(PoisonError::into_inner) = lags;
    }

    pub(super) fn follower_lags(&self) -> BTreeMap<NodeId, u64> {
        self.lags.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn latency(&self, operation: Operation) -> &Histogram {
        &self.latencies[operation as usize]
    }

    pub(super) fn failure_count(&self, operation: Operation) -> u64 {
        self.failures[operation as usize].get()
    }
}

/// The metrics of the connection to one peer.
#[derive(Debug, Default)]
pub struct PeerMetrics {
    /// 1 while there is a stream to it.
    pub connected: Gauge,
    /// Bytes of messages that wait for the stream.
    pub queue_bytes: Gauge,
    /// Messages that were dropped, because there was no stream or too much waited.
    pub dropped: Counter,
}

/// The sizes of a node's data, and its limits. All are 0 with storage in memory.
#[derive(Debug, Default)]
pub struct SpaceMetrics {
    pub(crate) log_directory_bytes: Gauge,
    /// Size of the state directory, including the snapshots.
    pub(crate) state_directory_bytes: Gauge,
    /// Size of the damaged files that were set aside, of the log and of the states.
    pub(crate) set_aside_bytes: Gauge,
    /// The size that counts towards the quota.
    pub(crate) state_bytes: Gauge,
    pub(crate) quota_bytes: Gauge,
    pub(crate) disk_size_bytes: Gauge,
    pub(crate) disk_free_bytes: Gauge,
    pub(crate) disk_reserve_bytes: Gauge,
    /// 1 while the free space is within the reserve.
    pub(crate) disk_is_used_up: Gauge,
    /// 1 while the quota is reached.
    pub(crate) quota_is_used_up: Gauge,
}

/// The work of the background scrub.
#[derive(Debug, Default)]
pub(crate) struct ScrubMetrics {
    pub bytes: Counter,
    pub(crate) passes: Counter,
    pub(crate) damaged: Counter,
}

/// All metrics of a node. Shared as an `Arc`.
#[derive(Debug, Default)]
pub struct Metrics {
    /// Open connections of clients and peers.
    pub connections: Gauge,
    /// Duration of a write to the log store, including the sync.
    pub fsync: Histogram,
    /// Requests that wait for the core thread.
    pub inbox_requests: Gauge,
    /// Peers' messages that wait for the core thread.
    pub inbox_messages: Gauge,
    /// Bytes of entries that wait for the log thread.
    pub log_queue_bytes: Gauge,
    /// Bytes of entries that wait for the apply thread.
    pub apply_queue_bytes: Gauge,
    /// Snapshots that this node took.
    pub snapshots_taken: Counter,
    /// Snapshots that a follower has got from this node, whole.
    pub snapshots_sent: Counter,
    /// Snapshots that this node has installed.
    pub snapshots_installed: Counter,
    /// Snapshots that could not be taken, sent or installed.
    pub snapshots_failed: Counter,
    /// The number of compactions of the groups' logs.
    pub compactions: Counter,
    /// Watches that are open.
    pub watchers: Gauge,
    pub space: SpaceMetrics,
    pub(crate) scrub: ScrubMetrics,
    /// 1 while the log or a state does not answer.
    pub(crate) storage_is_stuck: Gauge,
    /// The newest command version that the node allows.
    pub command_version: Gauge,
    refused: [Counter; REFUSALS.len()],
    limits: [Counter; LIMITS.len()],
    groups: RwLock<BTreeMap<u32, Arc<GroupMetrics>>>,
    /// The metrics for group ids that cannot exist.
    no_group: Arc<GroupMetrics>,
    peers: RwLock<BTreeMap<NodeId, Arc<PeerMetrics>>>,
}

impl Metrics {
    /// Counts a refused connection or request.
    pub fn refused(&self, what: Refused) {
        self.refused[what as usize].increment();
    }

    /// The number of refusals for a reason.
    pub fn refusals(&self, what: Refused) -> u64 {
        self.refused[what as usize].get()
    }

    /// Counts a request that went over the limit of this name.
    pub(crate) fn limit_hit(&self, limit: &str) {
        let known = LIMITS.iter().position(|name| *name == limit);
        self.limits[known.unwrap_or(LIMITS.len() - 1)].increment();
    }

    /// The number of requests that exceeded this limit; 0 for an unknown name.
    pub fn limit_hits(&self, limit: &str) -> u64 {
        let known = LIMITS.iter().position(|name| *name == limit);
        known.map_or(0, |limit| self.limits[limit].get())
    }

    /// The metrics of a group. Their number is limited, because clients may send any group id.
    pub fn group(&self, group: u32) -> Arc<GroupMetrics> {
        if group >= SHARDS_MAX {
            return Arc::clone(&self.no_group);
        }
        of(&self.groups, group)
    }

    /// The metrics of the connection to a peer.
    pub fn peer(&self, peer: NodeId) -> Arc<PeerMetrics> {
        of(&self.peers, peer)
    }

    pub(super) fn peers(&self) -> Vec<(NodeId, Arc<PeerMetrics>)> {
        let peers = self.peers.read().unwrap_or_else(PoisonError::into_inner);
        peers.iter().map(|(peer, metrics)| (*peer, Arc::clone(metrics))).collect()
    }
}

/// The value of a key, made when it is first asked for. Keys are groups and nodes, which are few.
fn of<K: Ord + Copy, V: Default>(map: &RwLock<BTreeMap<K, Arc<V>>>, key: K) -> Arc<V> {
    if let Some(found) = map.read().unwrap_or_else(PoisonError::into_inner).get(&key) {
        return Arc::clone(found);
    }
    Arc::clone(map.write().unwrap_or_else(PoisonError::into_inner).entry(key).or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_in_the_order_of_their_numbers() {
        for (number, (refused, _)) in REFUSALS.iter().enumerate() {
            assert_eq!(*refused as usize, number);
        }
    }

    #[test]
    fn groups_that_clients_invent_take_no_memory() {
        let metrics = Metrics::default();
        for group in (0..1_000).chain([u32::MAX]) {
            metrics.group(group).record_failure(Operation::OpenSession);
        }
        assert_eq!(metrics.groups.read().unwrap().len(), SHARDS_MAX as usize);
        assert_eq!(metrics.group(63).failure_count(Operation::OpenSession), 1);
    }

    #[test]
    fn an_unknown_limit_counts_as_other() {
        let metrics = Metrics::default();
        metrics.limit_hit("value-bytes");
        metrics.limit_hit("a name that a client made up");
        assert_eq!((metrics.limit_hits("value-bytes"), metrics.limit_hits("other")), (1, 1));
    }
}
