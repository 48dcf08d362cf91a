//! The journal on a disk in memory, for the simulated cluster.

use std::sync::Arc;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::SegmentLogStore;
use super::simulated_disk::{Loss, SimulatedDisk};
use super::store::{Options, Preparation};
use crate::log_store::LogStoreError;

/// Segments are small, so that a short run fills, compacts and reuses them.
pub(super) const SMALL: Options = Options { segment_bytes: 4096, preparation: Preparation::AtOnce };

/// The files of a [`SegmentLogStore`] in memory.
#[derive(Debug, Default)]
pub struct SimulatedLog(SimulatedDisk);

impl SimulatedLog {
    /// Opens the store, as a process does when it starts.
    pub fn open(&self) -> Result<SegmentLogStore, LogStoreError> {
        SegmentLogStore::open_with(Arc::new(self.0.clone()), SMALL)
    }

    /// Discards all data that was not synced.
    pub fn lose_power(&self) {
        self.0.lose_power(Loss::Everything, &mut ChaCha8Rng::seed_from_u64(0));
    }
}
