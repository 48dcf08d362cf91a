//! Writes, scans and compactions for the workloads with watches.

use bytes::Bytes;
use record::refusal;
use workloads::generator::Invocation;
use workloads::history::Value;

use super::operations::{Connection, parse_value, put, revision, to_json_bytes};
use super::wire::maintenance_client::MaintenanceClient;
use super::wire::request_op::Request;
use super::wire::{CompactionRequest, RangeRequest, RequestOp, StatusRequest, TxnRequest};
use crate::outcome::{Failure, map};
use crate::watching::{self, PAGES_MAX};

/// The beginning of all keys, which the history omits.
pub(super) fn prefix(connection: &Connection) -> String {
    format!("{}watch/", connection.prefix)
}

/// The first key of the requested range, and the first one behind it.
pub(super) fn range(connection: &Connection, asked: &Value) -> (Bytes, Bytes) {
    let first =
        prefix(connection) + asked.get("prefix").and_then(Value::as_str).unwrap_or_default();
    // `0` is the character after `/`.
    let end = format!("{}0", first.trim_end_matches('/'));
    (first.into(), end.into())
}

pub(super) async fn apply(
    connection: &mut Connection,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let asked = &invocation.value;
    let key = asked[0].as_str().or(asked.as_str()).map(|key| prefix(connection) + key);
    let written = match (invocation.f, key, asked[2].as_i64().or(asked.as_i64())) {
        ("put", Some(key), _) => connection.put(key, &asked[1]).await?,
        ("delete", Some(key), _) => {
            connection.delete(key).await?.ok_or(Failure::Refused(refusal::NO_KEY))?
        }
        ("read-put", Some(key), Some(at)) => {
            read_put(connection, key.into(), &asked[1], at).await?
        }
        ("scan", _, _) => return scan(connection, asked).await,
        ("status", _, _) => {
            let mut member = MaintenanceClient::new(connection.session.channel.clone());
            let status = member.status(connection.session.request(StatusRequest {})).await?;
            revision(status.into_inner().header)
        }
        ("compact", _, Some(revision)) => {
            let request = connection.session.request(CompactionRequest { revision });
            connection.change.requested();
            connection.kv.compact(request).await?;
            return Ok(asked.clone());
        }
        _ => return Err(Failure::unknown(invocation)),
    };
    Ok(map([("revision", Value::from(written))]))
}

async fn read_put(
    connection: &mut Connection,
    key: Bytes,
    value: &Value,
    at: i64,
) -> Result<i64, Failure> {
    let read = RangeRequest { key: key.clone(), revision: at, ..Default::default() };
    let success = vec![
        RequestOp { request: Some(Request::RequestRange(read)) },
        put(key, to_json_bytes(value)),
    ];
    let request = connection.session.request(TxnRequest { success, ..Default::default() });
    connection.change.requested();
    Ok(revision(connection.kv.txn(request).await?.into_inner().header))
}

/// Scans a range. A member answers for an old revision on its own, so members are compared during partitions too.
async fn scan(connection: &mut Connection, asked: &Value) -> Result<Value, Failure> {
    let number = |name| asked.get(name).and_then(Value::as_i64).unwrap_or(0);
    let (key, range_end) = range(connection, asked);
    let (limit, at, prefix) = (number("page"), number("at"), prefix(connection));
    let mut next = RangeRequest { key, range_end, limit, revision: at, serializable: at > 0 };
    let mut pages = Vec::new();
    while pages.len() < PAGES_MAX {
        let request = connection.session.request(next.clone());
        let page = connection.kv.range(request).await?.into_inner();
        let entries = page.kvs.iter();
        let entries = entries
            .map(|it| (it.mod_revision, watching::decode_key(&it.key, &prefix), parse_value(it)));
        pages.push(watching::page(if at > 0 { at } else { revision(page.header) }, entries));
        match page.kvs.last() {
            Some(last) if page.more => next.key = [&last.key[..], b"\0"].concat().into(),
            _ => break,
        }
    }
    Ok(Value::from(pages))
}
