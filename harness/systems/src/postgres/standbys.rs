//! Servers whose roles the harness assigns: `n1` starts as the primary, the others as copies of it.
//!
//! The harness writes the server to copy into a file. The start script of the adapter file reads
//! that file, whose path is `protocol.origin`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use platform::NodeId;
use serde_json::json;
use tokio::task::JoinSet;
use workloads::workload::Interface;

use super::failover::{Member, Topology, supervise};
use super::servers::{self, Replication, Servers};
use super::session::USER;
use crate::protocol::Protocol;
use crate::{BoxFuture, Client, NodeContext, NodeStatus, Nodes, System};

pub(crate) const PROTOCOL: Protocol = Protocol {
    name: "postgres-failover",
    build: |options| {
        Box::new(Standbys {
            servers: Servers::new(&options, Replication::streaming(&options)),
            fails_over: options.settings.get("failover") == "automatic",
            topology: Arc::new(Topology::new(FIRST)),
            supervisor: Mutex::default(),
        })
    },
    ..servers::PROTOCOL
};

/// The first primary.
const FIRST: NodeId = NodeId(1);

struct Standbys {
    servers: Servers,
    fails_over: bool,
    topology: Arc<Topology>,
    /// The failover supervisor, which ends with the system.
    supervisor: Mutex<JoinSet<()>>,
}

impl Nodes for Standbys {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    fn variables(&self, context: &NodeContext) -> serde_json::Value {
        json!({ "origin": origin_file(context).to_string_lossy() })
    }

    fn prepare(&self, context: &NodeContext) -> std::io::Result<()> {
        let member = Member { address: context.listen, origin: origin_file(context) };
        self.topology.add(context.node, member);
        let primary = context.peers.get(&self.topology.primary()).copied();
        prepare(context, primary.unwrap_or(context.listen))
    }

    fn form(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let nodes = nodes.clone();
        Box::pin(async move {
            self.servers.form(&nodes).await?;
            if self.fails_over {
                let observer = Arc::clone(&self.servers.observer);
                let mut running = self.supervisor.lock();
                running.spawn(supervise(self.topology.clone(), observer, nodes));
            }
            Ok(())
        })
    }

    fn is_ready(&self, address: SocketAddr, nodes: usize) -> BoxFuture<'_, bool> {
        self.servers.is_ready(address, nodes)
    }

    fn status(&self, address: SocketAddr, timeout: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        self.servers.status(address, timeout)
    }
}

impl System for Standbys {
    fn adopt(&self, _: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let reason = format!("the protocol {} needs [node]; use `postgres`", PROTOCOL.name);
        Box::pin(async { Err(reason) })
    }

    fn client(&self, node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        self.servers.client(node, address, interface)
    }

    fn serves_in_role(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        self.serves(node, address)
    }

    /// Only the current primary serves, and every standby that receives its log.
    fn serves(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            self.servers.state(address).await.is_some_and(|state| {
                if node == self.topology.primary() {
                    !state.is_standby
                } else {
                    state.is_standby && state.is_receiving
                }
            })
        })
    }
}

/// The file that makes a node a copy at its next start: it names the server to copy.
fn origin_file(context: &NodeContext) -> PathBuf {
    context.log.with_file_name("copy-of")
}

/// Connection settings of a standby, with which it notices the loss of its primary.
pub(super) fn conninfo(primary: SocketAddr) -> String {
    format!(
        "host={} port={} user={USER} connect_timeout=2 keepalives_idle=1 keepalives_interval=1 \
        keepalives_count=3 tcp_user_timeout=3000",
        primary.ip(),
        primary.port()
    )
}

/// Names the server to copy if the node has no data.
fn prepare(context: &NodeContext, primary: SocketAddr) -> std::io::Result<()> {
    let is_new = !context.data.join("PG_VERSION").exists();
    if is_new && context.listen != primary {
        make_copy_of(&origin_file(context), primary)
    } else {
        Ok(())
    }
}

/// Makes the node with this file a copy of the given server at its next start.
pub(super) fn make_copy_of(origin: &Path, primary: SocketAddr) -> std::io::Result<()> {
    std::fs::write(origin, conninfo(primary))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_without_data_that_is_not_the_primary_becomes_a_copy() {
        let folder = tempfile::tempdir().unwrap();
        let primary: SocketAddr = "10.0.0.1:7000".parse().unwrap();
        let listen: SocketAddr = "10.0.0.2:7000".parse().unwrap();
        let context = NodeContext {
            node: NodeId(2),
            listen,
            peers: BTreeMap::from([(NodeId(1), primary), (NodeId(2), listen)]),
            data: folder.path().join("data"),
            log: folder.path().join("log"),
            joins: false,
        };
        prepare(&context, listen).unwrap();
        assert!(!origin_file(&context).exists());
        std::fs::create_dir(&context.data).unwrap();
        std::fs::write(context.data.join("PG_VERSION"), "15").unwrap();
        prepare(&context, primary).unwrap();
        assert!(!origin_file(&context).exists());
        std::fs::remove_dir_all(&context.data).unwrap();
        prepare(&context, primary).unwrap();
        let origin = std::fs::read_to_string(origin_file(&context)).unwrap();
        assert!(origin.starts_with("host=10.0.0.1 port=7000 user=postgres "));
    }
}
