//! Keeps a node within its disk and its quota.
//!
//! ```text
//! disk ──free bytes──┐                     ┌──> report, on heartbeat responses ──> the leaders
//!                    ├──> room of the node ┼──> ledger: may this leader propose a write?
//! states ──sizes─────┘                     └──> reclaim: compact the states, cut the log
//! ```
//!
//! The room of a node is the size of the writes that it can still take (`room`). A follower cannot
//! refuse entries, so a leader refuses writes that add data while any voter of its group has no
//! room (`ledger`). This is decided before a command is proposed, so it has no part in the
//! replicated state, and needs no alarm that an operator would have to clear. The driver connects
//! these parts (`driver/space_keeper.rs`, `driver/reclaimer.rs`).
//!
//! Invariants:
//! - a refused write had no effect;
//! - reads, deletes, sessions, renewals and administration are never refused for lack of room;
//! - a node that sends no reports, because it is down or of an earlier version, counts as having
//!   room;
//! - a node whose reserve another program has taken counts as failed, and holds no writes back
//!   while the other voters are a majority;
//! - this only prevents a full disk. A write that fails nevertheless still ends the process.

mod addition;
mod disk;
mod ledger;
mod report;
mod room;
mod staging;

use std::sync::Arc;

use crate::config::{ConfigError, ServerConfig, Storage};
pub(crate) use addition::{AdditionSpace, Shortage};
pub(crate) use disk::Disk;
pub(crate) use ledger::{SpaceLedger, adds_data};
pub(crate) use report::Report;
pub(crate) use room::{Room, SpaceLimit, disk_room, quota_room};
pub(crate) use staging::SpaceCheckedStaging;

/// The smallest quota. Even an empty state has a size.
const QUOTA_BYTES_MIN: u64 = 1 << 20;

/// The limits on a node's use of its disk. [`crate::Settings::space_limits`] has the configured
/// ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpaceLimits {
    /// Size of the states of all groups on the node, from which writes are refused; 0: no quota.
    pub quota_bytes: u64,
    /// Free space that is kept for the log, besides that for flushes and compactions; 0: writes are
    /// not refused for lack of free space.
    pub disk_reserve_bytes: u64,
}

impl SpaceLimits {
    /// No quota, and a reserve of two files of the log: the next one, and one for a restart.
    pub const STANDARD: SpaceLimits = SpaceLimits { quota_bytes: 0, disk_reserve_bytes: 32 << 20 };

    /// Refuses limits that cannot work.
    pub fn check(self, config: &ServerConfig) -> Result<(), ConfigError> {
        let rule = match self.quota_bytes {
            0 => return Ok(()),
            _ if config.storage == Storage::Memory => "0 with storage in memory",
            1..QUOTA_BYTES_MIN => "0, or at least 1048576",
            _ => return Ok(()),
        };
        Err(ConfigError::Number { key: "limits.quota-bytes", rule })
    }
}

/// The parts that a node needs to keep within its limits.
#[derive(Debug, Clone)]
pub struct SpaceConfig {
    pub(crate) limits: SpaceLimits,
    pub(crate) disk: Disk,
    /// Number of snapshots that a group retains while there is enough space.
    pub(crate) snapshots_retained: usize,
    pub addition: Arc<AdditionSpace>,
}
