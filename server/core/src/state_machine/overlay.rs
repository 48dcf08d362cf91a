//! The state while several entries are applied: the store, and on top of it the changes of the
//! previous entries.

use std::cell::Cell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;

use super::StateMachineError;
use super::lease_sizes::{LeaseSizes, attached_bytes};
use super::query::{ChangeEvent, LeaseChange};
use super::store::{Changes, Lease, Session, StateStore, StateStoreError};
use crate::command::{LockHolder, Outcome, OutcomeKind, Versioned};
use crate::log_store::LogPosition;
use crate::replica::CommittedEntry;
use crate::shard::Sharding;

/// One in this many entries reads each key again that it changes, to check the value that it has assumed.
const SAMPLED_ENTRIES: u64 = 16;
/// Memory of a changed record besides its key and its value, roughly.
const RECORD_BYTES: usize = 256;

/// The state as the current entry sees it: the store plus the changes not yet written. Every change goes through here,
/// so that indexes and events always agree with the state.
pub(super) struct Overlay<'s, S> {
    store: &'s S,
    changes: Changes,
    leases: Vec<LeaseChange>,
    /// The change events so far; `None` if no watch needs them.
    events: Option<Vec<ChangeEvent>>,
    /// The change in the size of each lease since the last [`Self::resize_leases`].
    lease_growth: BTreeMap<u64, i64>,
    /// Size of the records that were read or changed so far.
    touched_bytes: Cell<usize>,
}

/// The changes of several steps in one entry, which are performed together or not at all.
#[derive(Debug, Default)]
pub(super) struct Staged(BTreeMap<Bytes, StagedKey>);

#[derive(Debug)]
struct StagedKey {
    before: Option<Versioned>,
    now: Option<Versioned>,
}

impl<'s, S: StateStore> Overlay<'s, S> {
    pub(super) fn new(store: &'s S, reports_events: bool) -> Self {
        Overlay {
            changes: Changes { applied: store.applied(), ..Changes::default() },
            store,
            leases: Vec::new(),
            events: reports_events.then(Vec::new),
            lease_growth: BTreeMap::new(),
            touched_bytes: Cell::new(0),
        }
    }

    /// Goes on to the next entry.
    pub(super) fn advance(&mut self, entry: &CommittedEntry) -> Result<(), StateMachineError> {
        let applied = self.changes.applied.index;
        if entry.index.0 != applied.0 + 1 {
            return Err(StateMachineError::Gap { applied, found: entry.index });
        }
        self.changes.applied = LogPosition { index: entry.index, term: entry.term };
        if let Some(configuration) = &entry.configuration {
            self.changes.configuration = Some(configuration.clone());
        }
        Ok(())
    }

    /// The changes to the store, the leases that began and ended, and the events.
    pub(super) fn finish(self) -> (Changes, Vec<LeaseChange>, Vec<ChangeEvent>) {
        (self.changes, self.leases, self.events.unwrap_or_default())
    }

    /// Size of the records that the entries have read or changed. It bounds their changes, their
    /// events and their outcomes.
    pub(super) fn touched_bytes(&self) -> usize {
        self.touched_bytes.get()
    }

    fn touch(&self, bytes: usize) {
        self.touched_bytes.update(|touched| touched + bytes);
    }

    /// Adds to `sizes` what the entry has attached to leases and detached from them.
    pub(super) fn resize_leases(&mut self, sizes: &mut LeaseSizes) {
        for (id, growth) in std::mem::take(&mut self.lease_growth) {
            self.leases.extend(sizes.grow(id, growth));
        }
    }

    /// The revision of what the entry changes.
    pub(super) fn revision(&self) -> u64 {
        self.sharding().revision(self.changes.applied.index.0)
    }

    /// The sharding information of the group.
    pub(super) fn sharding(&self) -> &Sharding {
        self.changes.sharding.as_ref().unwrap_or_else(|| self.store.sharding())
    }

    /// The sharding information of the group, mutable.
    pub(super) fn sharding_mut(&mut self) -> &mut Sharding {
        let store = self.store;
        self.changes.sharding.get_or_insert_with(|| store.sharding().clone())
    }

    /// An outcome of the entry without values.
    pub(super) fn outcome(&self, kind: OutcomeKind) -> Outcome {
        Outcome { revision: self.revision(), kind: kind as i32, ..Outcome::default() }
    }

    /// The value of a key.
    pub(super) fn value_of(&self, key: &Bytes) -> Result<Option<Versioned>, StateStoreError> {
        let held = match self.changes.keys.get(key) {
            Some(changed) => changed.clone(),
            None => self.store.get(key)?,
        };
        self.touch(held.as_ref().map_or(0, |held| held.value.len()));
        Ok(held)
    }

    /// The record of a key after `value` is written to it.
    pub(super) fn record_after_write(
        &self,
        value: Bytes,
        lease: u64,
        before: Option<&Versioned>,
    ) -> Versioned {
        let version = before.map_or(0, |before| before.version) + 1;
        Versioned { value, revision: self.revision(), version, lease }
    }

    /// Sets or removes a key, given what it held before.
    pub(super) fn replace(
        &mut self,
        key: Bytes,
        before: Option<&Versioned>,
        now: Option<Versioned>,
    ) {
        let index = self.changes.applied.index;
        if index.0.is_multiple_of(SAMPLED_ENTRIES)
            && let Ok(held) = self.value_of(&key)
        {
            assert!(
                held.as_ref() == before,
                "state machine: entry {index} changes {key:?}, but is wrong about its previous value"
            );
        }
        if before.is_none() && now.is_none() {
            return;
        }
        assert!(
            now.is_none() || self.sharding().owns(&key),
            "state machine: entry {index} writes {key:?}, which another group serves"
        );
        let lease_before = before.map_or(0, |before| before.lease);
        let lease_now = now.as_ref().map_or(0, |now| now.lease);
        if lease_before != lease_now {
            if lease_before != 0 {
                self.attach_key(lease_before, key.clone(), false);
            }
            if lease_now != 0 {
                self.attach_key(lease_now, key.clone(), true);
            }
        }
        self.change_key(key, before, now);
    }

    /// Removes a key that is attached to this lease, without reading its value.
    pub(super) fn remove_unread(&mut self, key: Bytes, lease: u64) {
        self.attach_key(lease, key.clone(), false);
        self.change_key(key, None, None);
    }

    /// Leaves the previous values out of the entry's events.
    pub(super) fn drop_previous_values(&mut self) {
        let revision = self.revision();
        let newest_first = self.events.iter_mut().flatten().rev();
        for event in newest_first.take_while(|event| event.revision == revision) {
            event.previous = None;
        }
    }

    fn attach_key(&mut self, lease: u64, key: Bytes, is_attached: bool) {
        self.count_attached(lease, &key, is_attached);
        self.changes.lease_keys.insert((lease, key), is_attached);
    }

    fn count_attached(&mut self, lease: u64, name: &[u8], is_attached: bool) {
        let bytes = attached_bytes(name);
        *self.lease_growth.entry(lease).or_default() += if is_attached { bytes } else { -bytes };
        self.touch(RECORD_BYTES + name.len());
    }

    /// Stores the record of a key, and reports the change.
    fn change_key(&mut self, key: Bytes, before: Option<&Versioned>, now: Option<Versioned>) {
        let revision = self.revision();
        if let Some(events) = &mut self.events {
            events.push(ChangeEvent {
                revision,
                key: key.clone(),
                now: now.clone(),
                previous: before.cloned(),
            });
        }
        self.store_key(key, now);
    }

    fn store_key(&mut self, key: Bytes, now: Option<Versioned>) {
        self.touch(RECORD_BYTES + key.len() + now.as_ref().map_or(0, |now| now.value.len()));
        self.changes.keys.insert(key, now);
    }

    /// Adds a key of another group with its revision and version. It is not visible before the
    /// group serves it, so there is no event.
    pub(super) fn import_key(&mut self, key: Bytes, held: Versioned) {
        self.store_key(key, Some(held));
    }

    /// Removes a key that another group serves now. The key still exists there, so there is no event.
    pub(super) fn let_go(&mut self, key: Bytes) {
        self.store_key(key, None);
    }

    /// Whether `is_chosen` holds for a key that is attached to a lease. Only the keys of one lease
    /// are in memory at a time.
    pub(super) fn any_leased_key(
        &self,
        is_chosen: impl Fn(&Bytes) -> bool,
    ) -> Result<bool, StateStoreError> {
        let stored = self.store.leases()?.into_iter().map(|(id, _)| id);
        for id in stored.chain(self.changes.leases.keys().copied()) {
            if self.lease_keys(id)?.iter().any(&is_chosen) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The value of a key after the previous steps.
    pub(super) fn staged_key(
        &self,
        staged: &Staged,
        key: &Bytes,
    ) -> Result<Option<Versioned>, StateStoreError> {
        match staged.0.get(key) {
            Some(StagedKey { now, .. }) => {
                self.touch(now.as_ref().map_or(0, |now| now.value.len()));
                Ok(now.clone())
            }
            None => self.value_of(key),
        }
    }

    /// Performs all staged changes, in the order of keys.
    pub(super) fn replace_all(&mut self, staged: Staged) {
        for (key, StagedKey { before, now }) in staged.0 {
            self.replace(key, before.as_ref(), now);
        }
    }

    /// A session, if it is open.
    pub(super) fn session(&self, id: u64) -> Result<Option<Session>, StateStoreError> {
        let session = match self.changes.sessions.get(&id) {
            Some(changed) => changed.clone(),
            None => self.store.session(id)?,
        };
        self.touch(session.as_ref().map_or(0, Session::encoded_len));
        Ok(session)
    }

    pub(super) fn set_session(&mut self, id: u64, session: Option<Session>) {
        self.touch(RECORD_BYTES + session.as_ref().map_or(0, Session::encoded_len));
        self.changes.sessions.insert(id, session);
    }

    /// Whether a lease exists.
    pub(super) fn lease_lives(&self, id: u64) -> Result<bool, StateStoreError> {
        match self.changes.leases.get(&id) {
            Some(changed) => Ok(changed.is_some()),
            None => Ok(self.store.lease(id)?.is_some()),
        }
    }

    /// Begins a lease.
    pub(super) fn grant_lease(&mut self, id: u64, lease: Lease) {
        self.changes.leases.insert(id, Some(lease));
        self.leases.push(LeaseChange::Granted { id, ttl_ms: lease.ttl_ms() });
    }

    /// Ends a lease. All keys and locks must have been detached.
    pub(super) fn end_lease(&mut self, id: u64) {
        for changes in [&self.changes.lease_keys, &self.changes.lease_locks] {
            let left = attached(Vec::new(), changes, id);
            assert!(left.is_empty(), "state machine: lease {id} ends, but still has {left:?}");
        }
        self.changes.leases.insert(id, None);
        self.leases.push(LeaseChange::Ended { id });
    }

    /// The keys attached to a lease, in order.
    pub(super) fn lease_keys(&self, id: u64) -> Result<BTreeSet<Bytes>, StateStoreError> {
        Ok(attached(self.store.lease_keys(id)?, &self.changes.lease_keys, id))
    }

    /// The locks that are freed when a lease ends, in order.
    pub(super) fn lease_locks(&self, id: u64) -> Result<BTreeSet<Bytes>, StateStoreError> {
        Ok(attached(self.store.lease_locks(id)?, &self.changes.lease_locks, id))
    }

    /// The holder of a lock.
    pub(super) fn lock_holder(&self, name: &Bytes) -> Result<Option<LockHolder>, StateStoreError> {
        match self.changes.locks.get(name) {
            Some(changed) => Ok(*changed),
            None => self.store.lock(name),
        }
    }

    /// Gives a free lock to a lease.
    pub(super) fn take_lock(&mut self, name: Bytes, holder: LockHolder) {
        self.count_attached(holder.lease, &name, true);
        self.changes.lease_locks.insert((holder.lease, name.clone()), true);
        self.changes.locks.insert(name, Some(holder));
    }

    /// Frees a lock that this lease holds.
    pub(super) fn free_lock(&mut self, name: Bytes, lease: u64) {
        self.count_attached(lease, &name, false);
        self.changes.lease_locks.insert((lease, name.clone()), false);
        self.changes.locks.insert(name, None);
    }
}

impl Staged {
    /// Sets or removes a key, given what it held before this step.
    pub(super) fn replace(
        &mut self,
        key: Bytes,
        before: Option<Versioned>,
        now: Option<Versioned>,
    ) {
        match self.0.entry(key) {
            Entry::Occupied(mut present) => present.get_mut().now = now,
            Entry::Vacant(vacant) => drop(vacant.insert(StagedKey { before, now })),
        }
    }
}

/// The keys or locks of a lease: those in the store with the changes since then, in order.
fn attached(
    stored: Vec<Bytes>,
    changes: &BTreeMap<(u64, Bytes), bool>,
    id: u64,
) -> BTreeSet<Bytes> {
    let mut all: BTreeSet<Bytes> = stored.into_iter().collect();
    let changes = changes.range((id, Bytes::new())..);
    for ((_, name), attached) in changes.take_while(|((lease, _), _)| *lease == id) {
        if *attached {
            all.insert(name.clone());
        } else {
            all.remove(name);
        }
    }
    all
}
