//! Starts etcd members, and asks them which one leads.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeCommand;

use super::session::Session;
use super::wire;
use crate::access::Access;
use crate::installed::{NotInstalled, program, version_line};
use crate::{BoxFuture, NodeContext, NodeStatus, Nodes};

/// Name of the program, which must be on the PATH.
const PROGRAM: &str = "etcd";

/// The installed version, such as `3.4.23`.
pub fn version() -> Result<String, NotInstalled> {
    let line = version_line(program(PROGRAM), &["--version"])?;
    Ok(line.trim_start_matches("etcd Version:").trim().to_owned())
}

/// Nodes of etcd, with its default settings.
pub struct EtcdNodes;

impl Nodes for EtcdNodes {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        let client = format!("http://{}", context.listen);
        let peer = peer_url(context.listen);
        let cluster: Vec<String> = context
            .peers
            .iter()
            .map(|(node, &address)| format!("{node}={}", peer_url(address)))
            .collect();
        let mut argv: Vec<OsString> = vec![program(PROGRAM).into(), "--data-dir".into()];
        argv.push(context.data.clone().into());
        for (option, value) in [
            ("--name", context.node.to_string()),
            ("--listen-client-urls", client.clone()),
            ("--advertise-client-urls", client),
            ("--listen-peer-urls", peer.clone()),
            ("--initial-advertise-peer-urls", peer),
            ("--initial-cluster", cluster.join(",")),
            ("--initial-cluster-state", if context.joins { "existing" } else { "new" }.to_owned()),
            ("--logger", "zap".to_owned()),
            ("--log-outputs", "stderr".to_owned()),
        ] {
            argv.push(option.into());
            argv.push(value.into());
        }
        NodeCommand { argv, log: context.log.clone() }
    }

    fn status(&self, address: SocketAddr, patience: Duration) -> BoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async move {
            let access = Access::default();
            let asked = tokio::time::timeout(patience, status(&access, address)).await;
            asked.ok()?.map(|(status, _)| status)
        })
    }
}

/// The status of a member, and its version.
pub(super) async fn status(access: &Access, address: SocketAddr) -> Option<(NodeStatus, String)> {
    status_over(&Session::open(access, address).await.ok()?).await
}

/// The same over an open session.
pub(super) async fn status_over(session: &Session) -> Option<(NodeStatus, String)> {
    let mut client = wire::maintenance_client::MaintenanceClient::new(session.channel.clone());
    let request = session.request(wire::StatusRequest {});
    let status = client.status(request).await.ok()?.into_inner();
    let leads = status.leader == status.header?.member_id;
    let committed = Some(status.raft_index);
    Some((NodeStatus { committed, ..NodeStatus::leading(leads, status.raft_term) }, status.version))
}

/// Address for etcd's peers: the next port, on an address that only this node uses.
pub(super) fn peer_url(client: SocketAddr) -> String {
    let port = client.port();
    format!("http://{}", SocketAddr::new(client.ip(), port.checked_add(1).unwrap_or(port - 1)))
}
