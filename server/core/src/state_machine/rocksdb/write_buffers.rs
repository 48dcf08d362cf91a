//! The memory for writes, which the states of a node share equally.
//!
//! RocksDB's own manager of write buffers flushes the state that is being written, whichever has
//! the memory. A busy group beside idle ones would then write a file for every batch.

use std::sync::Arc;

use super::{RECENT_KEYS_SHARE, RocksdbStateStore};

/// Total write buffer memory of all states, as a multiple of the configured buffer size.
const BUFFERS: usize = 2;
/// Number of blocks in which RocksDB allocates a write buffer.
const BLOCKS: usize = 8;
const BLOCK_BYTES_MAX: usize = 1 << 20;
/// The size of the first level of files, in buffers. Each compaction of new files rewrites it.
const LEVEL_BUFFERS: usize = 8;

/// The states that share their memory. Each holds a clone while it is open, and their owner one more.
#[derive(Debug, Clone, Default)]
pub(in crate::state_machine) struct MemorySharers(Arc<()>);

/// The write buffer of one state.
#[derive(Debug)]
pub(super) struct WriteBuffer {
    sharers: MemorySharers,
    configured_bytes: usize,
    bytes: usize,
}

impl WriteBuffer {
    /// A buffer that is not shared.
    pub(super) fn new(bytes: usize) -> WriteBuffer {
        WriteBuffer { sharers: MemorySharers::default(), configured_bytes: bytes, bytes }
    }

    /// The size that this buffer should have. It changes in steps, because each change writes a file.
    fn share_bytes(&self) -> usize {
        let states = Arc::strong_count(&self.sharers.0) - 1;
        self.configured_bytes / (states.next_power_of_two() / BUFFERS).max(1)
    }
}

impl RocksdbStateStore {
    /// From now on this state shares its memory for writes with the others of `sharers`.
    pub(in crate::state_machine) fn share_memory(&mut self, sharers: &MemorySharers) {
        self.write_buffer.sharers = sharers.clone();
    }

    /// Fits the write buffer and the cache of recent keys to the number of open states.
    pub(super) fn fit_memory(&mut self) {
        let bytes = self.write_buffer.share_bytes();
        if bytes == self.write_buffer.bytes {
            return;
        }
        self.write_buffer.bytes = bytes;
        self.recent_keys = super::RecentKeys::new(bytes / RECENT_KEYS_SHARE);
        let block_bytes = (bytes / BLOCKS).min(BLOCK_BYTES_MAX);
        let level_bytes = bytes * LEVEL_BUFFERS;
        // A received snapshot is opened with these.
        self.options.set_write_buffer_size(bytes);
        self.options.set_arena_block_size(block_bytes);
        self.options.set_max_bytes_for_level_base(level_bytes as u64);
        let changed = self.db.set_options(&[
            ("write_buffer_size", &bytes.to_string()),
            ("arena_block_size", &block_bytes.to_string()),
            ("max_bytes_for_level_base", &level_bytes.to_string()),
        ]);
        if let Err(error) = changed {
            tracing::warn!("resize the write buffer: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use bytes::Bytes;

    use crate::command::Versioned;
    use crate::state_machine::RocksdbConfig;
    use crate::state_machine::{
        Changes, RocksdbStateStores, SnapshotStore, StateStore, StateStores,
    };
    use crate::types::GroupId;

    const BUFFER_BYTES: usize = 2 << 20;
    const VALUE_BYTES: usize = 1 << 10;
    /// Half of a buffer, for each of 16 groups.
    const KEYS: usize = 1_000;

    fn key(number: usize) -> Bytes {
        number.to_string().into()
    }

    #[test]
    fn many_states_have_the_memory_of_two() {
        let directory = tempfile::tempdir().unwrap();
        let config = RocksdbConfig { write_buffer_bytes: BUFFER_BYTES, ..RocksdbConfig::STANDARD };
        let mut stores = RocksdbStateStores::new(directory.path().to_owned(), config);
        let mut states: Vec<_> =
            (0..16).map(|group| stores.open(GroupId(group)).unwrap()).collect();
        let held = Versioned { value: vec![7; VALUE_BYTES].into(), ..Versioned::default() };
        for state in &mut states {
            for number in 0..KEYS {
                let keys = [(key(number), Some(held.clone()))].into_iter().collect();
                state.write(Changes { keys, ..Changes::default() }).unwrap();
            }
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        let buffered = || states.iter().map(|state| state.size().memory_bytes).sum::<u64>();
        while buffered() > 2 * BUFFER_BYTES as u64 {
            assert!(Instant::now() < deadline, "{} bytes are buffered", buffered());
            std::thread::yield_now();
        }
        let is_cached =
            |state: usize, number| states[state].recent_keys.get(&key(number)).is_some();
        let cached = (0..16 * KEYS).filter(|index| is_cached(index / KEYS, index % KEYS)).count();
        assert!(cached * VALUE_BYTES <= BUFFER_BYTES / 2, "{cached} keys are cached");
        assert!(states.iter().all(|state| state.get(&key(0)).unwrap().is_some()));

        states.truncate(1);
        assert_eq!(states[0].write_buffer.share_bytes(), BUFFER_BYTES);
    }
}
