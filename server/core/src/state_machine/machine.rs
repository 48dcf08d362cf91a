//! The state machine: applies log entries, and returns their outcomes and changes.

use std::sync::Arc;

use super::lease_sizes::LeaseSizes;
use super::locks;
use super::overlay::Overlay;
use super::query::{ChangeEvent, LeaseChange, LeaseStatus, Query, QueryReply};
use super::sessions::{SessionTable, Verdict};
use super::snapshots::{SnapshotStore, SnapshotWork};
use super::store::{StateStore, StateStoreError};
use super::{keys, leases, shards, txn};
use crate::command::{
    Command, CommandError, LogCommand, Outcome, OutcomeKind, SessionLimits, Versioned,
};
use crate::log_store::LogPosition;
use crate::membership::Configuration;
use crate::replica::{AppliedEntry, CommittedEntry};
use crate::shard::{Segment, Sharding};
use crate::snapshot::{ReceivedSnapshot, SnapshotSource};
use crate::types::LogIndex;

/// The configuration of a state machine. It must not contain a node's settings: everything that
/// replicas must agree on is in the commands.
#[derive(Debug, Clone, Default)]
pub struct StateMachineConfig {
    /// Has no effect: the commands say how many sessions may be open at once.
    pub sessions_max: usize,
}

/// The state machine cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum StateMachineError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StateStoreError),
    /// A committed entry cannot be read.
    #[error("entry {index}: {source}")]
    Command {
        /// Its log index.
        index: LogIndex,
        /// The error in it.
        source: CommandError,
    },
    /// Entries came out of order, which is a bug in the driver.
    #[error("entry {found} was given after {applied}")]
    Gap {
        /// The last applied entry.
        applied: LogIndex,
        /// The entry that was given.
        found: LogIndex,
    },
}

/// The result of several entries.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The answers of the commands, in log order.
    pub entries: Vec<AppliedEntry>,
    /// Changes of leases, in log order.
    pub leases: Vec<LeaseChange>,
    /// Keys that changed, in log order, and in the order of keys within an entry. Empty unless
    /// [`StateMachine::report_events`] was called.
    pub events: Vec<ChangeEvent>,
    /// Did the batch reach [its limit](StateMachine::limit_batches)? The entries after the last
    /// applied one must then be given again.
    pub is_at_limit: bool,
}

/// The deterministic state machine over a store.
#[derive(Debug)]
pub struct StateMachine<S> {
    store: S,
    sessions: SessionTable,
    lease_sizes: LeaseSizes,
    reports_events: bool,
    batch_bytes_max: usize,
}

impl<S: SnapshotStore> StateMachine<S> {
    /// Takes a snapshot of the state; see [`SnapshotStore::take_snapshot`].
    pub fn take_snapshot(
        &mut self,
        first: &Configuration,
    ) -> Result<Arc<dyn SnapshotSource>, StateMachineError> {
        Ok(self.store.take_snapshot(first)?)
    }

    /// Begins a snapshot of the state; see [`SnapshotStore::begin_snapshot`]. The returned work
    /// reports errors.
    pub fn begin_snapshot(&mut self, first: &Configuration) -> SnapshotWork {
        self.store.begin_snapshot(first).unwrap_or_else(|error| Box::new(move || Err(error)))
    }

    /// Sets how many snapshots are retained.
    pub fn keep_snapshots(&mut self, count: usize) {
        self.store.keep_snapshots(count);
    }

    /// Replaces the state by that of a snapshot; see [`SnapshotStore::install`].
    pub fn install(&mut self, received: ReceivedSnapshot) -> Result<(), StateMachineError> {
        self.switch_state(|store| store.install(received))
    }
}

impl<S: StateStore> StateMachine<S> {
    /// Opens the state machine on what its store holds.
    pub fn new(store: S, _config: StateMachineConfig) -> Result<Self, StateMachineError> {
        let sessions = SessionTable::of(&store)?;
        let lease_sizes = LeaseSizes::of(&store)?;
        Ok(StateMachine {
            store,
            sessions,
            lease_sizes,
            reports_events: false,
            batch_bytes_max: usize::MAX,
        })
    }

    /// Switches to the state that `install` puts into the store.
    pub fn switch_state(
        &mut self,
        install: impl FnOnce(&mut S) -> Result<(), StateStoreError>,
    ) -> Result<(), StateMachineError> {
        install(&mut self.store)?;
        self.sessions = SessionTable::of(&self.store)?;
        self.lease_sizes = LeaseSizes::of(&self.store)?;
        Ok(())
    }

    /// From now on, says in [`Applied::events`] which keys changed.
    pub fn report_events(&mut self) {
        self.reports_events = true;
    }

    /// From now on, [`Self::apply`] stops after the entry with which the records that the batch has read
    /// or changed reach this size.
    pub fn limit_batches(&mut self, bytes_max: usize) {
        self.batch_bytes_max = bytes_max;
    }

    /// The last applied entry.
    pub fn last_applied(&self) -> LogPosition {
        self.store.applied()
    }

    /// The revision of the current state.
    pub fn revision(&self) -> u64 {
        self.sharding().revision(self.last_applied().index.0)
    }

    /// The sharding information of the group.
    pub fn sharding(&self) -> &Sharding {
        self.store.sharding()
    }

    /// All living leases, by id, each as if it had just been granted and filled.
    pub fn living_leases(&self) -> Result<Vec<LeaseChange>, StateMachineError> {
        let mut changes = Vec::new();
        for (id, lease) in self.store.leases()? {
            changes.push(LeaseChange::Granted { id, ttl_ms: lease.ttl_ms() });
            if self.lease_sizes.is_full(id) {
                changes.push(LeaseChange::Resized { id, is_full: true });
            }
        }
        Ok(changes)
    }

    /// Whether the command would exceed its [`LogCommand::read_bytes_max`] as the next entry. A
    /// retry does not, because it gets the stored answer of its first attempt.
    pub fn reads_too_much(&self, command: &LogCommand) -> Result<bool, StateMachineError> {
        let Some(Command::Txn(txn)) = &command.command else { return Ok(false) };
        let overlay = Overlay::new(&self.store, false);
        if command.session != 0
            && !matches!(
                self.sessions.admit(&overlay, command.session, command.sequence)?,
                Verdict::New
            )
        {
            return Ok(false);
        }
        let (outcome, _) = txn::stage(&overlay, txn.clone(), command.read_bytes_max)?;
        Ok(outcome.exceeded_read_bytes != 0)
    }

    /// The value of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Versioned>, StateMachineError> {
        Ok(self.store.get(key)?)
    }

    /// Answers a question.
    pub fn query(&self, query: &Query) -> Result<QueryReply, StateMachineError> {
        Ok(match query {
            Query::Get { key } if !self.sharding().owns(key) => QueryReply::WrongGroup,
            Query::Get { key } => QueryReply::Get(self.store.get(key)?),
            // Keys of any range are in other groups too.
            Query::Scan { .. } if self.sharding().scattered_since().is_some() => {
                QueryReply::WrongGroup
            }
            Query::Scan { range, limit, bytes_max } => {
                let page = self.store.scan(range, *limit, *bytes_max)?;
                QueryReply::Scan { found: page.found, more: page.more }
            }
            Query::Lease { id } => QueryReply::Lease(match self.store.lease(*id)? {
                None => None,
                Some(lease) => Some(LeaseStatus {
                    ttl_ms: lease.ttl_ms(),
                    keys: self.store.lease_keys(*id)?,
                    locks: self.store.lease_locks(*id)?,
                }),
            }),
            Query::Shards(query) => {
                QueryReply::Shards(shards::answer(&self.store, &self.sessions, query)?)
            }
        })
    }

    /// Answers a query if the group serves these segments. A scan finds all keys that the group
    /// stores, also those of other segments.
    pub fn query_segments(
        &self,
        query: &Query,
        segments: &[Segment],
    ) -> Result<QueryReply, StateMachineError> {
        match query {
            _ if !self.sharding().owns_all(segments) => Ok(QueryReply::WrongGroup),
            Query::Scan { range, limit, bytes_max } => {
                let page = self.store.scan(range, *limit, *bytes_max)?;
                Ok(QueryReply::Scan { found: page.found, more: page.more })
            }
            Query::Get { .. } | Query::Lease { .. } | Query::Shards(_) => self.query(query),
        }
    }

    /// The number of open sessions.
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// The store underneath.
    pub fn store(&self) -> &S {
        &self.store
    }

    /// Returns the underlying store, so that it can be closed.
    pub fn into_store(self) -> S {
        self.store
    }

    /// Applies entries that follow the last applied one, in one write to the store.
    ///
    /// After an error the state machine must not be used any more.
    pub fn apply(&mut self, entries: &[CommittedEntry]) -> Result<Applied, StateMachineError> {
        let StateMachine { store, sessions, lease_sizes, reports_events, batch_bytes_max } = self;
        let mut is_at_limit = false;
        let mut overlay = Overlay::new(store, *reports_events);
        let mut applied = Vec::with_capacity(entries.len());
        for entry in entries {
            overlay.advance(entry)?;
            if entry.data.is_empty() {
                continue;
            }
            let command = LogCommand::decode_entry(entry.data.clone())
                .map_err(|source| StateMachineError::Command { index: entry.index, source })?;
            let outcome = apply_one(&mut overlay, sessions, command)?;
            overlay.resize_leases(lease_sizes);
            applied.push(AppliedEntry { index: entry.index, term: entry.term, outcome });
            is_at_limit = overlay.touched_bytes() >= *batch_bytes_max;
            if is_at_limit {
                break;
            }
        }
        let (changes, leases, events) = overlay.finish();
        if !entries.is_empty() {
            store.write(changes)?;
        }
        Ok(Applied { entries: applied, leases, events, is_at_limit })
    }
}

/// A [`StateMachine`] with any store.
pub trait AnyStateMachine {
    /// See [`StateMachine::apply`].
    fn apply(&mut self, entries: &[CommittedEntry]) -> Result<Applied, StateMachineError>;

    /// See [`StateMachine::query`].
    fn query(&self, query: &Query) -> Result<QueryReply, StateMachineError>;

    /// The store underneath.
    fn store(&self) -> &dyn StateStore;

    /// The underlying store, mutable. Sessions must not be changed through it, because the state machine caches them.
    fn store_mut(&mut self) -> &mut dyn StateStore;
}

impl<S: StateStore> AnyStateMachine for StateMachine<S> {
    fn apply(&mut self, entries: &[CommittedEntry]) -> Result<Applied, StateMachineError> {
        self.apply(entries)
    }

    fn query(&self, query: &Query) -> Result<QueryReply, StateMachineError> {
        self.query(query)
    }

    fn store(&self) -> &dyn StateStore {
        &self.store
    }

    fn store_mut(&mut self) -> &mut dyn StateStore {
        &mut self.store
    }
}

/// Applies the command of the overlay's current entry, exactly once per session and sequence number.
fn apply_one<S: StateStore>(
    overlay: &mut Overlay<'_, S>,
    sessions: &mut SessionTable,
    log_command: LogCommand,
) -> Result<Outcome, StateStoreError> {
    let LogCommand { session: id, sequence, command, session_limits, read_bytes_max, .. } =
        log_command;
    let limits = session_limits.unwrap_or_default();
    let command = command.expect("decoding refuses an entry without a command");
    let is_elsewhere = shards::is_elsewhere(overlay.sharding(), &command);
    if id == 0 {
        if is_elsewhere {
            return Ok(overlay.outcome(OutcomeKind::WrongGroup));
        }
        return execute(overlay, sessions, limits, read_bytes_max, command);
    }
    match sessions.admit(overlay, id, sequence)? {
        Verdict::Refused(kind) => Ok(overlay.outcome(kind)),
        Verdict::Retry(outcome) => {
            sessions.store_outcome(overlay, id, sequence, &outcome)?;
            Ok(outcome)
        }
        // Not remembered: the write may be sent to the right group.
        Verdict::New if is_elsewhere => Ok(overlay.outcome(OutcomeKind::WrongGroup)),
        Verdict::New => {
            let outcome = execute(overlay, sessions, limits, read_bytes_max, command)?;
            sessions.store_outcome(overlay, id, sequence, &outcome)?;
            Ok(outcome)
        }
    }
}

fn execute<S: StateStore>(
    overlay: &mut Overlay<'_, S>,
    sessions: &mut SessionTable,
    limits: SessionLimits,
    read_bytes_max: u64,
    command: Command,
) -> Result<Outcome, StateStoreError> {
    match command {
        Command::OpenSession(open) => {
            let is_open = sessions.open(overlay, open.id, limits)?;
            let kind = if is_open { OutcomeKind::Done } else { OutcomeKind::TooManySessions };
            Ok(overlay.outcome(kind))
        }
        Command::KeepSession(keep) => {
            let is_open = sessions.keep_alive(overlay, keep.id)?;
            let kind = if is_open { OutcomeKind::Done } else { OutcomeKind::SessionExpired };
            Ok(overlay.outcome(kind))
        }
        Command::CloseSession(close) => {
            sessions.close(overlay, close.id);
            Ok(overlay.outcome(OutcomeKind::Done))
        }
        Command::Put(put) => keys::put(overlay, put),
        Command::Delete(delete) => keys::delete(overlay, delete),
        Command::CompareAndSet(cas) => keys::compare_and_set(overlay, cas),
        Command::Append(append) => keys::append(overlay, append),
        Command::Txn(txn) => txn::perform(overlay, txn, read_bytes_max),
        Command::GrantLease(grant) => Ok(leases::grant(overlay, grant)),
        Command::RevokeLease(revoke) => leases::revoke(overlay, revoke),
        Command::Lock(lock) => locks::lock(overlay, lock),
        Command::Unlock(unlock) => locks::unlock(overlay, unlock),
        Command::Shards(command) => shards::perform(overlay, sessions, limits, command),
    }
}
