//! The key-value store of Consul's servers, over HTTP.

mod client;
#[cfg(test)]
pub(super) mod replies;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use platform::{NodeCommand, NodeId};
use serde_json::{Value as Json, json};
use workloads::workload::Interface;

use self::client::ConsulClient;
use crate::access::Access;
use crate::installed::{NotInstalled, program, version_line};
use crate::outcome::Change;
use crate::{
    BoxFuture, Client, ClockReading, NodeContext, NodeStatus, Nodes, ReadMode, System, SystemEntry,
    http_date,
};

pub(super) const ENTRY: SystemEntry = SystemEntry {
    name: "consul",
    about: "The key-value store of Consul. Its reads are `consistent`, and with --read-mode local \
            `stale`, which any server answers alone.",
    interfaces: &[Interface::Register, Interface::KeyValue, Interface::Set],
    version,
    install: "put the program consul on the PATH, or name its folder with --programs",
    least_version: "1.7",
    build: |options| {
        Box::new(Consul { access: Access::of(&options), read_mode: options.read_mode })
    },
    ..SystemEntry::PLAIN
};

struct Consul {
    access: Access,
    read_mode: ReadMode,
}

fn version() -> Result<String, NotInstalled> {
    Ok(version_line(program(ENTRY.name), &["version"])?.trim_start_matches("Consul v").to_owned())
}

/// Beside the log, where no fault of the disk reaches it.
fn configuration_file(context: &NodeContext) -> PathBuf {
    context.log.with_file_name("consul.json")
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
        ENTRY.name
    }

    fn prepare(&self, context: &NodeContext) -> std::io::Result<()> {
        let configuration = json!({
            "server": true,
            "node_name": context.node.to_string(),
            "data_dir": context.data.to_string_lossy(),
            "bind_addr": context.listen.ip(),
            "client_addr": context.listen.ip(),
            "ports": { "http": context.listen.port(), "dns": -1 },
            "bootstrap_expect": context.peers.len(),
            "retry_join": context.peers.values().map(SocketAddr::ip).collect::<Vec<_>>(),
            "retry_interval": "1s",
            // The default makes elections five times as slow, and longer than most faults.
            "performance": { "raft_multiplier": 1 },
            "disable_update_check": true,
        });
        std::fs::write(configuration_file(context), configuration.to_string())
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        let file = configuration_file(context).into();
        let argv = vec![program(ENTRY.name).into(), "agent".into(), "-config-file".into(), file];
        NodeCommand { argv, log: context.log.clone() }
    }

    fn shutdown_status(&self) -> i32 {
        1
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
            let space = self.access.space().ok_or("the run has no keys of its own")?;
            self.ask(first, &format!("DELETE /v1/kv/{space}/?recurse")).await.map(drop)
        })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(self.client_of(address, interface))
    }
}
