//! Disks that can fail: a user-space file system (FUSE) for each node.
//!
//! ```text
//! node ── write, fsync, rename ──> kernel ── FUSE ──> FileSystem ──> Tree ──> backing directory
//!                                                        │         (crate `disk`) └──> undo log
//! nemesis ── conditions, power loss ─────────────────────┘
//! ```
//!
//! Every write goes through to the backing directory at once, and an undo log remembers how to
//! revert the changes that were not synced. A power loss kills the node, detaches the file system,
//! reverts the log, and mounts a fresh file system, so that no cache survives.
//!
//! Invariants: synced data survives every power loss. After a power loss the node reads exactly the
//! content of the backing directory. No request waits for ever, because an unmount drops all open
//! requests. The undo log is limited; changes beyond the limit become durable.
//!
//! Requires a mount namespace of the harness and /dev/fuse. Not modelled: permissions and times.
//! The kernel passes on neither sync(2), syncfs(2) nor fadvise(2); they come from the watcher of the nodes'
//! processes.

mod bit_rot;
mod damage;
mod data_loss;
mod device;
mod disks;
mod file_system;
mod fuse_device;
mod mount;
mod node_disk;
mod probe;
mod requests;
mod state;
mod usage;

pub use bit_rot::BitRot;
pub use damage::{Damage, DamageKind};
pub use data_loss::{Baseline, DataLoss, LossKind};
pub use device::Device;
pub use disk::{
    DiskConditions, DiskCounters, DiskModel, LossReport, NameRule, PowerLoss, Syncs, Unsynced,
};
pub use disks::Disks;
pub use node_disk::Disk;
pub use probe::SyncProbe;
pub use usage::Usage;

pub(crate) use mount::try_fuse;
