//! Watches: the events of a range of keys within half a second, and the puts and deletes that cause
//! them.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::ready;
use futures_util::stream::{once, unfold};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Streaming;
use workloads::generator::Invocation;
use workloads::history::Value;

use super::operations::{Connection, revision, value};
use super::wire::watch_client::WatchClient;
use super::wire::watch_event::EventType;
use super::wire::watch_request::RequestUnion;
use super::wire::{
    WatchCreateRequest, WatchEvent, WatchProgressRequest, WatchRequest, WatchResponse,
};
use crate::Setting;
use crate::outcome::{Failure, map};

pub(super) const PROGRESS: Setting = Setting {
    name: "progress",
    about: "watch: does a client ask up to which revision it has received everything?",
    values: &["on", "off"],
};

/// Duration of a watch.
const WATCH_TIME: Duration = Duration::from_millis(500);
/// Time between two questions about the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn apply(
    connection: &mut Connection,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let prefix = format!("{}watch/", connection.prefix);
    let asked = &invocation.value;
    match (invocation.f, asked[0].as_str().or(asked.as_str())) {
        ("put", Some(key)) => {
            let written = connection.put(format!("{prefix}{key}"), &asked[1]).await?;
            Ok(map([("revision", Value::from(written))]))
        }
        ("delete", Some(key)) => match connection.delete(format!("{prefix}{key}")).await? {
            Some(deleted) => Ok(map([("revision", Value::from(deleted))])),
            None => Err(Failure::Refused("there is no such key")),
        },
        ("watch", _) => {
            let range = asked.get("prefix").and_then(Value::as_str).unwrap_or_default();
            let from = asked.get("from").and_then(Value::as_i64).unwrap_or(0);
            let changes = open(connection, format!("{prefix}{range}"), from).await;
            received(changes.map_err(Failure::without_effect)?, &prefix).await
        }
        _ => Err(Failure::unknown(invocation)),
    }
}

/// Watches the keys that begin with `range`, which ends with a slash.
async fn open(
    connection: &Connection,
    range: String,
    from: i64,
) -> Result<Streaming<WatchResponse>, tonic::Status> {
    let create = WatchCreateRequest {
        // `0` is the character after `/`.
        range_end: format!("{}0", range.trim_end_matches('/')).into(),
        key: range.into(),
        start_revision: from,
        prev_kv: true,
    };
    let request = |union| WatchRequest { request_union: Some(union) };
    let questions = unfold((), move |()| async move {
        sleep(PROGRESS_INTERVAL).await;
        Some((request(RequestUnion::ProgressRequest(WatchProgressRequest {})), ()))
    });
    let create = request(RequestUnion::CreateRequest(create));
    let asks = connection.settings.get(PROGRESS.name) == "on";
    // The stream of requests must not end before the watch.
    let requests = once(async move { create }).chain(questions.filter(move |_| ready(asks)));
    let mut client = WatchClient::new(connection.session.channel.clone());
    Ok(client.watch(connection.session.request(requests)).await?.into_inner())
}

async fn received(mut changes: Streaming<WatchResponse>, prefix: &str) -> Result<Value, Failure> {
    let end = Instant::now() + WATCH_TIME;
    let mut responses = Vec::new();
    loop {
        let ended = match timeout_at(end, changes.message()).await {
            Ok(Ok(Some(response))) if response.canceled => format!(
                "the watch was cancelled: {} (oldest revision {})",
                response.cancel_reason, response.compact_revision
            ),
            Ok(Ok(Some(response))) => {
                if !response.created {
                    responses.push(told(&response, prefix));
                }
                continue;
            }
            Ok(Ok(None)) => "the watch ended".to_owned(),
            Ok(Err(status)) => status.message().to_owned(),
            Err(_) => return Ok(Value::from(responses)),
        };
        // Events before the end are as valid as those of a watch that went on.
        return if responses.is_empty() {
            Err(Failure::without_effect(ended))
        } else {
            Ok(Value::from(responses))
        };
    }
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
    let key = String::from_utf8_lossy(&now.key);
    let key = Value::from(key.strip_prefix(prefix).unwrap_or(&key));
    let revision = Value::from(now.mod_revision);
    let mut fields = vec![("revision", revision), ("key", key)];
    if event.r#type() == EventType::Delete {
        fields.push(("deleted", Value::from(true)));
    } else {
        fields.push(("value", value(&now)));
        fields.push(("create", Value::from(now.create_revision == now.mod_revision)));
    }
    // etcd leaves out a previous value that was compacted, so a missing one says nothing.
    fields.extend(event.prev_kv.as_ref().map(|previous| ("prev", value(previous))));
    Value::Map(fields.into_iter().map(|(name, value)| (Value::from(name), value)).collect())
}
