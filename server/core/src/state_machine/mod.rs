//! The deterministic state machine: keys, sessions, leases and locks, and the commands that change
//! them.
//!
//! [`StateMachine`] is the logic, and a [`StateStore`] holds the state (`rocksdb`, `memory`). The
//! state depends only on the applied part of the log.
//!
//! ```text
//! entries ──> machine ──> shards: served here? ──> sessions ──> keys, txn, leases, locks
//!                           └──> keys come and go                        │
//!                  store <──Changes── overlay <──────────────────────────┘
//!                                        └──> outcomes, lease changes, events
//! ```
//!
//! Invariants:
//! - several entries are written to the store at once, and neither the state nor the outcomes
//!   depend on how the entries are grouped;
//! - data in memory (the table of sessions, the sizes of leases) can be rebuilt from the store alone;
//! - a command takes effect completely or not at all, and all its changes have one revision: its
//!   log index, plus a constant offset in a group that got keys of other groups;
//! - a key is served by one group at a time. A group neither writes nor reads keys that it does not
//!   own;
//! - the memory for a batch is bounded, although a short entry can name much data. A command on one
//!   key touches one value, and the steps of a migration only what their entries contain. `txn`,
//!   `leases`, `lease_sizes` and `answers` have the limits of the other commands, and a batch ends
//!   when its entries together have touched enough ([`StateMachine::limit_batches`]).
//!
//! RocksDB and memory differ only in where the bytes are kept. So the simulated store and the
//! production store cannot differ in sessions, leases or transactions.
//!
//! The state has no write-ahead log of its own. After a crash RocksDB holds the state at an earlier
//! log position, and the Raft log is replayed from there.

mod answers;
mod census;
mod keys;
mod lease_sizes;
mod leases;
mod locks;
mod machine;
mod memory;
mod overlay;
mod query;
#[cfg(feature = "rocksdb")]
mod rocksdb;
mod rocksdb_config;
#[cfg(feature = "rocksdb")]
mod rocksdb_records;
#[cfg(feature = "rocksdb")]
mod rocksdb_stores;
mod scrub;
mod sessions;
mod shards;
mod size;
mod snapshots;
mod store;
mod stores;
mod txn;

pub use lease_sizes::LEASE_BYTES_MAX;
pub use machine::{AnyStateMachine, Applied, StateMachine, StateMachineConfig, StateMachineError};
pub use memory::MemoryStateStore;
pub use query::{ChangeEvent, KeyRange, LeaseChange, LeaseStatus, Query, QueryReply};
#[cfg(feature = "rocksdb")]
pub use rocksdb::RocksdbStateStore;
#[cfg(feature = "rocksdb")]
pub use rocksdb::{DamagedState, RecordRange, StateOwner};
pub use rocksdb_config::RocksdbConfig;
#[cfg(feature = "rocksdb")]
pub use rocksdb_stores::RocksdbStateStores;
pub use scrub::{ScrubProgress, ScrubStep, ScrubWork};
pub use size::{Compacted, CompactionWork, StateSize};
pub use snapshots::{SnapshotStore, SnapshotWork};
pub use store::{Changes, Lease, Page, Session, SessionHead, StateStore, StateStoreError};
pub use stores::{MemoryStateStores, StateStores, WithSnapshotRetention};
pub use txn::txn_read_bytes;

#[cfg(test)]
mod machine_tests;
#[cfg(test)]
mod snapshot_tests;
#[cfg(test)]
mod store_tests;
