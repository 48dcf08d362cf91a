//! Commands for leases and locks.

use bytes::Bytes;
use prost::Message;

use super::{Command, TxnStep};

impl Command {
    /// Whether the command can attach a key or a lock to a lease for which `is_chosen` holds.
    pub(crate) fn attaches_to(&self, is_chosen: impl Fn(u64) -> bool) -> bool {
        match self {
            Command::Put(put) => is_chosen(put.lease),
            Command::Lock(lock) => is_chosen(lock.lease),
            Command::Txn(txn) => txn.then.iter().chain(&txn.otherwise).any(
                |operation| matches!(&operation.step, Some(TxnStep::Put(put)) if is_chosen(put.lease)),
            ),
            Command::OpenSession(_)
            | Command::KeepSession(_)
            | Command::CloseSession(_)
            | Command::Delete(_)
            | Command::CompareAndSet(_)
            | Command::Append(_)
            | Command::GrantLease(_)
            | Command::RevokeLease(_)
            | Command::Unlock(_)
            | Command::Shards(_) => false,
        }
    }
}

/// See [`super::Command::GrantLease`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct GrantLease {
    /// Time to live in ticks of the leader, for replicas of an older version. It is valid only in
    /// old entries, which have no other field.
    #[prost(uint64, tag = "1")]
    pub ttl_ticks: u64,
    /// Time to live, in milliseconds.
    #[prost(uint64, tag = "2")]
    pub ttl_ms: u64,
}

impl GrantLease {
    /// A lease with this time to live, in milliseconds.
    pub fn new(ttl_ms: u64) -> GrantLease {
        GrantLease { ttl_ms, ttl_ticks: 0 }
    }
}

/// See [`super::Command::RevokeLease`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct RevokeLease {
    /// The lease: the log index of its grant.
    #[prost(uint64, tag = "1")]
    pub lease: u64,
}

/// See [`super::Command::Lock`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Lock {
    /// The lock's name: any bytes, in a namespace separate from keys.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The lease that requests the lock.
    #[prost(uint64, tag = "2")]
    pub lease: u64,
}

/// See [`super::Command::Unlock`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Unlock {
    /// Any bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The token that the lock was taken with.
    #[prost(uint64, tag = "2")]
    pub token: u64,
}

/// The holder of a lock.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct LockHolder {
    /// The lease.
    #[prost(uint64, tag = "1")]
    pub lease: u64,
    /// The fencing token: the log index at which it was taken.
    #[prost(uint64, tag = "2")]
    pub token: u64,
}
