//! Watches: all changes to a range of keys, in order, starting at a revision.
//!
//! ```text
//! apply thread ──WatchFeed──> ring of the last changes <──reads at its own pace── Watch (many)
//!                                      │
//!                                    notification: entries were applied
//! ```
//!
//! A watch has no queue. It stores the next revision to read, and reads from there in the ring. So
//! the apply thread never waits for a watch, and a slow watch costs no memory. If the ring no
//! longer has that revision, the watch ends with [`WatchError::Compacted`].
//!
//! When a group gives some of its keys to another one, no single ring has all their further
//! changes. The watches of the group report all changes up to then, and end with
//! [`WatchError::Scattered`].
//!
//! Invariants:
//! - a watch reports every change of its range exactly once, in the order of revisions;
//! - a batch contains whole revisions: a watch is resumed after the revision of its last batch;
//! - the ring contains whole revisions too, without gaps up to the last applied one, within its
//!   limits. It starts after the entry that was applied last when the process started or a snapshot
//!   was installed.

mod hub;
mod ring;

pub use hub::{Watch, WatchError, WatchFeed, WatchHub};
pub use ring::{WatchBatch, WatchLimits};

#[cfg(test)]
mod tests;
