//! A small store on OmniPaxos: processes of this same binary, which speak a part of the store's API.

use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use workloads::workload::Interface;

use crate::protocol::Protocol;
use crate::store::admin::Operators;
use crate::store::client::StoreClient;
use crate::store::monitor::Monitor;
use crate::{Admin, BoxFuture, Client, NodeStatus, Nodes, ReadMode, System};

pub(super) const PROTOCOL: Protocol = Protocol {
    name: "omnipaxos",
    interfaces: &[
        Interface::Register,
        Interface::SizedRegister,
        Interface::KeyValue,
        Interface::Set,
        Interface::SetValue,
        Interface::UniqueIds,
        Interface::Sequential,
    ],
    parameters: &[],
    has_standbys: false,
    commands: &[],
    build: |options| {
        let operators = Operators {
            groups: 1,
            added_groups: 0,
            has_learners: false,
            ids: None,
            state_files: &[],
        };
        Box::new(OmniPaxos { read_mode: options.read_mode, operators, monitor: Monitor::default() })
    },
};

struct OmniPaxos {
    read_mode: ReadMode,
    operators: Operators,
    monitor: Monitor,
}

impl Nodes for OmniPaxos {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(self.monitor.status(address, patience))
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
        Box::new(StoreClient::new(address, interface, self.read_mode).without_sessions())
    }
}
