//! Receives snapshots from peers.

use std::sync::Arc;
use std::time::Duration;

use proto::raft::{Handshake, SnapshotAnswer, SnapshotChunk, SnapshotFrame, SnapshotOffer};
use proto::raft::{SnapshotReceived, snapshot_answer, snapshot_frame};
use raft::eraftpb;
use server_core::snapshot::{FilePosition, ReceivedSnapshot, SnapshotError, SnapshotSink};
use server_core::snapshot::{SnapshotMeta, SnapshotStaging};
use server_core::types::{GroupId, NodeId};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::handshake::HandshakeVerifier;
use super::meet_header::MeetHeader;
use super::snapshot_offer::{CHUNK_BYTES_MAX, read_offer, to_wire};
use crate::driver::NodeHandle;
use crate::security::ConnectionHandle;

/// Maximum number of snapshots that are received at once, each for a different group.
const INCOMING_MAX: usize = 4;
/// Time limit for the next frame of a sender, except in tests.
const FRAME_TIMEOUT: Duration = Duration::from_secs(15);
/// Number of answers to a sender: the position to resume at, and the result.
const ANSWERS_MAX: usize = 2;

/// The answers to a sender.
pub(super) type SnapshotAnswers = ReceiverStream<Result<SnapshotAnswer, Status>>;

/// The destination of received snapshots.
pub trait SnapshotInbox: std::fmt::Debug + Send + Sync + 'static {
    /// The staging area for snapshots of a group; none if this node has no replica of the group.
    fn staging(&self, group: GroupId) -> Option<Arc<dyn SnapshotStaging>>;

    /// Takes a complete and verified snapshot, with the Raft message that announced it. Returns
    /// false if it cannot be taken now. Must not block.
    fn deliver(
        &self,
        group: GroupId,
        message: eraftpb::Message,
        received: ReceivedSnapshot,
    ) -> bool;
}

impl SnapshotInbox for NodeHandle {
    fn staging(&self, group: GroupId) -> Option<Arc<dyn SnapshotStaging>> {
        NodeHandle::staging(self, group)
    }

    fn deliver(
        &self,
        group: GroupId,
        message: eraftpb::Message,
        received: ReceivedSnapshot,
    ) -> bool {
        self.deliver_snapshot(group, message, received)
    }
}

/// The receiving side of transfers.
#[derive(Debug)]
pub(super) struct SnapshotReceiver {
    node: NodeId,
    verifier: Arc<HandshakeVerifier>,
    inbox: Arc<dyn SnapshotInbox>,
    stopping: watch::Receiver<bool>,
    incoming: Semaphore,
    /// Time limit for the next frame of a sender.
    pub(super) frame_timeout: Duration,
}

impl SnapshotReceiver {
    pub(super) fn new(
        node: NodeId,
        verifier: Arc<HandshakeVerifier>,
        inbox: Arc<dyn SnapshotInbox>,
        stopping: watch::Receiver<bool>,
    ) -> SnapshotReceiver {
        let incoming = Semaphore::new(INCOMING_MAX);
        let frame_timeout = FRAME_TIMEOUT;
        SnapshotReceiver { node, verifier, inbox, stopping, incoming, frame_timeout }
    }

    /// Receives one snapshot in the background.
    pub(super) fn start(
        self: Arc<Self>,
        frames: Streaming<SnapshotFrame>,
        header: MeetHeader,
        connection: Option<ConnectionHandle>,
    ) -> SnapshotAnswers {
        let (answers, stream) = mpsc::channel(ANSWERS_MAX);
        tokio::spawn(async move {
            let mut stopping = self.stopping.clone();
            let end = tokio::select! {
                // An error means that the server was dropped, which also ends the transfer.
                _ = stopping.wait_for(|stopping| *stopping) => {
                    Err(Status::unavailable("the node is shutting down"))
                }
                end = self.receive(frames, header, connection, &answers) => end,
            };
            let last = end.map(|()| answer(snapshot_answer::Answer::Received(SnapshotReceived {})));
            // An error means that the sender is gone and needs no answer.
            let _ = answers.try_send(last);
        });
        ReceiverStream::new(stream)
    }

    async fn receive(
        &self,
        mut frames: Streaming<SnapshotFrame>,
        header: MeetHeader,
        connection: Option<ConnectionHandle>,
        answers: &mpsc::Sender<Result<SnapshotAnswer, Status>>,
    ) -> Result<(), Status> {
        let first = handshake(self.next(&mut frames).await?);
        let from = self.verifier.admit_transfer(first, header, connection.as_ref()).await?.node;
        let Ok(_permit) = self.incoming.try_acquire() else {
            let reason = format!("{INCOMING_MAX} other snapshots are being received");
            return Err(Status::unavailable(reason));
        };
        let Some(snapshot_frame::Frame::Offer(offer)) = self.next(&mut frames).await? else {
            return Err(self.odd_frame(from));
        };
        let group = GroupId(offer.group);
        let (meta, message, staging) = self.examine(from, offer)?;
        let (index, bytes) = (meta.position.index.0, meta.bytes());
        let end = meta.end();
        let begun = blocking(move || staging.begin(meta)).await?;
        let mut sink = begun.map_err(|error| self.refusal(from, &error))?;
        let resume = to_wire(sink.position());
        tracing::info!(
            from = from.0,
            group = group.0,
            index,
            bytes,
            file = resume.file,
            offset = resume.offset,
            "receiving a snapshot"
        );
        let resume = answer(snapshot_answer::Answer::Resume(resume));
        if answers.try_send(Ok(resume)).is_err() {
            return Err(Status::cancelled("the sender has gone"));
        }
        while sink.position() != end {
            let Some(snapshot_frame::Frame::Chunk(chunk)) = self.next(&mut frames).await? else {
                return Err(self.odd_frame(from));
            };
            sink = self.take(from, sink, chunk).await?;
        }
        let finished = blocking(move || sink.finish()).await?;
        let received = finished.map_err(|error| self.refusal(from, &error))?;
        if !self.inbox.deliver(group, message, received) {
            return Err(Status::unavailable("this node cannot take the snapshot now"));
        }
        tracing::info!(from = from.0, group = group.0, index, bytes, "received a snapshot");
        Ok(())
    }

    /// Checks an offer before any data is received.
    fn examine(
        &self,
        from: NodeId,
        offer: SnapshotOffer,
    ) -> Result<(SnapshotMeta, eraftpb::Message, Arc<dyn SnapshotStaging>), Status> {
        let group = GroupId(offer.group);
        let (meta, message) = read_offer(from, self.node, offer).map_err(|reason| {
            self.verifier.refuse(format!("node {from} offers a snapshot, and {reason}"))
        })?;
        let staging = self.inbox.staging(group).ok_or_else(|| {
            Status::not_found(format!("this node has no replica of group {}", group.0))
        })?;
        Ok((meta, message, staging))
    }

    async fn take(
        &self,
        from: NodeId,
        mut sink: Box<dyn SnapshotSink>,
        chunk: SnapshotChunk,
    ) -> Result<Box<dyn SnapshotSink>, Status> {
        let at = FilePosition { file: chunk.file as usize, offset: chunk.offset };
        let data = chunk.data;
        if data.len() > CHUNK_BYTES_MAX {
            let reason = format!("node {from} sent a chunk of {} bytes", data.len());
            return Err(self.verifier.refuse(reason));
        }
        if crc32c::crc32c(&data) != chunk.checksum {
            return Err(Status::data_loss(format!("the checksum of the chunk at {at} is wrong")));
        }
        let written = blocking(move || sink.write(at, &data).map(|()| sink)).await?;
        written.map_err(|error| self.refusal(from, &error))
    }

    /// The next frame. An error if the sender is silent for too long, or the stream ended.
    async fn next(
        &self,
        frames: &mut Streaming<SnapshotFrame>,
    ) -> Result<Option<snapshot_frame::Frame>, Status> {
        match tokio::time::timeout(self.frame_timeout, frames.message()).await {
            Err(_) => Err(Status::deadline_exceeded("the sender was silent for too long")),
            Ok(Ok(Some(frame))) => Ok(frame.frame),
            Ok(Ok(None)) => Err(Status::cancelled("the stream ended too early")),
            Ok(Err(status)) => Err(status),
        }
    }

    fn odd_frame(&self, from: NodeId) -> Status {
        self.verifier.refuse(format!("node {from} sent an unexpected frame in a snapshot"))
    }

    /// The status for the sender. Its code tells whether to try again.
    fn refusal(&self, from: NodeId, error: &SnapshotError) -> Status {
        match error {
            SnapshotError::Refused(_) | SnapshotError::OutOfOrder { .. } => {
                self.verifier.refuse(format!("a snapshot of node {from}: {error}"))
            }
            SnapshotError::Busy => Status::unavailable(error.to_string()),
            SnapshotError::Corrupt(_) => {
                tracing::warn!(from = from.0, "{error}");
                Status::data_loss(error.to_string())
            }
            SnapshotError::Io { .. }
            | SnapshotError::Engine { .. }
            | SnapshotError::Format { .. } => {
                tracing::error!(from = from.0, "receive a snapshot: {error}");
                Status::internal(error.to_string())
            }
        }
    }
}

fn answer(answer: snapshot_answer::Answer) -> SnapshotAnswer {
    SnapshotAnswer { answer: Some(answer) }
}

fn handshake(frame: Option<snapshot_frame::Frame>) -> Option<Handshake> {
    match frame {
        Some(snapshot_frame::Frame::Handshake(handshake)) => Some(handshake),
        Some(_) | None => None,
    }
}

/// Runs disk IO outside of the runtime's threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    let work = tokio::task::spawn_blocking(work);
    work.await.map_err(|error| Status::internal(format!("work on a snapshot: {error}")))
}
