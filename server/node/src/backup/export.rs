//! Exports an unchanging state as pages, and a snapshot as the backup records of its group.

use std::ops::Bound;
use std::sync::Arc;
use std::vec;

use bytes::Bytes;
use server_core::snapshot::{FilePosition, SnapshotSource};
use server_core::state_machine::{
    self, KeyRange, MemoryStateStore, SnapshotStore, StateStore, StateStoreError,
};
use server_core::types::GroupId;

use super::record::{Counts, GroupStart, Key, Kind, Lease, Lock, Page, Record};

/// Limits of a page. One key always fits.
const PAGE_BYTES_MAX: usize = 1 << 20;
const PAGE_ITEMS_MAX: usize = 8_192;

/// A cursor in a state: first its leases, each with its locks, and then its keys.
pub(super) struct Pages {
    leases: vec::IntoIter<(u64, state_machine::Lease)>,
    /// The last lease, and its remaining locks.
    lease: u64,
    locks: vec::IntoIter<Bytes>,
    /// The start of the remaining keys; none after the last one.
    keys: Option<Bound<Bytes>>,
}

impl Pages {
    pub(super) fn of(state: &dyn StateStore) -> Result<Pages, StateStoreError> {
        let leases = state.leases()?.into_iter();
        Ok(Pages { leases, lease: 0, locks: Vec::new().into_iter(), keys: Some(Bound::Unbounded) })
    }

    pub(super) fn next_page(
        &mut self,
        state: &dyn StateStore,
    ) -> Result<Option<Page>, StateStoreError> {
        let mut page = Page::default();
        let mut bytes = 0;
        while bytes < PAGE_BYTES_MAX && page.leases.len() + page.locks.len() < PAGE_ITEMS_MAX {
            if let Some(name) = self.locks.next() {
                bytes += name.len();
                page.locks.push(Lock { name, lease: self.lease });
            } else if let Some((id, lease)) = self.leases.next() {
                page.leases.push(Lease { id, ttl_ms: lease.ttl_ms() });
                self.lease = id;
                self.locks = state.lease_locks(id)?.into_iter();
            } else {
                break;
            }
        }
        if page != Page::default() {
            return Ok(Some(page));
        }
        let Some(start) = self.keys.take() else { return Ok(None) };
        let range = KeyRange { start, end: Bound::Unbounded };
        let scanned = state.scan(&range, PAGE_ITEMS_MAX, PAGE_BYTES_MAX)?;
        let last = scanned.found.last().filter(|_| scanned.more);
        self.keys = last.map(|(key, _)| Bound::Excluded(key.clone()));
        page.keys.extend(scanned.found.into_iter().map(|(key, held)| Key {
            key,
            value: held.value,
            revision: held.revision,
            version: held.version,
            lease: held.lease,
        }));
        Ok(Some(page))
    }
}

/// The records of one group, read from a snapshot. Calls block. After an error the snapshot is
/// checked, so that the node repairs its damage.
pub(crate) struct SnapshotExport {
    state: Box<dyn StateStore>,
    /// Keeps the files of `state` on disk, so it must be dropped after `state`.
    snapshot: Arc<dyn SnapshotSource>,
    /// The group's first record; `None` once it has been returned.
    start: Option<GroupStart>,
    pages: Pages,
    /// The counts for the group's last record; `None` once that has been returned.
    counts: Option<Counts>,
}

impl SnapshotExport {
    pub(crate) fn open(
        cluster: String,
        group: GroupId,
        snapshot: Arc<dyn SnapshotSource>,
    ) -> Result<SnapshotExport, StateStoreError> {
        let state = open_state(&*snapshot).inspect_err(|_| snapshot.check_again())?;
        let map = state.sharding().map.clone();
        Ok(SnapshotExport {
            start: Some(GroupStart { cluster, group: group.0, revision: revision(&*state), map }),
            pages: Pages::of(&*state).inspect_err(|_| snapshot.check_again())?,
            counts: Some(Counts::default()),
            state,
            snapshot,
        })
    }

    /// The revision of the snapshot.
    pub(crate) fn revision(&self) -> u64 {
        revision(&*self.state)
    }

    pub(crate) fn next_record(&mut self) -> Result<Option<Record>, StateStoreError> {
        let kind = if let Some(start) = self.start.take() {
            Some(Kind::GroupStart(start))
        } else if let Some(page) =
            self.pages.next_page(&*self.state).inspect_err(|_| self.snapshot.check_again())?
        {
            self.counts.get_or_insert_default().add(&page);
            Some(Kind::Page(page))
        } else {
            self.counts.take().map(Kind::GroupEnd)
        };
        Ok(kind.map(Record::from))
    }
}

/// The revision of a state.
pub(super) fn revision(state: &dyn StateStore) -> u64 {
    state.sharding().revision(state.applied().index.0)
}

fn open_state(snapshot: &dyn SnapshotSource) -> Result<Box<dyn StateStore>, StateStoreError> {
    #[cfg(feature = "rocksdb")]
    if let Some(directory) = snapshot.directory() {
        return Ok(Box::new(state_machine::RocksdbStateStore::open_snapshot(
            &directory,
            snapshot.position(),
        )?));
    }
    let mut state = MemoryStateStore::default();
    let mut sink = state.staging().begin((*snapshot.describe()?).clone())?;
    let start = FilePosition::default();
    sink.write(start, &snapshot.read(start, usize::MAX)?)?;
    state.install(sink.finish()?)?;
    Ok(Box::new(state))
}
