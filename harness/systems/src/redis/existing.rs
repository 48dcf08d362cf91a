//! Servers that run already: their version, and the removal of a run's keys.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use platform::NodeId;

use super::resp::{Connection, Reply};
use super::server::{self, Role};
use crate::access::Access;

/// Keys that are looked at in one step.
const STEP: &str = "1000";

/// The version of the first server.
pub(super) async fn version(
    access: &Access,
    nodes: &BTreeMap<NodeId, SocketAddr>,
) -> Result<String, String> {
    let address = *nodes.values().next().ok_or("there is no node")?;
    let failed = |error| format!("connect to {address}: {error}");
    let mut connection = Connection::open(access, address).await.map_err(failed)?;
    let info = match connection.command(&["INFO", "server"]).await.map_err(failed)? {
        Reply::Error(error) => return Err(format!("INFO: {error}")),
        reply => reply.text().unwrap_or_default(),
    };
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    Ok(match (field("valkey_version:"), field("redis_version:")) {
        (Some(version), _) => format!("Valkey {version}"),
        (None, version) => format!("Redis {}", version.unwrap_or("of unknown version")),
    })
}

/// Removes the keys of the run from all primaries.
pub(super) async fn remove(
    access: &Access,
    nodes: &BTreeMap<NodeId, SocketAddr>,
) -> Result<(), String> {
    let pattern = format!("{}*", access.prefix(':'));
    for &address in nodes.values() {
        let failed = |error: std::io::Error| format!("remove keys on {address}: {error}");
        let mut connection = Connection::open(access, address).await.map_err(failed)?;
        let reply = connection.command(&["ROLE"]).await.map_err(failed)?;
        let is_primary = matches!(server::role_in(&reply), Some(Role::Primary { .. }));
        if !is_primary && !server::lacks_role(&reply) {
            continue;
        }
        let mut cursor = "0".to_owned();
        loop {
            let scan = ["SCAN", &cursor, "MATCH", &pattern, "COUNT", STEP];
            let found = connection.command(&scan).await.map_err(failed)?;
            let [next, keys] = found.elements() else {
                return Err(format!("remove keys on {address}: {found:?}"));
            };
            cursor = next.text().unwrap_or_default();
            for key in keys.elements().iter().filter_map(Reply::text) {
                if let Reply::Error(error) =
                    connection.command(&["UNLINK", &key]).await.map_err(failed)?
                {
                    return Err(format!("remove keys on {address}: {error}"));
                }
            }
            if cursor == "0" {
                break;
            }
        }
    }
    Ok(())
}
