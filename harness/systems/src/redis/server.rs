//! The roles of servers.

use super::resp::{Connection, Reply};
use crate::NodeStatus;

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
    pub(super) fn status(&self) -> NodeStatus {
        match self {
            // The offset decides between two nodes that believe they lead.
            Role::Primary { offset, .. } => NodeStatus::leading(true, *offset),
            Role::Replica { .. } => NodeStatus::leading(false, 0),
        }
    }

    /// A replica accepts no writes; it serves while its link to the primary is up.
    pub(super) fn is_serving(&self) -> bool {
        !matches!(self, Role::Replica { is_connected: false })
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
