//! Watches and scans of a range of keys, and the puts and deletes that change it.

use proto::client::{Change, Changes, ClientError, ErrorKind, Keys, ReadMode, Watch};
use record::refusal;
use tokio::time::{Instant, timeout_at};
use workloads::generator::Invocation;
use workloads::generator::revisions::NO_OLD_REVISIONS;
use workloads::history::Value;

use super::Connection;
use super::registers::parse_value;
use crate::outcome::{Failure, map};
use crate::watching::{self, NOT_OPEN, PAGES_MAX, POLL_TIME, WATCH_TIME};

/// Key prefix, which the history omits.
const PREFIX: &str = "watch/";

pub(super) async fn apply(
    connection: &mut Connection<'_>,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let stored = |key: &str| format!("{PREFIX}{key}");
    let value = &invocation.value;
    let number = |name| value.get(name).and_then(Value::as_u64);
    let keys =
        Keys::prefix(stored(value.get("prefix").and_then(Value::as_str).unwrap_or_default()));
    match (invocation.f, value[0].as_str().or(value.as_str())) {
        ("put", Some(key)) => {
            let written = connection.kv.put(stored(key), watching::encode_value(&value[1])).await?;
            Ok(map([("revision", Value::from(written.header.revision))]))
        }
        ("delete", Some(key)) => {
            let written = connection.kv.delete(stored(key)).await?;
            match written.previous {
                Some(_) => Ok(map([("revision", Value::from(written.header.revision))])),
                None => Err(Failure::Refused(refusal::NO_KEY)),
            }
        }
        ("watch", _) => {
            let from = number("from").unwrap_or(0);
            connection.memory.watch = None;
            let opened = connection.kv.watch(keys, from).await.map_err(end_of_watch)?;
            // The store has one watch on a stream, so the number of others does not matter.
            if number("others").is_none() {
                return watch(opened, from).await;
            }
            connection.memory.watch = Some(opened);
            Ok(Value::list([]))
        }
        ("poll", _) => poll(&mut connection.memory.watch, value.as_u64().unwrap_or(0)).await,
        ("scan", _) if number("at").is_none() => {
            scan(connection, keys, number("page").unwrap_or(0) as u32).await
        }
        ("status", _) => {
            let read = connection.kv.get_with(PREFIX, ReadMode::Local).await?;
            Ok(map([("revision", Value::from(read.header.revision))]))
        }
        ("scan" | "compact" | "read-put", _) => Err(Failure::Refused(NO_OLD_REVISIONS)),
        _ => Err(Failure::unknown(invocation)),
    }
}

async fn scan(connection: &mut Connection<'_>, keys: Keys, size: u32) -> Result<Value, Failure> {
    let mut scan = connection.kv.scan(keys).page_keys(size);
    let mut pages = Vec::new();
    while pages.len() < PAGES_MAX
        && let Some(page) = scan.next_page().await?
    {
        let page = super::at_one_revision(page)?;
        let entries = page.found.iter();
        let entries = entries.map(|(key, it)| {
            (it.revision, watching::decode_key(key, PREFIX), parse_value(&it.value))
        });
        pages.push(watching::page(page.header.revision, entries));
    }
    Ok(Value::from(pages))
}

/// The watch stays open only if all responses that were taken reach the history.
async fn poll(open: &mut Option<Watch>, limit: u64) -> Result<Value, Failure> {
    let mut watch = open.take().ok_or(NOT_OPEN)?;
    let end = Instant::now() + POLL_TIME;
    let mut responses = Vec::new();
    for _ in 0..limit {
        let Ok(changes) = timeout_at(end, watch.next()).await else { break };
        responses.push(response(&changes.map_err(end_of_watch)?));
    }
    *open = Some(watch);
    Ok(Value::from(responses))
}

async fn watch(mut watch: Watch, from: u64) -> Result<Value, Failure> {
    let end = Instant::now() + WATCH_TIME;
    let mut responses = Vec::new();
    loop {
        match timeout_at(end, watch.next()).await {
            Ok(Ok(changes)) => responses.push(response(&changes)),
            // Events before the error are as valid as those of a watch that ended normally.
            Ok(Err(_)) if !responses.is_empty() => break,
            Ok(Err(error)) => return Err(end_of_watch(error)),
            Err(_) => break,
        }
    }
    // A watch from a given revision is complete up to here, even if it reported no events.
    let reported = watch.next_revision().saturating_sub(1);
    if from > 0 && reported >= from {
        let progress = Value::from(reported);
        responses.push(map([("events", Value::list([])), ("progress", progress)]));
    }
    Ok(Value::from(responses))
}

fn end_of_watch(error: ClientError) -> Failure {
    match error.failure().kind {
        Some(ErrorKind::Compacted) => Failure::answered_no(error),
        _ => Failure::without_effect(error),
    }
}

fn response(changes: &Changes) -> Value {
    let events = Value::list(changes.changes.iter().map(event));
    map([("events", events), ("progress", Value::from(changes.header.revision))])
}

fn event(change: &Change) -> Value {
    let key = watching::decode_key(&change.key, PREFIX);
    let revision = Value::from(change.revision);
    let previous = change.previous.as_ref().map_or(Value::Null, |it| parse_value(&it.value));
    match &change.now {
        Some(now) => map([
            ("revision", revision),
            ("key", key),
            ("value", parse_value(&now.value)),
            ("prev", previous),
            ("create", Value::from(now.version == 1)),
        ]),
        None => map([
            ("revision", revision),
            ("key", key),
            ("deleted", Value::from(true)),
            ("prev", previous),
        ]),
    }
}
