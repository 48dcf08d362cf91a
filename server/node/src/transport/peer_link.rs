//! The connection to one peer: a queue, and a task that keeps a stream open and sends the queue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use proto::raft::peer_client::PeerClient;
use proto::raft::{Batch, Envelope, Frame, frame};
use protobuf::Message as _;
use raft::eraftpb;
use server_core::bootstrap::{Direction, NotAdmitted};
use server_core::types::{GroupId, NodeId};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use super::credentials::PeerCredentials;
use super::handshake::{Introduction, greeting};
use super::meet_header::MeetHeader;
use super::stored_addresses::to_pass_on;
use super::{FRAME_BYTES_MAX, STREAM_WINDOW_BYTES};
use crate::data_dir::MetAddresses;
use crate::driver::message_bytes;
use crate::metrics::PeerMetrics;

/// Maximum number of messages queued for the stream.
const QUEUE_MESSAGES_MAX: usize = 8_192;
/// Maximum size of the entries in the queued messages.
const QUEUE_BYTES_MAX: usize = 64 << 20;
/// Maximum number of frames queued for the network.
const FRAMES_MAX: usize = 4;
/// Maximum number of messages in one frame.
const BATCH_MESSAGES_MAX: usize = 256;
/// The size at which a frame is closed.
const BATCH_BYTES_MAX: usize = 1 << 20;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_millis(500);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(500);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Time without traffic after which TCP keep-alive probes the connection too.
const TCP_KEEP_ALIVE: Duration = Duration::from_secs(30);
/// Time limit for the peer's handshake, during which both sides may have to write to disk.
const MEET_TIMEOUT: Duration = Duration::from_secs(2);
/// A stream that lasted this long counts as healthy, so the next attempt follows soon.
const GOOD_STREAM: Duration = Duration::from_secs(1);

/// The configuration of a connection to one peer.
#[derive(Debug, Clone)]
pub(super) struct LinkConfig {
    pub(super) introduction: Introduction,
    pub(super) to: NodeId,
    /// The address of this node in `--peers`.
    pub(super) own_address: String,
    pub(super) old_addresses: watch::Receiver<Vec<String>>,
    /// Addresses at which the peer may be, `host:port`. They are tried in turn until the peer
    /// answers.
    pub(super) addresses: Vec<String>,
    /// The index of the address that is in use or being tried.
    pub(super) at: Arc<AtomicUsize>,
    /// The address of each node in the last configuration of a group.
    pub(super) configured: watch::Receiver<BTreeMap<NodeId, String>>,
    /// The voters of each group.
    pub(super) voters: watch::Receiver<BTreeMap<GroupId, BTreeSet<NodeId>>>,
    pub(super) met: Arc<MetAddresses>,
    pub(super) credentials: PeerCredentials,
    pub(super) metrics: Arc<PeerMetrics>,
}

impl LinkConfig {
    fn address(&self) -> &str {
        // There is at least one address.
        &self.addresses[self.at.load(Ordering::Relaxed)]
    }

    fn meet_header(&self) -> MeetHeader {
        let founders = self.introduction.founders.cluster_id().founders;
        let configured = self.configured.borrow();
        let address = |node| configured.get(&node).cloned().unwrap_or_default();
        MeetHeader {
            founders,
            sender_address: address(self.introduction.node),
            receiver_address: address(self.to),
            had_voter_here: self.voters.borrow().values().any(|it| it.contains(&self.to))
                && self.met.contains(self.to, self.address()),
            present_address: self.own_address.clone(),
            old_addresses: to_pass_on(&self.old_addresses.borrow()),
        }
    }

    /// Returns false if all addresses have been tried, and the first one is next.
    fn try_next_address(&self) -> bool {
        let next = (self.at.load(Ordering::Relaxed) + 1) % self.addresses.len();
        self.at.store(next, Ordering::Relaxed);
        next != 0
    }
}

/// A message with its group.
type GroupMessage = (GroupId, eraftpb::Message);

/// The sending end of the queue.
#[derive(Debug)]
pub(super) struct LinkQueue {
    messages: mpsc::Sender<GroupMessage>,
    bytes: Arc<AtomicUsize>,
    metrics: Arc<PeerMetrics>,
    channel: watch::Receiver<Option<Channel>>,
}

impl LinkQueue {
    /// Queues a message. Returns false if there is no connection or the queue is full.
    pub(super) fn send(&mut self, group: GroupId, message: eraftpb::Message) -> bool {
        let bytes = message_bytes(&message);
        let fits = self.bytes.load(Ordering::Relaxed) + bytes <= QUEUE_BYTES_MAX;
        if !fits || self.channel.borrow().is_none() {
            self.metrics.dropped.increment();
            return false;
        }
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let sent = self.messages.try_send((group, message)).is_ok();
        if !sent {
            self.bytes.fetch_sub(bytes, Ordering::Relaxed);
            self.metrics.dropped.increment();
        }
        self.metrics.queue_bytes.set(self.bytes.load(Ordering::Relaxed) as u64);
        sent
    }
}

/// The endpoint for connections to a peer at this address.
pub(super) fn endpoint(
    credentials: &PeerCredentials,
    address: &str,
) -> Result<Endpoint, tonic::transport::Error> {
    Ok(credentials
        .endpoint(address)?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .tcp_keepalive(Some(TCP_KEEP_ALIVE))
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(STREAM_WINDOW_BYTES * 2))
}

/// Starts the task. It ends when the sending end of the queue is dropped.
pub(super) fn start(
    config: LinkConfig,
) -> Result<(LinkQueue, watch::Receiver<Option<Channel>>), tonic::transport::Error> {
    // An invalid address is reported now, not when it is dialled.
    for address in &config.addresses {
        endpoint(&config.credentials, address)?;
    }
    let (messages, queue) = mpsc::channel(QUEUE_MESSAGES_MAX);
    let bytes = Arc::new(AtomicUsize::new(0));
    let metrics = Arc::clone(&config.metrics);
    let (publish, channel) = watch::channel(None);
    let task = LinkTask { config, queue, bytes: Arc::clone(&bytes), publish };
    tokio::spawn(task.run());
    Ok((LinkQueue { messages, bytes, metrics, channel: channel.clone() }, channel))
}

struct LinkTask {
    config: LinkConfig,
    queue: mpsc::Receiver<GroupMessage>,
    /// Size of the messages in `queue`.
    bytes: Arc<AtomicUsize>,
    publish: watch::Sender<Option<Channel>>,
}

/// The reason why a stream ended.
enum End {
    /// The sending end of the queue was dropped.
    Stopped,
    /// There is no connection, or it broke.
    Lost(String),
    /// The peer refused the handshake.
    Refused(Status),
    /// This node refused the peer's handshake.
    Unfit(String),
}

impl LinkTask {
    async fn run(mut self) {
        let mut backoff = BACKOFF_MIN;
        let mut last_refusal = String::new();
        let to = self.config.to.0;
        loop {
            let started = Instant::now();
            let end = self.stream().await;
            let was_connected = self.publish.send_replace(None).is_some();
            self.config.metrics.connected.set(0);
            self.discard_queue();
            self.config.metrics.queue_bytes.set(0);
            match end {
                End::Stopped => return,
                End::Lost(reason) => tracing::debug!(to, reason, "no stream to peer"),
                End::Refused(status) => {
                    if last_refusal != status.message() {
                        last_refusal = status.message().to_owned();
                        tracing::warn!(to, "peer refuses us: {last_refusal}");
                    }
                }
                End::Unfit(reason) => {
                    if last_refusal != reason {
                        tracing::warn!(to, "refused a peer: {reason}");
                        last_refusal = reason;
                    }
                }
            }
            if !was_connected && self.config.try_next_address() {
                continue;
            }
            if started.elapsed() > GOOD_STREAM {
                backoff = BACKOFF_MIN;
            }
            if self.rest(backoff).await.is_err() {
                return;
            }
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    /// Runs one stream, from connecting to its end.
    async fn stream(&mut self) -> End {
        let channel = match connect(&self.config).await {
            Ok(channel) => channel,
            Err(error) => return End::Lost(error.to_string()),
        };
        self.config.configured.mark_unchanged();
        if let Err(end) = self.prepare(&channel).await {
            return end;
        }
        let (frames, outgoing) = mpsc::channel(FRAMES_MAX);
        let handshake = self.config.introduction.handshake_for(self.config.to);
        let first = Frame { frame: Some(frame::Frame::Handshake(handshake)) };
        frames.try_send(first).expect("the channel is new and has room");
        let mut client = PeerClient::new(channel.clone());
        let mut request = Request::new(ReceiverStream::new(outgoing));
        let header = self.config.introduction.header();
        header.write(request.metadata_mut());
        let has_named_cluster = header.cluster_id().is_known();
        self.config.credentials.authorize(&mut request);
        let response = client.stream(request);
        tokio::pin!(response);
        self.publish.send_replace(Some(channel.clone()));
        self.config.metrics.connected.set(1);

        let mut batch = Vec::new();
        loop {
            let slot = tokio::select! {
                end = &mut response => return stream_end(end.map(drop)),
                slot = frames.reserve() => match slot {
                    Ok(slot) => slot,
                    // The body of the stream was dropped, so the response has the reason.
                    Err(_) => return stream_end(response.await.map(drop)),
                },
            };
            let received = tokio::select! {
                end = &mut response => return stream_end(end.map(drop)),
                received = self.queue.recv() => received,
                Ok(()) = self.config.configured.changed() => {
                    self.meet_again(channel.clone());
                    continue;
                }
            };
            let Some(message) = received else { return End::Stopped };
            if !has_named_cluster && self.config.introduction.founders.cluster_id().is_known() {
                self.bytes.fetch_sub(message_bytes(&message.1), Ordering::Relaxed);
                return End::Lost(
                    "the peer has to check the cluster that this node joined".to_owned(),
                );
            }
            self.fill(&mut batch, message);
            slot.send(encode(batch.drain(..)));
        }
    }

    /// Exchanges handshakes with the peer, and waits until the bootstrap is complete. Messages that
    /// are queued meanwhile are dropped.
    async fn prepare(&mut self, channel: &Channel) -> Result<(), End> {
        let LinkTask { config, queue, bytes, .. } = self;
        let prepared = async {
            meet(config, channel.clone()).await?;
            config.introduction.founders.wait_for_bootstrap().await;
            Ok(())
        };
        tokio::pin!(prepared);
        loop {
            tokio::select! {
                end = &mut prepared => return end,
                received = queue.recv() => {
                    let Some((_, message)) = received else { return Err(End::Stopped) };
                    bytes.fetch_sub(message_bytes(&message), Ordering::Relaxed);
                }
            }
        }
    }

    /// Sends the addresses of a new configuration, which the peer may have missed. If that fails,
    /// the stream fails too, and the next one sends them.
    fn meet_again(&self, channel: Channel) {
        let config = self.config.clone();
        tokio::spawn(async move { meet(&config, channel).await.is_ok() });
    }

    /// Adds queued messages to the batch, up to the size of a frame.
    fn fill(&mut self, batch: &mut Vec<GroupMessage>, first: GroupMessage) {
        let mut bytes = 0;
        let mut next = Some(first);
        while let Some(message) = next {
            bytes += message_bytes(&message.1);
            batch.push(message);
            let full = bytes >= BATCH_BYTES_MAX || batch.len() >= BATCH_MESSAGES_MAX;
            next = if full { None } else { self.queue.try_recv().ok() };
        }
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn discard_queue(&mut self) {
        while let Ok((_, message)) = self.queue.try_recv() {
            self.bytes.fetch_sub(message_bytes(&message), Ordering::Relaxed);
        }
    }

    /// Waits before the next attempt. An error means that the sending end of the queue was dropped.
    async fn rest(&mut self, pause: Duration) -> Result<(), ()> {
        let end = tokio::time::Instant::now() + pause;
        loop {
            match tokio::time::timeout_at(end, self.queue.recv()).await {
                Err(_) => return Ok(()),
                Ok(None) => return Err(()),
                Ok(Some((_, message))) => {
                    self.bytes.fetch_sub(message_bytes(&message), Ordering::Relaxed);
                }
            }
        }
    }
}

/// Connects with the current certificates.
async fn connect(config: &LinkConfig) -> Result<Channel, tonic::transport::Error> {
    proto::client::connect(&endpoint(&config.credentials, config.address())?).await
}

/// Exchanges handshakes with the peer. On return each side has stored the other's incarnation, if
/// that is necessary.
async fn meet(config: &LinkConfig, channel: Channel) -> Result<(), End> {
    let LinkConfig { introduction, to, .. } = config;
    let (addresses, address) = (Arc::clone(&config.met), config.address().to_owned());
    let mut request = Request::new(introduction.handshake_for(*to));
    config.meet_header().write(request.metadata_mut());
    config.credentials.authorize(&mut request);
    let mut client = PeerClient::new(channel);
    let answer = match tokio::time::timeout(MEET_TIMEOUT, client.meet(request)).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(status)) => return Err(stream_end(Err(status))),
        Err(_) => return Err(End::Lost("the peer does not say who it is".to_owned())),
    };
    let named = MeetHeader::read(answer.metadata()).cluster_id();
    let answer = answer.into_inner();
    let peer = greeting(&answer).filter(|peer| peer.node == *to);
    let Some(peer) = peer else {
        return Err(End::Unfit(format!("node {to} says that it is node {}", answer.from)));
    };
    let founders = Arc::clone(&introduction.founders);
    let met = tokio::task::spawn_blocking(move || {
        founders.admit(peer, &named, Direction::Outgoing)?;
        addresses.insert(peer.node, address);
        founders.mark_known_to(peer.node).map_err(NotAdmitted::from)
    });
    match met.await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(End::Unfit(error.to_string())),
        Err(error) => Err(End::Lost(error.to_string())),
    }
}

fn stream_end(end: Result<(), Status>) -> End {
    match end {
        Ok(()) => End::Lost("the peer ended the stream".to_owned()),
        Err(status)
            if matches!(
                status.code(),
                Code::FailedPrecondition | Code::PermissionDenied | Code::Unimplemented
            ) =>
        {
            End::Refused(status)
        }
        Err(status) => End::Lost(status.to_string()),
    }
}

fn encode(batch: impl Iterator<Item = GroupMessage>) -> Frame {
    let envelopes = batch.map(|(group, message)| {
        let bytes = message.write_to_bytes().expect("raft's messages have no required fields");
        debug_assert!(bytes.len() < FRAME_BYTES_MAX, "a message fits into a frame");
        Envelope { group: group.0, message: bytes.into() }
    });
    Frame { frame: Some(frame::Frame::Batch(Batch { envelopes: envelopes.collect() })) }
}
