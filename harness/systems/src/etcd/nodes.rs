//! The status of a member.

use std::net::SocketAddr;

use bytes::Bytes;
use tonic::Code;

use super::session::Session;
use super::wire;
use super::wire::kv_client::KvClient;
use crate::NodeStatus;
use crate::access::Access;

/// The status of a member, and its version.
pub(crate) async fn status(access: &Access, address: SocketAddr) -> Option<(NodeStatus, String)> {
    status_over(&Session::open(access, address).await.ok()?).await
}

/// Like `status`, over an open session.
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
