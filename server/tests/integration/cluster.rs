//! A cluster in this process.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use proto::client::Client;
use server::config::Mode;
use server::driver::NodeHandle;
use server::layers::{Layers, NoLayers};
use server::types::{GroupId, Role};
use server::{Limits, Listeners, Server, ServerConfig, ServerError, Settings, Storage};
use tempfile::TempDir;
use tonic::transport::Channel;

use crate::eventually::eventually;
use crate::loopback::own_listener;
use crate::timeouts::{ELECTION_TICKS, client_options, single_attempt};

/// Some nodes, some of them running.
pub(crate) struct Cluster {
    mode: Mode,
    storage: Kind,
    limits: Limits,
    shards: u32,
    addresses: BTreeMap<u64, SocketAddr>,
    running: BTreeMap<u64, Server>,
    /// Earlier addresses of nodes, where connections are never answered.
    left: Vec<TcpListener>,
    /// Last, so that it is removed after the servers have closed their stores. RocksDB sleeps for a
    /// second after a failed flush.
    #[cfg_attr(not(feature = "rocksdb"), expect(dead_code, reason = "nothing is on disk"))]
    directory: TempDir,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Memory,
    #[cfg(feature = "rocksdb")]
    Rocksdb,
}

impl Cluster {
    pub(crate) async fn start(nodes: u64, storage: Kind) -> Cluster {
        Cluster::start_with_limits(nodes, storage, Limits::STANDARD).await
    }

    pub(crate) async fn start_with_limits(nodes: u64, storage: Kind, limits: Limits) -> Cluster {
        Cluster::start_all(nodes, storage, limits, 1, |config| config).await
    }

    /// One node in mode single, or three in mode replicated.
    pub(crate) async fn start_mode(mode: Mode, storage: Kind, limits: Limits) -> Cluster {
        let mut cluster = match mode {
            Mode::Single => Cluster::unstarted(1, storage, limits, 1),
            Mode::Replicated => Cluster::unstarted(3, storage, limits, 1),
        };
        cluster.0.mode = mode;
        Cluster::start_on(cluster, |config| config).await
    }

    /// Three nodes in memory with a long election timeout, for a test that stops the followers and
    /// needs a leader that has not noticed it yet.
    pub(crate) async fn start_slow_to_step_down(limits: Limits) -> Cluster {
        let slow = |config| ServerConfig { election_ticks: 3 * ELECTION_TICKS, ..config };
        Cluster::start_all(3, Kind::Memory, limits, 1, slow).await
    }

    /// With configurations that are not the ordinary ones.
    pub(crate) async fn start_with(
        nodes: u64,
        storage: Kind,
        change: impl Fn(ServerConfig) -> ServerConfig,
    ) -> Cluster {
        Cluster::start_all(nodes, storage, Limits::STANDARD, 1, change).await
    }

    pub(crate) async fn start_sharded(nodes: u64, storage: Kind, shards: u32) -> Cluster {
        Cluster::start_all(nodes, storage, Limits::STANDARD, shards, |config| config).await
    }

    /// Several groups, with configurations that are not the ordinary ones.
    pub(crate) async fn start_sharded_with(
        nodes: u64,
        storage: Kind,
        shards: u32,
        change: impl Fn(ServerConfig) -> ServerConfig,
    ) -> Cluster {
        Cluster::start_all(nodes, storage, Limits::STANDARD, shards, change).await
    }

    async fn start_all(
        nodes: u64,
        storage: Kind,
        limits: Limits,
        shards: u32,
        change: impl Fn(ServerConfig) -> ServerConfig,
    ) -> Cluster {
        Cluster::start_on(Cluster::unstarted(nodes, storage, limits, shards), change).await
    }

    fn unstarted(
        nodes: u64,
        storage: Kind,
        limits: Limits,
        shards: u32,
    ) -> (Cluster, BTreeMap<u64, TcpListener>) {
        let listeners: BTreeMap<u64, TcpListener> =
            (1..=nodes).map(|node| (node, own_listener())).collect();
        let addresses =
            listeners.iter().map(|(node, it)| (*node, it.local_addr().unwrap())).collect();
        let directory = tempfile::tempdir().unwrap();
        let running = BTreeMap::new();
        let mode = Mode::Replicated;
        let left = Vec::new();
        let cluster =
            Cluster { directory, mode, storage, limits, shards, addresses, running, left };
        (cluster, listeners)
    }

    async fn start_on(
        (mut cluster, listeners): (Cluster, BTreeMap<u64, TcpListener>),
        change: impl Fn(ServerConfig) -> ServerConfig,
    ) -> Cluster {
        for (node, listener) in listeners {
            let config = change(cluster.config(node));
            let listeners = Listeners::with_clients(listener, &config).unwrap();
            let server = Server::start_with(config, listeners).await.unwrap();
            cluster.running.insert(node, server);
        }
        if cluster.running.len() == 1 {
            cluster.server(1).init().await.unwrap();
        }
        for group in 0..cluster.shards {
            cluster.leader_of(GroupId(group)).await;
        }
        cluster
    }

    pub(crate) fn config(&self, node: u64) -> ServerConfig {
        let settings = Settings {
            node: Some(node),
            listen: Some(self.addresses[&node]),
            ..Settings::default()
        };
        let address =
            |(node, address): (&u64, &SocketAddr)| (node.to_string(), address.to_string());
        let peers = self.addresses.iter().map(address).collect();
        let config = Settings { peers, ..settings }.resolve().unwrap();
        ServerConfig {
            cluster: "test".to_owned(),
            mode: self.mode,
            shards: self.shards,
            storage: match self.storage {
                Kind::Memory => Storage::Memory,
                #[cfg(feature = "rocksdb")]
                Kind::Rocksdb => {
                    Storage::Rocksdb { data: self.directory.path().join(node.to_string()) }
                }
            },
            tick: Duration::from_millis(20),
            election_ticks: ELECTION_TICKS,
            // Otherwise leaders would move in a test that takes long.
            balance_leaders: Duration::ZERO,
            limits: self.limits,
            ..config
        }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = u64> {
        self.addresses.keys().copied()
    }

    /// The nodes that run.
    pub(crate) fn running(&self) -> impl Iterator<Item = u64> {
        self.running.keys().copied()
    }

    pub(crate) fn server(&self, node: u64) -> &Server {
        &self.running[&node]
    }

    pub(crate) fn address(&self, node: u64) -> String {
        self.addresses[&node].to_string()
    }

    /// A handle to a running node.
    pub(crate) fn handle(&self, node: u64) -> NodeHandle {
        self.running[&node].node()
    }

    /// A client of one node.
    pub(crate) fn client(&self, node: u64) -> Client {
        Client::new(vec![self.address(node)], client_options())
    }

    /// A client of one node that never retries.
    pub(crate) fn impatient_client(&self, node: u64) -> Client {
        Client::new(vec![self.address(node)], single_attempt())
    }

    /// A bare connection to one node.
    pub(crate) async fn channel(&self, node: u64) -> Channel {
        let address = format!("http://{}", self.address(node));
        Channel::from_shared(address).unwrap().connect().await.unwrap()
    }

    /// The node that leads the first group and that all running nodes follow.
    pub(crate) async fn leader(&self) -> u64 {
        self.leader_of(GroupId(0)).await
    }

    /// The node that leads a group and that all running nodes with a replica of it follow. It
    /// has applied the first entry of its term, before which it refuses changes of members.
    pub(crate) async fn leader_of(&self, group: GroupId) -> u64 {
        // The end of the leader's log when its term was first seen. The log may grow all the time.
        let mut log_ends = BTreeMap::new();
        eventually("the nodes agree on a leader", async || {
            let mut leaders = Vec::new();
            for server in self.running.values() {
                if let Some(status) = server.node().status(group) {
                    leaders.push(status.leader?);
                }
            }
            let first = *leaders.first()?;
            let agreed = leaders.iter().all(|leader| *leader == first);
            let status = self.running.get(&first.0)?.node().status(group)?;
            if !agreed || status.leader != Some(first) {
                return None;
            }
            let log_end = *log_ends.entry(status.term).or_insert(status.last_index);
            (status.applied >= log_end).then_some(first.0)
        })
        .await
    }

    /// Lets a node lead a group.
    pub(crate) async fn lead(&self, group: GroupId, node: u64) {
        eventually("the node leads", async || {
            let leader = self.leader_of(group).await;
            if leader != node {
                // Another node may lead it by now, which the next round will show.
                let _ = self.impatient_client(leader).transfer_leader(group.0, node).await;
            }
            (leader == node).then_some(())
        })
        .await;
    }

    /// A node that leads the first group, whatever other nodes believe, such as removed ones.
    pub(crate) async fn acting_leader(&self) -> u64 {
        eventually("a node leads", async || {
            let leads = |(node, server): (&u64, &Server)| {
                let seen = server.node().leadership(GroupId(0))?;
                (seen.role == Role::Leader).then_some((seen.term, *node))
            };
            self.running.iter().filter_map(leads).max().map(|(_, node)| node)
        })
        .await
    }

    /// The groups with a replica on a node that runs.
    pub(crate) fn groups_of(&self, node: u64) -> Vec<GroupId> {
        self.running[&node].node().groups()
    }

    /// A node that runs and does not lead.
    pub(crate) async fn follower(&self) -> u64 {
        let leader = self.leader().await;
        *self.running.keys().find(|node| **node != leader).unwrap()
    }

    pub(crate) async fn stop(&mut self, node: u64) {
        self.running.remove(&node).unwrap().shutdown().await;
    }

    /// Stops a node that will not come back.
    pub(crate) async fn forget(&mut self, node: u64) {
        self.stop(node).await;
        self.addresses.remove(&node);
    }

    /// Starts one more node, which waits to be added.
    pub(crate) async fn join(&mut self, node: u64, change: impl Fn(ServerConfig) -> ServerConfig) {
        let listener = own_listener();
        self.addresses.insert(node, listener.local_addr().unwrap());
        let config = ServerConfig { join: true, ..change(self.config(node)) };
        self.running.insert(node, Server::start_on(config, listener).await.unwrap());
    }

    /// Starts a node that is empty, and waits to be added.
    pub(crate) async fn start_joining(
        &mut self,
        node: u64,
        change: impl Fn(ServerConfig) -> ServerConfig,
    ) {
        self.restart_with(node, |config| ServerConfig { join: true, ..change(config) }).await;
    }

    /// Starts one more node, which is empty and waits to be added.
    pub(crate) async fn start_new(&mut self, node: u64) {
        let listener = own_listener();
        self.addresses.insert(node, listener.local_addr().unwrap());
        let config = ServerConfig { join: true, ..self.config(node) };
        self.running.insert(node, Server::start_on(config, listener).await.unwrap());
    }

    /// Applies to nodes that are started from now on.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn set_mode(&mut self, mode: Mode) {
        self.mode = mode;
    }

    /// Stops all nodes, and starts them again as before.
    pub(crate) async fn restart_all(&mut self) {
        for node in self.addresses.keys().copied().collect::<Vec<_>>() {
            self.stop(node).await;
        }
        for node in self.addresses.keys().copied().collect::<Vec<_>>() {
            self.restart(node).await;
        }
        self.leader().await;
    }

    /// Gives a stopped node another address. Connections to the old one are never answered.
    #[cfg(feature = "rocksdb")]
    pub(crate) async fn relocate(&mut self, node: u64) {
        let before = self.addresses.insert(node, crate::loopback::own_address()).unwrap();
        let silent = eventually("the port is free", async || TcpListener::bind(before).ok()).await;
        self.left.push(silent);
    }

    /// Has any node connected to an earlier address since the last call?
    #[cfg(feature = "rocksdb")]
    pub(crate) fn has_dialled_old_address(&self) -> bool {
        self.left
            .iter()
            .any(|listener| listener.set_nonblocking(true).and_then(|()| listener.accept()).is_ok())
    }

    /// Removes what a node that is stopped has on disk.
    pub(crate) fn wipe(&self, node: u64) {
        match self.config(node).storage {
            Storage::Memory => {}
            Storage::Rocksdb { data } => std::fs::remove_dir_all(data).unwrap(),
        }
    }

    pub(crate) async fn restart(&mut self, node: u64) {
        self.restart_with(node, |config| config).await;
    }

    pub(crate) async fn restart_with(
        &mut self,
        node: u64,
        change: impl Fn(ServerConfig) -> ServerConfig,
    ) {
        self.restart_layered(change(self.config(node)), Arc::new(NoLayers)).await;
    }

    pub(crate) async fn restart_layered(&mut self, config: ServerConfig, layers: Arc<dyn Layers>) {
        // A child that another test is starting has a copy of the old listener until its `exec`.
        let listeners =
            eventually("the node's port is free", async || match Listeners::bind(&config) {
                Err(ServerError::Listen { .. }) => None,
                bound => Some(bound.unwrap()),
            })
            .await;
        self.running
            .insert(config.node.0, Server::start_layered(config, listeners, layers).await.unwrap());
    }
}
