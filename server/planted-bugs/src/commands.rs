//! Bugs of the state machine: wrong commands, outcomes and answers.
//!
//! A command is changed before the state machine applies it, is acknowledged without being applied, or
//! leaves something wrong in the state.

use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;

use bytes::Bytes;
use server::command::{
    Command, LockHolder, LogCommand, Outcome, OutcomeKind, Put, Txn, TxnOperation,
};
use server::command::{TxnStep, Versioned};
use server::layers::StateMachineLayer;
use server::replica::{AppliedEntry, CommittedEntry};
use server::state_machine::{
    AnyStateMachine, Applied, Changes, Query, QueryReply, StateMachineError, StateStore,
    StateStoreError,
};

use crate::Bug;
use crate::planted::Shared;

/// With `cas-prefix`, the bytes that are compared.
const PREFIX: usize = 64;
/// With `large-value-cut`, the size from which a value is cut.
const LARGE: usize = 64 << 10;
/// With `hot-write-lost`, the version of a key from which its writes are dropped.
const HOT: u64 = 499;
/// With `version-stops`, the greatest version.
const VERSION_MAX: u64 = 32;
/// With `fresh-keys-hidden`, the revisions for which a write is hidden.
const FRESH: u64 = 32;
/// With `scan-cut`, the keys that a scan may find.
const SCAN: usize = 16;

/// A state machine with a bug.
#[derive(Debug)]
pub(crate) struct Commands {
    shared: Arc<Shared>,
}

impl Commands {
    pub(crate) fn new(shared: Arc<Shared>) -> Commands {
        Commands { shared }
    }

    /// Is this a bug of the state machine?
    pub(crate) fn handles_bug(bug: Bug) -> bool {
        is_in_batches(bug) || is_in_answers(bug) || is_in_commands(bug)
    }

    /// Applies one entry.
    fn apply_one(
        &self,
        machine: &mut dyn AnyStateMachine,
        entry: &CommittedEntry,
    ) -> Result<Applied, StateMachineError> {
        let decoded = LogCommand::decode_entry(entry.data.clone()).ok();
        let Some(LogCommand { command: Some(mut command), .. }) = decoded.clone() else {
            return machine.apply(slice::from_ref(entry));
        };
        let mut log_command = decoded.unwrap_or_default();
        let revision = machine.store().sharding().revision(entry.index.0);
        if let Some(key) = self.dropped(machine.store(), &command, revision)? {
            let previous = machine.store().get(&key)?;
            let mut applied = machine.apply(&[with_data(entry, Bytes::new())])?;
            let outcome = Outcome { previous, ..done(revision) };
            let (index, term) = (entry.index, entry.term);
            applied.entries.push(AppliedEntry { index, term, outcome });
            return Ok(applied);
        }
        if self.shared.bug == Bug::RetryTwice {
            let session = machine.store().session(log_command.session)?;
            if session.is_some_and(|it| it.sequence == log_command.sequence) {
                (log_command.session, log_command.sequence) = (0, 0);
            }
        }
        let seen = match &command {
            Command::Txn(txn) if self.shared.bug == Bug::TxnOwnWritesUnseen => {
                Some(before(machine.store(), txn)?)
            }
            _ => None,
        };
        self.change(machine.store(), &mut command, revision)?;
        log_command.command = Some(command.clone());
        let mut applied = machine.apply(&[with_data(entry, log_command.encode_entry().into())])?;
        self.spoil_state(machine, &command, &mut applied, revision)?;
        if let (Some([then, otherwise]), Some(entry)) = (seen, applied.entries.first_mut()) {
            let is_done = entry.outcome.kind() == OutcomeKind::Done;
            let found = if is_done { then } else { otherwise };
            for (result, found) in entry.outcome.results.iter_mut().zip(found) {
                result.found = found;
            }
        }
        Ok(applied)
    }

    /// The key of a write that is acknowledged without being applied.
    fn dropped(
        &self,
        store: &dyn StateStore,
        command: &Command,
        revision: u64,
    ) -> Result<Option<Bytes>, StateStoreError> {
        let has_no_room = || self.shared.has_no_room();
        let (key, is_dropped) = match (self.shared.bug, command) {
            (Bug::DeleteLost, Command::Delete(delete)) => (&delete.key, revision.is_multiple_of(2)),
            (Bug::AppendLost, Command::Append(append)) => {
                (&append.key, revision.is_multiple_of(16))
            }
            (Bug::HotWriteLost, Command::Put(put)) => {
                (&put.key, store.get(&put.key)?.is_some_and(|found| found.version >= HOT))
            }
            (Bug::NoRoomPassedOver, Command::Put(put)) => (&put.key, has_no_room()),
            (Bug::NoRoomPassedOver, Command::Delete(delete)) => (&delete.key, has_no_room()),
            (Bug::NoRoomPassedOver, Command::Append(append)) => (&append.key, has_no_room()),
            _ => return Ok(None),
        };
        Ok(is_dropped.then(|| key.clone()))
    }

    /// Changes a command before it is applied.
    fn change(
        &self,
        store: &dyn StateStore,
        command: &mut Command,
        revision: u64,
    ) -> Result<(), StateStoreError> {
        match (self.shared.bug, &mut *command) {
            (Bug::CasZeroUnchecked, Command::CompareAndSet(cas))
                if cas.expected.as_deref() == Some(b"0") =>
            {
                let (key, value) = (cas.key.clone(), cas.value.clone());
                *command = Command::Put(Put { key, value, lease: 0 });
            }
            (Bug::CasPrefix, Command::CompareAndSet(cas)) => {
                let prefix = |value: &Bytes| value.slice(..value.len().min(PREFIX));
                let found = store.get(&cas.key)?.map(|found| found.value);
                if found.as_ref().map(prefix) == cas.expected.as_ref().map(prefix) {
                    cas.expected = found;
                }
            }
            (Bug::LargeValueCut, Command::Put(put)) if put.value.len() >= LARGE => {
                put.value.truncate(put.value.len() - 1);
            }
            (Bug::TxnOneCondition, Command::Txn(txn)) => txn.compare.truncate(1),
            (bug, Command::Txn(txn)) => {
                for steps in [&mut txn.then, &mut txn.otherwise] {
                    drop_writes(bug, steps, revision);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Changes the state or the outcome after a command was applied.
    fn spoil_state(
        &self,
        machine: &mut dyn AnyStateMachine,
        command: &Command,
        applied: &mut Applied,
        revision: u64,
    ) -> Result<(), StateStoreError> {
        let bug = self.shared.bug;
        let Some(AppliedEntry { outcome, .. }) = applied.entries.first_mut() else { return Ok(()) };
        let mut changes = Changes { applied: machine.store().applied(), ..Changes::default() };
        match command {
            Command::Append(append)
                if bug == Bug::AppendAnswersAfter
                    && revision.is_multiple_of(4)
                    && outcome.kind() == OutcomeKind::Done =>
            {
                outcome.previous = machine.store().get(&append.key)?;
            }
            Command::Lock(lock) => {
                let taken = outcome.holder.filter(|holder| holder.token == revision);
                if let Some(LockHolder { lease, token }) = taken {
                    let holder = Some(LockHolder { lease, token: wrong_token(bug, token) });
                    outcome.holder = holder;
                    changes.locks.insert(lock.name.clone(), holder);
                }
            }
            _ => {}
        }
        let is_old = bug == Bug::TxnOldRevision
            && matches!(command, Command::Txn(_))
            && revision.is_multiple_of(2);
        for event in &mut applied.events {
            let Some(now) = &mut event.now else { continue };
            if bug == Bug::VersionStops {
                now.version = now.version.min(VERSION_MAX);
            }
            if is_old {
                now.revision = now.revision.saturating_sub(16).max(1);
            }
            if is_old || bug == Bug::VersionStops {
                changes.keys.insert(event.key.clone(), Some(now.clone()));
            }
        }
        if !changes.keys.is_empty() || !changes.locks.is_empty() {
            machine.store_mut().write(changes)?;
        }
        Ok(())
    }

    /// Whether a write is visible on this node. Half of the recent writes are hidden here, and the other half on a
    /// neighbour.
    fn shows(&self, held: &Versioned, applied: u64) -> bool {
        let is_ours = (held.revision + self.shared.node.0).is_multiple_of(2);
        held.revision + FRESH <= applied || is_ours
    }
}

impl StateMachineLayer for Commands {
    fn apply(
        &mut self,
        machine: &mut dyn AnyStateMachine,
        entries: &[CommittedEntry],
    ) -> Result<Applied, StateMachineError> {
        if is_in_commands(self.shared.bug) {
            let mut all = Applied::default();
            for entry in entries {
                let applied = self.apply_one(machine, entry)?;
                all.entries.extend(applied.entries);
                all.leases.extend(applied.leases);
                all.events.extend(applied.events);
            }
            return Ok(all);
        }
        let mut applied = machine.apply(entries)?;
        if self.shared.bug == Bug::WatchGap && applied.events.len() > 1 {
            applied.events.pop();
        }
        if self.shared.bug == Bug::RevisionOfBatch {
            let last = revision(machine);
            applied.entries.iter_mut().for_each(|entry| entry.outcome.revision = last);
        }
        Ok(applied)
    }

    fn query(
        &self,
        machine: &dyn AnyStateMachine,
        query: &Query,
    ) -> Result<QueryReply, StateMachineError> {
        let mut reply = match (machine.query(query), self.shared.bug) {
            (Err(_), Bug::UncheckedIterator) => readable_part(machine, query)?,
            (reply, _) => reply?,
        };
        match (self.shared.bug, &mut reply) {
            (Bug::ScanCut, QueryReply::Scan { found, .. }) if found.len() > SCAN => {
                found.pop();
            }
            (Bug::FreshKeysHidden, QueryReply::Get(found)) => {
                *found = found.take().filter(|held| self.shows(held, revision(machine)));
            }
            (Bug::FreshKeysHidden, QueryReply::Scan { found, .. }) => {
                found.retain(|(_, held)| self.shows(held, revision(machine)));
            }
            _ => {}
        }
        Ok(reply)
    }
}

/// Whether the bug affects batches of entries that are applied together.
fn is_in_batches(bug: Bug) -> bool {
    matches!(bug, Bug::RevisionOfBatch | Bug::WatchGap)
}

/// Whether the bug affects the answers to queries.
fn is_in_answers(bug: Bug) -> bool {
    matches!(bug, Bug::ScanCut | Bug::FreshKeysHidden | Bug::UncheckedIterator)
}

/// Whether the bug affects single commands.
fn is_in_commands(bug: Bug) -> bool {
    matches!(
        bug,
        Bug::RetryTwice
            | Bug::CasZeroUnchecked
            | Bug::CasPrefix
            | Bug::TxnWritesDropped
            | Bug::TxnFirstWriteWins
            | Bug::TxnOwnWritesUnseen
            | Bug::TxnOneCondition
            | Bug::TxnDeleteLost
            | Bug::TxnOldRevision
            | Bug::DeleteLost
            | Bug::AppendLost
            | Bug::AppendAnswersAfter
            | Bug::LargeValueCut
            | Bug::HotWriteLost
            | Bug::VersionStops
            | Bug::NoRoomPassedOver
            | Bug::TokenGoesBack
            | Bug::TokenShared
    )
}

fn revision(machine: &dyn AnyStateMachine) -> u64 {
    let store = machine.store();
    store.sharding().revision(store.applied().index.0)
}

fn done(revision: u64) -> Outcome {
    Outcome { revision, kind: OutcomeKind::Done as i32, ..Outcome::default() }
}

fn with_data(entry: &CommittedEntry, data: Bytes) -> CommittedEntry {
    CommittedEntry { data, ..entry.clone() }
}

fn wrong_token(bug: Bug, token: u64) -> u64 {
    match bug {
        Bug::TokenGoesBack if token.is_multiple_of(2) => token.saturating_sub(1_000).max(1),
        Bug::TokenShared => (token - token % 10_000).max(1),
        _ => token,
    }
}

/// The key of a step, and whether the step writes it.
fn key_of(operation: &TxnOperation) -> Option<(&Bytes, bool)> {
    Some(match operation.step.as_ref()? {
        TxnStep::Get(key) => (key, false),
        TxnStep::Put(put) => (&put.key, true),
        TxnStep::Delete(delete) => (&delete.key, true),
        TxnStep::Append(append) => (&append.key, true),
    })
}

/// The values of the keys of all steps before a transaction, for both of its lists.
fn before(
    store: &dyn StateStore,
    txn: &Txn,
) -> Result<[Vec<Option<Versioned>>; 2], StateStoreError> {
    let found = |steps: &[TxnOperation]| -> Result<Vec<_>, StateStoreError> {
        let keys = steps.iter().map(key_of);
        keys.map(|key| key.map_or(Ok(None), |(key, _)| store.get(key))).collect()
    };
    Ok([found(&txn.then)?, found(&txn.otherwise)?])
}

/// Replaces the writes that a bug loses by reads.
fn drop_writes(bug: Bug, steps: &mut [TxnOperation], revision: u64) {
    let mut written = BTreeSet::new();
    let later: Vec<bool> = (0..steps.len())
        .map(|place| {
            let mut behind = steps[place + 1..].iter().filter_map(key_of);
            let own = key_of(&steps[place]);
            own.is_some_and(|(key, _)| behind.any(|(other, writes)| writes && other == key))
        })
        .collect();
    for (operation, is_written_later) in steps.iter_mut().zip(later) {
        let Some((key, true)) = key_of(operation) else { continue };
        let key = key.clone();
        let is_put = matches!(operation.step, Some(TxnStep::Put(_)));
        let is_delete = matches!(operation.step, Some(TxnStep::Delete(_)));
        let is_lost = match bug {
            Bug::TxnWritesDropped => is_put && written.len() >= 4,
            Bug::TxnFirstWriteWins => is_put && written.contains(&key),
            Bug::TxnDeleteLost => is_delete && revision.is_multiple_of(8),
            // The later write starts from the value before the transaction.
            Bug::TxnOwnWritesUnseen => is_written_later,
            _ => false,
        };
        if is_lost {
            operation.step = Some(TxnStep::Get(key));
        } else {
            written.insert(key);
        }
    }
}

/// The answer to a scan up to the first key that cannot be read.
fn readable_part(
    machine: &dyn AnyStateMachine,
    query: &Query,
) -> Result<QueryReply, StateMachineError> {
    let Query::Scan { range, limit, bytes_max } = query else { return machine.query(query) };
    let first =
        |limit| machine.query(&Query::Scan { range: range.clone(), limit, bytes_max: *bytes_max });
    let (mut readable, mut unreadable) = (0, (*limit).min(1 << 20));
    while readable + 1 < unreadable {
        let middle = readable.midpoint(unreadable);
        if first(middle).is_ok() { readable = middle } else { unreadable = middle }
    }
    let found = match first(readable) {
        Ok(QueryReply::Scan { found, .. }) => found,
        _ => Vec::new(),
    };
    Ok(QueryReply::Scan { found, more: false })
}
