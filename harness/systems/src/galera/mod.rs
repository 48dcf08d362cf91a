//! MariaDB with Galera: every node accepts writes, and each write-set is certified on all nodes.
//!
//! ```text
//! mysql.rs       the protocol
//! client.rs      a worker's connection
//! operations.rs  the tables, and what each interface of a workload means in them
//! ```

mod client;
mod mysql;
mod operations;
#[cfg(test)]
pub(super) mod replies;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use workloads::workload::Interface;

use self::client::GaleraClient;
use self::mysql::{Answer, Connection, SqlError};
use super::access::Access;
use super::protocol::Protocol;
use super::{BoxFuture, Client, NodeStatus, Nodes, System};

pub(super) const PROTOCOL: Protocol = Protocol {
    name: "galera",
    interfaces: operations::INTERFACES,
    parameters: &[],
    has_standbys: false,
    commands: &[],
    build: |options| Box::new(Galera { access: Access::of(&options) }),
};

/// The user of connections to clusters of the harness, without a password.
const USER: &str = "root";
/// Pause between checks whether the first node takes statements.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

struct Galera {
    access: Access,
}

impl Nodes for Galera {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    /// All nodes are equal; the first one of the primary component is reported as the leader.
    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let state =
                tokio::time::timeout(patience, state(&self.access, address)).await.ok()?.ok()?;
            Some(NodeStatus {
                leads: state.is("wsrep_cluster_status", "Primary")
                    && state.is("wsrep_local_index", "0"),
                term: state.get("wsrep_cluster_conf_id").parse().unwrap_or(0),
                role: state.get("wsrep_local_state_comment").to_lowercase(),
                committed: state.get("wsrep_last_committed").parse().ok(),
                wall_clock: None,
            })
        })
    }

    fn is_ready(&self, address: SocketAddr, nodes: usize) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            state(&self.access, address).await.is_ok_and(|state| {
                state.is("wsrep_ready", "ON")
                    && state.is("wsrep_local_state_comment", "Synced")
                    && state.is("wsrep_cluster_size", &nodes.to_string())
            })
        })
    }

    fn form(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let Some(address) = first else { return Ok(()) };
            // A new node answers before it takes statements. The caller limits the time.
            let is_starting = |state: State| state.is("wsrep_ready", "OFF");
            while state(&self.access, address).await.is_ok_and(is_starting) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            let made = async {
                let mut connection = Connection::open(&self.access, address).await?;
                operations::make_tables(&mut connection, database(&self.access)).await
            };
            made.await.map_err(|error: SqlError| format!("create the tables: {error}"))
        })
    }
}

impl System for Galera {
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let (first, formed) = (nodes.values().next().copied(), self.form(nodes));
        Box::pin(async move {
            formed.await?;
            let found = self.ask(first, "SELECT VERSION()").await?.rows.pop();
            let version = found.and_then(|row| row.into_iter().next()?).unwrap_or_default();
            Ok(format!("MariaDB {version}"))
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let drop = format!("DROP DATABASE {}", database(&self.access));
            self.ask(first, &drop).await.map(|_| ())
        })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(GaleraClient::new(self.access.clone(), address, interface))
    }
}

/// The database of the run.
fn database(access: &Access) -> &str {
    access.namespace().unwrap_or("bw")
}

/// Replication status of a node, by variable name.
struct State(BTreeMap<String, String>);

impl State {
    fn get(&self, name: &str) -> &str {
        self.0.get(name).map(String::as_str).unwrap_or_default()
    }

    fn is(&self, name: &str, value: &str) -> bool {
        self.get(name) == value
    }
}

async fn state(access: &Access, address: SocketAddr) -> Result<State, SqlError> {
    let mut connection = Connection::open(access, address).await?;
    // Otherwise a node that cannot catch up would not answer.
    connection.query("SET SESSION wsrep_sync_wait = 0").await?;
    let found = connection.query("SHOW GLOBAL STATUS LIKE 'wsrep\\_%'").await?;
    let pairs = found.rows.into_iter().filter_map(|row| {
        let [name, value] = <[Option<String>; 2]>::try_from(row).ok()?;
        Some((name?, value?))
    });
    Ok(State(pairs.collect()))
}

impl Galera {
    async fn ask(&self, address: Option<SocketAddr>, statement: &str) -> Result<Answer, String> {
        let address = address.ok_or("there is no node")?;
        let answer =
            async { Connection::open(&self.access, address).await?.query(statement).await };
        answer.await.map_err(|error| error.to_string())
    }
}
