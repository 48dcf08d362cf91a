//! Asks nodes for their status and their state, over connections that stay open.

use std::net::SocketAddr;
use std::time::Duration;

use proto::admin::StatusResponse;
use proto::client::{Client, ClientOptions};
use tokio::time::timeout;

use super::replica;
use crate::kept_connections::KeptConnections;
use crate::{NodeStatus, ReplicaState, STATUS_PATIENCE};

#[derive(Default)]
pub(crate) struct Monitor {
    clients: KeptConnections<Client>,
}

/// A client whose connection works, and the status that has shown it.
struct Reached {
    client: Client,
    status: StatusResponse,
}

impl Monitor {
    async fn reach(&self, address: SocketAddr, patience: Duration) -> Option<Reached> {
        let asked = self.clients.ask(address, |kept| {
            let options = ClientOptions { attempts_max: 1, ..ClientOptions::new() };
            let mut client =
                kept.unwrap_or_else(|| Client::new(vec![address.to_string()], options));
            Box::pin(async move { Some(Reached { status: client.status().await.ok()?, client }) })
        });
        timeout(patience, asked).await.ok()?
    }

    pub(crate) async fn status(
        &self,
        address: SocketAddr,
        patience: Duration,
    ) -> Option<NodeStatus> {
        let Reached { client, status } = self.reach(address, patience).await?;
        self.clients.keep(address, client);
        Some(NodeStatus {
            leads: status.role == "leader",
            term: status.term,
            // A group has at most five replicas. Any other node has no log that could catch up.
            committed: (status.role != "none").then_some(status.committed),
            role: status.role,
            wall_clock: (status.wall_clock != 0).then_some(status.wall_clock),
        })
    }

    /// The status of each group that has a replica on this node.
    pub(super) async fn groups(&self, address: SocketAddr) -> Option<Vec<StatusResponse>> {
        let Reached { mut client, status } = self.reach(address, STATUS_PATIENCE).await?;
        let mut statuses = Vec::new();
        for &group in &status.groups {
            statuses.push(if group == status.group {
                status.clone()
            } else {
                timeout(STATUS_PATIENCE, client.status_of_group(group)).await.ok()?.ok()?
            });
        }
        self.clients.keep(address, client);
        Some(statuses)
    }

    /// See [`replica::read`]. The caller limits the time.
    pub(super) async fn replica(&self, address: SocketAddr) -> Option<ReplicaState> {
        if let Some(Reached { mut client, .. }) = self.reach(address, STATUS_PATIENCE).await
            && let Ok(state) = replica::read(&mut client).await
        {
            self.clients.keep(address, client);
            return state;
        }
        // This client retries, for example while the node starts.
        let mut client = Client::new(vec![address.to_string()], ClientOptions::new());
        replica::read(&mut client).await.ok()?
    }
}
