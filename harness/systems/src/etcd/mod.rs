//! The protocol of etcd, which other servers speak too.
//!
//! ```text
//! nodes.rs       the status of a member
//! admin.rs       the commands of operators
//! session.rs     a channel, and the token of a user
//! client.rs      a worker's connection, and what its errors mean
//! operations.rs  what each interface of a workload means here: registers, sets, transactions
//! objects.rs     counters, accounts and other objects, by transactions
//! revisions.rs   writes, scans and compactions for the workloads with watches
//! watches.rs     streams of changes
//! leases.rs      keys that live as long as a lease
//! locks.rs       sets that are changed under a lock
//! ```

mod admin;
mod client;
mod filler;
mod leases;
mod locks;
pub(crate) mod nodes;
mod objects;
mod operations;
#[cfg(test)]
pub(super) mod replies;
mod revisions;
mod session;
mod watches;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use platform::NodeId;
use workloads::workload::Interface;

use self::client::EtcdClient;
use self::session::Session;
use self::wire::kv_client::KvClient;
use super::{
    Admin, BackgroundClients, BoxFuture, Client, ClockReading, CommandCall, NodeStatus, Nodes,
    ReadMode, ReplicaState, STATUS_PATIENCE, Settings, System, http_date,
};
use crate::access::Access;
use crate::kept_connections::KeptConnections;
use crate::protocol::Protocol;
use crate::setup;

/// Generated from `etcd.proto`.
pub mod wire {
    include!("generated/etcdserverpb.rs");
}

/// Generated from `etcd_lock.proto`.
#[expect(unreachable_pub, reason = "the visibility of generated code cannot be configured")]
pub(crate) mod lock_wire {
    include!("generated/v3lockpb.rs");
}

/// Generated from `etcd_election.proto`.
#[expect(unreachable_pub, reason = "the visibility of generated code cannot be configured")]
mod election_wire {
    include!("generated/v3electionpb.rs");
}

pub(super) const PROTOCOL: Protocol = Protocol {
    name: "etcd",
    interfaces: operations::INTERFACES,
    parameters: setup::etcd::PARAMETERS,
    has_standbys: false,
    commands: admin::COMMANDS,
    build: |options| {
        Box::new(Etcd {
            access: Access::of(&options),
            sessions: KeptConnections::default(),
            read_mode: options.read_mode,
            filler: options.setup.as_ref().map_or(0, |setup| setup.get(&setup::etcd::FILLER)),
            operators: admin::Operators::new(options.snapshot_entries),
            settings: Arc::new(options.settings),
        })
    },
};

/// Time limit of a status request that may have to log in.
const LOGIN_PATIENCE: Duration = Duration::from_secs(5);

struct Etcd {
    access: Access,
    /// Sessions for status requests and for reads of replicas.
    sessions: KeptConnections<Session>,
    read_mode: ReadMode,
    /// MiB that a background client writes.
    filler: u64,
    operators: admin::Operators,
    settings: Arc<Settings>,
}

impl Nodes for Etcd {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    fn run_command<'a>(&'a self, call: &'a CommandCall) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(admin::run_command(&self.access, call))
    }

    fn admin(&self) -> Option<&dyn Admin> {
        Some(&self.operators)
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move { tokio::time::timeout(patience, self.ask(address)).await.ok()? })
    }

    /// The timeout of a status request, which may include a login. A login takes etcd much longer than a status.
    fn status_patience(&self) -> Duration {
        if self.access.user().is_some() { LOGIN_PATIENCE } else { STATUS_PATIENCE }
    }

    fn wall_clock(&self, address: SocketAddr) -> BoxFuture<'_, Option<ClockReading>> {
        Box::pin(http_date::wall_clock(address, "/version"))
    }
}

impl Etcd {
    /// Reads the status of a member, with one login for all requests.
    async fn ask(&self, address: SocketAddr) -> Option<NodeStatus> {
        let reached = self.reach(address).await?;
        self.sessions.keep(address, reached.session);
        Some(reached.status)
    }

    async fn reach(&self, address: SocketAddr) -> Option<Reached> {
        self.sessions.ask(address, |kept| Box::pin(self.reach_over(kept, address))).await
    }

    async fn reach_over(&self, kept: Option<Session>, address: SocketAddr) -> Option<Reached> {
        let session = match kept {
            Some(session) => session,
            None => Session::open(&self.access, address).await.ok()?,
        };
        let (status, _) = nodes::status_over(&session).await?;
        Some(Reached { session, status })
    }
}

/// A session that works, and the status that has shown it.
struct Reached {
    session: Session,
    status: NodeStatus,
}

impl System for Etcd {
    fn has_cheap_clients(&self) -> bool {
        true
    }

    fn background_clients(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BackgroundClients {
        let mut clients = BackgroundClients::default();
        if let Some(&address) = nodes.values().next().filter(|_| self.filler > 0) {
            clients.add(|_| filler::fill(self.access.clone(), address, self.filler));
        }
        clients
    }

    fn refusal(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(crate::register_error(node, self.client(node, address, Interface::Register)))
    }

    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let address = first.ok_or("there is no node")?;
            let status = nodes::status(&self.access, address).await;
            Ok(format!("etcd {}", status.ok_or("no status")?.1))
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let address = first.ok_or("there is no node")?;
            let session = Session::open(&self.access, address).await;
            let session = session.map_err(|failure| failure.to_string())?;
            let key = Bytes::from(self.access.prefix('/'));
            // `0` is the character after `/`.
            let range_end = Bytes::from(self.access.prefix('0'));
            let request = session.request(wire::DeleteRangeRequest { key, range_end });
            let removed = KvClient::new(session.channel.clone()).delete_range(request).await;
            removed.map(|_| ()).map_err(|status| status.message().to_owned())
        })
    }

    /// A member answers a linearizable read from its own state, once that has caught up.
    fn replica(&self, address: SocketAddr) -> BoxFuture<'_, Option<ReplicaState>> {
        Box::pin(async move {
            // A status does not show whether the token of a user is still valid.
            let keeps = self.access.user().is_none();
            let session = if keeps {
                self.reach(address).await?.session
            } else {
                Session::open(&self.access, address).await.ok()?
            };
            // A zero byte at both ends means all keys.
            let key = Bytes::from_static(b"\0");
            let all = wire::RangeRequest { range_end: key.clone(), key, ..Default::default() };
            let kv = KvClient::new(session.channel.clone());
            let mut kv = kv.max_decoding_message_size(client::REPLY_BYTES_MAX);
            let found = kv.range(session.request(all)).await.ok()?.into_inner();
            if keeps {
                self.sessions.keep(address, session);
            }
            let revision = found.header?.revision.cast_unsigned();
            let mut state = ReplicaState { revision, is_latest: true, ..ReplicaState::default() };
            for it in found.kvs {
                state.insert(&it.key, it.mod_revision.cast_unsigned(), it.value);
            }
            Some(state)
        })
    }

    fn running_version(&self, address: SocketAddr) -> BoxFuture<'_, Option<String>> {
        Box::pin(async move { Some(nodes::status(&self.access, address).await?.1) })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(EtcdClient::new(
            self.access.clone(),
            address,
            interface,
            self.read_mode,
            Arc::clone(&self.settings),
        ))
    }
}
