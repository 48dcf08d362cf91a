//! The handshake of peers: the first message of each stream, and the checks that admit or refuse
//! it.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use proto::raft::{Handshake, Standing as WireStanding};
use server_core::bootstrap::{Direction, Founders, Greeting, MeetError, NotAdmitted, Standing};
use server_core::types::NodeId;
use tonic::Status;

use super::PEER_FORMAT;
use super::directory::{Advertised, Directory};
use super::meet_header::MeetHeader;
use super::peer_links::PeerConnections;
use crate::config::Mode;
use crate::data_dir::DataDirError;
use crate::metrics::{Metrics, Refused};
use crate::origin::{Call, Origin};
use crate::security::{ConnectionHandle, RefusalLog};

/// Limit on the peers admitted since the start; once it is reached, unknown nodes are refused.
const ADMITTED_MAX: usize = 1_024;

/// The values that this node sends in its handshakes. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Introduction {
    /// This node.
    pub node: NodeId,
    /// The cluster's name.
    pub cluster: String,
    /// The mode of the server. In mode single it has no peers.
    pub mode: Mode,
    /// The storage engine, such as `memory`. Nodes with different engines cannot exchange
    /// snapshots.
    pub storage: &'static str,
    /// The number of groups that its cluster began with.
    pub shards: u32,
    /// The addresses of this node for clients.
    pub advertised: Advertised,
    /// The incarnation of its data directory, and the founders that it knows.
    pub founders: Arc<Founders>,
}

impl Introduction {
    /// The header that names this node's cluster.
    pub(super) fn header(&self) -> MeetHeader {
        MeetHeader::of(self.founders.cluster_id())
    }

    /// The handshake for a stream to this peer.
    pub(super) fn handshake_for(&self, peer: NodeId) -> Handshake {
        let Greeting { node, incarnation, standing } = self.founders.greeting();
        let standing = match standing {
            Standing::Bootstrapping => WireStanding::Gathering,
            Standing::Founder => WireStanding::Founder,
            Standing::Joined => WireStanding::Joined,
        };
        Handshake {
            format: PEER_FORMAT,
            cluster: self.cluster.clone(),
            from: node.0,
            to: peer.0,
            client_address: self.advertised.client.clone(),
            http_address: self.advertised.http.clone(),
            storage: self.storage.to_owned(),
            incarnation,
            standing: standing.into(),
            shards: self.shards,
        }
    }
}

/// The configuration of the service that receives the peers' streams.
#[derive(Debug)]
pub struct PeerServiceConfig {
    /// This node.
    pub introduction: Introduction,
    /// Learns of an older cluster, and of nodes that join.
    pub origin: Arc<Origin>,
    /// The known nodes of the cluster.
    pub peers: PeerConnections,
    /// Learns the peers' addresses for clients.
    pub directory: Directory,
    /// Counts refusals.
    pub metrics: Arc<Metrics>,
    /// Logs refusals.
    pub refusals: Arc<RefusalLog>,
}

/// Checks the handshakes of incoming streams, and admits only peers of this node.
#[derive(Debug)]
pub(super) struct HandshakeVerifier {
    config: PeerServiceConfig,
    /// The incarnation with which each peer was admitted last.
    admitted: RwLock<BTreeMap<NodeId, u64>>,
}

impl HandshakeVerifier {
    pub(super) fn new(config: PeerServiceConfig) -> HandshakeVerifier {
        HandshakeVerifier { config, admitted: RwLock::default() }
    }

    /// The values that this node sends in its own handshakes.
    pub(super) fn introduction(&self) -> &Introduction {
        &self.config.introduction
    }

    /// Checks the first message of a stream. On success the peer's incarnation is stored, and its
    /// connection has a slot for peers.
    pub(super) async fn admit(
        &self,
        first: Option<Handshake>,
        header: MeetHeader,
        connection: Option<&ConnectionHandle>,
    ) -> Result<Greeting, Status> {
        let Some(handshake) = first else {
            return Err(self.refuse("the stream does not begin with a handshake".to_owned()));
        };
        self.admit_meet_request(handshake, header, connection).await
    }

    /// Like [`Self::admit`], for the connection of a snapshot. An earlier release does not name its
    /// cluster there, so it must have been admitted on another connection.
    pub(super) async fn admit_transfer(
        &self,
        first: Option<Handshake>,
        header: MeetHeader,
        connection: Option<&ConnectionHandle>,
    ) -> Result<Greeting, Status> {
        if let Some(peer) = first.as_ref().and_then(greeting)
            && !header.cluster_id().is_known()
            && self.introduction().founders.cluster_id().is_known()
            && !self.is_current(peer)
        {
            let from = peer.node;
            return Err(self.refuse(format!("node {from} offers a snapshot of an unknown cluster")));
        }
        self.admit(first, header, connection).await
    }

    /// Like [`Self::admit`], for a `Meet` request. Its header can introduce a node, or an
    /// address of it, that this node has not found in its log yet.
    pub(super) async fn admit_meet_request(
        &self,
        handshake: Handshake,
        header: MeetHeader,
        connection: Option<&ConnectionHandle>,
    ) -> Result<Greeting, Status> {
        let Introduction { node, cluster, founders, .. } = self.introduction();
        let may_be_foreign = founders.standing() == Standing::Bootstrapping
            || founders.cluster_id().is_foreign_to(&header.cluster_id());
        if may_be_foreign && (handshake.to, &handshake.cluster) == (node.0, cluster) {
            self.record_foreign_call(NodeId(handshake.from), &header).await;
        }
        self.check(&handshake, &header).map_err(|reason| self.refuse(reason))?;
        let Some(peer) = greeting(&handshake) else {
            let from = handshake.from;
            return Err(self.refuse(format!("the handshake of node {from} has no incarnation")));
        };
        let founders = Arc::clone(founders);
        let named = header.cluster_id();
        let heard =
            tokio::task::spawn_blocking(move || founders.admit(peer, &named, Direction::Incoming));
        match heard.await {
            Ok(Ok(())) => {}
            Ok(Err(error @ NotAdmitted::ClusterUnknown)) => {
                return Err(Status::unavailable(error.to_string()));
            }
            Ok(Err(error @ NotAdmitted::Meet(MeetError::Keep { .. }))) => {
                tracing::error!("{error}");
                return Err(Status::internal(error.to_string()));
            }
            Ok(Err(error)) => return Err(self.refuse(error.to_string())),
            Err(error) => return Err(Status::internal(error.to_string())),
        }
        if peer.standing == Standing::Joined && self.config.origin.is_new() {
            let origin = Arc::clone(&self.config.origin);
            store(move || origin.record_growth()).await;
        }
        if !self.config.peers.suggest_address(peer.node, header) {
            return Err(Status::unavailable("too many addresses of peers wait to be tried"));
        }
        let Handshake { client_address, http_address, .. } = handshake;
        let advertised = Advertised { client: client_address, http: http_address };
        self.config.directory.update_addresses(peer.node, advertised);
        let mut admitted = self.admitted.write().unwrap_or_else(PoisonError::into_inner);
        admitted.insert(peer.node, peer.incarnation);
        if let Some(connection) = connection {
            connection.promote_to_peer();
        }
        Ok(peer)
    }

    /// Records a call of another cluster that takes this node for its member.
    async fn record_foreign_call(&self, from: NodeId, header: &MeetHeader) {
        let founders = Arc::clone(&self.introduction().founders);
        let origin = Arc::clone(&self.config.origin);
        let call =
            Call { from, cluster: header.cluster_id(), had_voter_here: header.had_voter_here };
        store(move || {
            founders.called_by(from, &call.cluster)?;
            origin.record_call(&founders.cluster_id(), &call)
        })
        .await;
    }

    fn check(&self, handshake: &Handshake, header: &MeetHeader) -> Result<(), String> {
        let Handshake { format, cluster, from, to, storage, shards, .. } = handshake;
        let Introduction { node, cluster: own_cluster, storage: own_storage, .. } =
            self.introduction();
        if *format != PEER_FORMAT {
            return Err(format!(
                "node {from} speaks peer protocol {format}, and this node speaks {PEER_FORMAT}"
            ));
        }
        if cluster != own_cluster {
            return Err(format!(
                "node {from} belongs to cluster {cluster:?}, and this node to {own_cluster:?}"
            ));
        }
        if *to != node.0 {
            return Err(format!("node {from} looks for node {to}, and this is {node}"));
        }
        if self.introduction().mode == Mode::Single {
            return Err(format!("node {from} looks for a peer, and node {to} is in mode single"));
        }
        // Checked early, because the hints below would be wrong for a node of another cluster.
        if self.introduction().founders.cluster_id().is_foreign_to(&header.cluster_id()) {
            return Err(NotAdmitted::OtherCluster { peer: NodeId(*from), node: *node }.to_string());
        }
        if from == to || !self.is_peer(handshake, header) {
            return Err(format!(
                "node {from} is not a peer of node {to}\n\
                 hint: this is expected until `ctl member add` has added it; if it is a \
                 member already, add it to the --peers of node {to}"
            ));
        }
        let own_shards = self.introduction().shards;
        // Older versions send no number of shards. They have one group, so no key can reach a wrong
        // one.
        if *shards != 0 && *shards != own_shards {
            return Err(format!(
                "node {from} was started with {shards} shards, and node {to} with {own_shards}\n\
                 hint: start all nodes of a cluster with the same --shards"
            ));
        }
        if storage != own_storage {
            return Err(format!(
                "node {from} has storage {storage:?}, and this node {own_storage:?}\n\
                 hint: all nodes of a cluster have the same --storage, or none could take a \
                 snapshot of another"
            ));
        }
        Ok(())
    }

    /// Is the sender a known node, or a member of this cluster whose addition this node missed?
    fn is_peer(&self, handshake: &Handshake, header: &MeetHeader) -> bool {
        let from = NodeId(handshake.from);
        if self.config.peers.is_known_member(from) {
            return true;
        }
        let is_member = !header.sender_address.is_empty()
            && self.introduction().founders.cluster_id().matches(&header.cluster_id());
        let admitted = self.admitted.read().unwrap_or_else(PoisonError::into_inner);
        // Streams name no address, and may follow before the core thread has made the peer known.
        admitted.get(&from) == Some(&handshake.incarnation)
            || (is_member && admitted.len() < ADMITTED_MAX)
    }

    /// Is this the incarnation with which the peer was admitted last? Messages that a node sent
    /// before it lost its data must not arrive after it has come back without the data.
    pub(super) fn is_current(&self, peer: Greeting) -> bool {
        let admitted = self.admitted.read().unwrap_or_else(PoisonError::into_inner);
        admitted.get(&peer.node) == Some(&peer.incarnation)
    }

    /// Counts a refusal, and logs each kind of refusal once in a while.
    pub(super) fn refuse(&self, reason: String) -> Status {
        self.config.metrics.refused(Refused::Peer);
        self.config.refusals.warn("peer", &reason);
        Status::failed_precondition(reason)
    }
}

/// Runs a write to the data directory, and logs its error.
async fn store(write: impl FnOnce() -> Result<(), DataDirError> + Send + 'static) {
    if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
        tracing::error!("{error}");
    }
}

/// The identity of a handshake's sender; none if a field is missing.
pub(super) fn greeting(handshake: &Handshake) -> Option<Greeting> {
    let standing = match handshake.standing() {
        WireStanding::Unspecified => return None,
        WireStanding::Gathering => Standing::Bootstrapping,
        WireStanding::Founder => Standing::Founder,
        WireStanding::Joined => Standing::Joined,
    };
    let (node, incarnation) = (NodeId(handshake.from), handshake.incarnation);
    (incarnation != 0).then_some(Greeting { node, incarnation, standing })
}
