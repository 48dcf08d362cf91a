//! Backups, and new clusters made from a backup or from the directories of surviving nodes.
//!
//! ```text
//! snapshot of each group ──export──> records ──ctl──> file ──restore──┐
//!                                                                     ├─pages─> new_cluster
//! survivors' states + their logs ──replay──> states ──export──recover─┘
//! ```
//!
//! A backup has keys, leases and locks, and none of the storage engine's files. So reading it out
//! of a node verifies the node's copy, and a new cluster inherits no members, votes or sessions.
//!
//! Invariants:
//! - a file under its final name is complete and durable;
//! - a backup is read to its end before anything is made from it;
//! - all directories of a new cluster come from one run, so its replicas cannot differ;
//! - the directory of an existing node is only read.

mod contents;
mod error;
mod export;
#[cfg(feature = "rocksdb")]
mod new_cluster;
#[cfg(feature = "rocksdb")]
mod reader;
mod record;
#[cfg(feature = "rocksdb")]
mod recover;
#[cfg(feature = "rocksdb")]
mod restore;
#[cfg(feature = "rocksdb")]
mod stopped_node;
#[cfg(feature = "rocksdb")]
mod target;
#[cfg(feature = "rocksdb")]
mod verify;
mod writer;

pub use contents::Summary;
pub use error::BackupError;
pub(crate) use export::SnapshotExport;
#[cfg(feature = "rocksdb")]
pub use new_cluster::{Made, Plan};
pub use record::{GroupStart, Header, Kind, Record};
#[cfg(feature = "rocksdb")]
pub use recover::{Gaps, recover};
#[cfg(feature = "rocksdb")]
pub use restore::restore;
#[cfg(feature = "rocksdb")]
pub use verify::{verify_directory, verify_file};
pub use writer::BackupWriter;

#[cfg(all(test, feature = "rocksdb"))]
mod tests;
