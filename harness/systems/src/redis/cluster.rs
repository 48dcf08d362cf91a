//! A Redis cluster: half of the nodes are primaries, each with a share of the slots; the others are
//! their replicas.
//!
//! ```text
//! meet, slots, replicas ── form ──> ready: all know all, replicas are connected
//! ```
//!
//! A server refuses keys of another one, which is a failure without effect: for each key only the
//! clients of one node succeed. The primary that was promoted last is reported as the leader.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use platform::NodeId;
use workloads::workload::Interface;

use super::client::{INTERFACES, Kind, RedisClient};
use super::existing;
use super::resp::{Connection, Reply};
use super::server::{self, Role};
use crate::access::Access;
use crate::kept_connections::KeptConnections;
use crate::protocol::{Protocol, port_after};
use crate::{BoxFuture, Client, NodeStatus, Nodes, ReadMode, System};

pub(crate) const PROTOCOL: Protocol = Protocol {
    name: "redis-cluster",
    interfaces: INTERFACES,
    parameters: &[],
    has_standbys: true,
    commands: &[],
    build: |options| {
        Box::new(RedisCluster {
            access: Access::of(&options),
            read_mode: options.read_mode,
            connections: KeptConnections::default(),
        })
    },
};

/// Number of slots into which the keys are divided.
const SLOTS: u16 = 16_384;
/// Pause between checks whether the nodes have joined.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

struct RedisCluster {
    access: Access,
    read_mode: ReadMode,
    connections: KeptConnections<Connection>,
}

impl Nodes for RedisCluster {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    /// The leader is the node with slots and the highest epoch.
    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let question = |mut connection: Connection| async move {
                let myself = members(&mut connection).await?.into_iter().find(|it| it.is_myself)?;
                let leads = myself.is_primary && myself.has_slots;
                Some((NodeStatus::leading(leads, myself.epoch), connection))
            };
            self.connections.ask_server(&self.access, address, patience, question).await
        })
    }

    fn form(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let addresses: Vec<SocketAddr> = nodes.values().copied().collect();
        Box::pin(async move { form(&self.access, &addresses).await })
    }

    /// The node must know all others and report a complete cluster. A replica must be connected,
    /// and a primary must have a replica.
    fn is_ready(&self, address: SocketAddr, nodes: usize) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let asked = async {
                let mut connection = Connection::open(&self.access, address).await.ok()?;
                let knows_all = members(&mut connection).await?.len() == nodes;
                let replicates = match server::role(&mut connection).await? {
                    Role::Primary { replicas, .. } => replicas > 0,
                    Role::Replica { is_connected } => is_connected,
                };
                Some(knows_all && replicates && is_whole(&mut connection).await?)
            };
            asked.await.unwrap_or(false)
        })
    }
}

impl System for RedisCluster {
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
            Kind::Cluster,
        ))
    }

    fn serves_in_role(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        self.serves(node, address)
    }

    /// The node must report a complete cluster. A replica accepts no writes; it must be connected.
    fn serves(&self, _node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let asked = async {
                let mut connection = Connection::open(&self.access, address).await.ok()?;
                let follows = server::role(&mut connection).await?.is_serving();
                Some(follows && is_whole(&mut connection).await?)
            };
            asked.await.unwrap_or(false)
        })
    }
}

/// A node of the cluster, as another one sees it.
#[derive(Debug, PartialEq, Eq)]
struct Member {
    id: String,
    is_myself: bool,
    is_primary: bool,
    /// If two nodes claim a slot, the one with the higher epoch owns it.
    epoch: u64,
    has_slots: bool,
}

async fn members(connection: &mut Connection) -> Option<Vec<Member>> {
    let text = connection.command(&["CLUSTER", "NODES"]).await.ok()?.text()?;
    text.lines().map(member).collect()
}

/// Parses a line of `CLUSTER NODES`: `07c37d 10.0.0.1:7000@7001 myself,master - 0 0 1 connected
/// 0-5460 5462 [93->-292f8b]`
fn member(line: &str) -> Option<Member> {
    let mut words = line.split_ascii_whitespace();
    let (id, _address, flags) = (words.next()?, words.next()?, words.next()?);
    let epoch = words.nth(3)?.parse().ok()?;
    let has = |flag| flags.split(',').any(|it| it == flag);
    Some(Member {
        id: id.to_owned(),
        is_myself: has("myself"),
        is_primary: has("master"),
        epoch,
        // The slots follow the link state. Those in brackets are being migrated.
        has_slots: words.skip(1).any(|word| !word.starts_with('[')),
    })
}

/// Whether the node reports that all slots are served.
async fn is_whole(connection: &mut Connection) -> Option<bool> {
    let info = connection.command(&["CLUSTER", "INFO"]).await.ok()?.text()?;
    Some(info.lines().any(|line| line == "cluster_state:ok"))
}

/// Joins separate nodes to one cluster. The caller limits the time.
async fn form(access: &Access, addresses: &[SocketAddr]) -> Result<(), String> {
    if addresses.len() < 2 {
        return Err("a cluster needs a primary and a replica".to_owned());
    }
    let mut connections = Vec::with_capacity(addresses.len());
    for &address in addresses {
        let connection = Connection::open(access, address).await;
        connections.push(connection.map_err(|error| format!("connect to {address}: {error}"))?);
    }
    let primaries = addresses.len() / 2;
    let mut ids = Vec::with_capacity(addresses.len());
    for (place, connection) in connections.iter_mut().enumerate() {
        let epoch = (place + 1).to_string();
        order(connection, &["CLUSTER", "SET-CONFIG-EPOCH", &epoch]).await?;
        if place < primaries {
            let slots = slots_of(place, primaries);
            let (first, last) = (slots.start().to_string(), slots.end().to_string());
            order(connection, &["CLUSTER", "ADDSLOTSRANGE", &first, &last]).await?;
        }
        ids.push(order(connection, &["CLUSTER", "MYID"]).await?.text().unwrap_or_default());
    }
    for &address in &addresses[1..] {
        let (ip, port) = (address.ip().to_string(), address.port().to_string());
        let bus = port_after(address, 1).port().to_string();
        order(&mut connections[0], &["CLUSTER", "MEET", &ip, &port, &bus]).await?;
    }
    for connection in &mut connections {
        while members(connection).await.is_none_or(|known| known.len() < addresses.len()) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    for place in primaries..addresses.len() {
        let primary = &ids[place % primaries];
        order(&mut connections[place], &["CLUSTER", "REPLICATE", primary]).await?;
    }
    Ok(())
}

async fn order(connection: &mut Connection, words: &[&str]) -> Result<Reply, String> {
    match connection.command(words).await {
        Ok(Reply::Error(error)) => Err(format!("{}: {error}", words.join(" "))),
        Ok(reply) => Ok(reply),
        Err(error) => Err(format!("{}: {error}", words.join(" "))),
    }
}

/// The slots of a primary.
fn slots_of(place: usize, primaries: usize) -> RangeInclusive<u16> {
    let border = |place: usize| (usize::from(SLOTS) * place / primaries) as u16;
    border(place)..=border(place + 1) - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_tells_of_one_member() {
        let line = "07c3 10.0.0.1:7000@7001 myself,master - 0 0 3 connected 0-5460 5462 [9->-2f]";
        let expected = Member {
            id: "07c3".to_owned(),
            is_myself: true,
            is_primary: true,
            epoch: 3,
            has_slots: true,
        };
        assert_eq!(member(line), Some(expected));
        let replica = member("07c4 10.0.0.4:7000@7001 slave,fail? 07c3 0 17 3 connected").unwrap();
        assert!(!replica.is_primary && !replica.is_myself && !replica.has_slots);
        assert_eq!(member("07c4 10.0.0.4:7000@7001 slave"), None);
    }

    #[test]
    fn primaries_share_all_slots() {
        let shares: Vec<_> = (0..3).map(|place| slots_of(place, 3)).collect();
        assert_eq!(shares, [0..=5460, 5461..=10921, 10922..=16383]);
    }
}
