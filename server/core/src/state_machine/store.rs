//! The interface of a state store.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use super::query::KeyRange;
use crate::command::{LockHolder, Outcome, Versioned};
use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::shard::Sharding;
use crate::snapshot::SnapshotError;

/// A place for the state of one group.
///
/// All of it changes through [`Self::write`] alone, or is replaced by a snapshot, so that at every
/// moment it is the state as of [`Self::applied`], whole.
pub trait StateStore: Send {
    /// The value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Versioned>, StateStoreError>;

    /// The values in a range of keys, in the order of their bytes: at most `limit` keys, and at
    /// most `bytes_max` bytes of keys and values, but at least one key if the limit allows it.
    fn scan(
        &self,
        range: &KeyRange,
        limit: usize,
        bytes_max: usize,
    ) -> Result<Page, StateStoreError>;

    /// A session, if it is open.
    fn session(&self, id: u64) -> Result<Option<Session>, StateStoreError>;

    /// All open sessions, by id, with all that they remember; for tests and tools.
    fn sessions(&self) -> Result<Vec<(u64, Session)>, StateStoreError>;

    /// Visits all open sessions by id, with their progress and the size of their answers. Called at
    /// the start.
    fn visit_sessions(
        &self,
        visit: &mut dyn FnMut(u64, SessionHead, usize),
    ) -> Result<(), StateStoreError>;

    /// A lease, if it lives.
    fn lease(&self, id: u64) -> Result<Option<Lease>, StateStoreError>;

    /// All living leases, by id.
    fn leases(&self) -> Result<Vec<(u64, Lease)>, StateStoreError>;

    /// The keys attached to a lease, in order.
    fn lease_keys(&self, id: u64) -> Result<Vec<Bytes>, StateStoreError>;

    /// The holder of a lock.
    fn lock(&self, name: &[u8]) -> Result<Option<LockHolder>, StateStoreError>;

    /// The locks that are freed when a lease ends, in order.
    fn lease_locks(&self, id: u64) -> Result<Vec<Bytes>, StateStoreError>;

    /// The last applied entry; (0, 0) for an empty state. Changes with the state, atomically.
    fn applied(&self) -> LogPosition;

    /// The group's configuration as of the last applied entry; none if no entry has changed it yet.
    fn configuration(&self) -> Option<&Configuration>;

    /// The sharding information of the group.
    fn sharding(&self) -> &Sharding;

    /// Performs all changes atomically. They need not be durable, because the log is replayed after
    /// a crash.
    fn write(&mut self, changes: Changes) -> Result<(), StateStoreError>;
}

/// The changes that a batch of log entries makes to the state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// The last of these entries.
    pub applied: LogPosition,
    /// The configuration, if it changed.
    pub configuration: Option<Configuration>,
    /// The sharding information, if it changed.
    pub sharding: Option<Sharding>,
    /// Keys set (some) and removed (none).
    pub keys: BTreeMap<Bytes, Option<Versioned>>,
    /// Sessions changed (some) and expired (none).
    pub sessions: BTreeMap<u64, Option<Session>>,
    /// Leases granted (some) and ended (none).
    pub leases: BTreeMap<u64, Option<Lease>>,
    /// Locks taken (some) and freed (none).
    pub locks: BTreeMap<Bytes, Option<LockHolder>>,
    /// Whether each (lease, key) pair is attached from now on. Always consistent with `keys`.
    pub lease_keys: BTreeMap<(u64, Bytes), bool>,
    /// Whether each (lease, lock) pair is attached from now on. Always consistent with `locks`.
    pub lease_locks: BTreeMap<(u64, Bytes), bool>,
}

/// Some keys of a range.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// Keys and their values, in order.
    pub found: Vec<(Bytes, Versioned)>,
    /// Are there more keys in the range behind the last one?
    pub more: bool,
}

/// Fills a [`Page`] up to its limits.
#[derive(Debug)]
pub(super) struct PageFiller {
    page: Page,
    keys_left: usize,
    bytes_left: usize,
}

impl PageFiller {
    pub(super) fn new(limit: usize, bytes_max: usize) -> PageFiller {
        PageFiller { page: Page::default(), keys_left: limit, bytes_left: bytes_max }
    }

    /// Is there room for the next key? If not, the page is done.
    pub(super) fn check_room_for(&mut self, key: &[u8], value: &[u8]) -> bool {
        let bytes = key.len() + value.len();
        let first = self.page.found.is_empty();
        self.page.more = self.keys_left == 0 || (bytes > self.bytes_left && !first);
        !self.page.more
    }

    /// Adds a key that was admitted.
    pub(super) fn push(&mut self, key: Bytes, versioned: Versioned) {
        self.keys_left -= 1;
        self.bytes_left = self.bytes_left.saturating_sub(key.len() + versioned.value.len());
        self.page.found.push((key, versioned));
    }

    pub(super) fn finish(self) -> Page {
        self.page
    }
}

/// The stored data of a client's session.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Session {
    /// The last sequence number that was applied; 0 before the first.
    #[prost(uint64, tag = "1")]
    pub sequence: u64,
    /// The answer to that write.
    #[prost(message, optional, tag = "2")]
    pub outcome: Option<Outcome>,
    /// Revision of the last use. If there are too many sessions, the least recently used one is
    /// expired.
    #[prost(uint64, tag = "3")]
    pub last_used: u64,
    /// Revision of the session's last keep-alive; 0 if there was none.
    #[prost(uint64, tag = "4")]
    pub kept: u64,
}

/// A [`Session`] without its stored answer, which may be long.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct SessionHead {
    /// See [`Session::sequence`].
    #[prost(uint64, tag = "1")]
    pub sequence: u64,
    /// See [`Session::last_used`].
    #[prost(uint64, tag = "3")]
    pub last_used: u64,
    /// See [`Session::kept`].
    #[prost(uint64, tag = "4")]
    pub kept: u64,
}

/// The stored data of a lease, without the time that has passed, which the leader counts.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct Lease {
    /// Time to live in ticks of the leader that granted it. Valid only in leases of older versions,
    /// which have no other field.
    #[prost(uint64, tag = "1")]
    pub ttl_ticks: u64,
    /// Time to live in milliseconds.
    #[prost(uint64, tag = "2")]
    pub ttl_ms: u64,
}

/// The longest assumed tick. The length of a tick was not stored with old leases. A lease may last
/// too long, but must not end too early.
const TICK_MS_MAX: u64 = 1_000;

impl Lease {
    /// The guaranteed time to live (milliseconds).
    pub fn ttl_ms(&self) -> u64 {
        match self.ttl_ms {
            0 => self.ttl_ticks.saturating_mul(TICK_MS_MAX),
            millis => millis,
        }
    }
}

/// The state store failed.
#[derive(Debug, thiserror::Error)]
pub enum StateStoreError {
    /// The storage engine failed.
    #[error("{what}: {reason}")]
    Engine {
        /// The operation, as a verb phrase.
        what: &'static str,
        /// The storage engine's error message.
        reason: String,
    },
    /// The stored state is damaged.
    #[error("corrupt state: {0}")]
    Corrupt(String),
    /// A snapshot, or the directory of the state, cannot be used.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
}

impl StateStoreError {
    /// Whether files are damaged or missing. An I/O error is neither, because it may be transient.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            StateStoreError::Corrupt(_) | StateStoreError::Snapshot(SnapshotError::Corrupt(_))
        )
    }
}
