//! The key-value store of Consul's servers, over HTTP.

mod client;
#[cfg(test)]
pub(super) mod replies;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use serde_json::Value as Json;
use workloads::workload::Interface;

use self::client::ConsulClient;
use crate::access::Access;
use crate::outcome::Change;
use crate::protocol::Protocol;
use crate::{BoxFuture, Client, ClockReading, NodeStatus, Nodes, ReadMode, System, http_date};

pub(super) const PROTOCOL: Protocol = Protocol {
    name: "consul",
    interfaces: &[Interface::Register, Interface::KeyValue, Interface::Set],
    parameters: &[],
    has_standbys: false,
    commands: &[],
    build: |options| {
        Box::new(Consul { access: Access::of(&options), read_mode: options.read_mode })
    },
};

struct Consul {
    access: Access,
    read_mode: ReadMode,
}

impl Consul {
    fn client_of(&self, address: SocketAddr, interface: Interface) -> ConsulClient {
        ConsulClient { access: self.access.clone(), address, interface, read_mode: self.read_mode }
    }

    /// Sends a request that is no operation of the workload.
    async fn ask(&self, address: Option<SocketAddr>, request: &str) -> Result<Json, String> {
        let client = self.client_of(address.ok_or("there is no node")?, Interface::Register);
        client.send(request, "", &Change::default()).await.map_err(|failure| failure.to_string())
    }
}

impl Nodes for Consul {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let asked = self.ask(Some(address), "GET /v1/agent/self");
            let agent = tokio::time::timeout(patience, asked).await.ok()?.ok()?;
            let raft = &agent["Stats"]["raft"];
            Some(NodeStatus::leading(
                raft["state"] == "Leader",
                raft["term"].as_str()?.parse().ok()?,
            ))
        })
    }

    fn wall_clock(&self, address: SocketAddr) -> BoxFuture<'_, Option<ClockReading>> {
        Box::pin(http_date::wall_clock(address, "/"))
    }
}

impl System for Consul {
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let asked = self.ask(nodes.values().next().copied(), "GET /v1/agent/self");
        Box::pin(async move {
            Ok(format!("Consul {}", asked.await?["Config"]["Version"].as_str().unwrap_or_default()))
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let space = self.access.namespace().ok_or("the run has no keys of its own")?;
            self.ask(first, &format!("DELETE /v1/kv/{space}/?recurse")).await.map(drop)
        })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(self.client_of(address, interface))
    }
}
