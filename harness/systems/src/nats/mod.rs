//! NATS JetStream: one stream on disk, with a replica on each of up to five nodes.
//!
//! A publish is acknowledged once a majority of the replicas has it. Reads go to the stream's
//! leader, or with `--read-mode local` to the replica on the asked node (`allow_direct`).
//!
//! ```text
//! configuration.rs  the settings of a server, and its ports
//! protocol.rs       the client protocol: requests and replies
//! jetstream.rs      the API of streams, in such requests
//! monitoring.rs     what a server tells about itself
//! client.rs         a worker's connection, and what each interface of a workload means here
//! ```
//!
//! Every client creates the stream if it is missing when it connects, as applications do. If a
//! stream was lost, later reads therefore see that its messages are gone.

mod client;
mod configuration;
mod jetstream;
mod monitoring;
mod protocol;
#[cfg(test)]
pub(super) mod replies;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use platform::{NodeCommand, NodeId};
use workloads::workload::Interface;

use self::client::{INTERFACES, NatsClient};
use self::configuration::{monitor, server_name};
use self::jetstream::{REPLICAS_MAX, Stream};
use self::protocol::Connection;
use super::access::Access;
use super::installed::{NotInstalled, is_older, program, version_line};
use super::{
    BoxFuture, Client, NodeContext, NodeStatus, Nodes, ReadMode, Setting, Settings, System,
    SystemEntry,
};

pub(super) const ENTRY: SystemEntry = SystemEntry {
    name: "nats",
    about: "NATS JetStream 2.9 or newer, a stream with a replica on each node. It documents that \
            it syncs to disk every one or two minutes only, and that reads may be stale. Sets are \
            therefore judged without the age of their reads, unless --judge-as linearizable is \
            given.",
    interfaces: INTERFACES,
    has_own_ports: true,
    version,
    install: "apt-get install nats-server",
    least_version: "2.9",
    settings: &[SYNC],
    check,
    promises: &[("set", "set-full")],
    build: |options| {
        Box::new(Nats {
            access: Access::of(&options),
            cluster: options.cluster,
            read_mode: options.read_mode,
            syncs_always: options.settings.get(SYNC.name) == "always",
            replicas: AtomicUsize::new(1),
        })
    },
    ..SystemEntry::PLAIN
};

/// The option `sync_interval` of JetStream.
const SYNC: Setting = Setting {
    name: "sync",
    about: "When messages are synced to disk (sync_interval): at the interval of the server's \
            version, or before each acknowledgement, which needs NATS 2.10.",
    values: &["default", "always"],
};
/// The first version with `sync_interval: always`.
const SYNCS_ALWAYS_SINCE: &str = "2.10";

/// Name of the program, which must be on the PATH.
const PROGRAM: &str = "nats-server";
/// Time limit of each request that checks whether a node serves.
const SERVES_PATIENCE: Duration = Duration::from_secs(2);
/// Pause between attempts to create the stream.
const CREATE_INTERVAL: Duration = Duration::from_millis(200);

struct Nats {
    access: Access,
    cluster: String,
    read_mode: ReadMode,
    syncs_always: bool,
    /// Number of replicas of the stream: one on each node.
    replicas: AtomicUsize,
}

/// The installed version, such as `2.9.10`.
fn version() -> Result<String, NotInstalled> {
    let line = version_line(program(PROGRAM), &["--version"])?;
    Ok(line.trim_start_matches("nats-server:").trim().trim_start_matches('v').to_owned())
}

fn check(settings: &Settings, nodes: u16) -> Result<(), String> {
    if usize::from(nodes) > REPLICAS_MAX {
        return Err(format!(
            "a stream has at most {REPLICAS_MAX} replicas, one for each node\n\
             hint: --nodes {REPLICAS_MAX}"
        ));
    }
    let installed = version().unwrap_or_default();
    if settings.get(SYNC.name) == "always" && is_older(&installed, SYNCS_ALWAYS_SINCE) {
        return Err(format!(
            "sync=always needs version {SYNCS_ALWAYS_SINCE} or newer, and {installed} is installed"
        ));
    }
    Ok(())
}

impl Nodes for Nats {
    fn name(&self) -> &'static str {
        ENTRY.name
    }

    fn prepare(&self, context: &NodeContext) -> std::io::Result<()> {
        std::fs::create_dir_all(&context.data)?;
        let text = configuration::text(context, &self.cluster, self.syncs_always);
        std::fs::write(configuration::file(&context.data), text)
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        let argv =
            vec![program(PROGRAM).into(), "-c".into(), configuration::file(&context.data).into()];
        NodeCommand { argv, log: context.log.clone() }
    }

    fn shutdown_status(&self) -> i32 {
        1
    }

    /// The leader is the node that leads the stream, or the cluster as long as there is no stream.
    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            if self.access.space().is_some() {
                return tokio::time::timeout(patience, self.asked_status(address)).await.ok()?;
            }
            let view = monitoring::view(monitor(address));
            let view = tokio::time::timeout(patience, view).await.ok()??;
            let (leader, reached) = match view.stream {
                Some(stream) => (stream.leader, stream.last_sequence),
                None => (view.meta_leader, 0),
            };
            let leads = view.is_alone || leader == Some(server_name(address));
            // The position decides between two nodes that believe they lead.
            Some(NodeStatus::leading(leads, reached))
        })
    }

    /// Creates the stream as soon as the nodes have a leader.
    fn form(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        self.replicas.store(nodes.len(), Ordering::Relaxed);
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
            let view = monitoring::view(monitor(address)).await;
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
                && (self.access.space().is_some() || has_caught_up(address).await)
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
        let (leads, reached) = self.stream().leads(&mut connection).await.unwrap_or_default();
        Some(NodeStatus::leading(leads, reached))
    }
}
