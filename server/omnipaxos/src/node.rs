//! A node: its options, and the process.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::mpsc::sync_channel;

use clap::{Args, ValueEnum};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use crate::api::Api;
use crate::peers::{self, Peers};
use crate::replica::{Replica, ReplicaOptions};
use crate::storage::Disk;

/// Capacity of the replica's input queue.
const INPUTS: usize = 8_192;
/// Exit code after an error.
const FAILURE: i32 = 1;
/// Exit code after a failure of the disk: EX_IOERR of `sysexits.h`.
pub(crate) const EXIT_STORAGE: i32 = 74;

/// Options of a node.
#[derive(Debug, Clone, Args)]
pub struct NodeArgs {
    /// Number of this node, from 1
    #[arg(long)]
    pub node: u64,
    /// All nodes, NODE=ADDRESS:PORT separated by commas. Clients connect to this port, and other
    /// nodes to the next one
    #[arg(long, value_delimiter = ',', value_parser = member, required = true)]
    pub peers: Vec<(u64, SocketAddr)>,
    /// Folder for the data
    #[arg(long)]
    pub data: PathBuf,
    /// Where the log and the promises are kept
    #[arg(long, value_enum, default_value_t = LogMode::Disk)]
    pub log: LogMode,
    /// Commands between two snapshots
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub snapshot_entries: u64,
}

/// Where the log and the promises are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogMode {
    /// On disk, synced before a node answers.
    Disk,
    /// Until the process ends. The node then forgets its promises, and acknowledged writes are lost.
    Memory,
}

/// A node cannot start, or cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The given members do not form a valid cluster.
    #[error("--node and --peers: {0}")]
    Cluster(String),
    /// The address cannot be used.
    #[error("listen on {0}: {1}")]
    Listen(SocketAddr, std::io::Error),
    /// The disk failed, or its data is damaged.
    #[error("the data: {0}")]
    Storage(String),
    /// The process has no threads or signals left.
    #[error(transparent)]
    Process(#[from] std::io::Error),
}

impl NodeError {
    pub(crate) fn storage(error: impl std::fmt::Display) -> NodeError {
        NodeError::Storage(error.to_string())
    }
}

impl From<rocksdb::Error> for NodeError {
    fn from(error: rocksdb::Error) -> NodeError {
        NodeError::storage(error)
    }
}

fn member(text: &str) -> Result<(u64, SocketAddr), String> {
    let (node, address) = text.split_once('=').ok_or("write it as NODE=ADDRESS:PORT")?;
    let node = node.parse().map_err(|error| format!("{node:?}: {error}"))?;
    Ok((node, address.parse().map_err(|error| format!("{address:?}: {error}"))?))
}

/// Runs a node until it is told to end. Returns the exit code of the process.
pub fn run(args: &NodeArgs) -> i32 {
    let filter = tracing_subscriber::EnvFilter::try_from_default_env();
    let filter = filter.unwrap_or_else(|_| tracing_subscriber::EnvFilter::new("info"));
    let _ = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).try_init();
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let ended = runtime.map_err(NodeError::from).and_then(|it| it.block_on(serve(args)));
    match ended {
        Ok(()) => 0,
        Err(error) => {
            tracing::error!("{error}");
            if matches!(error, NodeError::Storage(_)) { EXIT_STORAGE } else { FAILURE }
        }
    }
}

async fn serve(args: &NodeArgs) -> Result<(), NodeError> {
    let members: BTreeMap<u64, SocketAddr> = args.peers.iter().copied().collect();
    let Some(&address) = members.get(&args.node) else {
        return Err(NodeError::Cluster(format!("node {} is not one of the members", args.node)));
    };
    let peer_addresses: BTreeMap<u64, SocketAddr> =
        members.iter().map(|(&node, &address)| (node, next_port(address))).collect();
    std::fs::create_dir_all(&args.data).map_err(NodeError::storage)?;
    let disk = Disk::open(&args.data, args.log).map_err(NodeError::storage)?;

    let listen = |address| async move {
        TcpListener::bind(address).await.map_err(|error| NodeError::Listen(address, error))
    };
    let (client_listener, peer_listener) =
        (listen(address).await?, listen(next_port(address)).await?);
    let (inputs, received) = sync_channel(INPUTS);
    let peers = Peers::connect(args.node, &peer_addresses, &inputs);
    let replica = Replica::new(ReplicaOptions {
        node: args.node,
        nodes: members.into_keys().collect(),
        disk,
        peers,
        snapshot_entries: usize::try_from(args.snapshot_entries).unwrap_or(usize::MAX),
    })?;
    let replica = tokio::task::spawn_blocking(move || replica.run(&received));
    tokio::spawn(peers::listen(peer_listener, inputs.clone()));
    tracing::info!("node {} serves clients on {address}", args.node);

    let (mut terminated, mut interrupted) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    tokio::select! {
        served = Api::new(args.node, inputs).serve(client_listener) => {
            served.map_err(|error| NodeError::Listen(address, std::io::Error::other(error)))
        }
        ended = replica => ended.unwrap_or_else(|panic| Err(NodeError::storage(panic))),
        _ = terminated.recv() => end(),
        _ = interrupted.recv() => end(),
    }
}

/// Ends the process. Everything that was answered is on disk.
fn end() -> Result<(), NodeError> {
    tracing::info!("ends");
    exit(0)
}

/// Ends the process without the destructors of RocksDB's static objects, which other threads may
/// still use.
pub fn exit(code: i32) -> ! {
    // SAFETY: `_exit` has no preconditions.
    unsafe { nix::libc::_exit(code) }
}

fn next_port(mut address: SocketAddr) -> SocketAddr {
    address.set_port(address.port() + 1);
    address
}
