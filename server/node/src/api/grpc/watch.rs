//! Watches: streams of changes to a range of keys.
//!
//! A watch reports what the replica on this node applies. A replica that was removed, has no leader,
//! or whose storage is stuck applies nothing while the group may go on. Its watches end with an
//! error, so that their clients continue at another node.
//!
//! A watch makes a reply only when its connection asks for one and has room for it. Until then the
//! changes stay in the ring of the watch hub.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use prost::Message as _;
use proto::kv::{ErrorKind, ResponseHeader, WatchEvent, WatchRequest, WatchResponse};
use server_core::consensus::Lack;
use server_core::state_machine::ChangeEvent;
use server_core::types::GroupId;
use server_core::watch::{Watch, WatchBatch, WatchError};
use tokio::sync::OwnedSemaphorePermit;
use tonic::codegen::BoxStream;

use super::operation::{key_range, to_wire, whole_range};
use super::refusal::{Access, Refusal};
use super::router::Api;
use super::unread::Account;

/// Interval at which a watch without changes reports its revision, so that the client can resume
/// there.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which a watch checks that its replica follows the group.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Interval of the checks while the replica has no leader.
const LEADERLESS_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// An open watch, which holds one of the node's limited watch permits.
struct OpenWatch {
    api: Api,
    group: GroupId,
    watch: Watch,
    account: Account,
    _permit: OwnedSemaphorePermit,
}

impl Drop for OpenWatch {
    fn drop(&mut self) {
        self.api.config.metrics.watchers.decrement();
    }
}

/// Starts a watch on this node.
pub(super) async fn start(
    api: &Api,
    request: &WatchRequest,
    account: Account,
) -> Result<BoxStream<WatchResponse>, Refusal> {
    if request.context.is_none() {
        return Err(Refusal::definite(ErrorKind::InvalidRequest, "the request has no context"));
    }
    let limits = &api.config.limits;
    let range = key_range(request.range.as_ref(), request.prefix.as_ref(), limits)?;
    let permit = api.watches.clone().try_acquire_owned().map_err(|_| {
        let max = limits.watches_max as u64;
        Refusal::over_limit("watches", max, max + 1)
    })?;
    let group = whole_range(&api.shards())?;
    wait_for_leader(api, group).await?;
    let watch = api.node.watch(group, range, request.start_revision);
    let watch = watch.map_err(|error| refusal(api, group, error))?;
    let first =
        reply(api, group, WatchBatch { revision: watch.reported_revision(), events: Vec::new() })?;
    api.config.metrics.watchers.increment();
    let watch = OpenWatch { api: api.clone(), group, watch, account, _permit: permit };
    let api = api.clone();
    let end: BoxFuture<'static, Refusal> = Box::pin(async move {
        tokio::select! {
            refusal = left_behind(&api, group) => refusal,
            () = api.streams_close() => {
                Refusal::definite(ErrorKind::Stopping, "the node is shutting down")
            }
        }
    });
    let later = stream::unfold(Some((watch, end)), |open| async move {
        let (mut watch, mut end) = open?;
        let reply = tokio::select! {
            biased;
            refusal = &mut end => Err(refusal),
            reply = watch.next() => reply,
        };
        let reply = reply.map_err(|refusal| watch.api.status_of(refusal));
        let open = reply.is_ok().then_some((watch, end));
        Some((reply, open))
    });
    Ok(Box::pin(stream::iter([Ok(first)]).chain(later)))
}

/// Returns when the replica on this node does not follow its group any more.
async fn left_behind(api: &Api, group: GroupId) -> Refusal {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if let Err(refusal) = wait_for_leader(api, group).await {
            return refusal;
        }
    }
}

/// Waits until the replica on this node has a leader, for half of a request's time. Fails at once
/// if the node is no member of the group.
async fn wait_for_leader(api: &Api, group: GroupId) -> Result<(), Refusal> {
    let deadline = Instant::now() + api.config.limits.request_timeout / 2;
    loop {
        match api.node.status(group) {
            None => return Err(refusal(api, group, WatchError::NotHosted)),
            Some(replica) if replica.removed => {
                let message = format!("this node was removed from group {}", group.0);
                return Err(Refusal {
                    message,
                    ..Refusal::not_leader(api.leaders.node_to_ask(group))
                });
            }
            Some(replica) if api.node.repair_status(group).own == Some(Lack::State) => {
                return Err(Refusal::without_state(replica.leader));
            }
            Some(replica) if api.node.leader_while_stuck(group).is_some() => {
                let message = "the storage of this node is stuck, so it misses changes".to_owned();
                return Err(Refusal { message, ..Refusal::not_leader(replica.leader) });
            }
            Some(replica) if replica.leader.is_some() => return Ok(()),
            Some(_) if Instant::now() >= deadline => {
                let message = "this node knows no leader, so it may miss changes";
                return Err(Refusal::definite(ErrorKind::NotLeader, message));
            }
            Some(_) => tokio::time::sleep(LEADERLESS_CHECK_INTERVAL).await,
        }
    }
}

impl OpenWatch {
    /// The next changes, or the revision if there are none for a while.
    async fn next(&mut self) -> Result<WatchResponse, Refusal> {
        let OpenWatch { api, group, watch, account, .. } = self;
        loop {
            let from = watch.reported_revision() + 1;
            let batch = match tokio::time::timeout(PROGRESS_INTERVAL, watch.next()).await {
                Ok(Ok(batch)) => batch,
                Ok(Err(WatchError::Compacted { first_revision }))
                    if api.layers.watch_skips_gap() =>
                {
                    watch.skip_to(first_revision);
                    WatchBatch { revision: watch.reported_revision(), events: Vec::new() }
                }
                Ok(Err(error)) => return Err(refusal(api, *group, error)),
                Err(_) => WatchBatch { revision: watch.reported_revision(), events: Vec::new() },
            };
            let reply = reply(api, *group, batch)?;
            let bytes = reply.encoded_len();
            if account.has_room(Access::Read, bytes) {
                return Ok(reply);
            }
            // The reply would keep values in memory that the ring has given up.
            drop(reply);
            watch.skip_to(from);
            account.wait_for_room(bytes).await;
        }
    }
}

fn refusal(api: &Api, group: GroupId, error: WatchError) -> Refusal {
    match error {
        WatchError::NotHosted => Refusal::not_leader(api.leaders.node_to_ask(group)),
        WatchError::Compacted { first_revision } => Refusal::compacted(first_revision),
        WatchError::Scattered { revision } => Refusal::spans_groups(revision, error.to_string()),
        WatchError::Stopping => Refusal::definite(ErrorKind::Stopping, error.to_string()),
    }
}

fn reply(api: &Api, group: GroupId, batch: WatchBatch) -> Result<WatchResponse, Refusal> {
    let header = ResponseHeader {
        revision: batch.revision,
        term: api.node.leadership(group).map_or(0, |replica| replica.term.0),
        node: api.config.node.0,
        group: group.0,
    };
    let events = batch.events.into_iter().map(event).collect();
    let mut response = WatchResponse { header: Some(header), events };
    let max = api.config.limits.reply_bytes_max;
    if response.encoded_len() > max {
        // A revision is never split. If it is too large, the previous values are left out.
        response.events.iter_mut().for_each(|event| event.previous = None);
    }
    let bytes = response.encoded_len();
    if bytes > max {
        return Err(Refusal::over_limit("reply-bytes", max as u64, bytes as u64));
    }
    Ok(response)
}

fn event(change: ChangeEvent) -> WatchEvent {
    let ChangeEvent { revision, key, now, previous } = change;
    let (now, previous) = (to_wire(&key, now), to_wire(&key, previous));
    WatchEvent { revision, key, now, previous }
}
