//! The records that name the cluster and the group of a state, and so of its snapshots.

use std::path::Path;
use std::sync::Arc;

use prost::Message;
use rocksdb::{DB, WriteBatch, WriteOptions};

use super::{RocksdbStateStore, StateOwner, engine, get};
use crate::bootstrap::{Founders, Greeting};
use crate::cluster_id::ClusterId;
use crate::snapshot::GroupDirectory;
use crate::state_machine::RocksdbConfig;
use crate::state_machine::StateStoreError;
use crate::state_machine::rocksdb_records::{CLUSTER, GROUP, decode, decode_id};
use crate::types::GroupId;

/// The operation named in the error for a state that belongs to another cluster or group.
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

    pub(in crate::state_machine) fn owner(&self) -> Option<StateOwner> {
        let Greeting { node, incarnation, .. } = self.founders.as_ref()?.greeting();
        Some(StateOwner { node, incarnation, cluster: self.id() })
    }

    /// Names this node's data directory in the directory of a database.
    pub(super) fn write_owner_file(&self, files: &Path) -> Result<(), StateStoreError> {
        self.owner().map_or(Ok(()), |owner| owner.write_owner_file(files))
    }

    /// Adds the cluster and group records to each batch, up to the first batch for which the cluster is known.
    pub(super) fn add_to_batch(&mut self, batch: &mut WriteBatch) {
        if !self.is_recorded
            && let Some(group) = self.group
        {
            let id = self.id();
            put_owner(batch, &id, group);
            self.is_recorded = id.is_known();
        }
    }

    /// Durably adds the cluster and group records to a state that an earlier release wrote without them.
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

/// Writes the cluster and group records. A node that does not know its cluster yet records only the group.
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
    pub fn set_owner(&self, cluster: &ClusterId, group: GroupId) -> Result<(), StateStoreError> {
        write_owner(&self.db, cluster, group)
    }

    /// Names the owner in the closed state in the directory of a group.
    pub fn assign_owner(
        directory: &Path,
        owner: &StateOwner,
        group: GroupId,
    ) -> Result<(), StateStoreError> {
        if owner.check(directory, true).is_err() {
            let state = RocksdbStateStore::open(directory, &RocksdbConfig::STANDARD)?;
            state.set_owner(&owner.cluster, group)?;
            state.flush()?;
        }
        GroupDirectory::find_state(directory)?
            .map_or(Ok(()), |files| owner.write_owner_file(&files))
    }

    /// Fails if the state belongs to another cluster or to another group.
    pub fn check_owner(&self, cluster: &ClusterId, group: GroupId) -> Result<(), StateStoreError> {
        self.check_cluster(cluster)?;
        let Some(bytes) = get(&self.db, GROUP)? else { return Ok(()) };
        let found = decode_id(&bytes, "group")?;
        if found == u64::from(group.0) {
            return Ok(());
        }
        Err(foreign_state_error(self.db.path(), &format!("belongs to another group, {found}")))
    }

    /// Fails if the state belongs to another cluster. That is no damage: a repair would delete the
    /// data of that cluster.
    pub(crate) fn check_cluster(&self, own: &ClusterId) -> Result<(), StateStoreError> {
        match self.recorded_cluster()?.filter(|found| found.is_foreign_to(own)) {
            Some(found) => Err(foreign_state_error(
                self.db.path(),
                &format!("belongs to another cluster, {found}"),
            )),
            None => Ok(()),
        }
    }

    pub(super) fn recorded_cluster(&self) -> Result<Option<ClusterId>, StateStoreError> {
        get(&self.db, CLUSTER)?.map(|bytes| decode(&bytes, "identity of the cluster")).transpose()
    }
}

/// The error for a state that is not this node's own.
pub(super) fn foreign_state_error(files: &Path, reason: &str) -> StateStoreError {
    let reason = format!("{} {reason}\nhint: is the right volume mounted there?", files.display());
    StateStoreError::Engine { what: OTHER_CLUSTER, reason }
}

impl StateStoreError {
    /// Is this the refusal of [`RocksdbStateStore::check_owner`]?
    pub fn is_of_other_cluster(&self) -> bool {
        matches!(self, StateStoreError::Engine { what: OTHER_CLUSTER, .. })
    }
}
