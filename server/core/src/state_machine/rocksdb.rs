//! A state store in RocksDB.
//!
//! RocksDB's own write-ahead log is off, because the Raft log is replayed. The applied position is
//! written in the same batch as the state, so after a crash the store has the exact state at some
//! earlier position.
//!
//! `rocksdb_records` has the format of the records.

mod checkpoint;
mod cluster;
mod compaction;
mod copies;
mod damage;
mod inspect;
mod invariants;
mod manifest;
mod owner;
mod recent_keys;
mod salvage;
mod scrub;
mod write_buffers;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use rocksdb::{
    BlockBasedOptions, Cache, ChecksumType, DB, DBCompressionType, DBPinnableSlice, Options,
    ReadOptions, WriteBatch, WriteOptions,
};

use self::checkpoint::DIRECTORY;
pub(super) use self::cluster::OwnCluster;
use self::damage::{Damage, open_error};
use self::invariants::Sampler;
pub use self::owner::StateOwner;
use self::recent_keys::RecentKeys;
pub use self::salvage::{DamagedState, RecordRange};
pub(super) use self::write_buffers::MemorySharers;
use self::write_buffers::WriteBuffer;
use super::query::KeyRange;
use super::rocksdb_records::{
    APPLIED, CONFIGURATION, KIND_KEY, KIND_LEASE, KIND_LEASE_KEY, KIND_LEASE_LOCK, KIND_LOCK,
    KIND_SESSION, SHARDING, Scratch, attached_key, decode, decode_applied, decode_id,
    decode_versioned, encode_applied, split_versioned, versioned_from_parts,
};
use super::store::PageFiller;
use super::{Changes, Lease, Page, Session, SessionHead, StateStore, StateStoreError};
use crate::command::{LockHolder, Versioned};
use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::shard::Sharding;
use crate::snapshot::GroupDirectory;
use crate::state_machine::RocksdbConfig;

/// The format of tables that all releases write. A newer RocksDB may have other defaults, which an
/// earlier release could not read in a snapshot or after a downgrade.
const TABLE_FORMAT: i32 = 7;
const TABLE_CHECKSUM: ChecksumType = ChecksumType::XXH3;
const TABLE_COMPRESSION: DBCompressionType = DBCompressionType::Lz4;

const ENGINE_LOG_BYTES: usize = 1 << 20;
/// Size limit of the manifest, which each snapshot extends, copies and reads. RocksDB starts a new manifest once the
/// old one has this size, and six times its initial size.
const MANIFEST_BYTES: usize = 8 << 10;

/// The cache of recent keys takes this fraction (1/n) of the size of the write buffer.
const RECENT_KEYS_SHARE: usize = 4;

/// Longer keys than this need an allocation to be looked up.
const SHORT_KEY_BYTES: usize = 255;

/// State that survives the process once RocksDB has flushed it, which it does when it closes.
pub struct RocksdbStateStore {
    group: GroupDirectory,
    options: Options,
    damage: Arc<Damage>,
    /// Shared with the thread that takes snapshots.
    db: Arc<DB>,
    applied: LogPosition,
    configuration: Option<Configuration>,
    sharding: Sharding,
    write_options: WriteOptions,
    /// A buffer for encoded changes, reused by each write.
    scratch: Scratch,
    /// See [`super::StateSize::written_bytes`].
    written_bytes: u64,
    /// See [`super::StateSize::deleted_keys`].
    deleted_keys: u64,
    recent_keys: RecentKeys,
    write_buffer: WriteBuffer,
    cluster: OwnCluster,
    scrub_pass: scrub::SharedPass,
    sampler: Sampler,
}

/// An open state, and what is kept of it in memory.
struct Opened {
    db: DB,
    applied: LogPosition,
    configuration: Option<Configuration>,
    sharding: Sharding,
}

impl Opened {
    fn open(options: &Options, directory: &Path) -> Result<Opened, StateStoreError> {
        manifest::check(directory)?;
        let db = DB::open(options, directory).map_err(|error| open_error(&error))?;
        let (applied, configuration) = (applied_in(&db)?, configuration_in(&db)?);
        let sharding = sharding_in(&db)?;
        Ok(Opened { db, applied, configuration, sharding })
    }
}

impl RocksdbStateStore {
    /// Opens the state in this directory of its group, which is created if it is missing.
    pub fn open(
        directory: &Path,
        config: &RocksdbConfig,
    ) -> Result<RocksdbStateStore, StateStoreError> {
        let cache = Cache::new_lru_cache(config.block_cache_bytes);
        RocksdbStateStore::open_with(directory, config, &cache, OwnCluster::default())
    }

    /// Opens the state in this directory of its group, with a block cache that others may share.
    pub(super) fn open_with(
        directory: &Path,
        config: &RocksdbConfig,
        cache: &Cache,
        cluster: OwnCluster,
    ) -> Result<RocksdbStateStore, StateStoreError> {
        let mut blocks = BlockBasedOptions::default();
        if config.bloom_bits > 0.0 {
            blocks.set_bloom_filter(config.bloom_bits, false);
        }
        blocks.set_block_cache(cache);
        blocks.set_format_version(TABLE_FORMAT);
        blocks.set_checksum_type(TABLE_CHECKSUM);
        let mut options = Options::default();
        options.create_if_missing(true);
        options.set_compression_type(TABLE_COMPRESSION);
        options.set_block_based_table_factory(&blocks);
        options.set_write_buffer_size(config.write_buffer_bytes);
        options.set_max_log_file_size(ENGINE_LOG_BYTES);
        options.set_keep_log_file_num(2);
        options.set_max_manifest_file_size(MANIFEST_BYTES);
        // A new manifest must not need megabytes on a disk that is nearly full.
        options.set_manifest_preallocation_size(MANIFEST_BYTES);
        let damage = Arc::new(Damage::new(directory));
        let was_damaged = damage.was_noted();
        let own = cluster.clone();
        let group = GroupDirectory::open_checked(directory, DIRECTORY, move |snapshot| {
            damage::check_snapshot(snapshot, &own.id())
        })?;
        copies::is_created(&group.state())?;
        let Opened { db, applied, configuration, sharding } =
            Opened::open(&options, &group.state())?;
        if was_damaged {
            damage.clear_if_intact(&db)?;
            // An earlier version leaves a note for damage that only a snapshot has, too.
            group.drop_snapshots();
        }
        let mut write_options = WriteOptions::default();
        write_options.disable_wal(true);
        Ok(RocksdbStateStore {
            group,
            options,
            damage,
            db: Arc::new(db),
            applied,
            configuration,
            sharding,
            write_options,
            scratch: Scratch::default(),
            written_bytes: 0,
            deleted_keys: 0,
            recent_keys: RecentKeys::new(config.write_buffer_bytes / RECENT_KEYS_SHARE),
            write_buffer: WriteBuffer::new(config.write_buffer_bytes),
            cluster,
            scrub_pass: Arc::default(),
            sampler: Sampler::default(),
        })
    }

    /// Looks up what is stored under a kind and a key.
    fn lookup(&self, kind: u8, key: &[u8]) -> Result<Option<DBPinnableSlice<'_>>, StateStoreError> {
        let mut short = [kind; SHORT_KEY_BYTES + 1];
        let found = match short.get_mut(1..=key.len()) {
            Some(place) => {
                place.copy_from_slice(key);
                get(&self.db, &short[..=key.len()])
            }
            None => get(&self.db, &[&[kind], key].concat()),
        };
        found.inspect_err(|error| self.damage.note(error))
    }

    /// Visits what is stored between two bounds, the first of which lies inside, in order, until
    /// `visit` returns false.
    fn visit(
        &self,
        from: Vec<u8>,
        to: Vec<u8>,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool, StateStoreError>,
    ) -> Result<(), StateStoreError> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(from);
        options.set_iterate_upper_bound(to);
        let mut iterator = self.db.raw_iterator_opt(options);
        iterator.seek_to_first();
        while let Some((key, value)) = iterator.item() {
            if !visit(key, value)? {
                return Ok(());
            }
            iterator.next();
        }
        let status = iterator.status().map_err(|error| engine("read a range of the state", &error));
        status.inspect_err(|error| self.damage.note(error))
    }

    /// All records of a kind whose keys are numbers.
    fn numbered<M: Message + Default>(
        &self,
        kind: u8,
        what: &'static str,
    ) -> Result<Vec<(u64, M)>, StateStoreError> {
        let mut all = Vec::new();
        self.visit(vec![kind], vec![kind + 1], |key, value| {
            all.push((decode_id(&key[1..], what)?, decode(value, what)?));
            Ok(true)
        })?;
        Ok(all)
    }

    /// The keys or locks of a lease.
    fn attached(&self, kind: u8, lease: u64) -> Result<Vec<Bytes>, StateStoreError> {
        let mut all = Vec::new();
        let from = attached_key(kind, lease, &[]);
        let to = match lease.checked_add(1) {
            Some(next) => attached_key(kind, next, &[]),
            None => vec![kind + 1],
        };
        let name_at = from.len();
        self.visit(from, to, |key, _| {
            all.push(Bytes::copy_from_slice(&key[name_at..]));
            Ok(true)
        })?;
        Ok(all)
    }
}

impl StateStore for RocksdbStateStore {
    fn get(&self, key: &[u8]) -> Result<Option<Versioned>, StateStoreError> {
        if let Some(recent) = self.recent_keys.get(key) {
            self.assert_cache_hit(key, recent);
            return Ok(Some(recent.clone()));
        }
        self.lookup(KIND_KEY, key)?.map(|bytes| decode_versioned(&bytes)).transpose()
    }

    fn scan(
        &self,
        range: &KeyRange,
        limit: usize,
        bytes_max: usize,
    ) -> Result<Page, StateStoreError> {
        let mut page = PageFiller::new(limit, bytes_max);
        if !range.is_empty() {
            let from = match &range.start {
                Bound::Included(start) => [&[KIND_KEY], &start[..]].concat(),
                Bound::Excluded(start) => [&[KIND_KEY], &start[..], &[0]].concat(),
                Bound::Unbounded => vec![KIND_KEY],
            };
            let to = match &range.end {
                Bound::Included(end) => [&[KIND_KEY], &end[..], &[0]].concat(),
                Bound::Excluded(end) => [&[KIND_KEY], &end[..]].concat(),
                Bound::Unbounded => vec![KIND_KEY + 1],
            };
            self.visit(from, to, |key, value| {
                let (key, (header, value)) = (&key[1..], split_versioned(value)?);
                let admitted = page.check_room_for(key, value);
                if admitted {
                    page.push(Bytes::copy_from_slice(key), versioned_from_parts(header, value));
                }
                Ok(admitted)
            })?;
        }
        Ok(page.finish())
    }

    fn session(&self, id: u64) -> Result<Option<Session>, StateStoreError> {
        let stored = self.lookup(KIND_SESSION, &id.to_be_bytes())?;
        stored.map(|bytes| decode(&bytes, "session")).transpose()
    }

    fn sessions(&self) -> Result<Vec<(u64, Session)>, StateStoreError> {
        self.numbered(KIND_SESSION, "session")
    }

    fn visit_sessions(
        &self,
        visit: &mut dyn FnMut(u64, SessionHead, usize),
    ) -> Result<(), StateStoreError> {
        self.visit(vec![KIND_SESSION], vec![KIND_SESSION + 1], |key, value| {
            visit(decode_id(&key[1..], "session")?, decode(value, "session")?, value.len());
            Ok(true)
        })
    }

    fn lease(&self, id: u64) -> Result<Option<Lease>, StateStoreError> {
        let stored = self.lookup(KIND_LEASE, &id.to_be_bytes())?;
        stored.map(|bytes| decode(&bytes, "lease")).transpose()
    }

    fn leases(&self) -> Result<Vec<(u64, Lease)>, StateStoreError> {
        self.numbered(KIND_LEASE, "lease")
    }

    fn lease_keys(&self, id: u64) -> Result<Vec<Bytes>, StateStoreError> {
        self.attached(KIND_LEASE_KEY, id)
    }

    fn lock(&self, name: &[u8]) -> Result<Option<LockHolder>, StateStoreError> {
        self.lookup(KIND_LOCK, name)?.map(|bytes| decode(&bytes, "lock")).transpose()
    }

    fn lease_locks(&self, id: u64) -> Result<Vec<Bytes>, StateStoreError> {
        self.attached(KIND_LEASE_LOCK, id)
    }

    fn applied(&self) -> LogPosition {
        self.applied
    }

    fn configuration(&self) -> Option<&Configuration> {
        self.configuration.as_ref()
    }

    fn sharding(&self) -> &Sharding {
        &self.sharding
    }

    fn write(&mut self, changes: Changes) -> Result<(), StateStoreError> {
        self.damage.check()?;
        self.fit_memory();
        let before = self.counts();
        // A batch that grows would hold its large values twice while it moves.
        let values = changes.keys.values().flatten();
        let value_bytes: usize = values.map(|held| held.value.len()).sum();
        let mut batch = WriteBatch::with_capacity_bytes(value_bytes + value_bytes / 8);
        let scratch = &mut self.scratch;
        for (key, versioned) in &changes.keys {
            scratch.encode_key(KIND_KEY, key);
            match versioned {
                Some(versioned) => {
                    scratch.encode_versioned(versioned);
                    batch.put(&scratch.key, &scratch.value);
                }
                None => {
                    batch.delete(&scratch.key);
                    self.deleted_keys += 1;
                }
            }
        }
        for (id, session) in &changes.sessions {
            scratch.put_message(&mut batch, KIND_SESSION, &id.to_be_bytes(), session.as_ref());
        }
        for (id, lease) in &changes.leases {
            scratch.put_message(&mut batch, KIND_LEASE, &id.to_be_bytes(), lease.as_ref());
        }
        for (name, holder) in &changes.locks {
            scratch.put_message(&mut batch, KIND_LOCK, name, holder.as_ref());
        }
        attach(&mut batch, KIND_LEASE_KEY, &changes.lease_keys);
        attach(&mut batch, KIND_LEASE_LOCK, &changes.lease_locks);
        if let Some(configuration) = &changes.configuration {
            batch.put(CONFIGURATION, configuration.encode_to_vec());
        }
        if let Some(sharding) = &changes.sharding {
            batch.put(SHARDING, sharding.encode_to_vec());
        }
        if !batch.is_empty() {
            self.written_bytes += batch.size_in_bytes() as u64;
        }
        self.cluster.add_to_batch(&mut batch);
        batch.put(APPLIED, encode_applied(changes.applied));
        let records = batch.len();
        let written = self.db.write_opt(batch, &self.write_options);
        let written = written.map_err(|error| engine("write the state", &error));
        written.inspect_err(|error| self.damage.note(error))?;
        for (key, versioned) in &changes.keys {
            self.recent_keys.record_write(key, versioned.as_ref());
        }
        self.applied = changes.applied;
        if changes.configuration.is_some() {
            self.configuration = changes.configuration.clone();
        }
        if let Some(sharding) = &changes.sharding {
            self.sharding = sharding.clone();
        }
        self.assert_written(&changes, records, before);
        Ok(())
    }
}

fn attach(batch: &mut WriteBatch, kind: u8, changes: &BTreeMap<(u64, Bytes), bool>) {
    for ((lease, name), attached) in changes {
        let key = attached_key(kind, *lease, name);
        if *attached {
            batch.put(key, []);
        } else {
            batch.delete(key);
        }
    }
}

/// The last entry that is applied in a state.
fn applied_in(db: &DB) -> Result<LogPosition, StateStoreError> {
    get(db, APPLIED)?.map_or(Ok(LogPosition::default()), |bytes| decode_applied(&bytes))
}

/// The configuration in a state, if an entry has changed it.
fn configuration_in(db: &DB) -> Result<Option<Configuration>, StateStoreError> {
    get(db, CONFIGURATION)?.map(|bytes| decode(&bytes, "configuration")).transpose()
}

fn sharding_in(db: &DB) -> Result<Sharding, StateStoreError> {
    get(db, SHARDING)?.map_or(Ok(Sharding::default()), |bytes| decode(&bytes, "record of shards"))
}

fn get<'db>(db: &'db DB, key: &[u8]) -> Result<Option<DBPinnableSlice<'db>>, StateStoreError> {
    db.get_pinned(key).map_err(|error| engine("read the state", &error))
}

fn engine(what: &'static str, error: &rocksdb::Error) -> StateStoreError {
    if error.kind() == rocksdb::ErrorKind::Corruption {
        return StateStoreError::Corrupt(error.to_string());
    }
    StateStoreError::Engine { what, reason: error.to_string() }
}
