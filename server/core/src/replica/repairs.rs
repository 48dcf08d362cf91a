//! The repair of a replica, and those that its followers report.

use std::collections::{BTreeMap, BTreeSet};

use raft::eraftpb::Message;

use super::core::Replica;
use super::effects::Rejection;
use super::plan::MEMBERS_MAX;
use crate::consensus::{Lack, RaftEngine};
use crate::log_store::RecoveredLog;
use crate::types::{LogIndex, NodeId};

/// The repairs that a replica knows of.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Repairs {
    pub own: Option<Lack>,
    /// The followers under repair, and what each lacks. Only a leader knows them.
    pub followers: BTreeMap<NodeId, Lack>,
    /// The followers that should not lead, for example because their storage is stuck.
    pub unfit: BTreeSet<NodeId>,
}

/// The position of the state with which a replica started, and the entries that it must apply again.
#[derive(Debug, Clone, Copy)]
pub(super) struct Start {
    applied: LogIndex,
    /// Local reads are refused until this entry is applied.
    readable_from: LogIndex,
    /// Whether a loss of data is recorded, and the state is being rebuilt from scratch.
    is_rebuilt: bool,
}

impl Start {
    pub(super) fn new(applied: LogIndex, engine: &RaftEngine) -> Start {
        let has_lost_entries = engine.has_lost_entries();
        Start {
            applied,
            readable_from: engine.commit_index(),
            is_rebuilt: applied.0 == 0 && has_lost_entries,
        }
    }

    /// Stops waiting for entries that a leader has removed from the log: no state had them.
    pub(super) fn limit_to(&mut self, last: LogIndex) {
        self.readable_from = self.readable_from.min(last);
    }
}

/// The last report of each follower under repair. A follower repeats it for each heartbeat.
#[derive(Debug, Default)]
pub(super) struct Reports(BTreeMap<NodeId, Report>);

#[derive(Debug, Clone, Copy)]
struct Report {
    lack: Lack,
    tick: u64,
}

impl Reports {
    pub(super) fn record_report(&mut self, message: &Message, tick: u64) {
        let from = NodeId(message.from);
        if let Some(lack) = Lack::reported_in(message)
            && (self.0.len() < 2 * MEMBERS_MAX || self.0.contains_key(&from))
        {
            self.0.insert(from, Report { lack, tick });
        }
    }

    pub(super) fn forget_before(&mut self, tick: u64) {
        self.0.retain(|_, report| report.tick >= tick);
    }
}

impl Replica {
    /// Whether the replica has lost its state, or its log may lack entries that it has acknowledged.
    pub fn is_under_repair(&self) -> bool {
        self.lack().is_some()
    }

    /// Tells a new replica that the loss of its state is recorded. The stored commit index may be
    /// behind, so that state may have had any entry of the log.
    pub fn note_lost_state(&mut self) {
        if self.start.applied.0 == 0 {
            self.start.is_rebuilt = true;
            self.start.readable_from = self.engine.last_index();
        }
    }

    /// Whether the replica no longer needs the damaged files that were set aside: it is repaired, and has a leader
    /// unless it is not a member. A replica that was told of its removal is never repaired, and needs no files.
    pub fn is_whole(&self) -> bool {
        let is_member = || self.configuration().members().contains(&self.config.id);
        let follows = self.engine.leader().is_some() && self.applied >= self.start.readable_from;
        self.has_removal_notice() || (!self.is_under_repair() && (follows || !is_member()))
    }

    /// Refuses a read from a state that this replica has lost, has not received yet, or is still
    /// building again from its log.
    pub fn admit_local_read(&self) -> Result<(), Rejection> {
        let is_missing = self.lacks_state || self.configuration().voters.is_empty();
        let is_partial = self.applied < self.start.readable_from
            || self.is_replaying()
            || (self.start.is_rebuilt && self.is_under_repair())
            || (self.applied.0 == 0 && self.engine.is_installing());
        if is_missing || is_partial {
            return Err(Rejection::NotLeader { leader: self.engine.leader() });
        }
        Ok(())
    }

    pub(super) fn has_removal_notice(&self) -> bool {
        self.engine.has_removal_notice()
    }

    /// Gives a replica under repair the fragments of its earlier log; see
    /// [`crate::log_store::LogStore::fragments`].
    pub fn add_fragments(&mut self, fragments: Vec<RecoveredLog>) {
        self.engine.add_fragments(fragments);
    }

    pub fn repair_status(&self) -> Repairs {
        let reports = self.reports.0.iter().filter(|_| self.engine.is_leader());
        let followers = reports.map(|(node, report)| (*node, report.lack)).collect();
        Repairs {
            own: self.lack().filter(|_| !self.has_removal_notice()),
            followers,
            unfit: self.unfit_followers(),
        }
    }

    fn lack(&self) -> Option<Lack> {
        self.lacks_state.then_some(Lack::State).or(self.engine.is_marked().then_some(Lack::Log))
    }
}
