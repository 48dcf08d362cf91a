//! The records that name the cluster and the group of a state, and so of its snapshots.

use std::path::Path;
use std::sync::Arc;

use prost::Message;
use rocksdb::{DB, WriteBatch, WriteOptions};

use super::{RocksdbStateStore, engine, get};
use crate::bootstrap::Founders;
use crate::cluster_id::ClusterId;
use crate::config::RocksdbConfig;
use crate::snapshot::GroupDirectory;
use crate::state_machine::StateStoreError;
use crate::state_machine::rocksdb_records::{CLUSTER, GROUP, decode, number};
use crate::types::GroupId;

/// The operation that the error for a state of another cluster or group names.
const OTHER_CLUSTER: &str = "use a state";

/// The cluster of the node that has a state open. A new node learns it only after its start.
#[derive(Debug, Clone, Default)]
pub(in crate::state_machine) struct OwnCluster {
    founders: Option<Arc<Founders>>,
    /// The group for which the state was opened.
    group: Option<GroupId>,
    /// Has this process written the record to the current state?
    pub(super) is_recorded: bool,
}

impl OwnCluster {
    pub(in crate::state_machine) fn of(founders: Arc<Founders>) -> OwnCluster {
        OwnCluster { founders: Some(founders), group: None, is_recorded: false }
    }

    pub(in crate::state_machine) fn for_group(&self, group: GroupId) -> OwnCluster {
        OwnCluster { group: Some(group), ..self.clone() }
    }

    pub(in crate::state_machine) fn id(&self) -> ClusterId {
        self.founders.as_ref().map(|founders| founders.cluster_id()).unwrap_or_default()
    }

    /// Adds the records to each batch, up to the first batch for which the cluster is known.
    pub(super) fn record(&mut self, batch: &mut WriteBatch) {
        if !self.is_recorded
            && let Some(group) = self.group
        {
            let id = self.id();
            put_owner(batch, &id, group);
            self.is_recorded = id.is_known();
        }
    }

    /// Adds the records durably to a state that an earlier release wrote.
    pub(super) fn record_if_missing(&self, db: &DB) -> Result<(), StateStoreError> {
        let Some(group) = self.group else { return Ok(()) };
        let id = self.id();
        if get(db, GROUP)?.is_some() && (!id.is_known() || get(db, CLUSTER)?.is_some()) {
            return Ok(());
        }
        write_owner(db, &id, group)?;
        db.flush().map_err(|error| engine("write the state", &error))
    }
}

/// A node that does not know its cluster yet records only the group.
fn put_owner(batch: &mut WriteBatch, cluster: &ClusterId, group: GroupId) {
    if cluster.is_known() {
        batch.put(CLUSTER, cluster.encode_to_vec());
    }
    batch.put(GROUP, u64::from(group.0).to_be_bytes());
}

fn write_owner(db: &DB, cluster: &ClusterId, group: GroupId) -> Result<(), StateStoreError> {
    let mut batch = WriteBatch::default();
    put_owner(&mut batch, cluster, group);
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    db.write_opt(batch, &options).map_err(|error| engine("write the state", &error))
}

/// Is this a readable RocksDB with entries, which only earlier releases have written?
pub(super) fn lacks_identity(files: &Path) -> bool {
    RocksdbStateStore::open_read_only(files)
        .is_ok_and(|state| state.applied.index.0 > 0 && matches!(get(&state.db, GROUP), Ok(None)))
}

impl RocksdbStateStore {
    /// Names the owner of a new state. The records become durable with the state's first data.
    pub(crate) fn set_owner(
        &self,
        cluster: &ClusterId,
        group: GroupId,
    ) -> Result<(), StateStoreError> {
        write_owner(&self.db, cluster, group)
    }

    /// Adds the records durably to the closed state in the directory of a group, if it lacks them.
    pub(crate) fn adopt(
        directory: &Path,
        cluster: &ClusterId,
        group: GroupId,
    ) -> Result<(), StateStoreError> {
        if RocksdbStateStore::require_identity(directory).is_ok() {
            return Ok(());
        }
        let state = RocksdbStateStore::open(directory, &RocksdbConfig::STANDARD)?;
        state.set_owner(cluster, group)?;
        state.flush()
    }

    /// Fails if the closed state in the directory of a group has entries, but no identity. It reports
    /// no damage.
    pub(crate) fn require_identity(directory: &Path) -> Result<(), StateStoreError> {
        match GroupDirectory::find_state(directory) {
            Ok(Some(files)) if lacks_identity(&files) => {
                let reason = format!(
                    "{} has no identity, so it may belong to another cluster of an earlier \
                     release\nhint: is the right volume mounted there?",
                    files.display()
                );
                Err(StateStoreError::Engine { what: OTHER_CLUSTER, reason })
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Fails if the state belongs to another cluster or to another group.
    pub(crate) fn check_owner(
        &self,
        cluster: &ClusterId,
        group: GroupId,
    ) -> Result<(), StateStoreError> {
        self.check_cluster(cluster)?;
        let Some(bytes) = get(&self.db, GROUP)? else { return Ok(()) };
        let found = number(&bytes, "group")?;
        if found == u64::from(group.0) {
            return Ok(());
        }
        let reason = format!(
            "{} belongs to another group, {found}\nhint: is the right volume mounted there?",
            self.db.path().display()
        );
        Err(StateStoreError::Engine { what: OTHER_CLUSTER, reason })
    }

    /// Fails if the state belongs to another cluster. That is no damage: a repair would delete the
    /// data of that cluster.
    pub(crate) fn check_cluster(&self, own: &ClusterId) -> Result<(), StateStoreError> {
        let Some(bytes) = get(&self.db, CLUSTER)? else { return Ok(()) };
        let found: ClusterId = decode(&bytes, "identity of the cluster")?;
        if !found.is_foreign_to(own) {
            return Ok(());
        }
        let reason = format!(
            "{} belongs to another cluster, {found}\nhint: is the right volume mounted there?",
            self.db.path().display()
        );
        Err(StateStoreError::Engine { what: OTHER_CLUSTER, reason })
    }
}

impl StateStoreError {
    /// Is this the refusal of [`RocksdbStateStore::check_owner`]?
    pub(crate) fn is_of_other_cluster(&self) -> bool {
        matches!(self, StateStoreError::Engine { what: OTHER_CLUSTER, .. })
    }
}
