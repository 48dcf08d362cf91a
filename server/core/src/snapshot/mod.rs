//! Snapshots: copies of a group's state at one log position, which are taken, kept, sent and
//! installed.
//!
//! ```text
//! state store ──take──> SnapshotSource ──read──> transport ──────┐
//!                       (kept, immutable)                        │ chunks
//! state store <─install── ReceivedSnapshot <──finish── SnapshotSink <──write── transport
//!                         (verified, durable)          (staged, can be resumed)
//! ```
//!
//! There are two kinds. A [`MemorySnapshot`] is one file, the image of a state in memory. The
//! snapshots of a [`GroupDirectory`] are the files of a storage engine on disk. The directory does
//! not depend on the engine, which only provides functions to make a checkpoint and to open one.
//!
//! Invariants:
//! - a source never changes, and stays readable while there is a reference to it, even if newer
//!   ones have replaced it;
//! - taking a snapshot waits for the checkpoint only. Files are read and checksums computed when
//!   the description is first requested, on the thread that requests it;
//! - a snapshot reaches Raft only after the size and the checksum of every file were verified, and
//!   both sides have found the announced position and their own cluster in the files;
//! - a snapshot that is found damaged is not sent again. It is removed when a new one has passed the
//!   check; if that fails too, the state is damaged;
//! - an installation replaces the whole state, so that deleted keys stay deleted;
//! - a crash or a power loss at any point leaves the old state or the new one.
//!
//! The replica decides when a snapshot is taken, how much of the log is compacted behind it, and
//! which follower needs one.

mod error;
mod file_snapshot;
mod files;
#[cfg(test)]
mod fuse;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod group_directory;
mod memory;
mod meta;
mod retained;
mod sealed;
mod source;
mod staging;

pub use error::SnapshotError;
#[cfg(feature = "rocksdb")]
pub(crate) use files::{CheckedSide, SnapshotToCheck};
#[cfg(feature = "rocksdb")]
pub(crate) use group_directory::FileUse;
pub use group_directory::{DirectoryOptions, GroupDirectory, OldState, SnapshotTaker};
pub use memory::{MemorySnapshot, MemoryStaging};
pub use meta::{FilePosition, SnapshotFile, SnapshotLimits, SnapshotMeta};
pub(crate) use retained::Retained;
pub use source::{ReceivedSnapshot, SnapshotSink, SnapshotSource, SnapshotStaging};

#[cfg(test)]
mod crash_tests;
#[cfg(test)]
mod tests;
