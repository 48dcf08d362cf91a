//! Conditions of a disk, such as errors and slow fsyncs, and counters of their effects.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Conditions of a disk. Rates are between 0 (never) and 1 (always).
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct DiskConditions {
    /// Whether the disk is full: files and directories cannot grow (ENOSPC), but existing bytes can
    /// be overwritten.
    pub full: bool,
    /// Rate of writes that fail with EIO.
    pub write_errors: f64,
    /// Rate of fsyncs that fail with EIO; they drop the data that they should have written.
    pub sync_errors: f64,
    /// The behaviour of the fsyncs that do not fail.
    pub syncs: Syncs,
}

/// Behaviour of fsyncs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Syncs {
    /// They take their usual time.
    Prompt,
    /// Each takes a random time within these limits.
    Slow(Duration, Duration),
    /// They hang until the conditions change.
    Stuck,
    /// They succeed at once, but make nothing durable: a disk that lies.
    Ignored,
}

impl DiskConditions {
    /// A healthy disk.
    pub const NONE: DiskConditions =
        DiskConditions { full: false, write_errors: 0.0, sync_errors: 0.0, syncs: Syncs::Prompt };
}

/// Counters of a disk since it was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct DiskCounters {
    /// All writes.
    pub writes: u64,
    /// All fsyncs.
    pub syncs: u64,
    /// Operations that failed because the disk was full.
    pub refused_full: u64,
    /// Writes that failed with EIO.
    pub failed_writes: u64,
    /// Fsyncs that failed with EIO.
    pub failed_syncs: u64,
    /// Fsyncs that were slow or stuck.
    pub late_syncs: u64,
    /// Fsyncs that were ignored.
    pub ignored_syncs: u64,
    /// Changes that became durable without an fsync, because the undo log was full.
    pub written_back: u64,
    /// Power losses.
    pub power_losses: u64,
}

impl DiskCounters {
    /// The difference to `earlier`.
    pub fn since(self, earlier: DiskCounters) -> DiskCounters {
        DiskCounters {
            writes: self.writes - earlier.writes,
            syncs: self.syncs - earlier.syncs,
            refused_full: self.refused_full - earlier.refused_full,
            failed_writes: self.failed_writes - earlier.failed_writes,
            failed_syncs: self.failed_syncs - earlier.failed_syncs,
            late_syncs: self.late_syncs - earlier.late_syncs,
            ignored_syncs: self.ignored_syncs - earlier.ignored_syncs,
            written_back: self.written_back - earlier.written_back,
            power_losses: self.power_losses - earlier.power_losses,
        }
    }
}
