//! What a disk holds after its power has failed: an undo log of all changes that were not synced.
//!
//! ```text
//! write, create, rename ──> Tree ──> the files themselves, at once
//!                             └────> UndoLog <── a sync drops what became durable
//! power loss ── reverts what is left, or a part that the model allows ──> LossReport
//! ```
//!
//! Two platforms use it: the file system (FUSE) of real runs, and the tracer of simulations,
//! which sees the same operations as system calls.
//!
//! Invariant: synced data survives every power loss. The undo log is limited; changes beyond the
//! limit become durable. Not modelled: permissions and times.

mod conditions;
mod dropped;
mod inode;
mod model;
mod names;
mod power;
mod removed;
mod report;
mod tear;
mod tree;
mod undo;

#[cfg(test)]
mod tests;

pub use conditions::{DiskConditions, DiskCounters, Syncs};
pub use dropped::advised_pages;
pub use inode::{Inode, find_descriptors_in};
pub use model::{DiskModel, NameRule, PAGE, SECTOR};
pub use power::{PROBE, PowerLoss, ROOM, Unsynced};
pub use report::{ByteRanges, FileLoss, LossReport};
pub use tree::{ROOT, Tree};
pub use undo::Moment;
