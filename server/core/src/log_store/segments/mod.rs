//! A durable log store: one journal for all groups of a node, in reusable files of a fixed size.
//!
//! ```text
//! log/00000001-5ad03c11.segment   ┌──────┬─────────┬─────────┬───┐
//!   number 7, sequences 40..=52   │ head │ changes │ changes │...│    one record a write()
//!                                 └──────┴─────────┴─────────┴───┘
//! log/00000003-90e7f2aa.segment   ┌──────┬───────┬─────────┬ ─ ─ ─ ─ ─
//!   number 9, the newest          │ head │ moved │ changes │  stale bytes of number 5
//!                                 └──────┴───────┴─────────┴ ─ ─ ─ ─ ─
//! log/00000002-0c44be91.segment   no head: a spare, written once with zeros
//! log/00000003-90e7f2aa.segment.9.16777216.newest    empty: the marker of the newest segment
//! ```
//!
//! To sync bytes that overwrite written ones costs a half to a fifth of syncing a file that grows,
//! or whose blocks were reserved but never written, because only the data has to reach the disk. So
//! files are filled with zeros before their first use, outside of the write path, and reused when
//! no entry in them is live. A [`store::SegmentLogStore::write`] is one record and at most one
//! `fdatasync`, unless it begins a segment or changes a term or a vote.
//!
//! Safety (`record.rs`, `recovery.rs`):
//! - a record is valid if its checksum, its segment's number and its sequence number are right. A
//!   segment number is never used twice, so stale bytes are never valid, whether they are from an
//!   earlier use of the file or behind the point at which an earlier crash cut the journal;
//! - each entry has a checksum of its own (`label.rs`). Every read compares it (`reader.rs`), and a
//!   damaged record loses only the entries that the damage hits;
//! - every record contains the last sequence number that was durable when it was written. At the
//!   start, an invalid record ends the journal, as after a torn write, unless another record proves
//!   that more was durable: then synced data is missing, which is damage;
//! - each sync includes a trailer that names the last record (`trailer.rs`), and votes have a second
//!   copy outside of the directory (`promises.rs`). So the loss of the last records is noticed too;
//! - after damage a node with peers starts from the intact part, and its groups are marked for
//!   repair (`salvage.rs`). The damaged files are set aside, and their intact entries are read again
//!   (`fragments.rs`). Any other store refuses to open, naming the file and the byte;
//! - a segment is synced before the next one begins, and the head of the next one lists all live
//!   segments with their ends. A head also repeats each group's first configuration, hard state,
//!   base and last index, so that older segments are needed only for their entries;
//! - once the head of a segment is durable, a marker names the segment and the size of its file
//!   (`marker.rs`). A file that is gone or shorter is damage;
//! - the entries between base and last index are complete, or there is damage;
//! - a process that starts does not trust data that may be in the page cache only, because a failed
//!   sync leaves such data behind: it writes and syncs the data again, and continues in a new
//!   segment;
//! - after a failed write or sync the store accepts no more writes.
//!
//! The disk usage is limited by the live data. If more than [`store::SPARSE_SEGMENTS_MAX`] finished
//! segments are live, each new segment begins with the live entries of up to two segments that are
//! live to an eighth or less (`compaction.rs`). So a group that writes little and keeps its entries
//! long does not occupy files that other groups have filled. In the long run the log takes at most
//! `8 x live bytes + (4 + 1 + 2) x segment size`: sparse segments, the newest one, and spares.
//!
//! Not included on purpose: compression, because clients can compress values.

mod compaction;
mod files;
mod fragments;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod groups;
#[cfg(feature = "rocksdb")]
mod inspect;
mod item;
mod label;
mod lost_end;
mod marker;
mod promises;
mod reader;
mod record;
mod recovery;
mod replay;
mod salvage;
mod scrub;
mod simulated_disk;
mod simulated_log;
mod spares;
mod store;
mod trailer;

#[cfg(feature = "rocksdb")]
pub use inspect::{InspectedLog, LogPart};
pub use simulated_log::{EntryRecord, LogDamage, SimulatedLog};
pub use store::SegmentLogStore;
#[cfg(test)]
pub(super) use store::{Options, Preparation};
#[cfg(test)]
pub(super) use tests::open_directory;

#[cfg(test)]
mod tests;
