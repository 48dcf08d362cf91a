//! Layers: code that an embedding program puts between the parts of a node.
//!
//! ```text
//! client ──> api ──[request]──> driver ──[ReplicaLayer]──> replica
//!             └──[forward]──> leader    ├──[StateMachineLayer]──> state machine
//!                                       ├──[log_store]──> log store
//!                                       └──[peer_sender]──> transport
//! ```
//!
//! A layer gets the calls that are meant for the part behind it. It can observe, change or delay
//! them, or answer them itself. Without layers each call goes straight to its part.

use std::fmt::Debug;
use std::hash::Hasher;
use std::sync::Arc;
use std::time::Duration;

use proto::client::{Pipeline, PipelineCut, PipelineSink};
use proto::kv::pipelined_request::Request;
use server_core::log_store::LogStore;
use server_core::replica::{CommittedEntry, Effects, Input, Replica};
use server_core::snapshot::SnapshotStaging;
use server_core::state_machine::{
    AnyStateMachine, Applied, Query, QueryReply, SnapshotWork, StateMachineError, StateStore,
    StateStoreError,
};
use server_core::types::{GroupId, NodeId};
use tonic::metadata::MetadataMap;

use crate::driver::PeerSender;

/// Hooks that wrap the parts of one node.
pub trait Layers: Debug + Send + Sync {
    /// The log store that the node uses in the place of `store`.
    fn log_store(&self, store: Box<dyn LogStore>) -> Box<dyn LogStore> {
        store
    }

    /// The sender that the node uses in the place of `peers`.
    fn peer_sender(&self, peers: Box<dyn PeerSender>) -> Box<dyn PeerSender> {
        peers
    }

    /// The layer in front of a group's replica.
    fn replica(&self, _group: GroupId) -> Box<dyn ReplicaLayer> {
        Box::new(NoLayers)
    }

    /// The layer in front of a group's state machine.
    fn state_machine(&self, _group: GroupId) -> Box<dyn StateMachineLayer> {
        Box::new(NoLayers)
    }

    /// Gets each request of a client before it is routed.
    fn request(&self, _request: &mut Request) {}

    /// Gets the headers of each request by which a peer introduces itself.
    fn meet(&self, _headers: &mut MetadataMap) {}

    /// Whether an open watch skips changes that the node no longer has, instead of ending.
    fn watch_skips_gap(&self) -> bool {
        false
    }

    /// Sends a request to the leader of its group, on the pipeline to that node.
    fn forward(&self, pipeline: &Pipeline, forwarded: Forwarded) -> Result<(), PipelineCut> {
        let Forwarded { leader: _, request, timeout, sink, tag } = forwarded;
        pipeline.send(request, timeout, sink, tag)
    }
}

/// A request for another node.
pub struct Forwarded {
    /// The node.
    pub leader: NodeId,
    /// The request, which that node does not forward again.
    pub request: Request,
    /// The time for the answer.
    pub timeout: Duration,
    /// Gets the answer, unless the request is refused at once.
    pub sink: Arc<dyn PipelineSink>,
    /// The request's tag in the answer.
    pub tag: u64,
}

/// A layer in front of a replica.
pub trait ReplicaLayer: Debug + Send {
    /// See [`Replica::step`].
    fn step(&mut self, replica: &mut Replica, input: Input) {
        replica.step(input);
    }

    /// See [`Replica::take_effects`].
    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        replica.take_effects()
    }

    /// Feeds everything that can influence future calls to `hasher`; see [`Replica::fingerprint`].
    fn fingerprint(&self, _hasher: &mut dyn Hasher) {}
}

/// A layer in front of a state machine.
pub trait StateMachineLayer: Debug + Send {
    /// See [`server_core::state_machine::StateMachine::apply`].
    fn apply(
        &mut self,
        machine: &mut dyn AnyStateMachine,
        entries: &[CommittedEntry],
    ) -> Result<Applied, StateMachineError> {
        machine.apply(entries)
    }

    /// See [`server_core::state_machine::StateMachine::query`].
    fn query(
        &self,
        machine: &dyn AnyStateMachine,
        query: &Query,
    ) -> Result<QueryReply, StateMachineError> {
        machine.query(query)
    }

    /// Called with the state when it was opened, before the state machine reads it.
    fn after_open(&mut self, _state: &mut dyn StateStore) -> Result<(), StateStoreError> {
        Ok(())
    }

    /// The work that finishes a snapshot of `state`, in the place of `work`.
    fn snapshot_work(&self, _state: &dyn StateStore, work: SnapshotWork) -> SnapshotWork {
        work
    }

    /// The staging area that the transport uses in the place of `staging`.
    fn staging(&self, staging: Arc<dyn SnapshotStaging>) -> Arc<dyn SnapshotStaging> {
        staging
    }

    /// Called with the old state before a snapshot takes its place.
    fn before_install(&mut self, _old: &dyn StateStore) -> Result<(), StateStoreError> {
        Ok(())
    }

    /// Called with the new state after a snapshot was installed.
    fn after_install(&mut self, _new: &mut dyn StateStore) -> Result<(), StateStoreError> {
        Ok(())
    }
}

/// No layers.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoLayers;

impl Layers for NoLayers {}
impl ReplicaLayer for NoLayers {}
impl StateMachineLayer for NoLayers {}
