//! Opens, keeps or closes a session in every group.
//!
//! A session has the same id in all groups, because its client does not know about groups. Each
//! group checks the sequence numbers of the writes that it gets. They ascend in each group.

use std::hash::{BuildHasher, RandomState};
use std::pin::Pin;
use std::time::Instant;

use proto::kv::pipelined_request::Request;
use proto::kv::pipelined_response::Response;
use proto::kv::{ErrorKind, OpenSessionRequest, OpenSessionResponse};
use tokio::task::JoinSet;

use super::refusal::Refusal;
use super::router::Api;

/// The request to one group.
type Part = Pin<Box<dyn Future<Output = Result<Response, Refusal>> + Send>>;

/// Opens, keeps or closes a session in all groups at once. If one group fails, the others may keep
/// a session that is never used. They expire it when they need room.
pub(super) async fn open_everywhere(
    api: Api,
    request: Request,
    deadline: Instant,
) -> Result<Response, Refusal> {
    let Request::OpenSession(OpenSessionRequest { session, step, .. }) = request else {
        let message = "only sessions are in all groups";
        return Err(Refusal::definite(ErrorKind::InvalidRequest, message));
    };
    let session = if session == 0 { random_id() } else { session };
    let shards = api.shards();
    let map_version = shards.map().version;
    let mut parts = JoinSet::new();
    for group in shards.groups() {
        let group = group.0;
        let part = OpenSessionRequest { no_forward: false, session, group, map_version, step };
        parts.spawn(open_in(api.clone(), part, deadline));
    }
    let (mut header, mut refusal) = (None, None);
    // Waits for all groups, even if one fails.
    while let Some(part) = parts.join_next().await {
        let part = part.unwrap_or_else(|_| {
            let message = "a group was not asked about the session";
            Err(Refusal::definite(ErrorKind::Unspecified, message))
        });
        match part {
            Ok(Response::OpenSession(opened)) => header = header.or(opened.header),
            Ok(_) => {}
            Err(refused) => refusal = refusal.or(Some(refused)),
        }
    }
    if let Some(refusal) = refusal {
        return Err(refusal);
    }
    Ok(Response::OpenSession(OpenSessionResponse { header, session }))
}

/// Boxed because the call is recursive: `attempt_until` calls [`open_everywhere`].
fn open_in(api: Api, part: OpenSessionRequest, deadline: Instant) -> Part {
    Box::pin(async move { api.attempt_until(part.into(), deadline).await })
}

/// A random id. With 63 bits two sessions of a cluster practically never get the same one. 0 means
/// no session.
fn random_id() -> u64 {
    // The standard library seeds its hashers from the operating system.
    (RandomState::new().hash_one(Instant::now()) >> 1).max(1)
}
