//! The gRPC service that receives the streams of peers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use proto::raft::peer_server::{Peer, PeerServer};
use proto::raft::{Batch, Frame, Handshake, SnapshotFrame, StreamEnd, frame};
use server_core::bootstrap::{Greeting, Standing};
use server_core::types::GroupId;
use tokio::sync::watch;
use tonic::{Request, Response, Status, Streaming};

use super::FRAME_BYTES_MAX;
use super::handshake::{HandshakeVerifier, PeerServiceConfig};
use super::meet_header::MeetHeader;
use super::message::read_message;
use super::snapshot_receiver::{SnapshotAnswers, SnapshotInbox, SnapshotReceiver};
use crate::driver::NodeHandle;
use crate::layers::{Layers, NoLayers};
use crate::security::ConnectionHandle;

/// The receiving side of the peers' protocol.
#[derive(Debug)]
pub struct PeerService {
    verifier: Arc<HandshakeVerifier>,
    handle: NodeHandle,
    stopping: watch::Receiver<bool>,
    dropped: AtomicU64,
    snapshots: Option<Arc<SnapshotReceiver>>,
    layers: Arc<dyn Layers>,
}

impl PeerService {
    /// Passes the peers' messages on to this node.
    pub fn new(
        config: PeerServiceConfig,
        handle: NodeHandle,
        stopping: watch::Receiver<bool>,
    ) -> PeerService {
        let dropped = AtomicU64::new(0);
        let verifier = Arc::new(HandshakeVerifier::new(config));
        let layers = Arc::new(NoLayers);
        PeerService { verifier, handle, stopping, dropped, snapshots: None, layers }
    }

    /// Puts layers in front of the handshakes.
    pub(crate) fn with_layers(self, layers: Arc<dyn Layers>) -> PeerService {
        PeerService { layers, ..self }
    }

    /// Accepts snapshots too, for the groups in `inbox`.
    pub(crate) fn with_snapshots(mut self, inbox: Arc<dyn SnapshotInbox>) -> PeerService {
        let (node, verifier) = (self.verifier.introduction().node, Arc::clone(&self.verifier));
        let receiver = SnapshotReceiver::new(node, verifier, inbox, self.stopping.clone());
        self.snapshots = Some(Arc::new(receiver));
        self
    }

    /// The gRPC service.
    pub(crate) fn into_server(self) -> PeerServer<PeerService> {
        PeerServer::new(self).max_decoding_message_size(FRAME_BYTES_MAX)
    }

    fn deliver(&self, peer: Greeting, batch: Batch) -> Result<(), Status> {
        let (from, to) = (peer.node, self.verifier.introduction().node);
        if !self.verifier.is_current(peer) {
            return Err(self
                .verifier
                .refuse(format!("node {from} has come back with another data directory")));
        }
        for envelope in batch.envelopes {
            let message = read_message(from, to, &envelope.message)
                .map_err(|reason| self.verifier.refuse(format!("node {from} sent {reason}")))?;
            if !self.handle.deliver(GroupId(envelope.group), message) {
                // Logged at each power of two, so that a flood of messages does not flood the log.
                let dropped = self.dropped.fetch_add(1, Ordering::Relaxed) + 1;
                if dropped.is_power_of_two() {
                    tracing::warn!(dropped, "inbox full, peers' messages are dropped");
                }
            }
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    async fn meet(&self, mut request: Request<Handshake>) -> Result<Response<Handshake>, Status> {
        let connection = request.extensions().get::<ConnectionHandle>().cloned();
        self.layers.meet(request.metadata_mut());
        let header = MeetHeader::read(request.metadata());
        let peer = self
            .verifier
            .admit_meet_request(request.into_inner(), header, connection.as_ref())
            .await?;
        let introduction = self.verifier.introduction();
        let mut answer = Response::new(introduction.handshake_for(peer.node));
        introduction.header().write(answer.metadata_mut());
        Ok(answer)
    }

    async fn stream(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<StreamEnd>, Status> {
        let connection = request.extensions().get::<ConnectionHandle>().cloned();
        let header = MeetHeader::read(request.metadata());
        let mut frames = request.into_inner();
        let mut stopping = self.stopping.clone();
        let handshake = match frames.message().await? {
            Some(Frame { frame: Some(frame::Frame::Handshake(handshake)) }) => Some(handshake),
            Some(_) | None => None,
        };
        let peer = self.verifier.admit(handshake, header, connection.as_ref()).await?;
        let from = peer.node;
        if peer.standing == Standing::Bootstrapping {
            return Err(self
                .verifier
                .refuse(format!("node {from} has not completed the bootstrap")));
        }
        tokio::select! {
            // An error means that the server was dropped, which also ends the stream.
            _ = stopping.wait_for(|stopping| *stopping) => {
                return Ok(Response::new(StreamEnd {}));
            }
            () = self.verifier.introduction().founders.wait_for_bootstrap() => {}
        }
        tracing::debug!(from = from.0, "peer connected");
        loop {
            let frame = tokio::select! {
                // An error means that the server was dropped, which also ends the stream.
                _ = stopping.wait_for(|stopping| *stopping) => break,
                frame = frames.message() => frame?,
            };
            match frame {
                Some(Frame { frame: Some(frame::Frame::Batch(batch)) }) => {
                    self.deliver(peer, batch)?;
                }
                Some(_) => {
                    return Err(self
                        .verifier
                        .refuse(format!("node {from} sent an unexpected frame")));
                }
                None => break,
            }
        }
        Ok(Response::new(StreamEnd {}))
    }

    type SnapshotStream = SnapshotAnswers;

    async fn snapshot(
        &self,
        request: Request<Streaming<SnapshotFrame>>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        match &self.snapshots {
            Some(receiver) => {
                let connection = request.extensions().get::<ConnectionHandle>().cloned();
                let receiver = Arc::clone(receiver);
                let header = MeetHeader::read(request.metadata());
                Ok(Response::new(receiver.start(request.into_inner(), header, connection)))
            }
            None => Err(Status::unimplemented("this node takes no snapshots")),
        }
    }
}
