//! Any servers that speak the protocol of Redis. They arrange their replication themselves.
//!
//! A server without the command `ROLE` counts as a primary as long as it answers `PING`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use workloads::workload::Interface;

use super::client::{INTERFACES, Kind, RedisClient};
use super::existing;
use super::resp::{Connection, Reply};
use super::server::{Promotions, Role, lacks_role, role_in};
use crate::access::Access;
use crate::kept_connections::KeptConnections;
use crate::protocol::Protocol;
use crate::{BoxFuture, Client, NodeStatus, Nodes, ReadMode, System, register_error};

pub(crate) const PROTOCOL: Protocol = Protocol {
    name: "redis",
    interfaces: INTERFACES,
    parameters: &[],
    has_standbys: true,
    commands: &[],
    build: |options| {
        Box::new(Compatible {
            access: Access::of(&options),
            read_mode: options.read_mode,
            promotions: Promotions::default(),
            connections: KeptConnections::default(),
        })
    },
};

/// Time limit for the role of a server that should serve.
const SERVES_TIMEOUT: Duration = Duration::from_secs(1);

struct Compatible {
    access: Access,
    read_mode: ReadMode,
    promotions: Promotions,
    connections: KeptConnections<Connection>,
}

impl Compatible {
    async fn role(&self, address: SocketAddr, timeout: Duration) -> Option<Role> {
        let question = |mut connection: Connection| async move {
            let reply = connection.command(&["ROLE"]).await.ok()?;
            if !lacks_role(&reply) {
                return Some((role_in(&reply)?, connection));
            }
            match connection.command(&["PING"]).await.ok()? {
                Reply::Error(_) => None,
                _ => Some((Role::Primary { offset: 0, replicas: 0 }, connection)),
            }
        };
        self.connections.ask_server(&self.access, address, timeout, question).await
    }
}

impl Nodes for Compatible {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    fn status(&self, address: SocketAddr, timeout: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            Some(self.promotions.status(address, &self.role(address, timeout).await?))
        })
    }

    fn is_ready(&self, address: SocketAddr, _nodes: usize) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            self.role(address, SERVES_TIMEOUT).await.is_some_and(|role| role.is_serving())
        })
    }
}

impl System for Compatible {
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let nodes = nodes.clone();
        Box::pin(async move {
            // The server has answered a status request, so it may merely lack `INFO`.
            let version = existing::version(&self.access, &nodes).await;
            Ok(version.unwrap_or_else(|_| "a server of unknown version".to_owned()))
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let nodes = nodes.clone();
        Box::pin(async move { existing::remove(&self.access, &nodes).await })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        let access = self.access.clone();
        Box::new(RedisClient::new(access, address, interface, self.read_mode, Kind::Compatible))
    }

    fn serves_in_role(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        self.serves(node, address)
    }

    /// A primary must write and read a register, or say that writes belong to another server.
    fn serves(&self, node: NodeId, address: SocketAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            match self.role(address, SERVES_TIMEOUT).await {
                Some(Role::Primary { .. }) => {
                    let client = self.client(node, address, Interface::Register);
                    let error = register_error(node, client).await;
                    error.is_none_or(|error| {
                        error.starts_with("MOVED ") || error.starts_with("READONLY ")
                    })
                }
                role => role.is_some_and(|role| role.is_serving()),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;
    use workloads::generator::Invocation;
    use workloads::history::{EventKind, Value};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    /// A server that answers these commands, and knows no others.
    async fn server(replies: &'static [(&str, &str)]) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let mut lines = BufReader::new(stream).lines();
                    while let Ok(Some(count)) = lines.next_line().await {
                        let mut words = Vec::new();
                        for _ in 0..2 * count[1..].parse::<usize>().unwrap() {
                            words.push(lines.next_line().await.unwrap().unwrap());
                        }
                        let known = replies.iter().find(|(command, _)| *command == words[1]);
                        let reply = known.map_or("-ERR unknown command", |(_, reply)| reply);
                        let reply = format!("{reply}\r\n");
                        lines.get_mut().write_all(reply.as_bytes()).await.unwrap();
                    }
                });
            }
        });
        address
    }

    fn system() -> Compatible {
        Compatible {
            access: Access::default(),
            read_mode: ReadMode::Linearizable,
            promotions: Promotions::default(),
            connections: KeptConnections::default(),
        }
    }

    async fn outcome(address: SocketAddr, f: &'static str) -> EventKind {
        let invocation = Invocation { f, key: Some("key".into()), value: Value::from(3_u64) };
        let mut client = system().client(NodeId(1), address, Interface::Register);
        client.invoke(&invocation, TIMEOUT).await.kind
    }

    #[tokio::test]
    async fn a_server_without_roles_leads_and_is_read() {
        let address = server(&[("PING", "+PONG"), ("GET", "$1\r\n3")]).await;
        assert_eq!(system().status(address, TIMEOUT).await, Some(NodeStatus::leading(true, 0)));
        assert_eq!(outcome(address, "read").await, EventKind::Ok);
    }

    #[tokio::test]
    async fn the_connection_of_a_status_request_is_kept() {
        let (address, system) = (server(&[("PING", "+PONG")]).await, system());
        assert!(system.status(address, TIMEOUT).await.is_some());
        let mut kept = system.connections.take(address).unwrap();
        assert_eq!(kept.command(&["PING"]).await.unwrap(), Reply::Status("PONG".to_owned()));
    }

    #[tokio::test]
    async fn a_server_that_refuses_to_tell_its_role_is_not_read() {
        let address = server(&[("ROLE", "-BUSY now"), ("PING", "+PONG"), ("GET", "$1\r\n3")]).await;
        assert_eq!(system().status(address, TIMEOUT).await, None);
        assert_eq!(outcome(address, "read").await, EventKind::Fail);
    }

    #[tokio::test]
    async fn an_unknown_error_leaves_a_write_in_doubt_and_the_server_does_not_serve() {
        let address = server(&[("PING", "+PONG"), ("SET", "-TIMEOUT no quorum")]).await;
        assert_eq!(outcome(address, "write").await, EventKind::Info);
        assert!(!system().serves(NodeId(1), address).await);
        let address = server(&[("SET", "-READONLY a replica")]).await;
        assert_eq!(outcome(address, "write").await, EventKind::Fail);
    }
}
