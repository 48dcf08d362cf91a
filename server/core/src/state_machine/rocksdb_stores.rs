//! The states of a node's groups in RocksDB, each in a directory named after its group.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocksdb::Cache;

use super::rocksdb::{MemorySharers, OwnCluster};
use super::{RocksdbStateStore, StateStoreError, StateStores};
use crate::bootstrap::Founders;
use crate::removal::{self, ASIDE, Aside, RemovalReason};
use crate::state_machine::RocksdbConfig;
use crate::types::{GroupId, LogIndex};

/// The states share one block cache, and the memory for writes.
pub struct RocksdbStateStores {
    directory: PathBuf,
    config: RocksdbConfig,
    cache: Cache,
    sharers: MemorySharers,
    cluster: OwnCluster,
    /// Is a state without an identity refused? Otherwise it is adopted.
    requires_identity: bool,
}

impl RocksdbStateStores {
    /// Keeps the states in subdirectories of this directory, which must exist.
    pub fn new(directory: PathBuf, config: RocksdbConfig) -> RocksdbStateStores {
        let cache = Cache::new_lru_cache(config.block_cache_bytes);
        RocksdbStateStores {
            directory,
            config,
            cache,
            sharers: MemorySharers::default(),
            cluster: OwnCluster::default(),
            requires_identity: false,
        }
    }

    /// Records this node's cluster in the states, and refuses states and snapshots of other clusters.
    pub fn of_cluster(
        self,
        founders: Arc<Founders>,
        requires_identity: bool,
    ) -> RocksdbStateStores {
        RocksdbStateStores { cluster: OwnCluster::of(founders), requires_identity, ..self }
    }

    /// The directories of a group that were set aside in this directory of states, oldest first.
    pub fn set_aside_in(directory: &Path, group: GroupId) -> Result<Vec<PathBuf>, StateStoreError> {
        let aside = aside(directory, group);
        aside.folders().map_err(failed("list damaged states", &aside.0))
    }

    fn check_identity(&self, group: GroupId) -> Result<(), StateStoreError> {
        let Some(owner) = self.cluster.owner() else { return Ok(()) };
        owner.check(&self.of(group), self.requires_identity)
    }

    fn of(&self, group: GroupId) -> PathBuf {
        self.directory.join(group.0.to_string())
    }
}

impl StateStores for RocksdbStateStores {
    type Store = RocksdbStateStore;

    fn open(&mut self, group: GroupId) -> Result<RocksdbStateStore, StateStoreError> {
        self.check_identity(group)?;
        let mut store = RocksdbStateStore::open_with(
            &self.of(group),
            &self.config,
            &self.cache,
            self.cluster.for_group(group),
        )?;
        store.check_owner(&self.cluster.id(), group)?;
        store.share_memory(&self.sharers);
        Ok(store)
    }

    fn remove(&mut self, group: GroupId) -> Result<(), StateStoreError> {
        // A later replica of the group must not find a state of this one.
        for path in [aside(&self.directory, group).0, self.of(group)] {
            removal::remove(&path, RemovalReason::Released)
                .map_err(failed("delete a state", &path))?;
        }
        Ok(())
    }

    fn examine(&mut self, group: GroupId) -> Result<Option<LogIndex>, StateStoreError> {
        self.check_identity(group)?;
        RocksdbStateStore::read_last_applied(&self.of(group), &self.cluster.id(), group).map(Some)
    }

    fn set_aside(&mut self, group: GroupId) -> Result<(), StateStoreError> {
        let path = self.of(group);
        if RocksdbStateStore::has_data(&path)? {
            let aside = aside(&self.directory, group);
            aside.take_directory(&path).map_err(failed("set a state aside", &path))?;
            tracing::warn!("{} is set aside in {}", path.display(), aside.0.display());
        } else if RocksdbStateStore::read_last_applied(&path, &self.cluster.id(), group).is_err() {
            // An intact empty state stays, with the part of a snapshot that it has received.
            removal::remove(&path, RemovalReason::Unfinished)
                .map_err(failed("delete a state", &path))?;
        }
        Ok(())
    }

    fn bring_back(&mut self, group: GroupId, least: LogIndex) -> Result<(), StateStoreError> {
        let folders = RocksdbStateStores::set_aside_in(&self.directory, group)?;
        let Some(copy) = RocksdbStateStore::intact_copy(&folders, least)? else { return Ok(()) };
        if self.requires_identity && copy.lacks_identity() {
            return Ok(());
        }
        let path = self.of(group);
        let new = path.with_extension("new");
        removal::remove(&new, RemovalReason::Unfinished).map_err(failed("delete a state", &new))?;
        copy.create_directory(&new)?;
        removal::remove(&path, RemovalReason::Replaced)
            .and_then(|()| removal::rename(&new, &path))
            .and_then(|()| crate::unsynced::sync(&self.directory))
            .map_err(failed("put a state in place", &path))?;
        let applied = copy.applied.index.0;
        tracing::warn!(
            group = group.0,
            applied,
            "the damaged files have an intact copy of the state"
        );
        Ok(())
    }

    fn record_loss_if_missing(&mut self, group: GroupId) -> Result<(), StateStoreError> {
        if RocksdbStateStore::exists(&self.of(group))? {
            return Ok(());
        }
        let aside = aside(&self.directory, group);
        aside.create().map_err(failed("record the loss of a state", &aside.0))
    }

    fn is_lost(&self, group: GroupId) -> bool {
        aside(&self.directory, group).0.exists()
    }

    fn discard_set_aside(&mut self) {
        Aside(self.directory.join(ASIDE)).discard(RemovalReason::Replaced);
    }
}

fn aside(directory: &Path, group: GroupId) -> Aside {
    Aside(directory.join(ASIDE).join(group.0.to_string()))
}

/// For `map_err`: the error of a file operation.
fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StateStoreError {
    let path = path.to_owned();
    move |error| StateStoreError::Engine { what, reason: format!("{}: {error}", path.display()) }
}
