//! Servers that arrange their replication themselves: any of them may be a primary. The harness only
//! creates the tables.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use platform::output::format_error_chain;
use tokio_postgres::IsolationLevel;
use workloads::workload::Interface;

use super::client::{ClientOptions, PostgresClient, isolation};
use super::operations::{INTERFACES, create_tables};
use super::server_state::{Observer, ServerState};
use super::session::Session;
use crate::access::Access;
use crate::protocol::Protocol;
use crate::{BoxFuture, Client, NodeStatus, Nodes, ReadMode, System, SystemOptions};

pub(crate) const PROTOCOL: Protocol = Protocol {
    name: "postgres",
    interfaces: INTERFACES,
    parameters: &[],
    has_standbys: true,
    commands: &[],
    build: |options| Box::new(Servers::new(&options, Replication::Unknown)),
};

pub(crate) const PATRONI: Protocol = Protocol {
    name: "patroni",
    build: |options| Box::new(Servers::new(&options, Replication::streaming(&options))),
    ..PROTOCOL
};

/// Time limit for checking whether a server serves.
const SERVES_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between checks for the first primary.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The replication that a starting cluster must reach.
#[derive(Debug, Clone, Copy)]
pub(super) enum Replication {
    /// Any that the servers may have.
    Unknown,
    /// One primary streams its log to all other servers.
    Streaming { is_synchronous: bool },
}

impl Replication {
    pub(super) fn streaming(options: &SystemOptions) -> Replication {
        Replication::Streaming { is_synchronous: options.settings.get("synchronous") == "on" }
    }
}

pub(super) struct Servers {
    replication: Replication,
    isolation: IsolationLevel,
    read_mode: ReadMode,
    pub(super) observer: Arc<Observer>,
}

impl Servers {
    pub(super) fn new(options: &SystemOptions, replication: Replication) -> Servers {
        Servers {
            replication,
            isolation: isolation(&options.settings),
            read_mode: options.read_mode,
            observer: Arc::new(Observer::new(Access::of(options))),
        }
    }

    pub(super) async fn state(&self, address: SocketAddr) -> Option<ServerState> {
        self.observer.read_state(address, SERVES_TIMEOUT).await
    }

    /// A connection to the primary, as soon as there is one. The caller limits the time.
    async fn primary(
        &self,
        nodes: &BTreeMap<NodeId, SocketAddr>,
    ) -> Result<Session, tokio_postgres::Error> {
        loop {
            for &address in nodes.values() {
                if self.state(address).await.is_some_and(|state| !state.is_standby) {
                    return self.observer.session(address).await;
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl Nodes for Servers {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    /// Waits for the first primary, and creates the tables there.
    fn form(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let nodes = nodes.clone();
        Box::pin(async move {
            let session = self.primary(&nodes).await.map_err(|error| format_error_chain(&error))?;
            let schema = self.observer.access().namespace();
            create_tables(&session, schema).await.map_err(|error| format_error_chain(&error))
        })
    }

    fn is_ready(&self, address: SocketAddr, nodes: usize) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            self.state(address).await.is_some_and(|state| match self.replication {
                Replication::Unknown => state.is_serving(),
                Replication::Streaming { is_synchronous } => state.is_ready(nodes, is_synchronous),
            })
        })
    }

    fn status(&self, address: SocketAddr, timeout: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move { Some(self.observer.read_state(address, timeout).await?.status()) })
    }
}

impl System for Servers {
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let (nodes, formed) = (nodes.clone(), self.form(nodes));
        Box::pin(async move {
            formed.await?;
            let asked = async {
                let session = self.primary(&nodes).await?;
                let row = session.query_typed_one("SHOW server_version", &[]).await?;
                row.try_get::<_, String>(0)
            };
            let version = asked.await.map_err(|error| format_error_chain(&error))?;
            Ok(format!("PostgreSQL {version}"))
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let nodes = nodes.clone();
        Box::pin(async move {
            let Some(schema) = self.observer.access().namespace() else { return Ok(()) };
            let removed = async {
                let session = self.primary(&nodes).await?;
                session.batch_execute(&format!("DROP SCHEMA {schema} CASCADE")).await
            };
            removed.await.map_err(|error| format_error_chain(&error))
        })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        let options =
            ClientOptions { interface, isolation: self.isolation, read_mode: self.read_mode };
        Box::new(PostgresClient::new(self.observer.access().clone(), address, options))
    }

    fn serves_in_role(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        self.serves(node, address)
    }

    fn serves(&self, _node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.state(address).await.is_some_and(|state| state.is_serving()) })
    }
}
