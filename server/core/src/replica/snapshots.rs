//! Decides when to take snapshots, and how much of the log to compact behind them.
//!
//! One snapshot is requested at a time: after enough applied entries, when a follower needs one and
//! there is none, or when an operator asks. The log keeps a tail behind the snapshot for followers
//! that are slightly behind, because entries are cheaper than a snapshot. A follower that was sent
//! a snapshot needs all entries after it until it has caught up, or it would need the next snapshot
//! too. The size of those entries is limited.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use super::config::CompactionConfig;
use super::effects::{Rejection, Reply};
use crate::consensus::RaftEngine;
use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::types::{LogIndex, NodeId, RequestId};

/// Maximum number of waiting admin requests for a snapshot.
const REQUESTS_MAX: usize = 16;
/// Ticks between a failure and the next attempt.
const RETRY_TICKS: u64 = 100;

/// The snapshots of one replica, and the followers that need one.
#[derive(Debug)]
pub(super) struct Snapshots {
    config: CompactionConfig,
    /// The last entry in this replica's newest snapshot, or the position at which its state began.
    newest: LogIndex,
    /// Size of the entries applied since then.
    bytes: u64,
    /// Is a snapshot being taken?
    taking: bool,
    /// Does a follower need a snapshot?
    wanted: bool,
    /// The earliest tick for the next attempt.
    not_before: u64,
    requests: Vec<RequestId>,
    /// Followers that were sent a snapshot and have not caught up yet, with the last entry in it.
    catching_up: BTreeMap<NodeId, LogIndex>,
}

impl Snapshots {
    /// `newest` is the position of the newest snapshot, or of the state if there is none.
    pub(super) fn new(config: CompactionConfig, newest: LogIndex) -> Snapshots {
        Snapshots {
            config,
            newest,
            bytes: 0,
            taking: false,
            wanted: false,
            not_before: 0,
            requests: Vec::new(),
            catching_up: BTreeMap::new(),
        }
    }

    /// Adds an operator's request for a snapshot.
    pub(super) fn request(&mut self, request: RequestId) -> Option<(RequestId, Reply)> {
        if self.requests.len() >= REQUESTS_MAX {
            return Some((request, Reply::Rejected(Rejection::Busy)));
        }
        self.requests.push(request);
        self.not_before = 0;
        None
    }

    /// Asks for a snapshot soon, even if there is one of the current state.
    pub(super) fn request_soon(&mut self) {
        self.wanted = true;
    }

    /// Counts the bytes of entries that were given to the state machine.
    pub(super) fn handed_out(&mut self, bytes: u64) {
        self.bytes += bytes;
    }

    /// Should a snapshot be taken now? Returns true once per snapshot.
    pub(super) fn start_if_due(
        &mut self,
        engine: &RaftEngine,
        applied: LogIndex,
        ticks: u64,
    ) -> bool {
        self.wanted |= engine.take_snapshot_wanted();
        if self.taking || ticks < self.not_before || engine.is_installing() {
            return false;
        }
        let entries = applied.0.saturating_sub(self.newest.0);
        let due =
            entries >= self.config.snapshot_entries || self.bytes >= self.config.snapshot_bytes;
        // A snapshot for a new member must contain the configuration with that member.
        let wanted = self.wanted && applied >= engine.configuration_index();
        let requested = !self.requests.is_empty();
        // An empty state has no position to which a snapshot could belong.
        self.taking = applied.0 > 0 && (requested || wanted || (due && entries > 0));
        self.taking
    }

    /// Compacts the log behind a new snapshot, and answers the requests for it.
    pub(super) fn on_taken(
        &mut self,
        engine: &mut RaftEngine,
        position: LogPosition,
        configuration: Configuration,
    ) -> Vec<(RequestId, Reply)> {
        self.taking = false;
        self.wanted = false;
        if engine.snapshot_taken(position, configuration) {
            self.newest = position.index;
            self.bytes = engine.log().bytes_between(position.index.0, engine.last_index().0);
            let index = self.compact_to(engine, position.index);
            engine.compact(index);
        }
        let reply = Reply::SnapshotTaken { position };
        self.requests.drain(..).map(|request| (request, reply.clone())).collect()
    }

    /// Records a failure, and answers the requests for the snapshot.
    pub(super) fn on_failed(&mut self, ticks: u64) -> Vec<(RequestId, Reply)> {
        self.taking = false;
        self.not_before = ticks.saturating_add(RETRY_TICKS);
        let reply = Reply::Rejected(Rejection::SnapshotFailed);
        self.requests.drain(..).map(|request| (request, reply.clone())).collect()
    }

    /// Records that a leader's snapshot was installed.
    pub(super) fn on_installed(&mut self, position: LogPosition) {
        self.newest = position.index;
        self.bytes = 0;
    }

    /// Records that a snapshot is being sent to a follower.
    pub(super) fn on_sending(&mut self, to: NodeId, position: LogPosition) {
        self.catching_up.insert(to, position.index);
    }

    /// Records that a snapshot did not reach a follower. It gets the newest one when it is
    /// reachable again.
    pub(super) fn did_not_arrive(&mut self, to: NodeId) {
        self.catching_up.remove(&to);
    }

    /// Compacts the entries that are kept for followers that catch up. Returns whether there were
    /// any.
    pub(super) fn forget_kept(&mut self, engine: &mut RaftEngine) -> bool {
        if std::mem::take(&mut self.catching_up).is_empty() {
            return false;
        }
        if let Some(snapshot) = engine.newest_snapshot() {
            let index = self.compact_to(engine, snapshot.index);
            engine.compact(index);
        }
        true
    }

    /// The index up to which the log can be compacted behind a snapshot.
    fn compact_to(&mut self, engine: &RaftEngine, snapshot: LogIndex) -> LogIndex {
        let CompactionConfig { snapshot_entries, snapshot_bytes, tail_entries, log_bytes_max } =
            self.config;
        let is_near = |has: u64| has.saturating_add(snapshot_entries) >= snapshot.0;
        let mut needed = snapshot.0.saturating_sub(tail_entries);
        for member in engine.configuration().members() {
            let Some(progress) = engine.progress(member) else { continue };
            let has = progress.snapshot.unwrap_or(progress.matched).0;
            // A follower that is further behind, or that never answered, gets a snapshot.
            if has > 0 && is_near(has) {
                needed = needed.min(has);
            }
        }
        // The number of these entries is not limited, but their size is.
        let log = engine.log();
        let mut tail = log.bytes_between(needed, snapshot.0);
        while tail > snapshot_bytes && needed < snapshot.0 {
            let first = log.bytes_between(needed, needed + 1);
            tail -= first;
            needed += 1;
        }
        // They may use half of the log at most, which leaves room for new entries.
        self.catching_up.retain(|follower, sent| {
            let Some(progress) = engine.progress(*follower) else { return false };
            let has = progress.matched.max(*sent).0;
            let is_kept = log.bytes_between(has, snapshot.0) <= log_bytes_max / 2;
            if is_kept {
                needed = needed.min(has);
            }
            is_kept && !(progress.matched >= *sent && is_near(has))
        });
        LogIndex(needed)
    }

    /// Feeds everything that can influence future steps to `hasher`.
    pub(super) fn fingerprint(&self, ticks: u64, hasher: &mut impl Hasher) {
        (self.newest, self.bytes, self.taking, self.wanted).hash(hasher);
        self.not_before.saturating_sub(ticks).hash(hasher);
        self.requests.hash(hasher);
        self.catching_up.hash(hasher);
    }
}
