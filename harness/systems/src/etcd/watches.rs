//! Watches: for half a second, or open from one operation to the next.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::ready;
use futures_util::stream::{repeat, unfold};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Streaming;
use workloads::generator::Invocation;
use workloads::history::Value;

use super::operations::{Connection, parse_value, revision};
use super::revisions::{prefix, range};
use super::wire::watch_client::WatchClient;
use super::wire::watch_event::EventType;
use super::wire::watch_request::RequestUnion;
use super::wire::{
    WatchCreateRequest, WatchEvent, WatchProgressRequest, WatchRequest, WatchResponse,
};
use crate::outcome::{Failure, map};
use crate::watching::{self, NOT_OPEN, POLL_TIME, WATCH_TIME};

/// The interval between two progress requests.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// A stream of watches. Only the first is recorded; the others compete with it for the stream.
pub(super) type Watch = Streaming<WatchResponse>;

/// Applies one operation. A watch stays in `kept` only if all responses that were taken reach the history.
pub(super) async fn apply(
    connection: &mut Connection,
    kept: &mut Option<Watch>,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let (asked, earlier) = (&invocation.value, kept.take());
    let (mut watch, stays_open) = match invocation.f {
        "poll" => (earlier.ok_or(NOT_OPEN)?, true),
        _ => (open(connection, asked).await?, asked.get("others").is_some()),
    };
    let (time, limit) =
        if stays_open { (POLL_TIME, asked.as_u64().unwrap_or(0)) } else { (WATCH_TIME, u64::MAX) };
    let mut responses = Vec::new();
    match receive(&mut watch, time, limit, &mut responses).await {
        Ok(()) => *kept = stays_open.then_some(watch),
        Err(reason) if responses.is_empty() => return Err(reason),
        // Events before the end are as valid as those of a watch that went on.
        Err(_) => {}
    }
    let prefix = prefix(connection);
    Ok(Value::list(responses.iter().map(|response| told(response, &prefix))))
}

async fn open(connection: &Connection, asked: &Value) -> Result<Watch, tonic::Status> {
    let number = |name| asked.get(name).and_then(Value::as_i64).unwrap_or(0);
    let (key, range_end) = range(connection, asked);
    let create =
        WatchCreateRequest { key, range_end, start_revision: number("from"), prev_kv: true };
    let request = |union| WatchRequest { request_union: Some(union) };
    let questions = unfold((), move |()| async move {
        sleep(PROGRESS_INTERVAL).await;
        Some((request(RequestUnion::ProgressRequest(WatchProgressRequest {})), ()))
    });
    let creates = repeat(request(RequestUnion::CreateRequest(create)));
    let creates = creates.take(1 + number("others") as usize);
    let asks = connection.settings.get("progress") == "on";
    // The stream of requests must not end before the watch.
    let requests = creates.chain(questions.filter(move |_| ready(asks)));
    let mut client = WatchClient::new(connection.session.channel.clone());
    Ok(client.watch(connection.session.request(requests)).await?.into_inner())
}

/// Takes at most `limit` responses of all watches, and keeps those of the first. The error is the
/// reason why that watch has ended.
async fn receive(
    watch: &mut Watch,
    time: Duration,
    limit: u64,
    responses: &mut Vec<WatchResponse>,
) -> Result<(), Failure> {
    let end = Instant::now() + time;
    for _ in 0..limit {
        let Ok(response) = timeout_at(end, watch.message()).await else { break };
        let response = response.map_err(|status| Failure::without_effect(status.message()))?;
        match response.ok_or_else(|| Failure::without_effect("the watch ended"))? {
            WatchResponse { watch_id: 1.., .. } => {}
            WatchResponse { canceled: true, compact_revision: oldest @ 1.., .. } => {
                return Err(Failure::answered_no(format!(
                    "the revisions before {oldest} are compacted"
                )));
            }
            WatchResponse { canceled: true, cancel_reason, .. } => {
                return Err(Failure::without_effect(format!(
                    "the watch was cancelled: {cancel_reason}"
                )));
            }
            WatchResponse { created: true, .. } => {}
            response => responses.push(response),
        }
    }
    Ok(())
}

/// A response as the history has it. One without events tells the progress.
fn told(response: &WatchResponse, prefix: &str) -> Value {
    let events = Value::list(response.events.iter().map(|it| event(it, prefix)));
    if response.events.is_empty() {
        let progress = Value::from(revision(response.header));
        map([("events", events), ("progress", progress)])
    } else {
        map([("events", events)])
    }
}

fn event(event: &WatchEvent, prefix: &str) -> Value {
    let now = event.kv.clone().unwrap_or_default();
    let key = watching::decode_key(&now.key, prefix);
    let revision = Value::from(now.mod_revision);
    let mut fields = vec![("revision", revision), ("key", key)];
    if event.r#type() == EventType::Delete {
        fields.push(("deleted", Value::from(true)));
    } else {
        fields.push(("value", parse_value(&now)));
        fields.push(("create", Value::from(now.create_revision == now.mod_revision)));
    }
    // etcd leaves out a previous value that was compacted, so a missing one says nothing.
    fields.extend(event.prev_kv.as_ref().map(|previous| ("prev", parse_value(previous))));
    Value::Map(fields.into_iter().map(|(name, value)| (Value::from(name), value)).collect())
}
