//! Readiness of a node, and the gRPC health service that reports it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use server_core::replica::ReplicaStatus;
use server_core::types::{GroupId, NodeId};
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::server::HealthReporter;

use crate::driver::NodeHandle;
use crate::metrics::GroupView;
use crate::resharding::ShardMapCache;

/// Interval at which the health service looks for changes.
const INTERVAL: Duration = Duration::from_millis(100);
/// The name of the key-value service in health checks. The empty name stands for the whole server.
const SERVICE: &str = "breakwater.kv.v1.Kv";

/// Readiness of a node: the node is a member of a group whose leader it knows, has the data of all
/// its groups, its storage answers, and it is not shutting down. If a group has no leader, the other
/// nodes cannot serve it either, and this node still serves the others. A node that never had a
/// replica is ready, because it forwards requests. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Readiness {
    node: NodeHandle,
    shards: ShardMapCache,
    draining: Arc<AtomicBool>,
    /// This node's id, with which the shard map tells whether it has left its groups.
    id: Option<NodeId>,
}

impl Readiness {
    /// Readiness of this node.
    pub fn new(node: NodeHandle, shards: ShardMapCache) -> Readiness {
        Readiness { node, shards, draining: Arc::default(), id: None }
    }

    /// Names the node, so that it stays not ready after its removed replicas were deleted.
    pub(crate) fn of_node(self, id: NodeId) -> Readiness {
        Readiness { id: Some(id), ..self }
    }

    /// Reports the node as not ready from now on.
    pub fn drain(&self) {
        self.draining.store(true, Ordering::Relaxed);
    }

    /// Can the node serve requests?
    pub fn is_ready(&self) -> bool {
        let shards = self.shards.get();
        // A group that is being created has no keys to serve yet.
        let new = shards.group_being_created();
        let groups = self.node.groups().into_iter().filter(|group| Some(*group) != new);
        let replicas: Vec<ReplicaStatus> =
            groups.filter_map(|group| self.node.status(group)).collect();
        let serves = if replicas.is_empty() {
            let has_left =
                |id: NodeId| shards.map().groups.iter().any(|group| group.left.contains(&id.0));
            !self.id.is_some_and(has_left)
        } else {
            // A replica without voters waits to be added to its group.
            replicas.iter().any(|replica| !replica.voters.is_empty() && replica.is_up_to_date())
        };
        // A leader of an earlier version does not tell a replica without a state of its removal.
        let has_left = |group: GroupId| {
            let listed = shards.group(group).zip(self.id);
            listed.is_some_and(|(group, id)| {
                group.left.contains(&id.0) && !group.members.contains(&id.0)
            })
        };
        let lacks_data = |group| self.node.lacks_data(group) && !has_left(group);
        serves
            && !self.node.groups().into_iter().any(lacks_data)
            && !self.node.is_stuck()
            && !self.draining.load(Ordering::Relaxed)
    }

    /// The state of each replica on this node.
    pub fn groups(&self) -> Vec<GroupView> {
        let draining = self.draining.load(Ordering::Relaxed);
        let view = |group: GroupId| {
            let status = self.node.status(group)?;
            let is_healthy = !draining
                && !self.node.is_stuck()
                && status.is_up_to_date()
                && !self.node.lacks_data(group);
            let log_entries = (status.last_index.0 + 1).saturating_sub(status.first_index.0);
            Some(GroupView { group: group.0, status, is_healthy, log_entries })
        };
        self.node.groups().into_iter().filter_map(view).collect()
    }

    /// The gRPC health service. Its task ends when the service is dropped and `stopped` is done.
    pub(crate) fn health_service<F: Future<Output = ()> + Send + 'static>(
        &self,
        stopped: F,
    ) -> HealthServer<impl Health + use<F>> {
        let (reporter, service) = tonic_health::server::health_reporter();
        let readiness = self.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = readiness.report(&reporter) => {}
                () = stopped => set(&reporter, false).await,
            }
        });
        service
    }

    async fn report(&self, reporter: &HealthReporter) {
        let mut told = None;
        let mut interval = tokio::time::interval(INTERVAL);
        loop {
            interval.tick().await;
            let ready = self.is_ready();
            if told != Some(ready) {
                told = Some(ready);
                set(reporter, ready).await;
            }
        }
    }
}

async fn set(reporter: &HealthReporter, ready: bool) {
    let status = if ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    reporter.set_service_status("", status).await;
    reporter.set_service_status(SERVICE, status).await;
}
