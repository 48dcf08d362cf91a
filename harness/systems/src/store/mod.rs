//! The Breakwater store: processes of this same binary, used over gRPC.
//!
//! ```text
//! admin.rs       the commands of operators
//! client.rs      a worker's connection and its session
//! node_ids.rs    the ids of nodes that were replaced
//! operations/    what each interface of a workload means here: one file each
//! replica.rs     the state of one node
//! background_clients.rs  further clients, if the run's setup has any
//! ```

pub(crate) mod admin;
mod background_clients;
pub(crate) mod client;
mod node_ids;
mod operations;
mod replica;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::Duration;

use platform::{NodeCommand, NodeId};
use proto::client::{Client as KvClient, ClientOptions};
use workloads::workload::Interface;

use self::admin::Operators;
use self::client::StoreClient;
use self::node_ids::NodeIds;
use super::{
    Admin, BackgroundClients, BoxFuture, Client, FsyncMode, NodeContext, NodeStatus, Nodes,
    ReplicaState, StorageMode, System, SystemEntry, SystemOptions,
};
use crate::setup::{Starts, processes};

pub(super) const ENTRY: SystemEntry = SystemEntry {
    name: "store",
    about: "The Breakwater store: raft-rs and RocksDB, built into this binary.",
    interfaces: operations::INTERFACES,
    has_own_ports: false,
    version: || Ok(String::new()),
    install: "nothing: it is in this binary",
    build: |options| {
        let added_groups = options.setup.as_ref().map_or(0, |it| it.get(&processes::ADDED_GROUPS));
        let ids = Some(NodeIds::default());
        let operators = Operators { groups: options.shards, added_groups, has_learners: true, ids };
        Box::new(Store { options, operators, starts: Starts::default() })
    },
    ..SystemEntry::PLAIN
};

struct Store {
    options: SystemOptions,
    operators: Operators,
    starts: Starts,
}

impl Store {
    /// The settings that the setup of the run gives to a node at its current start.
    fn drawn_settings(&self, node: NodeId) -> Vec<String> {
        let Some(setup) = &self.options.setup else { return Vec::new() };
        let before = self.starts.count(node);
        let value = |parameter| setup.of_node(parameter, usize::from(node.0) - 1, before);
        let mut settings = vec![
            format!("limits.sessions={}", value(&processes::SESSIONS)),
            format!("limits.connections={}", value(&processes::CONNECTIONS)),
            format!("limits.concurrent-requests={}", value(&processes::REQUESTS)),
            format!("timing.tick=\"{}ms\"", value(&processes::TICK_MS)),
        ];
        match value(&processes::SNAPSHOT_ENTRIES) {
            0 => {}
            entries => settings.push(format!("snapshot.entries={entries}")),
        }
        settings
    }
}

/// Reads the status of a node.
pub(crate) async fn status(address: SocketAddr, patience: Duration) -> Option<NodeStatus> {
    let options = ClientOptions::single_attempt(patience);
    let mut client = KvClient::new(vec![address.to_string()], options);
    let status = client.status().await.ok()?;
    let wall_clock = (status.wall_clock != 0).then_some(status.wall_clock);
    Some(NodeStatus {
        leads: status.role == "leader",
        term: status.term,
        role: status.role,
        committed: Some(status.committed),
        wall_clock,
    })
}

impl Nodes for Store {
    fn name(&self) -> &'static str {
        ENTRY.name
    }

    /// The store ends with 74 then, or with 1 if it cannot start.
    fn gives_up_with(&self, status: i32) -> bool {
        matches!(status, 1 | 74)
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        let ids = self.operators.ids.as_ref();
        let id = |node: NodeId| ids.map_or(node.0.into(), |ids| ids.known_to(context.node, node));
        let peers: Vec<String> = context
            .peers
            .iter()
            .map(|(node, address)| format!("{}={address}", id(*node)))
            .collect();
        let mut argv: Vec<OsString> = Vec::new();
        argv.push(platform::own_process::own_binary().into());
        let mut push = |argument: &str| argv.push(argument.into());
        push("node");
        push("--node");
        push(&id(context.node).to_string());
        // Only the harness can reach the platform's network from outside.
        push("--insecure-bind");
        push("--cluster");
        push(&self.options.cluster);
        push("--listen");
        push(&context.listen.to_string());
        push("--peers");
        push(&peers.join(","));
        if context.joins {
            push("--join");
        }
        push("--storage");
        push(match self.options.storage {
            StorageMode::Rocksdb => "rocksdb",
            StorageMode::Memory => "memory",
        });
        push("--fsync");
        push(match self.options.fsync {
            FsyncMode::Always => "always",
            FsyncMode::Off => "off",
        });
        push("--seed");
        push(&(self.options.seed.wrapping_add(u64::from(context.node.0))).to_string());
        push("--shards");
        push(&self.options.shards.to_string());
        push("--set");
        push(&format!("snapshot.entries={}", self.options.snapshot_entries));
        for setting in self.drawn_settings(context.node) {
            push("--set");
            push(&setting);
        }
        if let Some(bug) = &self.options.bug {
            push("--bug");
            push(bug);
        }
        argv.push("--data".into());
        argv.push(context.data.clone().into());
        NodeCommand { argv, log: context.log.clone() }
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(status(address, patience))
    }

    fn admin(&self) -> Option<&dyn Admin> {
        Some(&self.operators)
    }
}

impl System for Store {
    fn refusal(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(crate::register_error(node, self.client(node, address, Interface::Register)))
    }

    fn background_clients(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BackgroundClients {
        let setup = self.options.setup.as_ref();
        setup.map_or_else(BackgroundClients::default, |setup| {
            background_clients::start(setup, nodes, self.options.shards)
        })
    }

    fn replica(&self, address: SocketAddr) -> BoxFuture<'_, Option<ReplicaState>> {
        Box::pin(replica::read(address))
    }

    fn progress(&self, address: SocketAddr) -> BoxFuture<'_, Option<BTreeMap<String, u64>>> {
        Box::pin(replica::applied(address))
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(StoreClient::new(address, interface, self.options.read_mode))
    }
}
