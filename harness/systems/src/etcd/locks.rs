//! Sets that are stored as one value, which is read and written under an etcd lock.
//!
//! ```text
//! grant a lease ── take the lock ── read the set ── write it with the element ── give the lock back
//!               └─ keep the lease alive ─────────────────────────────────────────────────────────┘
//! ```
//!
//! The lease ends while the client is paused; afterwards the client continues as if it still held
//! the lock.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use record::refusal;
use tonic::transport::Channel;
use workloads::generator::Invocation;
use workloads::history::Value;

use super::lock_wire::lock_client::LockClient;
use super::lock_wire::{LockRequest, UnlockRequest};
use super::operations::{Connection, name, parse_value, put, to_json_bytes};
use super::session::Session;
use super::wire::compare::{CompareResult, CompareTarget, TargetUnion};
use super::wire::lease_client::LeaseClient;
use super::wire::{Compare, LeaseGrantRequest, LeaseKeepAliveRequest, TxnRequest};
use crate::outcome::Failure;
use crate::settings::Settings;

/// Lifetime of a lease in seconds: the shortest that etcd grants with its default settings.
const TTL: i64 = 2;
/// Pause between keep-alives of a lease.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(600);

/// Behaviour of clients that use locks.
#[derive(Debug, Clone, Copy)]
struct Locking {
    keeps_alive: bool,
    is_guarded: bool,
}

impl From<&Settings> for Locking {
    fn from(settings: &Settings) -> Locking {
        Locking {
            keeps_alive: settings.get("keep-alive") == "on",
            is_guarded: settings.get("guard") == "on",
        }
    }
}

/// Applies one operation. Returns the value of its completion.
pub(super) async fn apply(
    connection: &mut Connection,
    invocation: &Invocation,
) -> Result<Value, Failure> {
    let locking = Locking::from(&*connection.settings);
    let set = format!("{}locked-set/{}", connection.prefix, name(invocation));
    match invocation.f {
        "add" => add(connection, locking, set, &invocation.value).await,
        "read" => Ok(elements(connection, set).await?.into()),
        _ => Err(Failure::unknown(invocation)),
    }
}

async fn elements(connection: &mut Connection, set: String) -> Result<Vec<Value>, Failure> {
    let found = connection.range(set, String::new()).await?;
    let list = found.first().map(parse_value).unwrap_or_default();
    Ok(list.as_list().unwrap_or_default().to_vec())
}

async fn add(
    connection: &mut Connection,
    locking: Locking,
    set: String,
    element: &Value,
) -> Result<Value, Failure> {
    // No step before the write of the set has an effect on it.
    let session = connection.session.clone();
    let mut leases = LeaseClient::new(session.channel.clone());
    let granted = leases.lease_grant(session.request(LeaseGrantRequest { ttl: TTL })).await;
    let lease = granted.map_err(Failure::without_effect)?.into_inner().id;
    let added = under_lock(connection, locking, set, lease, element);
    if locking.keeps_alive {
        tokio::select! {
            biased;
            added = added => added,
            never = keep_alive(leases, &session, lease) => match never {},
        }
    } else {
        added.await
    }
}

async fn under_lock(
    connection: &mut Connection,
    locking: Locking,
    set: String,
    lease: i64,
    element: &Value,
) -> Result<Value, Failure> {
    let session = connection.session.clone();
    let mut locks = LockClient::new(session.channel.clone());
    let name = format!("{}lock-of/{set}", connection.prefix).into();
    let locked = locks.lock(session.request(LockRequest { name, lease })).await;
    let locked = locked.map_err(Failure::without_effect)?;
    let lock = locked.into_inner().key;
    let mut grown = elements(connection, set.clone()).await?;
    grown.push(element.clone());
    let grown = Value::from(grown);
    if locking.is_guarded {
        put_while_locked(connection, set, &grown, lock.clone()).await?;
    } else {
        connection.put(set, &grown).await?;
    }
    // If this fails, the lock ends with its lease; the element is in the set.
    let _ = locks.unlock(session.request(UnlockRequest { key: lock })).await;
    Ok(element.clone())
}

/// Writes on the condition that the lock's key exists. The key is deleted with the lease, and never
/// returns.
async fn put_while_locked(
    connection: &mut Connection,
    set: String,
    value: &Value,
    lock: Bytes,
) -> Result<(), Failure> {
    let is_there = Compare {
        result: CompareResult::Greater.into(),
        target: CompareTarget::Create.into(),
        key: lock,
        target_union: Some(TargetUnion::CreateRevision(0)),
    };
    let request = TxnRequest {
        compare: vec![is_there],
        success: vec![put(set.into(), to_json_bytes(value))],
        failure: Vec::new(),
    };
    if connection.conditional_txn(request).await?.is_some() {
        Ok(())
    } else {
        Err(Failure::Refused(refusal::LOCK_LOST))
    }
}

/// Keeps a lease alive while this future is polled. A lease that has ended stays ended.
async fn keep_alive(mut leases: LeaseClient<Channel>, session: &Session, lease: i64) -> Infallible {
    loop {
        tokio::time::sleep(KEEP_ALIVE_INTERVAL).await;
        let request = LeaseKeepAliveRequest { id: lease };
        let once = futures_util::stream::once(async move { request });
        if let Ok(answers) = leases.lease_keep_alive(session.request(once)).await {
            // The client continues whether or not the lease is alive.
            let _ = answers.into_inner().message().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_are_kept_alive_and_writes_not_guarded_unless_it_is_said() {
        let declared = crate::system("etcd").unwrap().settings;
        let locking = |text| Locking::from(&Settings::parse(text, declared).unwrap());
        let default = locking("");
        assert!(default.keeps_alive && !default.is_guarded);
        let other = locking("keep-alive=off,guard=on");
        assert!(!other.keeps_alive && other.is_guarded);
    }
}
