//! Snapshots on their way between the driver and the transport.

use std::fmt;
use std::sync::Arc;

use raft::eraftpb;
use server_core::snapshot::{FilePosition, ReceivedSnapshot, SnapshotError, SnapshotMeta};
use server_core::snapshot::{SnapshotSink, SnapshotSource, SnapshotStaging};
use server_core::types::{GroupId, NodeId};

/// A snapshot that a replica sends to a follower.
#[derive(Debug)]
pub struct OutgoingSnapshot {
    /// The group of the snapshot.
    pub group: GroupId,
    /// The receiver.
    pub to: NodeId,
    /// The Raft message for the receiver's replica, delivered once all files have arrived.
    pub message: eraftpb::Message,
    /// The snapshot.
    pub source: Arc<dyn SnapshotSource>,
}

/// Called once, from any thread, with true if the snapshot was sent.
pub type SnapshotCallback = Box<dyn FnOnce(bool) + Send>;

/// A verified snapshot from a peer, with the message that announced it.
pub(super) struct IncomingSnapshot {
    pub(super) message: eraftpb::Message,
    pub(super) received: ReceivedSnapshot,
}

impl fmt::Debug for IncomingSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IncomingSnapshot").field("from", &self.message.from).finish_non_exhaustive()
    }
}

/// A staging area that knows whether a snapshot is being received.
#[derive(Debug)]
pub(super) struct CountedStaging {
    staging: Arc<dyn SnapshotStaging>,
    /// Counts the open sinks, each of which holds a clone.
    sinks: Arc<()>,
}

struct CountedSink {
    sink: Box<dyn SnapshotSink>,
    _counted: Arc<()>,
}

impl CountedStaging {
    pub(super) fn new(staging: Arc<dyn SnapshotStaging>) -> CountedStaging {
        CountedStaging { staging, sinks: Arc::default() }
    }

    pub(super) fn is_receiving(&self) -> bool {
        Arc::strong_count(&self.sinks) > 1
    }
}

impl SnapshotStaging for CountedStaging {
    fn begin(&self, meta: SnapshotMeta) -> Result<Box<dyn SnapshotSink>, SnapshotError> {
        let sink = self.staging.begin(meta)?;
        Ok(Box::new(CountedSink { sink, _counted: Arc::clone(&self.sinks) }))
    }
}

impl SnapshotSink for CountedSink {
    fn position(&self) -> FilePosition {
        self.sink.position()
    }

    fn write(&mut self, at: FilePosition, data: &[u8]) -> Result<(), SnapshotError> {
        self.sink.write(at, data)
    }

    fn finish(self: Box<Self>) -> Result<ReceivedSnapshot, SnapshotError> {
        self.sink.finish()
    }
}
