//! The size of a replica's log, for drivers with several replicas.
//!
//! Only followers need entries that are durable and applied. A driver may drop them from memory,
//! and reads them from the log store when a follower that is behind needs them. It may also compact
//! the entries that are kept for followers that catch up, which then get another snapshot.

use raft::eraftpb;

use super::config::{AppliedState, ReplicaConfig, ReplicaError};
use super::core::Replica;
use crate::log_store::PartlyLoadedLog;
use crate::types::LogIndex;

/// Maximum size of the entries that are kept for a follower that is down, even if space is short. After a restart it
/// would otherwise need a snapshot, which takes more space.
const DOWN_FOLLOWER_BYTES_MAX: u64 = 4 << 20;

impl Replica {
    /// Like [`Self::new`]. The entries that are not loaded are read when they are needed.
    pub fn with_partly_loaded_log(
        config: ReplicaConfig,
        loaded: PartlyLoadedLog,
        state: &AppliedState,
    ) -> Result<Replica, ReplicaError> {
        let mut replica = Replica::new(config, loaded.log, state)?;
        replica.engine.set_unloaded(&loaded.unloaded_sizes);
        Ok(replica)
    }

    /// Are there committed entries that wait for a read of the log store before they are applied?
    pub fn is_replaying(&self) -> bool {
        let log = self.engine.log();
        self.applied.0 < log.left_out().min(self.commit_index().0)
            && log.base().index <= self.applied
    }

    /// Approximate size of the log in bytes, in memory or not.
    pub fn log_bytes(&self) -> u64 {
        self.engine.log().bytes()
    }

    /// Size of the part of the log that is in memory, in bytes.
    pub fn log_memory_bytes(&self) -> u64 {
        self.engine.log().memory_bytes()
    }

    /// Drops the oldest entries from memory until this many bytes are free, or no more entries can
    /// be dropped. Returns the number of bytes that were freed.
    pub fn leave_log_out(&mut self, bytes: u64) -> u64 {
        self.engine.leave_log_out(bytes)
    }

    /// The pages to read from the log store, each by the index of its first entry. Must be called
    /// after [`Self::take_effects`]. Each page is answered with [`Self::end_log_read`].
    pub fn start_log_reads(&mut self) -> Vec<LogIndex> {
        self.engine.start_log_reads()
    }

    /// Adds the entries of a page, without gaps from `first` on; none if they were compacted.
    pub fn end_log_read(&mut self, first: LogIndex, entries: Vec<eraftpb::Entry>) {
        self.engine.end_log_read(first, entries);
    }

    /// Compacts the tail of the log behind the snapshot at `snapshot`, as far as the followers have
    /// it. Returns whether all of it is gone.
    pub fn drop_log_tail(&mut self, snapshot: LogIndex) -> bool {
        let newest = self.engine.newest_snapshot().filter(|_| !self.engine.is_installing());
        let Some(newest) = newest else { return true };
        let end = snapshot.min(newest.index);
        let base = self.engine.log_base().index;
        let mut index = end;
        for progress in self.status().members.iter().filter_map(|member| member.progress) {
            let has = progress.match_index.min(end);
            let is_near = has >= base
                && self.engine.log().bytes_between(has.0, end.0) <= DOWN_FOLLOWER_BYTES_MAX;
            if progress.active || is_near {
                index = index.min(has);
            }
        }
        self.engine.compact(index);
        self.engine.log_base().index >= end
    }

    /// Compacts the entries that are kept for followers that catch up. Returns whether there were
    /// any.
    pub fn forget_kept_log(&mut self) -> bool {
        self.snapshots.forget_kept(&mut self.engine)
    }
}
