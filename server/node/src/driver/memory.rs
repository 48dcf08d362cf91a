//! The limits on the memory that all groups of a node share.

use server_core::watch::WatchLimits;

/// The memory for the logs and the watches of a node. A simulation uses small limits, so that it reaches them.
#[derive(Debug, Clone, Copy)]
pub struct Memory {
    /// Maximum size of the entries in memory. New entries stay there until they are applied, and have limits of their
    /// own.
    pub log_bytes: u64,
    /// Limits of the changes that watches can read.
    pub watch: WatchLimits,
}

impl Memory {
    /// The limits of a server.
    pub const STANDARD: Memory = Memory {
        log_bytes: 128 << 20,
        watch: WatchLimits {
            ring_events_max: 65_536,
            ring_bytes_max: 32 << 20,
            batch_events_max: 1_024,
            batch_bytes_max: 1 << 20,
        },
    };

    /// The limits for the watches of each of this many groups, which share the bytes equally.
    pub(super) fn watch_limits(self, groups: usize) -> WatchLimits {
        WatchLimits { ring_bytes_max: self.watch.ring_bytes_max / groups.max(1), ..self.watch }
    }
}
