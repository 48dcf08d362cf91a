//! The operations of each workload interface on etcd: registers, sets and transactions, and the
//! requests that the other files use too. Values are stored as JSON.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use record::refusal;
use tonic::transport::Channel;
use workloads::generator::Invocation;
use workloads::history::Value;
use workloads::workload::Interface;

use super::session::Session;
use super::wire::compare::{CompareResult, CompareTarget, TargetUnion};
use super::wire::kv_client::KvClient;
use super::wire::request_op::Request;
use super::wire::response_op::Response;
use super::wire::{
    Compare, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp, ResponseHeader,
    TxnRequest, TxnResponse,
};
use super::{leases, objects, revisions};
use crate::outcome::{Change, Failure, is_read, steps};
use crate::{ReadMode, Settings, watching};

/// Supported interfaces.
pub(super) const INTERFACES: &[Interface] = &[
    Interface::Register,
    Interface::SizedRegister,
    Interface::KeyValue,
    Interface::MultiRegister,
    Interface::Set,
    Interface::SetValue,
    Interface::LockSet,
    Interface::ListAppend,
    Interface::ReadWrite,
    Interface::WriteOnce,
    Interface::Bank,
    Interface::Counter,
    Interface::Lease,
    Interface::UniqueIds,
    Interface::Watch,
    Interface::Monotonic,
    Interface::Sequential,
];

/// Attempts of a transaction that conflicts with others.
pub(super) const CONFLICTS_MAX: usize = 4;

/// A client with its read mode.
pub(super) struct Connection {
    pub(super) session: Session,
    pub(super) kv: KvClient<Channel>,
    /// The beginning of all keys of the run.
    pub(super) prefix: String,
    pub(super) read_mode: ReadMode,
    pub(super) settings: Arc<Settings>,
    pub(super) change: Change,
}

/// Applies one operation. Returns the value of its completion.
pub(super) async fn apply(
    connection: &mut Connection,
    interface: Interface,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    match (interface, invocation.f) {
        (Interface::Register | Interface::SizedRegister | Interface::KeyValue, _) => {
            register(connection, invocation).await
        }
        (Interface::Set, "add") => {
            let prefix = elements(connection, invocation);
            let key = format!("{prefix}{:0>12}", invocation.value.to_string());
            connection.put(key, &invocation.value).await?;
            Ok(invocation.value.clone())
        }
        (Interface::Set, "read") => {
            let prefix = elements(connection, invocation);
            // `0` is the character after `/`.
            let end = format!("{}0", prefix.trim_end_matches('/'));
            let found = connection.range(prefix, end).await?;
            Ok(Value::list(found.iter().map(parse_value)))
        }
        (
            Interface::ListAppend
            | Interface::ReadWrite
            | Interface::WriteOnce
            | Interface::MultiRegister,
            "txn",
        ) => txn(connection, invocation).await,
        (Interface::Lease, _) => leases::apply(connection, invocation).await,
        (Interface::Watch, _) => revisions::apply(connection, invocation).await,
        _ => objects::apply(connection, interface, invocation).await,
    }
}

async fn register(connection: &mut Connection, invocation: &Invocation) -> Result<Value, Failure> {
    let key = format!("{}register/{}", connection.prefix, name(invocation));
    match (invocation.f, &invocation.value) {
        ("read", _) => {
            let found = connection.range(key, String::new()).await?;
            return Ok(found.first().map_or(Value::Null, parse_value));
        }
        ("write", value) => {
            connection.put(key, value).await?;
        }
        ("delete", _) => {
            connection.delete(key).await?;
        }
        ("cas", Value::List(pair)) if pair.len() == 2 => {
            let (target, union) = match &pair[0] {
                Value::Null => (CompareTarget::Mod, TargetUnion::ModRevision(0)),
                expected => (CompareTarget::Value, TargetUnion::Value(to_json_bytes(expected))),
            };
            let request = TxnRequest {
                compare: vec![compare_equal(key.clone().into(), target, union)],
                success: vec![put(key.into(), to_json_bytes(&pair[1]))],
                failure: Vec::new(),
            };
            if connection.conditional_txn(request).await?.is_none() {
                return Err(Failure::Refused(workloads::history::OTHER_VALUE));
            }
        }
        _ => return Err(Failure::unknown(invocation)),
    }
    Ok(invocation.value.clone())
}

/// Reads all keys at one revision, then writes if none of them has changed since.
async fn txn(connection: &mut Connection, invocation: &Invocation) -> Result<Value, Failure> {
    let prefix = connection.prefix.clone();
    let keys: Vec<Bytes> = steps(&invocation.value)
        .map(|step| match &invocation.key {
            None => format!("{prefix}txn/{}", step[1]).into(),
            Some(key) => format!("{prefix}txn/{key}/{}", step[1]).into(),
        })
        .collect();
    let changes = !is_read(invocation);
    for _ in 0..CONFLICTS_MAX {
        let seen = connection.snapshot(&keys, changes).await?;
        let mut state: BTreeMap<&Bytes, Value> =
            seen.iter().map(|(key, found)| (key, parse_value(found))).collect();
        let mut written: BTreeMap<&Bytes, Value> = BTreeMap::new();
        let mut results = Vec::with_capacity(keys.len());
        for (step, key) in steps(&invocation.value).zip(&keys) {
            let before = state.get(key).cloned().unwrap_or(Value::Null);
            let after = match step[0].as_str() {
                Some("r") => {
                    results.push(Value::from(vec![step[0].clone(), step[1].clone(), before]));
                    continue;
                }
                Some("w") => step[2].clone(),
                Some("append") => {
                    let list = before.as_list().unwrap_or_default();
                    Value::list(list.iter().cloned().chain([step[2].clone()]))
                }
                _ => return Err(Failure::unknown(invocation)),
            };
            results.push(step.clone());
            written.insert(key, after.clone());
            state.insert(key, after);
        }
        let writes =
            written.iter().map(|(&key, value)| put(key.clone(), to_json_bytes(value))).collect();
        if written.is_empty()
            || connection.commit_if_unchanged(&keys, &seen, writes).await?.is_some()
        {
            return Ok(Value::from(results));
        }
    }
    Err(Failure::Refused(refusal::KEYS_CHANGED))
}

impl Connection {
    fn is_local(&self) -> bool {
        self.read_mode == ReadMode::Local
    }

    /// Writes a value. Returns the revision of the write.
    pub(super) async fn put(&mut self, key: String, value: &Value) -> Result<i64, Failure> {
        let request =
            PutRequest { key: key.into(), value: watching::encode_value(value), lease: 0 };
        self.change.requested();
        let written = self.kv.put(self.session.request(request)).await?.into_inner();
        Ok(revision(written.header))
    }

    /// Deletes a key. Returns the revision of the deletion, or none if there was no such key.
    pub(super) async fn delete(&mut self, key: String) -> Result<Option<i64>, Failure> {
        let request = DeleteRangeRequest { key: key.into(), range_end: Bytes::new() };
        self.change.requested();
        let deleted = self.kv.delete_range(self.session.request(request)).await?.into_inner();
        Ok((deleted.deleted > 0).then(|| revision(deleted.header)))
    }

    /// Changes keys under conditions. Returns the revision of the change, or none if they did not
    /// hold.
    pub(super) async fn conditional_txn(
        &mut self,
        request: TxnRequest,
    ) -> Result<Option<i64>, Failure> {
        self.change.requested();
        let done = self.kv.txn(self.session.request(request)).await?.into_inner();
        if !done.succeeded {
            self.change.refused();
        }
        Ok(done.succeeded.then(|| revision(done.header)))
    }

    pub(super) async fn range(
        &mut self,
        key: String,
        end: String,
    ) -> Result<Vec<KeyValue>, Failure> {
        let serializable = self.is_local();
        let request = RangeRequest {
            key: key.into(),
            range_end: end.into(),
            serializable,
            ..Default::default()
        };
        let found =
            self.kv.range(self.session.request(request)).await.map_err(Failure::without_effect)?;
        Ok(found.into_inner().kvs)
    }

    /// The values of the keys at one revision. A transaction that writes never reads locally.
    pub(super) async fn snapshot(
        &mut self,
        keys: &[Bytes],
        changes: bool,
    ) -> Result<BTreeMap<Bytes, KeyValue>, Failure> {
        let serializable = self.is_local() && !changes;
        let read = |key: &Bytes| RequestOp {
            request: Some(Request::RequestRange(RangeRequest {
                key: key.clone(),
                serializable,
                ..Default::default()
            })),
        };
        let success = keys.iter().map(read).collect();
        let request = TxnRequest { compare: Vec::new(), success, failure: Vec::new() };
        let response = self
            .kv
            .txn(self.session.request(request))
            .await
            .map_err(Failure::without_effect)?
            .into_inner();
        Ok(found(response).map(|found| (found.key.clone(), found)).collect())
    }

    /// Writes if no key has changed since it was read. Returns the revision of the write.
    pub(super) async fn commit_if_unchanged(
        &mut self,
        keys: &[Bytes],
        seen: &BTreeMap<Bytes, KeyValue>,
        writes: Vec<RequestOp>,
    ) -> Result<Option<i64>, Failure> {
        let compare = keys
            .iter()
            .map(|key| {
                let revision = seen.get(key).map_or(0, |found| found.mod_revision);
                compare_equal(key.clone(), CompareTarget::Mod, TargetUnion::ModRevision(revision))
            })
            .collect();
        self.conditional_txn(TxnRequest { compare, success: writes, failure: Vec::new() }).await
    }
}

fn found(response: TxnResponse) -> impl Iterator<Item = KeyValue> {
    response.responses.into_iter().flat_map(|response| match response.response {
        Some(Response::ResponseRange(range)) => range.kvs,
        _ => Vec::new(),
    })
}

pub(super) fn put(key: Bytes, value: Bytes) -> RequestOp {
    RequestOp { request: Some(Request::RequestPut(PutRequest { key, value, lease: 0 })) }
}

/// The revision in a header; 0 without one.
pub(super) fn revision(header: Option<ResponseHeader>) -> i64 {
    header.map_or(0, |header| header.revision)
}

pub(super) fn compare_equal(key: Bytes, target: CompareTarget, union: TargetUnion) -> Compare {
    Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key,
        target_union: Some(union),
    }
}

/// Key prefix for the elements of a set; each element is a key.
fn elements(connection: &Connection, invocation: &Invocation) -> String {
    format!("{}set/{}/", connection.prefix, name(invocation))
}

pub(super) fn name(invocation: &Invocation) -> String {
    invocation.key.as_ref().map_or_else(|| "\"\"".to_owned(), Value::to_string)
}

pub(super) fn to_json_bytes(value: &Value) -> Bytes {
    value.to_string().into()
}

pub(super) fn parse_value(found: &KeyValue) -> Value {
    let text = String::from_utf8_lossy(&found.value);
    text.parse().unwrap_or_else(|_| Value::from(&*text))
}
