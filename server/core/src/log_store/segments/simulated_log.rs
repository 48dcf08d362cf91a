//! The journal on a disk in memory, for the simulated cluster.

use std::ops::Range;
use std::sync::Arc;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::SegmentLogStore;
use super::files::{FileSystem, Slot};
use super::marker::Marker;
use super::simulated_disk::{Faults, Loss, SimulatedDisk};
use super::store::{Options, Preparation};
use super::{promises, record, recovery};
use crate::log_store::{LogBatch, LogStore, LogStoreError, OnDamage};
use crate::types::{GroupId, LogIndex};

/// Segments are small, so that a short run fills, compacts and reuses them.
pub(super) const SMALL: Options = Options { segment_bytes: 4096, preparation: Preparation::AtOnce };

/// The files of a [`SegmentLogStore`] in memory.
#[derive(Debug, Default)]
pub struct SimulatedLog {
    pub(super) journal: SimulatedDisk,
    /// The directory of the `promises` file.
    pub(super) outside: SimulatedDisk,
}

/// Damage to the files of a log that is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogDamage {
    /// A bit of the last record flips.
    FlipLast,
    /// Some of the last records become zeros.
    ZeroLast,
    /// A bit of any file of the journal flips.
    FlipAny,
    /// A file of the journal is cut.
    Cut,
    /// A file of the journal is gone.
    RemoveFile,
    /// The directory of the journal is gone.
    RemoveDirectory,
    /// The `promises` file is deleted.
    RemovePromises,
}

impl LogDamage {
    /// All kinds.
    pub const ALL: &[LogDamage] = &[
        LogDamage::FlipLast,
        LogDamage::ZeroLast,
        LogDamage::FlipAny,
        LogDamage::Cut,
        LogDamage::RemoveFile,
        LogDamage::RemoveDirectory,
        LogDamage::RemovePromises,
    ];
}

/// The record that contains a given entry.
#[derive(Debug, Clone)]
pub struct EntryRecord {
    /// The indices of all of the group's entries in the record.
    pub entries: Vec<LogIndex>,
    file: String,
    offset: usize,
}

impl SimulatedLog {
    /// Finds the record of an entry, in an intact log that is closed.
    pub fn record_of(&self, group: GroupId, index: LogIndex) -> Option<EntryRecord> {
        let journal = recovery::recover(&self.journal).ok()?;
        let log = journal.groups.get(&group)?;
        let indices = log.base.index.0 + 1..=log.last_index();
        let location = indices.contains(&index.0).then(|| log.location(index.0))?;
        let slot = &journal.segments.get(location.segment).slot;
        let offset = location.piece.offset as usize;
        let bytes = self.journal.bytes(&slot.name);
        let mut records = record::intact_records(&bytes, slot.seed);
        let payload = records.find(|record| record.payload.contains(&offset))?.payload;
        let entries = indices.filter(|other| {
            let other = log.location(*other);
            other.segment == location.segment && payload.contains(&(other.piece.offset as usize))
        });
        Some(EntryRecord {
            entries: entries.map(LogIndex).collect(),
            file: slot.name.clone(),
            offset,
        })
    }

    /// Flips a bit of a record.
    pub fn flip_bit(&self, record: &EntryRecord) {
        self.journal.damage(&record.file, |bytes| bytes[record.offset] ^= 1);
    }

    /// Deletes the files that were set aside, as a node does after its repair.
    pub fn discard_set_aside(&self) {
        self.journal.discard_aside();
    }

    /// Opens the store, as the process of a node with peers does when it starts.
    pub fn open(&self) -> Result<SegmentLogStore, LogStoreError> {
        self.open_with_policy(OnDamage::Repair)
    }

    pub(super) fn open_with_policy(
        &self,
        on_damage: OnDamage,
    ) -> Result<SegmentLogStore, LogStoreError> {
        let journal = Arc::new(self.journal.clone());
        SegmentLogStore::open_guarded(journal, &self.outside, SMALL, on_damage, false)
    }

    /// Discards all data that was not synced.
    pub fn lose_power(&self) {
        for disk in [&self.journal, &self.outside] {
            disk.lose_power(Loss::Everything, &mut ChaCha8Rng::seed_from_u64(0));
        }
    }

    /// Loses power while the open store syncs this batch, when only the trailer is on the disk. If
    /// the write prepares a spare file, that is interrupted instead and the batch is kept.
    pub fn tear_write(&self, mut store: SegmentLogStore, batch: LogBatch) {
        self.journal.set_faults(Faults { sync_error: true, ..Faults::default() });
        // The error stands for the power loss.
        let _ = store.write(&[batch], true);
        drop(store);
        self.journal.lose_power(Loss::AllButLastSector, &mut ChaCha8Rng::seed_from_u64(0));
    }

    /// Damages the files of a store that was opened before.
    pub fn damage(&self, damage: LogDamage, rng: &mut ChaCha8Rng) -> Result<(), LogStoreError> {
        let (newest, records) = self.last_records()?;
        let last = records[records.len() - 1].clone();
        let any = self.journal.segment_names().choose(rng).cloned().unwrap_or_default();
        let anywhere = rng.random_range(0..SMALL.segment_bytes);
        let remove = |disk: &SimulatedDisk, name: &str| {
            disk.remove(name).and_then(|()| disk.sync_directory()).expect("the file is in memory");
        };
        match damage {
            LogDamage::FlipLast => {
                self.journal.damage(&newest, |bytes| bytes[rng.random_range(last)] ^= 1);
            }
            LogDamage::ZeroLast => {
                let first = &records[records.len().saturating_sub(rng.random_range(1..=4))];
                self.journal.damage(&newest, |bytes| bytes[first.start..last.end].fill(0));
            }
            LogDamage::FlipAny => self.journal.damage(&any, |bytes| bytes[anywhere] ^= 1),
            LogDamage::Cut => self.journal.damage(&any, |bytes| bytes.truncate(anywhere)),
            LogDamage::RemoveFile => remove(&self.journal, &any),
            LogDamage::RemoveDirectory => {
                let names =
                    self.journal.segment_names().into_iter().chain(self.journal.marker_names());
                names.for_each(|name| remove(&self.journal, &name));
                self.discard_set_aside();
            }
            LogDamage::RemovePromises => remove(&self.outside, promises::FILE),
        }
        Ok(())
    }

    /// The file of the newest segment, and the places of its records.
    fn last_records(&self) -> Result<(String, Vec<Range<usize>>), LogStoreError> {
        let markers =
            self.journal.marker_names().into_iter().filter_map(|name| Marker::parse(&name));
        let marker = markers.max_by_key(|marker| marker.number).expect("the store was opened");
        let seed = Slot::open(&self.journal, &marker.file)?.map_or(0, |slot| slot.seed);
        let bytes = self.journal.bytes(&marker.file);
        let mut places = Vec::new();
        let mut start = 0;
        while let Some(found) = record::decode(&bytes, start, seed)
            && found.header.number == marker.number
            && found.header.kind != record::Kind::End
        {
            places.push(start..found.payload.end);
            start = found.end;
        }
        Ok((marker.file, places))
    }
}
