//! The hosted groups and their status, as the other threads can read them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, Weak};

use server_core::replica::{Repairs, ReplicaStatus};
use server_core::snapshot::{SnapshotSource, SnapshotStaging};
use server_core::types::{GroupId, NodeId, Role, Term};
use server_core::watch::WatchHub;
use tokio::sync::watch;

use super::snapshot_io::CountedStaging;

/// The leader of a group, as far as the replica on this node knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The role of the replica on this node.
    pub role: Role,
    /// Its term.
    pub term: Term,
    /// The known leader.
    pub leader: Option<NodeId>,
}

/// The hosted groups. The core thread writes it, and all others read it.
#[derive(Debug, Default)]
pub(super) struct Directory {
    groups: RwLock<BTreeMap<GroupId, Entry>>,
    strays: AtomicU64,
}

#[derive(Debug)]
struct Entry {
    status: watch::Receiver<ReplicaStatus>,
    watches: WatchHub,
    staging: Arc<CountedStaging>,
    repairs: Repairs,
    /// The newest snapshot. Weak, so that a snapshot which its replica has dropped is removed.
    newest_snapshot: Option<Weak<dyn SnapshotSource>>,
}

impl Directory {
    pub(super) fn insert(
        &self,
        group: GroupId,
        status: watch::Receiver<ReplicaStatus>,
        watches: WatchHub,
        staging: Arc<dyn SnapshotStaging>,
    ) {
        let staging = Arc::new(CountedStaging::new(staging));
        let repairs = Repairs::default();
        let entry = Entry { status, watches, staging, repairs, newest_snapshot: None };
        self.groups.write().unwrap_or_else(PoisonError::into_inner).insert(group, entry);
    }

    pub(super) fn remove(&self, group: GroupId) {
        self.groups.write().unwrap_or_else(PoisonError::into_inner).remove(&group);
    }

    pub(super) fn groups(&self) -> Vec<GroupId> {
        self.groups.read().unwrap_or_else(PoisonError::into_inner).keys().copied().collect()
    }

    pub(super) fn staging(&self, group: GroupId) -> Option<Arc<dyn SnapshotStaging>> {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.get(&group).map(|entry| Arc::clone(&entry.staging) as Arc<dyn SnapshotStaging>)
    }

    pub(super) fn receives_snapshot(&self, group: GroupId) -> bool {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.get(&group).is_some_and(|entry| entry.staging.is_receiving())
    }

    pub(super) fn set_repairs(&self, group: GroupId, repairs: Repairs) {
        let mut groups = self.groups.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(entry) = groups.get_mut(&group) {
            entry.repairs = repairs;
        }
    }

    pub(super) fn repair_status(&self, group: GroupId) -> Repairs {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.get(&group).map(|entry| entry.repairs.clone()).unwrap_or_default()
    }

    pub(super) fn set_newest_snapshot(
        &self,
        group: GroupId,
        snapshot: Option<&Arc<dyn SnapshotSource>>,
    ) {
        let mut groups = self.groups.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(entry) = groups.get_mut(&group) {
            entry.newest_snapshot = snapshot.map(Arc::downgrade);
        }
    }

    pub(super) fn newest_snapshot(&self, group: GroupId) -> Option<Arc<dyn SnapshotSource>> {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.get(&group)?.newest_snapshot.as_ref()?.upgrade()
    }

    pub(super) fn status(&self, group: GroupId) -> Option<ReplicaStatus> {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.get(&group).map(|entry| entry.status.borrow().clone())
    }

    pub(super) fn leadership(&self, group: GroupId) -> Option<Leadership> {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        let status = groups.get(&group)?.status.borrow();
        Some(Leadership { role: status.role, term: status.term, leader: status.leader })
    }

    pub(super) fn watch_hub(&self, group: GroupId) -> Option<WatchHub> {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.get(&group).map(|entry| entry.watches.clone())
    }

    /// Counts messages to groups that are not hosted.
    pub(super) fn count_strays(&self, messages: u64) {
        self.strays.fetch_add(messages, Ordering::Relaxed);
    }

    pub(super) fn stray_message_count(&self) -> u64 {
        self.strays.load(Ordering::Relaxed)
    }
}
