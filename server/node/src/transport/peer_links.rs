//! The connections to all peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use raft::eraftpb;
use server_core::bootstrap::Founders;
use server_core::types::{GroupId, NodeId};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};

use super::credentials::PeerCredentials;
use super::handshake::Introduction;
use super::meet_header::MeetHeader;
use super::peer_link::{self, LinkConfig, LinkQueue};
use super::snapshot_sender::{PeerEndpoints, SnapshotSender};
use super::stored_addresses::StoredAddresses;
use super::transfer::{Transfer, TransferOptions};
use crate::data_dir::MetAddresses;
use crate::driver::{OutgoingSnapshot, PeerSender, SnapshotCallback};
use crate::metrics::Metrics;

/// Maximum number of addresses kept for one peer. A new one replaces the oldest.
const ADDRESSES_MAX: usize = 4;
/// Maximum number of addresses from handshakes that are queued for the core thread.
const SUGGESTIONS_MAX: usize = 256;

/// The peers, and the credentials for them.
#[derive(Debug, Clone)]
pub struct PeersConfig {
    /// This node.
    pub introduction: Introduction,
    /// The addresses, `host:port`, of the nodes that are known at the start; this node may be among
    /// them. Others become known when they join a group. These addresses are tried first, whatever
    /// the groups' configurations say.
    pub peers: BTreeMap<NodeId, String>,
    /// The addresses at which peers have answered.
    pub met: Arc<MetAddresses>,
    /// The credentials of this node.
    pub credentials: PeerCredentials,
    /// Metrics of the messages and snapshots.
    pub metrics: Arc<Metrics>,
}

/// A peer can never be reached.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    /// The peer's address is invalid.
    #[error(
        "use the address {address:?} of node {node}: {source}\n\
             hint: addresses look like 10.0.0.1:7001 or host.name:7001"
    )]
    Address {
        /// The peer.
        node: NodeId,
        /// Its address.
        address: String,
        /// The parser's error.
        source: tonic::transport::Error,
    },
}

/// The queues of messages to the peers, owned by the core thread. Dropping them ends the streams
/// and the transfers of snapshots.
#[derive(Debug)]
pub struct PeerLinks {
    config: PeersConfig,
    queues: BTreeMap<NodeId, Link>,
    /// The address of each node in the last configuration of a group.
    configured: watch::Sender<BTreeMap<NodeId, String>>,
    /// The voters of each group.
    voters: watch::Sender<BTreeMap<GroupId, BTreeSet<NodeId>>>,
    /// Addresses that peers sent in their handshakes.
    suggestions: mpsc::Receiver<(NodeId, MeetHeader)>,
    stored: StoredAddresses,
    connections: PeerConnections,
    snapshots: SnapshotSender,
    runtime: Handle,
}

/// The connection to one peer.
#[derive(Debug)]
struct Link {
    /// Addresses at which the peer may be. They are tried in turn.
    addresses: Vec<String>,
    queue: LinkQueue,
}

/// The known peers and their open connections, also used to forward requests. Cheap to clone.
#[derive(Debug, Clone)]
pub struct PeerConnections {
    peers: Arc<RwLock<BTreeMap<NodeId, Peer>>>,
    credentials: PeerCredentials,
    founders: Arc<Founders>,
    /// The header of each peer that went to the core thread last.
    suggested: Arc<Mutex<BTreeMap<NodeId, MeetHeader>>>,
    configured: watch::Receiver<BTreeMap<NodeId, String>>,
    suggestions: mpsc::Sender<(NodeId, MeetHeader)>,
}

#[derive(Debug)]
struct Peer {
    addresses: Vec<String>,
    /// The index of the address that is in use or being tried.
    at: Arc<AtomicUsize>,
    channel: watch::Receiver<Option<Channel>>,
}

impl PeerLinks {
    /// Starts a task for each peer, on the current tokio runtime.
    pub fn start(config: PeersConfig) -> Result<(PeerLinks, PeerConnections), TransportError> {
        let configured = watch::Sender::new(BTreeMap::new());
        let (suggest, suggestions) = mpsc::channel(SUGGESTIONS_MAX);
        let connections = PeerConnections {
            peers: Arc::default(),
            credentials: config.credentials.clone(),
            founders: Arc::clone(&config.introduction.founders),
            suggested: Arc::default(),
            configured: configured.subscribe(),
            suggestions: suggest,
        };
        let endpoints = Arc::new(connections.clone());
        let options = TransferOptions::STANDARD;
        let mut links = PeerLinks {
            snapshots: SnapshotSender::new(config.introduction.clone(), endpoints, options),
            connections: connections.clone(),
            queues: BTreeMap::new(),
            configured,
            voters: watch::Sender::default(),
            suggestions,
            stored: StoredAddresses::new(config.introduction.node, config.peers.clone()),
            runtime: Handle::current(),
            config,
        };
        for (peer, address) in links.config.peers.clone() {
            links.connect(peer, vec![address])?;
        }
        Ok((links, connections))
    }

    /// Starts with the old addresses of an earlier process, and passes each change to `keep`, which
    /// may wait for the disk.
    pub(crate) fn keep_old_addresses(
        &self,
        old: Vec<String>,
        keep: impl Fn(&[String]) + Clone + Send + 'static,
    ) {
        self.stored.old.send_replace(old);
        let mut changes = self.stored.old.subscribe();
        self.runtime.spawn(async move {
            while changes.changed().await.is_ok() {
                let (old, keep) = (changes.borrow_and_update().clone(), keep.clone());
                // An error means that the runtime is shutting down.
                let _ = tokio::task::spawn_blocking(move || keep(&old)).await;
            }
        });
    }

    fn own_address(&self) -> Option<&String> {
        self.config.peers.get(&self.config.introduction.node)
    }

    fn review(&mut self, addresses: &BTreeMap<u64, String>) {
        self.stored.mark_outdated(addresses, |node, address| {
            self.queues.get(&node).is_some_and(|link| link.addresses.contains(address))
        });
    }

    /// Opens the connection to a peer, and replaces one to other addresses.
    fn connect(&mut self, peer: NodeId, addresses: Vec<String>) -> Result<(), TransportError> {
        if peer == self.config.introduction.node {
            return Ok(());
        }
        let at = Arc::new(AtomicUsize::new(0));
        let link = LinkConfig {
            introduction: self.config.introduction.clone(),
            to: peer,
            own_address: self.own_address().cloned().unwrap_or_default(),
            old_addresses: self.stored.old.subscribe(),
            addresses: addresses.clone(),
            at: Arc::clone(&at),
            configured: self.configured.subscribe(),
            voters: self.voters.subscribe(),
            met: Arc::clone(&self.config.met),
            credentials: self.config.credentials.clone(),
            metrics: self.config.metrics.peer(peer),
        };
        let _runtime = self.runtime.enter();
        let (queue, channel) = peer_link::start(link).map_err(|source| {
            TransportError::Address { node: peer, address: addresses.join(", "), source }
        })?;
        self.queues.insert(peer, Link { addresses: addresses.clone(), queue });
        self.connections.insert(peer, Peer { addresses, at, channel });
        Ok(())
    }

    /// Takes an address from a group's configuration. Returns the addresses to try from now on, if
    /// they changed.
    ///
    /// The first configuration may be as old as the data directory, so the address in `--peers` is
    /// tried before it. A later one is a change, or an old change that is applied again after a
    /// crash; so no address is forgotten.
    fn learn(&mut self, node: NodeId, address: &str) -> Option<Vec<String>> {
        let mut before = None;
        let is_new = self.configured.send_if_modified(|configured| {
            before = configured.insert(node, address.to_owned());
            before.as_deref() != Some(address)
        });
        if !is_new || node == self.config.introduction.node {
            return None;
        }
        let address = &self.stored.to_dial(node, &address.to_owned())?;
        let known = self.queues.get(&node).map_or(&[][..], |link| &link.addresses);
        let goes_first = before.is_some() || !self.config.peers.contains_key(&node);
        if known.first().is_some_and(|first| first == address)
            || (!goes_first && known.iter().any(|it| it == address))
        {
            return None;
        }
        let mut addresses = known.to_vec();
        addresses.retain(|it| it != address);
        addresses.truncate(ADDRESSES_MAX - 1);
        addresses.insert(if goes_first { 0 } else { addresses.len() }, address.to_owned());
        Some(addresses)
    }

    /// Takes the addresses from handshakes.
    fn take_suggestions(&mut self) {
        while let Ok((peer, header)) = self.suggestions.try_recv() {
            let MeetHeader {
                sender_address, receiver_address, present_address, old_addresses, ..
            } = header;
            let node = self.config.introduction.node;
            self.stored.record_announced(peer, present_address);
            if !self.configured.borrow().contains_key(&node) {
                self.stored.add_old(&old_addresses);
            }
            // A peer that knows this node by another address, such as that of a proxy, may not be meant
            // to be reached at its own address either.
            let is_same_network = self.own_address() == Some(&receiver_address)
                || self.configured.borrow().get(&node) == Some(&receiver_address);
            if !sender_address.is_empty() && (is_same_network || !self.queues.contains_key(&peer)) {
                self.review(&[(node.0, receiver_address), (peer.0, sender_address.clone())].into());
                self.try_last(peer, &sender_address);
            }
            let configured = self.configured.borrow().get(&peer).cloned();
            if let Some(stored) = configured {
                self.try_last(peer, &stored);
            }
        }
    }

    /// Tries a stored address too, after the known addresses.
    fn try_last(&mut self, peer: NodeId, stored: &String) {
        let known = self.queues.get(&peer).map_or(&[][..], |link| &link.addresses);
        let address = self.stored.to_dial(peer, stored);
        let Some(address) = address.filter(|address| !known.contains(address)) else { return };
        tracing::info!(peer = peer.0, address, "a peer has an address that is new to this node");
        let mut addresses = known.to_vec();
        addresses.truncate(ADDRESSES_MAX - 1);
        addresses.push(address);
        if let Err(error) = self.connect(peer, addresses) {
            tracing::warn!("{error}");
        }
    }
}

impl PeerSender for PeerLinks {
    fn send(&mut self, group: GroupId, message: eraftpb::Message) -> bool {
        self.take_suggestions();
        match self.queues.get_mut(&NodeId(message.to)) {
            Some(link) => link.queue.send(group, message),
            None => false,
        }
    }

    fn send_snapshot(&mut self, snapshot: OutgoingSnapshot, done: SnapshotCallback) {
        let OutgoingSnapshot { group, to, message, source } = snapshot;
        let metrics = Arc::clone(&self.config.metrics);
        self.snapshots.send(Transfer { to, group, message, source }, move |end| {
            match &end {
                Ok(()) => metrics.snapshots_sent.increment(),
                Err(_) => metrics.snapshots_failed.increment(),
            }
            done(end.is_ok());
        });
    }

    fn voters(&mut self, group: GroupId, voters: BTreeSet<NodeId>) {
        self.voters.send_modify(|all| drop(all.insert(group, voters)));
    }

    fn members(&mut self, addresses: &BTreeMap<u64, String>) {
        self.review(addresses);
        for (&node, address) in addresses {
            let node = NodeId(node);
            if address.is_empty() {
                continue;
            }
            if let Some(addresses) = self.learn(node, address)
                && let Err(error) = self.connect(node, addresses)
            {
                tracing::warn!("{error}");
            }
        }
    }
}

impl PeerConnections {
    /// The open connection to a peer, if there is one.
    pub fn get(&self, peer: NodeId) -> Option<Channel> {
        self.read().get(&peer)?.channel.borrow().clone()
    }

    /// The address that is in use or being tried for a peer.
    pub fn address(&self, peer: NodeId) -> Option<String> {
        let peers = self.read();
        let peer = peers.get(&peer)?;
        peer.addresses.get(peer.at.load(Ordering::Relaxed)).cloned()
    }

    /// Is this node a known member of the cluster?
    pub fn is_known_member(&self, peer: NodeId) -> bool {
        self.read().contains_key(&peer) || self.configured.borrow().contains_key(&peer)
    }

    /// The record of the cluster's founders.
    pub fn founders(&self) -> &Arc<Founders> {
        &self.founders
    }

    /// The token that requests to peers carry, if the cluster has one.
    pub fn authorization(&self) -> Option<MetadataValue<Ascii>> {
        self.credentials.authorization()
    }

    /// Passes the addresses in the header of an admitted peer on to the core thread, unless they are
    /// known. Returns false if there is no room for them.
    pub(super) fn suggest_address(&self, peer: NodeId, header: MeetHeader) -> bool {
        let mut suggested = self.suggested.lock().unwrap_or_else(PoisonError::into_inner);
        // The header of a stream has no addresses, and takes back nothing that the peer has announced.
        let is_bare = header.sender_address.is_empty() && header.present_address.is_empty();
        if suggested.get(&peer).is_some_and(|last| is_bare || *last == header) {
            return true;
        }
        let sent = self.suggestions.try_send((peer, header.clone()));
        let has_room = !matches!(sent, Err(mpsc::error::TrySendError::Full(_)));
        if has_room {
            suggested.insert(peer, header);
        }
        has_room
    }

    fn insert(&self, node: NodeId, peer: Peer) {
        self.peers.write().unwrap_or_else(PoisonError::into_inner).insert(node, peer);
    }

    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<NodeId, Peer>> {
        self.peers.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PeerEndpoints for PeerConnections {
    fn endpoint(&self, peer: NodeId) -> Option<Endpoint> {
        let address = self.address(peer)?;
        match peer_link::endpoint(&self.credentials, &address) {
            Ok(endpoint) => Some(endpoint),
            Err(error) => {
                tracing::warn!(peer = peer.0, "use the address {address:?}: {error}");
                None
            }
        }
    }

    fn credentials(&self) -> PeerCredentials {
        self.credentials.clone()
    }
}
