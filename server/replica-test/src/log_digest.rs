//! A log as the invariants see it: for each entry its term, and a hash of all entries up to it.

use std::hash::Hasher;

use raft::eraftpb::Entry;

use super::trace::StableHasher;

/// The digest of an entry. Two logs with equal `prefix` at an index are equal up to that index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryDigest {
    pub(super) term: u64,
    pub(super) prefix: u64,
}

/// Digests of the entries of a log, including compacted ones. A log that was reset to a snapshot
/// begins after it.
#[derive(Debug, Clone, Default)]
pub(super) struct LogDigest {
    base: u64,
    /// Digest of the last entry in the snapshot, from the log of the node that took it.
    base_digest: Option<EntryDigest>,
    entries: Vec<EntryDigest>,
}

impl LogDigest {
    /// The last index.
    pub(super) fn len(&self) -> u64 {
        self.base + self.entries.len() as u64
    }

    /// The digest at `index` (from 1). None if the log has no such entry, or began after it.
    pub(super) fn get(&self, index: u64) -> Option<EntryDigest> {
        match index.checked_sub(self.base)? {
            0 => self.base_digest,
            offset => self.entries.get(offset as usize - 1).copied(),
        }
    }

    /// Whether a snapshot covers this entry.
    pub(super) fn covers(&self, index: u64) -> bool {
        index <= self.base
    }

    /// Starts again after a snapshot.
    pub(super) fn reset(&mut self, index: u64, digest: EntryDigest) {
        *self = LogDigest { base: index, base_digest: Some(digest), entries: Vec::new() };
    }

    /// Replaces all entries from the first entry's index on. Returns the number of dropped entries.
    pub(super) fn append(&mut self, entries: &[Entry]) -> usize {
        let Some(first) = entries.first() else { return 0 };
        let keep = (first.index - 1 - self.base) as usize;
        let dropped = self.entries.len().saturating_sub(keep);
        self.entries.truncate(keep);
        for entry in entries {
            let before = self.entries.last().copied().or(self.base_digest);
            let mut hasher = StableHasher::default();
            hasher.write_u64(before.map_or(0, |digest| digest.prefix));
            hasher.write_u64(entry.term);
            hasher.write(&entry.data);
            self.entries.push(EntryDigest { term: entry.term, prefix: hasher.finish() });
        }
        dropped
    }
}
