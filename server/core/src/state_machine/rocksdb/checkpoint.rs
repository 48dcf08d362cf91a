//! Snapshots of a state in RocksDB: checkpoints, which share their files with the state.

use std::mem;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{DB, Options, WriteOptions};

use super::copies::read_whole;
use super::damage::failed_check;
use super::{Opened, RocksdbStateStore, applied_in, compaction, configuration_in};
use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::snapshot::{
    DirectoryOptions, ReceivedSnapshot, SnapshotError, SnapshotLimits, SnapshotMeta,
    SnapshotSource, SnapshotStaging,
};
use crate::state_machine::rocksdb_records::CONFIGURATION;
use crate::state_machine::scrub::{ScrubStep, ScrubWork};
use crate::state_machine::size::{CompactionWork, StateSize};
use crate::state_machine::snapshots::{SnapshotStore, SnapshotWork};
use crate::state_machine::store::StateStoreError;

/// The options of a group's directory. Every RocksDB checkpoint has its own file `CURRENT`, which names its manifest.
pub(super) const DIRECTORY: DirectoryOptions =
    DirectoryOptions { limits: SnapshotLimits::STANDARD, landmark: "CURRENT" };

impl SnapshotStore for RocksdbStateStore {
    fn take_snapshot(
        &mut self,
        first: &Configuration,
    ) -> Result<Arc<dyn SnapshotSource>, StateStoreError> {
        let kept = self.begin_snapshot(first)?()?;
        Ok(kept.into_iter().next().expect("the one that was taken is kept"))
    }

    fn begin_snapshot(&mut self, first: &Configuration) -> Result<SnapshotWork, StateStoreError> {
        if self.applied == LogPosition::default() {
            return Err(SnapshotError::Refused("the state is empty".to_owned()).into());
        }
        let snapshots = self.group.snapshots();
        let (taker, first) = (self.group.snapshot_taker(), first.clone());
        let must_check = taker.replaces_damaged();
        if snapshots.first().is_some_and(|newest| newest.position() == self.applied) && !must_check
        {
            return Ok(Box::new(move || Ok(snapshots)));
        }
        let (db, options) = (Arc::clone(&self.db), self.options.clone());
        let damage = Arc::clone(&self.damage);
        let applied = self.applied;
        self.assert_memory_agrees();
        Ok(Box::new(move || {
            let taken = taker.take(|to| {
                // This flushes first, because there is no write-ahead log. Entries are applied
                // meanwhile, so only the checkpoint itself has its last position.
                let checkpoint = Checkpoint::new(&*db).and_then(|it| it.create_checkpoint(to));
                checkpoint.map_err(|error| engine("make a checkpoint", &error))?;
                let found = look_into(&options, to, first);
                if let Ok((position, _)) = &found
                    && position.index < applied.index
                {
                    let reason = format!(
                        "its files end at entry {}, before {}",
                        position.index, applied.index
                    );
                    let error = StateStoreError::Corrupt(reason);
                    damage.note(&error);
                    return Err(failed_check(&error));
                }
                if must_check || found.is_err() {
                    // A checkpoint has the files of the state, so its damage is that of the state.
                    let read = read_whole(to).inspect_err(|error| damage.note(error));
                    read.map_err(|error| failed_check(&error))?;
                }
                found
            });
            damage.check()?;
            Ok(taken?)
        }))
    }

    fn keep_snapshots(&mut self, count: usize) {
        self.group.keep_snapshots(count);
    }

    fn size(&self) -> StateSize {
        let written_bytes = self.written_bytes;
        let deleted_keys = self.deleted_keys;
        StateSize { written_bytes, deleted_keys, ..compaction::size(&self.db) }
    }

    fn begin_compaction(&self, from: Option<Bytes>, free_bytes: u64) -> CompactionWork {
        let db = Arc::clone(&self.db);
        Box::new(move || compaction::compact(&db, from.as_deref(), free_bytes))
    }

    fn persist_owner(&self) -> Result<(), StateStoreError> {
        self.cluster.write_owner_file(self.db.path())?;
        // An empty state needs no flush, because its first batch has the records.
        if self.applied.index.0 == 0 {
            return Ok(());
        }
        self.cluster.record_if_missing(&self.db)
    }

    fn begin_scrub(&self, step: ScrubStep) -> ScrubWork {
        self.scrub_work(step)
    }

    fn snapshots(&self) -> Vec<Arc<dyn SnapshotSource>> {
        self.group.snapshots()
    }

    fn staging(&self) -> Arc<dyn SnapshotStaging> {
        self.group.staging()
    }

    fn install(&mut self, received: ReceivedSnapshot) -> Result<(), StateStoreError> {
        let meta = received.meta().clone();
        let options = &self.options;
        let cluster = &self.cluster;
        let open = |directory: &Path| -> Result<Opened, StateStoreError> {
            let opened = open_received(options, directory, &meta)?;
            cluster.record_if_missing(&opened.db)?;
            cluster.write_owner_file(directory)?;
            Ok(opened)
        };
        let (opened, old) = self.group.install(received, open)?;
        let old_db = mem::replace(&mut self.db, Arc::new(opened.db));
        self.recent_keys.clear();
        self.cluster.is_recorded = false;
        self.applied = opened.applied;
        self.configuration = opened.configuration;
        self.sharding = opened.sharding;
        self.assert_installed(&meta);
        old.remove_with(old_db);
        Ok(())
    }

    fn installed_position(&self) -> Option<LogPosition> {
        self.group.installed_position()
    }
}

/// Reads the last entry in a checkpoint, and the configuration as of that entry, which is the first
/// one if no entry has changed it.
fn look_into(
    options: &Options,
    checkpoint: &Path,
    first: Configuration,
) -> Result<(LogPosition, Configuration), SnapshotError> {
    // By default RocksDB would start 15 threads for each snapshot.
    let mut options = options.clone();
    options.set_max_file_opening_threads(1);
    super::manifest::check(checkpoint).map_err(|error| SnapshotError::Engine {
        what: "open a checkpoint",
        reason: error.to_string(),
    })?;
    let db = DB::open_for_read_only(&options, checkpoint, false)
        .map_err(|error| engine("open a checkpoint", &error))?;
    let found = applied_in(&db).and_then(|applied| Ok((applied, configuration_in(&db)?)));
    let (applied, configuration) = found.map_err(|error| SnapshotError::Engine {
        what: "read a checkpoint",
        reason: error.to_string(),
    })?;
    Ok((applied, configuration.unwrap_or(first)))
}

/// Opens a state that a peer sent, which must be what it announced.
fn open_received(
    options: &Options,
    directory: &Path,
    meta: &SnapshotMeta,
) -> Result<Opened, StateStoreError> {
    let mut options = options.clone();
    options.create_if_missing(false);
    let mut opened = Opened::open(&options, directory)?;
    if opened.applied != meta.position {
        let reason = format!("it holds the state as of entry {}", opened.applied.index);
        return Err(SnapshotError::Refused(reason).into());
    }
    if opened.configuration.is_none() {
        // No entry has changed the configuration. It must be stored, because this node never had
        // the first one.
        let mut without_log = WriteOptions::default();
        without_log.disable_wal(true);
        let encoded = meta.configuration.encode_to_vec();
        let written = opened.db.put_opt(CONFIGURATION, encoded, &without_log);
        written
            .and_then(|()| opened.db.flush())
            .map_err(|error| engine("store the configuration", &error))?;
        opened.configuration = Some(meta.configuration.clone());
    }
    Ok(opened)
}

fn engine(what: &'static str, error: &rocksdb::Error) -> SnapshotError {
    SnapshotError::Engine { what, reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::super::{DamagedState, MANIFEST_BYTES};
    use super::*;
    use crate::command::Versioned;
    use crate::medium::Condition;
    use crate::state_machine::RocksdbConfig;
    use crate::state_machine::{Changes, StateStore};
    use crate::types::{LogIndex, Term};

    #[test]
    fn the_manifest_of_snapshots_stays_small_and_its_readers_follow_its_renewal() {
        let directory = tempfile::tempdir().unwrap();
        let (group, copy) = (directory.path().join("group"), directory.path().join("copy"));
        let open = |path| RocksdbStateStore::open(path, &RocksdbConfig::STANDARD).unwrap();
        let mut store = open(&group);
        let (mut manifests, mut index) = (BTreeSet::new(), LogIndex(0));
        while manifests.len() < 2 {
            index.0 += 1;
            let applied = LogPosition { index, term: Term(1) };
            let keys = [(index.to_string().into(), Some(Versioned::default()))].into();
            store.write(Changes { applied, keys, ..Changes::default() }).unwrap();
            // A pass of the scrub takes several steps, each beside a snapshot.
            let step = ScrubStep { bytes_max: 256, has_peers: false, is_short_of_room: false };
            let scrub = std::thread::spawn(store.begin_scrub(step));
            let snapshot = store.take_snapshot(&Configuration::default()).unwrap();
            let progress = scrub.join().unwrap().unwrap();
            assert!(progress.damaged == 0 && progress.condition == Condition::Intact);
            let files = snapshot.directory().unwrap();
            let name = fs::read_to_string(files.join("CURRENT")).unwrap();
            let bytes = fs::metadata(files.join(name.trim())).unwrap().len();
            assert!(bytes < 2 * MANIFEST_BYTES as u64, "{bytes} bytes after {index} snapshots");
            manifests.insert(name);
        }
        while !store.begin_scrub(ScrubStep {
            bytes_max: u64::MAX,
            has_peers: false,
            is_short_of_room: false,
        })()
        .inspect(|progress| assert_eq!(progress.damaged, 0))
        .unwrap()
        .is_complete
        {}
        let state = store.group.state();
        drop(store);
        assert_eq!(DamagedState::open(&state).unwrap().last_entry().unwrap(), index);
        let intact = RocksdbStateStore::intact_copy(std::slice::from_ref(&group), index);
        intact.unwrap().unwrap().create_directory(&copy).unwrap();
        for path in [&group, &copy] {
            assert!(open(path).get(index.to_string().as_bytes()).unwrap().is_some());
        }
    }
}
