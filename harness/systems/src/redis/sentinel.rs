//! Redis with asynchronous replicas, and sentinels that promote one of them.
//!
//! Each node runs a server, and a sentinel at the next port.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use workloads::workload::Interface;

use super::client::{INTERFACES, Kind, RedisClient};
use super::existing;
use super::resp::{Connection, Reply};
use super::server::{self, Promotions, Role};
use crate::access::Access;
use crate::kept_connections::KeptConnections;
use crate::protocol::{Protocol, port_after};
use crate::{BoxFuture, Client, NodeStatus, Nodes, ReadMode, System};

pub(crate) const PROTOCOL: Protocol = Protocol {
    name: "redis-sentinel",
    interfaces: INTERFACES,
    parameters: &[],
    has_standbys: true,
    commands: &[],
    build: |options| {
        Box::new(RedisSentinel {
            access: Access::of(&options),
            read_mode: options.read_mode,
            promotions: Promotions::default(),
            connections: KeptConnections::default(),
        })
    },
};

/// Name of the replication group in the sentinels.
const GROUP: &str = "breakwater";

struct RedisSentinel {
    access: Access,
    read_mode: ReadMode,
    promotions: Promotions,
    connections: KeptConnections<Connection>,
}

impl Nodes for RedisSentinel {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let question = |mut connection: Connection| async move {
                Some((server::role(&mut connection).await?, connection))
            };
            let role =
                self.connections.ask_server(&self.access, address, patience, question).await?;
            Some(self.promotions.status(address, &role))
        })
    }

    /// The server must be a primary with all replicas connected, or a connected replica. The
    /// sentinel must know all other sentinels and all replicas.
    fn is_ready(&self, address: SocketAddr, nodes: usize) -> BoxFuture<'_, bool> {
        Box::pin(async move { is_ready(&self.access, address, nodes).await.unwrap_or(false) })
    }
}

impl System for RedisSentinel {
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let nodes = nodes.clone();
        Box::pin(async move { existing::version(&self.access, &nodes).await })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let nodes = nodes.clone();
        Box::pin(async move { existing::remove(&self.access, &nodes).await })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(RedisClient::new(
            self.access.clone(),
            address,
            interface,
            self.read_mode,
            Kind::Primary,
        ))
    }

    fn serves_in_role(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        self.serves(node, address)
    }

    fn serves(&self, _node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let asked = async {
                let mut connection = Connection::open(&self.access, address).await.ok()?;
                Some(server::role(&mut connection).await?.is_serving())
            };
            asked.await.unwrap_or(false)
        })
    }
}

async fn is_ready(access: &Access, address: SocketAddr, nodes: usize) -> Option<bool> {
    let others = nodes.saturating_sub(1);
    let mut connection = Connection::open(access, address).await.ok()?;
    let replicates = match server::role(&mut connection).await? {
        Role::Primary { replicas, .. } => replicas == others,
        Role::Replica { is_connected } => is_connected,
    };
    let mut sentinel = Connection::open(access, port_after(address, 1)).await.ok()?;
    let known = sentinel.command(&["SENTINEL", "MASTER", GROUP]).await.ok()?;
    let number = |name: &str| {
        let words: Vec<Option<String>> = known.elements().iter().map(Reply::text).collect();
        let [_, value] =
            words.as_chunks().0.iter().find(|[key, _]| key.as_deref() == Some(name))?;
        value.as_ref()?.parse::<usize>().ok()
    };
    let knows_all = number("num-other-sentinels")? == others && number("num-slaves")? == others;
    Some(replicates && knows_all)
}
