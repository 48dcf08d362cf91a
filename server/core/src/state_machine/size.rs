//! The size of a state, and the result of an attempt to reduce it.

use std::iter::Sum;

use bytes::Bytes;

/// The size of a state as it is stored. Deleted and overwritten data counts until it is compacted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StateSize {
    /// The size of its files.
    pub file_bytes: u64,
    /// The size of the changes in memory, which will become files.
    pub memory_bytes: u64,
    /// The size of all changes since the state was opened.
    pub written_bytes: u64,
    /// The number of keys deleted since the state was opened.
    pub deleted_keys: u64,
    /// An estimate of the number of its keys.
    pub keys: u64,
}

impl StateSize {
    /// The size in files and in memory.
    pub fn bytes(self) -> u64 {
        self.file_bytes + self.memory_bytes
    }

    /// An estimate of the space taken by the keys that were deleted since `deleted_keys` was `before`.
    pub fn deleted_bytes(self, before: u64) -> u64 {
        let deleted = self.deleted_keys.saturating_sub(before);
        self.bytes() / self.keys.saturating_add(deleted).max(1) * deleted
    }
}

impl Sum for StateSize {
    fn sum<I: Iterator<Item = StateSize>>(sizes: I) -> StateSize {
        sizes.fold(StateSize::default(), |total, size| StateSize {
            file_bytes: total.file_bytes + size.file_bytes,
            memory_bytes: total.memory_bytes + size.memory_bytes,
            written_bytes: total.written_bytes + size.written_bytes,
            deleted_keys: total.deleted_keys + size.deleted_keys,
            keys: total.keys + size.keys,
        })
    }
}

/// The slow part of a compaction.
pub type CompactionWork = Box<dyn FnOnce() -> Compacted + Send>;

/// The part of a state that was compacted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Compacted {
    /// Everything up to the end.
    All,
    /// Everything up to this place, at which the next compaction can go on.
    Until(Bytes),
    /// The changes in memory became a file, but the disk has no space for a compaction.
    OnlyFlushed,
    /// The changes in memory could not be written.
    Nothing,
}
