//! Queries to the state machine. They do not change the state.

use std::ops::Bound;

use bytes::Bytes;
use proto::kv;

use crate::command::{ShardQuery, ShardReply, Versioned};

/// A query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Query {
    /// The value of a key.
    Get {
        /// The key.
        key: Bytes,
    },
    /// The values in a range of keys, in the order of their bytes.
    Scan {
        /// The range.
        range: KeyRange,
        /// Maximum number of keys.
        limit: usize,
        /// Maximum size of the keys and values, in bytes; at least one key is returned.
        bytes_max: usize,
    },
    /// The status of a lease.
    Lease {
        /// The lease: the log index of its grant.
        id: u64,
    },
    /// A query about shards, which only nodes send.
    Shards(ShardQuery),
}

/// A range of keys in the order of their bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    /// The start.
    pub start: Bound<Bytes>,
    /// The end.
    pub end: Bound<Bytes>,
}

impl KeyRange {
    /// Every key.
    pub fn all() -> KeyRange {
        KeyRange { start: Bound::Unbounded, end: Bound::Unbounded }
    }

    /// The keys that begin with these bytes.
    pub fn prefix(prefix: &[u8]) -> KeyRange {
        let start = Bound::Included(Bytes::copy_from_slice(prefix));
        // The next greater byte string of at most this length, if there is one.
        let Some(last) = prefix.iter().rposition(|byte| *byte != u8::MAX) else {
            return KeyRange { start, end: Bound::Unbounded };
        };
        let mut end = prefix[..=last].to_vec();
        end[last] += 1;
        KeyRange { start, end: Bound::Excluded(Bytes::from(end)) }
    }

    /// The keys between two bounds of a request.
    pub fn from_wire(start: Option<&kv::Bound>, end: Option<&kv::Bound>) -> KeyRange {
        let bound = |bound: Option<&kv::Bound>| match bound {
            None => Bound::Unbounded,
            Some(bound) if bound.exclusive => Bound::Excluded(bound.key.clone()),
            Some(bound) => Bound::Included(bound.key.clone()),
        };
        KeyRange { start: bound(start), end: bound(end) }
    }

    /// Does this key lie in it?
    pub fn contains(&self, key: &[u8]) -> bool {
        let behind_start = match &self.start {
            Bound::Included(start) => key >= &start[..],
            Bound::Excluded(start) => key > &start[..],
            Bound::Unbounded => true,
        };
        let before_end = match &self.end {
            Bound::Included(end) => key <= &end[..],
            Bound::Excluded(end) => key < &end[..],
            Bound::Unbounded => true,
        };
        behind_start && before_end
    }

    /// Does the range end before any possible key? (A key and the same key with an additional zero
    /// byte have no key between them. Such a range is not reported as empty here, although it has
    /// no keys.)
    pub fn is_empty(&self) -> bool {
        match (&self.start, &self.end) {
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
            (Bound::Included(start), Bound::Included(end)) => start > end,
            (Bound::Included(start) | Bound::Excluded(start), Bound::Excluded(end))
            | (Bound::Excluded(start), Bound::Included(end)) => start >= end,
        }
    }
}

/// The answer to a [`Query`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueryReply {
    /// The value, if the key exists.
    Get(Option<Versioned>),
    /// The keys of the range.
    Scan {
        /// Keys and their values, in order.
        found: Vec<(Bytes, Versioned)>,
        /// Are there more keys in the range behind the last one?
        more: bool,
    },
    /// The lease, if it lives.
    Lease(Option<LeaseStatus>),
    /// The answer about shards.
    Shards(ShardReply),
    /// The group does not serve the key, or not all keys of the range.
    WrongGroup,
}

impl QueryReply {
    /// The value in the answer to a [`Query::Get`].
    pub fn into_key(self) -> Option<Versioned> {
        match self {
            QueryReply::Get(found) => found,
            QueryReply::Scan { .. }
            | QueryReply::Lease(_)
            | QueryReply::Shards(_)
            | QueryReply::WrongGroup => None,
        }
    }
}

/// A living lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseStatus {
    /// The time to live in milliseconds.
    pub ttl_ms: u64,
    /// The keys attached to the lease.
    pub keys: Vec<Bytes>,
    /// The locks that are freed when it ends.
    pub locks: Vec<Bytes>,
}

/// A change of a lease that the leader's replica must know, because it counts the lease's time and
/// admits its keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LeaseChange {
    /// The lease was granted.
    Granted {
        /// The lease: the log index of its grant.
        id: u64,
        /// The time to live in milliseconds.
        ttl_ms: u64,
    },
    /// The lease reached [`LEASE_BYTES_MAX`](super::LEASE_BYTES_MAX), or fell below it again.
    Resized {
        /// The lease.
        id: u64,
        /// Is the lease at the limit now?
        is_full: bool,
    },
    /// The lease ended.
    Ended {
        /// The lease.
        id: u64,
    },
}

/// A key changed. There is at most one event of a key and a revision: what several steps of one
/// transaction did to a key is one change, and none if the key existed neither before nor after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeEvent {
    /// The revision of the change.
    pub revision: u64,
    /// The key.
    pub key: Bytes,
    /// The new value; none: the key was deleted.
    pub now: Option<Versioned>,
    /// The previous value. The end of a lease with many large values leaves it out.
    pub previous: Option<Versioned>,
}

impl ChangeEvent {
    /// The approximate size in memory, once the event [owns its bytes](Self::own_bytes).
    pub(crate) fn bytes(&self) -> usize {
        let values = self.now.iter().chain(&self.previous).map(|held| held.value.len());
        size_of::<ChangeEvent>() + self.key.len() + values.sum::<usize>()
    }

    /// Copies the key and the values. They may be small slices of a large log entry, and would keep
    /// all of it in memory.
    pub(crate) fn own_bytes(&mut self) {
        let values = self.now.iter_mut().chain(&mut self.previous).map(|held| &mut held.value);
        for bytes in values.chain([&mut self.key]) {
            *bytes = Bytes::copy_from_slice(bytes);
        }
    }
}
