//! The state while several entries are applied: the store, and on top of it the changes of the
//! previous entries.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::StateMachineError;
use super::query::{ChangeEvent, LeaseChange};
use super::store::{Changes, Lease, Session, StateStore, StateStoreError};
use crate::command::{LockHolder, Outcome, OutcomeKind, Versioned};
use crate::log_store::LogPosition;
use crate::replica::CommittedEntry;
use crate::shard::Sharding;

/// One in this many entries reads each key again that it changes, to check the value that it has assumed.
const SAMPLED_ENTRIES: u64 = 16;

/// The state as the current entry sees it: the store plus the changes not yet written. Every change goes through here,
/// so that indexes and events always agree with the state.
pub(super) struct Overlay<'s, S> {
    store: &'s S,
    changes: Changes,
    leases: Vec<LeaseChange>,
    /// The change events so far; `None` if no watch needs them.
    events: Option<Vec<ChangeEvent>>,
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
        match self.changes.keys.get(key) {
            Some(changed) => Ok(changed.clone()),
            None => self.store.get(key),
        }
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
            let attached = &mut self.changes.lease_keys;
            if lease_before != 0 {
                attached.insert((lease_before, key.clone()), false);
            }
            if lease_now != 0 {
                attached.insert((lease_now, key.clone()), true);
            }
        }
        let revision = self.revision();
        if let Some(events) = &mut self.events {
            events.push(ChangeEvent {
                revision,
                key: key.clone(),
                now: now.clone(),
                previous: before.cloned(),
            });
        }
        self.changes.keys.insert(key, now);
    }

    /// Adds a key of another group with its revision and version. It is not visible before the
    /// group serves it, so there is no event.
    pub(super) fn import_key(&mut self, key: Bytes, held: Versioned) {
        self.changes.keys.insert(key, Some(held));
    }

    /// Removes a key that another group serves now. The key still exists there, so there is no event.
    pub(super) fn let_go(&mut self, key: Bytes) {
        self.changes.keys.insert(key, None);
    }

    /// All keys that are attached to leases, in order.
    pub(super) fn leased_keys(&self) -> Result<BTreeSet<Bytes>, StateStoreError> {
        let stored = self.store.leases()?.into_iter().map(|(id, _)| id);
        let changed = self.changes.leases.keys().copied();
        let mut keys = BTreeSet::new();
        for id in stored.chain(changed) {
            keys.append(&mut self.lease_keys(id)?);
        }
        Ok(keys)
    }

    /// The value of a key after the previous steps.
    pub(super) fn staged_key(
        &self,
        staged: &Staged,
        key: &Bytes,
    ) -> Result<Option<Versioned>, StateStoreError> {
        match staged.0.get(key) {
            Some(staged) => Ok(staged.now.clone()),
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
        match self.changes.sessions.get(&id) {
            Some(changed) => Ok(changed.clone()),
            None => self.store.session(id),
        }
    }

    pub(super) fn set_session(&mut self, id: u64, session: Option<Session>) {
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
        self.changes.lease_locks.insert((holder.lease, name.clone()), true);
        self.changes.locks.insert(name, Some(holder));
    }

    /// Frees a lock that this lease holds.
    pub(super) fn free_lock(&mut self, name: Bytes, lease: u64) {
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
