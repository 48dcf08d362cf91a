//! RabbitMQ: quorum queues, or classic queues that are mirrored on all nodes.
//!
//! An enqueue is a publish that the server confirmed. A dequeue removes a message at once
//! (`basic.get` without an acknowledgement), so no message is delivered twice on purpose.
//!
//! ```text
//! wire.rs           frames and methods of AMQP 0-9-1
//! connection.rs     a connection with one channel
//! client.rs         a worker's connection, and what a queue of a workload means here
//! ```
//!
//! Each queue has its own leader. The node that started the cluster is reported as the leader.

mod client;
mod connection;
#[cfg(test)]
pub(super) mod replies;
mod wire;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use platform::NodeId;
use workloads::workload::Interface;

use self::client::{INTERFACES, QueueKind, Queues, RabbitClient};
use self::connection::{Confirmation, Connection, Declaration};
use super::access::Access;
use super::protocol::Protocol;
use super::{BoxFuture, Client, NodeStatus, Nodes, Settings, System};

pub(super) const PROTOCOL: Protocol = Protocol {
    name: "rabbitmq",
    interfaces: INTERFACES,
    parameters: &[],
    has_standbys: false,
    commands: &[],
    build: |options| {
        Box::new(RabbitMq {
            access: Access::of(&options),
            settings: options.settings,
            first: OnceLock::new(),
            queues: Queues::default(),
        })
    },
};

/// Time limit of each request that checks whether a node serves.
const SERVES_PATIENCE: Duration = Duration::from_secs(2);
/// Pause between checks whether the nodes have joined.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A queue that shows whether a node has joined the cluster.
const MARK: &str = "cluster-mark";

struct RabbitMq {
    access: Access,
    settings: Settings,
    /// The node that started the cluster.
    first: OnceLock<SocketAddr>,
    /// The queues of the run.
    queues: Queues,
}

fn queues(settings: &Settings) -> QueueKind {
    match settings.get("queues") {
        "mirrored" => QueueKind::Mirrored,
        _ => QueueKind::Quorum,
    }
}

impl Nodes for RabbitMq {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let start = Connection::start(&self.access, address);
            tokio::time::timeout(patience, start).await.ok()?.ok()?;
            Some(NodeStatus::leading(self.first.get() == Some(&address), 0))
        })
    }

    /// The nodes join by their settings. This waits until every node knows the queue that was
    /// declared on the first one.
    fn form(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let addresses: Vec<SocketAddr> = nodes.values().copied().collect();
        Box::pin(async move {
            let first = *addresses.first().ok_or("there is no node")?;
            self.first.get_or_init(|| first);
            let mark = async {
                let mut connection = Connection::open(&self.access, first).await?;
                connection.declare(MARK, &[], Declaration::Durable).await
            };
            mark.await.map_err(|error| format!("declare a queue: {error}"))?;
            for address in addresses {
                // The caller limits the time.
                while !knows_mark(&self.access, address).await {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            }
            Ok(())
        })
    }
}

async fn knows_mark(access: &Access, address: SocketAddr) -> bool {
    match Connection::open(access, address).await {
        Ok(mut connection) => connection.declare(MARK, &[], Declaration::IfThere).await.is_ok(),
        Err(_) => false,
    }
}

impl System for RabbitMq {
    /// Each queue has its own leader, so the first node is reported as the leader of all.
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let first = first.ok_or("there is no node")?;
            Connection::open(&self.access, first).await.map_err(|error| error.to_string())?;
            self.first.get_or_init(|| first);
            Ok("RabbitMQ".to_owned())
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let first = nodes.values().next().copied();
        let queues = std::mem::take(&mut *self.queues.lock());
        Box::pin(async move {
            let first = first.ok_or("there is no node")?;
            let removed = async {
                let mut connection = Connection::open(&self.access, first).await?;
                for queue in &queues {
                    connection.delete(queue).await?;
                }
                Ok::<(), connection::AmqpError>(())
            };
            removed.await.map_err(|error| error.to_string())
        })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, _interface: Interface) -> Box<dyn Client> {
        Box::new(RabbitClient::new(
            self.access.clone(),
            address,
            queues(&self.settings),
            self.queues.clone(),
        ))
    }

    /// The node must pass a message through a queue.
    fn serves(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        let queue = format!("{}queue-probe-{node}", self.access.prefix('.'));
        self.queues.lock().insert(queue.clone());
        let arguments = queues(&self.settings).arguments();
        Box::pin(async move {
            let probe = async {
                let mut connection = Connection::open(&self.access, address).await?;
                connection.declare(&queue, arguments, Declaration::Durable).await?;
                let confirmation = connection.publish(&queue, b"0").await?;
                let taken = connection.take(&queue).await?;
                Ok::<_, connection::AmqpError>(
                    confirmation == Confirmation::Confirmed && taken.is_some(),
                )
            };
            matches!(tokio::time::timeout(SERVES_PATIENCE, probe).await, Ok(Ok(true)))
        })
    }
}
