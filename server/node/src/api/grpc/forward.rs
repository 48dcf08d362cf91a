//! Forwards requests to other nodes: one pipeline for each.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use proto::client::Pipeline;
use server_core::types::NodeId;

use crate::transport::PeerConnections;

/// The pipelines to peers, opened when they are needed. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Forwarding {
    connections: PeerConnections,
    pipelines: Arc<Mutex<BTreeMap<NodeId, Pipeline>>>,
}

impl Forwarding {
    pub(super) fn new(connections: PeerConnections) -> Forwarding {
        Forwarding { connections, pipelines: Arc::default() }
    }

    /// The pipeline to a peer, if there is a connection to it. Must be called on a tokio runtime.
    pub(super) fn pipeline_to(&self, peer: NodeId) -> Option<Pipeline> {
        // No code panics between two changes that belong together.
        let mut pipelines = self.pipelines.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(pipeline) = pipelines.get(&peer).filter(|pipeline| !pipeline.is_cut()) {
            return Some(pipeline.clone());
        }
        let pipeline =
            Pipeline::open(self.connections.get(peer)?, self.connections.authorization());
        pipelines.insert(peer, pipeline.clone());
        Some(pipeline)
    }
}
