//! The status of a member, and plain members for measurements.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use platform::NodeCommand;
use tonic::Code;

use super::session::Session;
use super::wire;
use super::wire::kv_client::KvClient;
use crate::access::Access;
use crate::installed::NotInstalled;
use crate::{BoxFuture, NodeContext, NodeStatus, Nodes, registry};

/// The name of the built-in description.
const NAME: &str = "etcd";

/// The installed version, such as `3.4.23`.
pub fn version() -> Result<String, NotInstalled> {
    registry::built_in(NAME).version()
}

/// Nodes of etcd, with its default settings.
pub struct EtcdNodes;

impl Nodes for EtcdNodes {
    fn name(&self) -> &'static str {
        NAME
    }

    fn node_command(&self, context: &NodeContext) -> NodeCommand {
        registry::with_defaults(NAME).node_command(context)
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
    let status = match client.status(request).await {
        Err(error) if error.code() == Code::Unimplemented => return status_by_read(session).await,
        reply => reply.ok()?.into_inner(),
    };
    let leads = status.leader == status.header.unwrap_or_default().member_id;
    let committed = Some(status.raft_index);
    Some((NodeStatus { committed, ..NodeStatus::leading(leads, status.raft_term) }, status.version))
}

/// A compatible server without a status call counts as a leader as long as it answers reads.
async fn status_by_read(session: &Session) -> Option<(NodeStatus, String)> {
    let key = Bytes::from_static(crate::RECOVERY_KEY.as_bytes());
    let request = session.request(wire::RangeRequest { key, ..Default::default() });
    KvClient::new(session.channel.clone()).range(request).await.ok()?;
    Some((NodeStatus::leading(true, 0), "of unknown version".to_owned()))
}
