//! State stores that can take and install snapshots.

use std::sync::Arc;

use bytes::Bytes;

use super::scrub::{ScrubProgress, ScrubStep, ScrubWork};
use super::size::{Compacted, CompactionWork, StateSize};
use super::store::{StateStore, StateStoreError};
use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::snapshot::{ReceivedSnapshot, SnapshotSource, SnapshotStaging};

/// The slow part of taking a snapshot. Returns the snapshots retained afterwards, newest first.
pub type SnapshotWork =
    Box<dyn FnOnce() -> Result<Vec<Arc<dyn SnapshotSource>>, StateStoreError> + Send>;

/// A state store that takes and installs snapshots.
pub trait SnapshotStore: StateStore {
    /// Takes a snapshot of the current state. `first` is the group's configuration if no entry has
    /// changed it. On return the state itself is as durable as the snapshot, so the log can be
    /// compacted. An empty state is refused.
    fn take_snapshot(
        &mut self,
        first: &Configuration,
    ) -> Result<Arc<dyn SnapshotSource>, StateStoreError>;

    /// Like [`Self::take_snapshot`], but returns the slow part as work for another thread. Entries
    /// that are applied before it is done may be in the snapshot too. Only one snapshot is taken at
    /// a time.
    fn begin_snapshot(&mut self, first: &Configuration) -> Result<SnapshotWork, StateStoreError> {
        self.take_snapshot(first)?;
        let snapshots = self.snapshots();
        Ok(Box::new(move || Ok(snapshots)))
    }

    /// Sets how many snapshots are retained.
    fn keep_snapshots(&mut self, _count: usize) {}

    /// The size of the state; zero if it is not on a disk.
    fn size(&self) -> StateSize {
        StateSize::default()
    }

    /// Returns work for another thread that removes deleted and overwritten data from a part of the
    /// state. The part begins at `from`, or at the start. The disk has `free_bytes` for the work.
    fn begin_compaction(&self, _from: Option<Bytes>, _free_bytes: u64) -> CompactionWork {
        Box::new(|| Compacted::All)
    }

    /// Returns work for another thread that verifies the next part of the state's and the
    /// snapshots' files.
    fn begin_scrub(&self, _step: ScrubStep) -> ScrubWork {
        Box::new(|| Ok(ScrubProgress::COMPLETE))
    }

    /// Records durably which cluster and group the state belongs to, if the state does not say so.
    fn persist_owner(&self) -> Result<(), StateStoreError> {
        Ok(())
    }

    /// The snapshots that are kept, newest first.
    fn snapshots(&self) -> Vec<Arc<dyn SnapshotSource>>;

    /// The staging area for snapshots of this group, usable from any thread. May be called once.
    fn staging(&self) -> Arc<dyn SnapshotStaging>;

    /// Replaces the state, atomically and durably. If the snapshot is refused, the state is as it
    /// was; after any other error the process must end.
    fn install(&mut self, received: ReceivedSnapshot) -> Result<(), StateStoreError>;

    /// The position of the last snapshot that was installed, if any. A crash before the log was
    /// reset leaves a log that lies behind the state; this tells it apart from a log that was lost.
    fn installed_position(&self) -> Option<LogPosition>;
}
