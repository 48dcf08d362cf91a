//! The roles of servers, and the connections over which they are asked.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::resp::{Connection, Reply};
use crate::NodeStatus;
use crate::access::Access;
use crate::kept_connections::KeptConnections;

impl KeptConnections<Connection> {
    /// Asks a server over a connection that stays open. `question` returns the connection with the answer.
    pub(super) async fn ask_server<T, F: Future<Output = Option<(T, Connection)>>>(
        &self,
        access: &Access,
        address: SocketAddr,
        timeout: Duration,
        question: fn(Connection) -> F,
    ) -> Option<T> {
        let asked = self.ask(address, |kept| async move {
            let connection = match kept {
                Some(connection) => connection,
                None => Connection::open(access, address).await.ok()?,
            };
            question(connection).await
        });
        let (answer, connection) = tokio::time::timeout(timeout, asked).await.ok()??;
        self.keep(address, connection);
        Some(answer)
    }
}

/// Role that a server reports.
pub(super) enum Role {
    /// A primary, which accepts writes.
    Primary {
        /// Its replication offset.
        offset: u64,
        /// Number of connected replicas.
        replicas: usize,
    },
    /// A replica.
    Replica {
        /// Whether it is connected to its primary, and up to date.
        is_connected: bool,
    },
}

impl Role {
    /// A replica accepts no writes; it serves while its link to the primary is up.
    pub(super) fn is_serving(&self) -> bool {
        !matches!(self, Role::Replica { is_connected: false })
    }
}

/// The replication offset at which each primary was first seen. It stands in for a term, which Redis
/// lacks: of two primaries, the one that was promoted later has the higher one. The current offsets
/// would not do, because both keep growing and may overtake each other.
#[derive(Default)]
pub(super) struct Promotions(Mutex<BTreeMap<SocketAddr, u64>>);

impl Promotions {
    pub(super) fn status(&self, server: SocketAddr, role: &Role) -> NodeStatus {
        let mut offsets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Role::Primary { offset, .. } = *role else {
            offsets.remove(&server);
            return NodeStatus::leading(false, 0);
        };
        let first = offsets.entry(server).or_insert(offset);
        // A restart may set the offset back.
        *first = offset.min(*first);
        NodeStatus::leading(true, *first)
    }
}

/// Asks a server for its role.
pub(super) async fn role(connection: &mut Connection) -> Option<Role> {
    role_in(&connection.command(&["ROLE"]).await.ok()?)
}

/// Whether this reply to `ROLE` says that the server has no such command. Servers that only refuse
/// it for now have other codes, such as `NOAUTH` or `BUSY`.
pub(super) fn lacks_role(reply: &Reply) -> bool {
    let Reply::Error(error) = reply else { return false };
    // A server with too many clients says so in reply to any command, and closes the connection.
    error.starts_with("ERR") && !error.contains("max number of clients")
}

/// Parses the reply to `ROLE`.
pub(super) fn role_in(reply: &Reply) -> Option<Role> {
    let parts = reply.elements();
    Some(match parts.first()?.text()?.as_str() {
        "master" => Role::Primary {
            offset: match parts.get(1)? {
                Reply::Integer(offset) => u64::try_from(*offset).unwrap_or(0),
                _ => 0,
            },
            replicas: parts.get(2)?.elements().len(),
        },
        _ => Role::Replica { is_connected: parts.get(3)?.text()? == "connected" },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deposed_primary_does_not_overtake_its_successor() {
        let promotions = Promotions::default();
        let status =
            |port, role| promotions.status(SocketAddr::from(([127, 0, 0, 1], port)), &role).term;
        let primary = |port, offset| status(port, Role::Primary { offset, replicas: 0 });
        assert_eq!(
            [primary(1, 10), primary(2, 20), primary(1, 90), primary(2, 30)],
            [10, 20, 10, 20]
        );
        status(1, Role::Replica { is_connected: true });
        assert_eq!([primary(1, 40), primary(1, 0)], [40, 0]);
    }
}
