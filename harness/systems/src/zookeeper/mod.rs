//! The protocol of ZooKeeper.
//!
//! ```text
//! jute.rs      the protocol: how requests and replies are written
//! session.rs   a connection with its session, and the requests that are needed
//! client.rs    a worker's connection, and what each interface of a workload means here
//! ```

mod client;
mod jute;
#[cfg(test)]
pub(super) mod replies;
mod session;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use workloads::workload::Interface;

use self::client::{INTERFACES, Reads, ZooKeeperClient, root};
use self::session::{Refusal, Session};
use super::access::Access;
use super::outcome::Failure;
use super::protocol::Protocol;
use super::{BoxFuture, Client, NodeStatus, Nodes, Settings, System};

pub(super) const PROTOCOL: Protocol = Protocol {
    name: "zookeeper",
    interfaces: INTERFACES,
    parameters: &[],
    has_standbys: false,
    commands: &[],
    build: |options| {
        Box::new(ZooKeeper { access: Access::of(&options), reads: reads(&options.settings) })
    },
};

/// Size limit of a status answer.
const STATUS_BYTES_MAX: u64 = 16 << 10;

struct ZooKeeper {
    access: Access,
    reads: Reads,
}

fn reads(settings: &Settings) -> Reads {
    match settings.get("sync") {
        "on" => Reads::Synced,
        "write" => Reads::AfterWrite,
        _ => Reads::AsTheNodeHas,
    }
}

impl Nodes for ZooKeeper {
    fn name(&self) -> &'static str {
        PROTOCOL.name
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let asked = async {
                let mut stream = self.access.connect(address).await.ok()?;
                stream.write_all(b"srvr").await.ok()?;
                let mut answer = String::new();
                stream.take(STATUS_BYTES_MAX).read_to_string(&mut answer).await.ok()?;
                status(&answer)
            };
            tokio::time::timeout(patience, asked).await.ok()?
        })
    }
}

impl System for ZooKeeper {
    fn adopt(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<String, String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let mut session = self.session(first).await?;
            let created = session.create(&root(&self.access), b"").await;
            created.map_err(|refusal| Failure::from(refusal).to_string())?;
            Ok("ZooKeeper".to_owned())
        })
    }

    fn release(&self, nodes: &BTreeMap<NodeId, SocketAddr>) -> BoxFuture<'_, Result<(), String>> {
        let first = nodes.values().next().copied();
        Box::pin(async move {
            let mut session = self.session(first).await?;
            let removed = remove(&mut session, &root(&self.access)).await;
            removed.map_err(|refusal| Failure::from(refusal).to_string())
        })
    }

    fn client(&self, _node: NodeId, address: SocketAddr, interface: Interface) -> Box<dyn Client> {
        Box::new(ZooKeeperClient::new(self.access.clone(), address, interface, self.reads))
    }
}

impl ZooKeeper {
    async fn session(&self, address: Option<SocketAddr>) -> Result<Session, String> {
        let address = address.ok_or("there is no node")?;
        Session::open(&self.access, address, 0).await.map_err(|error| error.to_string())
    }
}

/// Removes a path with everything below it.
async fn remove(session: &mut Session, path: &str) -> Result<(), Refusal> {
    for child in session.children(path).await? {
        Box::pin(remove(session, &format!("{path}/{child}"))).await?;
    }
    session.remove(path).await
}

/// Parses the reply to `srvr`; `None` if there is no leader. A standalone node counts as leader. The upper half of the
/// last transaction id (zxid) is the leader's epoch.
fn status(answer: &str) -> Option<NodeStatus> {
    let field = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let leads = matches!(field("Mode:")?, "leader" | "standalone");
    let last = u64::from_str_radix(field("Zxid:")?.trim_start_matches("0x"), 16).ok()?;
    Some(NodeStatus::leading(leads, last >> 32))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_says_whether_it_leads_and_in_which_epoch() {
        let answer = "Zookeeper version: 3.8.0\nZxid: 0x300000007\nMode: leader\nNode count: 5\n";
        assert_eq!(status(answer), Some(NodeStatus::leading(true, 3)));
        let answer = answer.replace("leader", "follower");
        assert_eq!(status(&answer), Some(NodeStatus::leading(false, 3)));
        let answer = answer.replace("follower", "standalone");
        assert_eq!(status(&answer), Some(NodeStatus::leading(true, 3)));
        assert_eq!(status("This ZooKeeper instance is not currently serving requests\n"), None);
    }
}
