//! Opens a state or a checkpoint read-only, which changes none of its files.

use std::path::Path;
use std::sync::Arc;

use rocksdb::statistics::Ticker;
use rocksdb::{BlockBasedOptions, Cache, DB, Options, WriteOptions};

use super::checkpoint::DIRECTORY;
use super::damage::{Damage, open_error};
use super::recent_keys::RecentKeys;
use super::{RocksdbStateStore, applied_in, configuration_in, sharding_in};
use crate::command::LockHolder;
use crate::log_store::LogPosition;
use crate::medium::UncachedFile;
use crate::snapshot::GroupDirectory;
use crate::state_machine::rocksdb_records::{
    KIND_KEY, KIND_LEASE, KIND_LOCK, KIND_SESSION, Scratch, decode, split_versioned,
};
use crate::state_machine::{Lease, Session, StateStoreError};

/// A state that is read once from end to end needs few blocks and files at a time.
const BLOCK_CACHE_BYTES: usize = 1 << 20;
pub(super) const OPEN_FILES_MAX: i32 = 32;

impl RocksdbStateStore {
    /// The directory of a group whose state is closed.
    pub fn inspect_directory(path: &Path) -> Result<GroupDirectory, StateStoreError> {
        Ok(GroupDirectory::inspect(path, DIRECTORY)?)
    }

    /// Opens the RocksDB in this directory. Only the reading methods of
    /// [`crate::state_machine::StateStore`] may be used.
    pub fn open_read_only(directory: &Path) -> Result<RocksdbStateStore, StateStoreError> {
        RocksdbStateStore::open_read_only_with(
            directory,
            Options::default(),
            BlockBasedOptions::default(),
        )
    }

    /// Like [`Self::open_read_only`], but reads the tables bypassing the page cache.
    pub(super) fn open_uncached(directory: &Path) -> Result<RocksdbStateStore, StateStoreError> {
        let mut options = Options::default();
        let landmark = UncachedFile::open(&directory.join(DIRECTORY.landmark));
        options.set_use_direct_reads(landmark.is_ok_and(|file| file.is_direct));
        RocksdbStateStore::open_read_only_with(directory, options, BlockBasedOptions::default())
    }

    /// Opens a snapshot that must be at this position. RocksDB mistakes a truncated manifest for that of an older
    /// state, and reports no error.
    pub fn open_snapshot(
        files: &Path,
        position: LogPosition,
    ) -> Result<RocksdbStateStore, StateStoreError> {
        let state = RocksdbStateStore::open_read_only(files)?;
        if state.applied != position {
            return Err(StateStoreError::Corrupt(format!(
                "it holds the state as of entry {} of term {}, instead of entry {} of term {}",
                state.applied.index, state.applied.term, position.index, position.term
            )));
        }
        Ok(state)
    }

    /// Reads the Bloom filters of all tables in this directory. RocksDB goes on without a damaged
    /// filter, so reads stay right and only its statistics show the damage.
    pub fn verify_filters(directory: &Path) -> Result<(), StateStoreError> {
        let mut options = Options::default();
        options.enable_statistics();
        let mut blocks = BlockBasedOptions::default();
        // Any number of bits lets RocksDB read the filter when it opens a table.
        blocks.set_bloom_filter(10.0, false);
        let state = RocksdbStateStore::open_read_only_with(directory, options, blocks)?;
        let tables = state.db.live_files().map_err(|error| open_error(&error))?;
        let mut records = state.db.raw_iterator();
        tables
            .iter()
            .filter_map(|table| table.start_key.as_ref())
            .for_each(|key| records.seek(key));
        if state.options.get_ticker_count(Ticker::BlockChecksumMismatchCount) > 0 {
            let reason = "the filter of a table has a wrong checksum; no key is affected";
            return Err(StateStoreError::Corrupt(reason.to_owned()));
        }
        Ok(())
    }

    fn open_read_only_with(
        directory: &Path,
        mut options: Options,
        mut blocks: BlockBasedOptions,
    ) -> Result<RocksdbStateStore, StateStoreError> {
        // The crate `rocksdb` would create it.
        if !directory.is_dir() {
            return Err(StateStoreError::Corrupt(format!("{} is missing", directory.display())));
        }
        blocks.set_block_cache(&Cache::new_lru_cache(BLOCK_CACHE_BYTES));
        options.set_block_based_table_factory(&blocks);
        options.set_max_open_files(OPEN_FILES_MAX);
        options.set_max_file_opening_threads(1);
        super::manifest::check(directory)?;
        let db = DB::open_for_read_only(&options, directory, false)
            .map_err(|error| open_error(&error))?;
        let sharding = sharding_in(&db)?;
        Ok(RocksdbStateStore {
            group: GroupDirectory::without_snapshots(directory, DIRECTORY),
            options,
            applied: applied_in(&db)?,
            configuration: configuration_in(&db)?,
            sharding,
            db: Arc::new(db),
            write_options: WriteOptions::default(),
            scratch: Scratch::default(),
            written_bytes: 0,
            deleted_keys: 0,
            recent_keys: RecentKeys::new(0),
            write_buffer: super::WriteBuffer::new(0),
            damage: Arc::new(Damage::in_memory()),
            cluster: super::OwnCluster::default(),
            scrub_pass: Arc::default(),
            sampler: super::Sampler::default(),
        })
    }

    /// Reads and decodes every record, for which RocksDB compares the checksum of each block.
    /// Returns the number of keys.
    pub fn verify(&self) -> Result<u64, StateStoreError> {
        let mut keys = 0;
        self.visit(vec![0], vec![u8::MAX], |key, value| {
            match key.first().copied() {
                Some(KIND_KEY) => {
                    split_versioned(value)?;
                    keys += 1;
                }
                Some(KIND_LEASE) => decode::<Lease>(value, "lease").map(drop)?,
                Some(KIND_LOCK) => decode::<LockHolder>(value, "lock").map(drop)?,
                Some(KIND_SESSION) => decode::<Session>(value, "session").map(drop)?,
                Some(_) | None => {}
            }
            Ok(true)
        })?;
        Ok(keys)
    }
}
