//! A small store on OmniPaxos: processes of this same binary, which speak a part of the store's API.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::Duration;

use platform::{NodeCommand, NodeId};
use workloads::workload::Interface;

use crate::store::admin::Operators;
use crate::store::client::StoreClient;
use crate::store::status;
use crate::{
    Admin, BoxFuture, Client, NodeContext, NodeStatus, Nodes, Setting, System, SystemEntry,
    SystemOptions,
};

pub(super) const ENTRY: SystemEntry = SystemEntry {
    name: "omnipaxos",
    about: "A small store on OmniPaxos and RocksDB, built into this binary.",
    interfaces: &[
        Interface::Register,
        Interface::SizedRegister,
        Interface::KeyValue,
        Interface::Set,
        Interface::SetValue,
        Interface::UniqueIds,
        Interface::Sequential,
    ],
    version: || Ok(String::new()),
    install: "nothing: it is in this binary",
    settings: &[LOG],
    build: |options| {
        let operators = Operators { groups: 1, added_groups: 0, has_learners: false, ids: None };
        Box::new(OmniPaxos { options, operators })
    },
    ..SystemEntry::PLAIN
};

const LOG: Setting = Setting {
    name: "log",
    about: "Where a node keeps its log and its promises. In memory, a killed node returns as the \
            member that it was and has forgotten them, as in the tutorial of OmniPaxos.",
    values: &["disk", "memory"],
};

struct OmniPaxos {
    options: SystemOptions,
    operators: Operators,
}

impl Nodes for OmniPaxos {
    fn name(&self) -> &'static str {
        ENTRY.name
    }

    /// A node ends with 74 then, or with 1 if it cannot start.
    fn gives_up_with(&self, status: i32) -> bool {
        matches!(status, 1 | 74)
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        let peers: Vec<String> =
            context.peers.iter().map(|(node, address)| format!("{}={address}", node.0)).collect();
        let words = [
            "omnipaxos-node",
            "--node",
            &context.node.0.to_string(),
            "--peers",
            &peers.join(","),
            "--log",
            self.options.settings.get(LOG.name),
            "--snapshot-entries",
            &self.options.snapshot_entries.to_string(),
            "--data",
        ]
        .map(OsString::from);
        let mut argv = vec![platform::own_process::own_binary().into()];
        argv.extend(words);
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

impl System for OmniPaxos {
    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        let interface = match interface {
            // Without scans, a set is one value.
            Interface::Set => Interface::SetValue,
            other => other,
        };
        Box::new(StoreClient::new(address, interface, self.options.read_mode).without_sessions())
    }
}
