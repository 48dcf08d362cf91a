//! A replica that has lost its state and keeps its log.
//!
//! Its log may have the last copy of acknowledged entries, so it is not emptied. The configuration was
//! a part of the state, so raft-rs runs without one, as on a new member. Until a snapshot has come that
//! reaches the base of the log, from the leader or from any peer (`repair_peers.rs`), the replica
//! - votes by its log, which is all that a vote needs;
//! - never campaigns, takes no entries, and acknowledges nothing;
//! - keeps the commit index of raft-rs at the base, so that no entry is applied. Its hard state has
//!   the true one, without which it could return to a configuration that is two changes old;
//! - names the base as committed in its requests. A leader among such replicas can commit nothing,
//!   and would otherwise never have a snapshot for them.
//!
//! If the log has the last entry of the snapshot, it keeps the entries behind it, so its end and its
//! votes never change. Otherwise the snapshot has all its entries that can ever be committed (Raft §7).
//! The state is installed first, and the log is then compacted or reset.

use raft::eraftpb::{Entry, Message, MessageType};

use super::raft_engine::RaftEngine;
use crate::log_store::LogPosition;
use crate::replica::Persist;
use crate::types::{LogIndex, Term};

impl RaftEngine {
    /// Whether this member is waiting for a snapshot to replace its lost state.
    pub(crate) fn has_lost_state(&self) -> bool {
        self.is_new() && self.repair.had_entries()
    }

    /// The entries that continue the snapshot in this message, if the log waits for one and has its
    /// last entry.
    pub(super) fn entries_behind_snapshot(&self, message: &Message) -> Option<Vec<Entry>> {
        self.repair.held_commit.filter(|_| message.get_msg_type() == MessageType::MsgSnapshot)?;
        let metadata = message.get_snapshot().get_metadata();
        let last = LogPosition { index: LogIndex(metadata.index), term: Term(metadata.term) };
        self.has_entry(last).then(|| self.log().with_placeholders(last.index.0 + 1).collect())
    }

    /// Restores the entries from `entries_behind_snapshot`, if raft-rs has accepted the snapshot and emptied its log.
    pub(super) fn continue_log(&mut self, kept: Option<Vec<Entry>>) {
        if !self.is_new()
            && let Some(commit) = self.repair.held_commit.take()
            && let Some(entries) = kept
        {
            let log = &mut self.node.raft.raft_log;
            self.repair.continued_snapshot = Some(LogIndex(log.committed));
            let next = log.committed + 1;
            assert!(
                entries.first().is_none_or(|first| first.index == next),
                "the log does not continue its snapshot at {next}"
            );
            log.append(&entries);
            log.commit_to(commit);
        }
    }

    /// Makes the log begin after a snapshot, and returns that change for the log store. Restored entries are stored
    /// already and may be placeholders, so they are removed from `entries`.
    pub(super) fn cut_log(&mut self, snapshot: LogPosition, entries: &mut Vec<Entry>) -> Persist {
        let log = self.node.mut_store();
        if self.repair.continued_snapshot.take() == Some(snapshot.index) {
            entries.retain(|entry| !log.has_entry(entry));
            return Persist { compact: log.compact(snapshot.index.0), ..Persist::default() };
        }
        log.reset(snapshot);
        Persist { reset: Some(snapshot), ..Persist::default() }
    }
}
