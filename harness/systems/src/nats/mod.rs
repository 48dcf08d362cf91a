//! NATS JetStream: one stream on disk, with a replica on each of up to five nodes.
//!
//! A publish is acknowledged once a majority of the replicas has it. Reads go to the stream's
//! leader, or with `--read-mode local` to the replica on the asked node (`allow_direct`).
//!
//! ```text
//! protocol.rs       the client protocol: requests and replies
//! jetstream.rs      the API of streams, in such requests
//! monitoring.rs     what a server tells about itself
//! client.rs         a worker's connection, and what each interface of a workload means here
//! ```
//!
//! Every client creates the stream if it is missing when it connects, as applications do. If a
//! stream was lost, later reads therefore see that its messages are gone.

mod client;
mod jetstream;
mod monitoring;
mod protocol;
#[cfg(test)]
pub(super) mod replies;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use platform::NodeId;
use workloads::workload::Interface;

use self::client::{INTERFACES, NatsClient};
use self::jetstream::{REPLICAS_MAX, Stream};
use self::protocol::Connection;
use super::access::Access;
use super::protocol::{Protocol, port_after};
use super::{BoxFuture, Client, NodeStatus, Nodes, ReadMode, System};

pub(super) const PROTOCOL: Protocol = Protocol {
    name: "nats",
    interfaces: INTERFACES,
    parameters: &[],
    has_standbys: false,
    commands: &[],
    build: |options| {
        Box::new(Nats {
            access: Access::of(&options),
            read_mode: options.read_mode,
            replicas: AtomicUsize::new(1),
        })
    },
};

/// Time limit of each request that checks whether a node serves.
const SERVES_PATIENCE: Duration = Duration::from_secs(2);
/// Pause between attempts to create the stream.
const CREATE_INTERVAL: Duration = Duration::from_millis(200);

struct Nats {
    access: Access,
    read_mode: ReadMode,
    /// Number of replicas of the stream: one on each node.
    replicas: AtomicUsize,
}

/// The address of a server's monitoring page.
fn monitor(client: SocketAddr) -> SocketAddr {
    port_after(client, 2)
}

impl Nodes for Nats {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    /// The leader is the node that leads the stream, or the cluster as long as there is no stream.
    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            if self.access.namespace().is_some() {
                return tokio::time::timeout(patience, self.asked_status(address)).await.ok()?;
            }
            let view = monitoring::read_cluster_view(monitor(address));
            let view = tokio::time::timeout(patience, view).await.ok()??;
            let (leader, reached) = match view.stream {
                Some(stream) => (stream.leader, stream.last_sequence),
                None => (view.meta_leader, 0),
            };
            // The name of a server is its IP address.
            let leads = view.is_alone || leader == Some(address.ip().to_string());
            // The position decides between two nodes that believe they lead.
            Some(NodeStatus::leading(leads, reached))
        })
    }

    /// Creates the stream as soon as the nodes have a leader.
    fn form(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        self.replicas.store(nodes.len().min(REPLICAS_MAX), Ordering::Relaxed);
        let address = nodes.values().next().copied();
        Box::pin(async move {
            let address = address.ok_or("there is no node")?;
            // The caller limits the time.
            while !has_stream(address, &self.stream()).await {
                tokio::time::sleep(CREATE_INTERVAL).await;
            }
            Ok(())
        })
    }

    fn is_ready(&self, address: SocketAddr, _nodes: usize) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let view = monitoring::read_cluster_view(monitor(address)).await;
            view.is_some_and(|view| view.has_stream_leader()) && has_caught_up(address).await
        })
    }
}

impl System for Nats {
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        self.replicas.store(nodes.len().min(REPLICAS_MAX), Ordering::Relaxed);
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let address = first.ok_or("there is no node")?;
            let connection = Connection::open(&self.access, address).await;
            let mut connection = connection.map_err(|error| error.to_string())?;
            self.stream().create(&mut connection).await?;
            Ok(format!("NATS {}", connection.version))
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let address = first.ok_or("there is no node")?;
            let connection = Connection::open(&self.access, address).await;
            self.stream().delete(&mut connection.map_err(|error| error.to_string())?).await
        })
    }

    fn running_version(&self, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move { Some(Connection::open(&self.access, address).await.ok()?.version) })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(NatsClient::new(address, interface, self.read_mode, self.stream()))
    }

    fn serves_in_role(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        self.serves(node, address)
    }

    /// The node stores a message, and reports that it has caught up.
    fn serves(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let subject = format!("{}probe.{node}", self.access.prefix('.'));
            let published = async {
                let mut connection = self.stream().open(address).await.ok()?;
                jetstream::publish(&mut connection, &subject, "0").await.ok()
            };
            let published = tokio::time::timeout(SERVES_PATIENCE, published).await;
            // Only servers of the harness have a monitoring port that it knows.
            matches!(published, Ok(Some(_)))
                && (self.access.namespace().is_some() || has_caught_up(address).await)
        })
    }

    fn refusal(&self, _node: NodeId, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move {
            if self.access.namespace().is_some() {
                return None;
            }
            let error = monitoring::health_error(monitor(address));
            tokio::time::timeout(SERVES_PATIENCE, error).await.ok()?
        })
    }
}

/// Creates the stream unless it exists. Returns whether that succeeded.
async fn has_stream(address: SocketAddr, stream: &Stream) -> bool {
    let created = async {
        let mut connection = Connection::open(&stream.access, address).await.ok()?;
        stream.create(&mut connection).await.ok()
    };
    matches!(tokio::time::timeout(SERVES_PATIENCE, created).await, Ok(Some(())))
}

/// Whether the node reports that it has caught up, and its replica answers reads.
async fn has_caught_up(address: SocketAddr) -> bool {
    let monitor = monitor(address);
    monitoring::is_healthy(monitor).await && monitoring::answers_reads(monitor).await
}

impl Nats {
    fn stream(&self) -> Stream {
        let replicas = self.replicas.load(Ordering::Relaxed);
        Stream { access: self.access.clone(), replicas }
    }

    /// The status of a server whose monitoring port is unknown.
    async fn asked_status(&self, address: SocketAddr) -> Option<NodeStatus> {
        let mut connection = Connection::open(&self.access, address).await.ok()?;
        let (leads, reached) =
            self.stream().leadership_and_position(&mut connection).await.unwrap_or_default();
        Some(NodeStatus::leading(leads, reached))
    }
}
