//! The record that names the cluster of a state, and so of its snapshots.

use std::sync::Arc;

use prost::Message;
use rocksdb::WriteBatch;

use super::{RocksdbStateStore, get};
use crate::bootstrap::Founders;
use crate::cluster_id::ClusterId;
use crate::state_machine::StateStoreError;
use crate::state_machine::rocksdb_records::{CLUSTER, decode};

/// The operation that the error for a state of another cluster names.
const OTHER_CLUSTER: &str = "use a state";

/// The cluster of the node that has a state open. A new node learns it only after its start.
#[derive(Debug, Clone, Default)]
pub(in crate::state_machine) struct OwnCluster {
    founders: Option<Arc<Founders>>,
    /// Has this process written the record to the current state?
    pub(super) is_recorded: bool,
}

impl OwnCluster {
    pub(in crate::state_machine) fn of(founders: Arc<Founders>) -> OwnCluster {
        OwnCluster { founders: Some(founders), is_recorded: false }
    }

    pub(in crate::state_machine) fn id(&self) -> ClusterId {
        self.founders.as_ref().map(|founders| founders.cluster_id()).unwrap_or_default()
    }

    /// Adds the record to the first batch for which the cluster is known.
    pub(super) fn record(&mut self, batch: &mut WriteBatch) {
        if !self.is_recorded
            && let id = self.id()
            && id.is_known()
        {
            batch.put(CLUSTER, id.encode_to_vec());
            self.is_recorded = true;
        }
    }
}

impl RocksdbStateStore {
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
    /// Is this the refusal of [`RocksdbStateStore::check_cluster`]?
    pub(crate) fn is_of_other_cluster(&self) -> bool {
        matches!(self, StateStoreError::Engine { what: OTHER_CLUSTER, .. })
    }
}
