//! Builds the latest state of one group from the states and logs of all survivors.
//!
//! ```text
//! node 3   state ─┬─ log ─────┐
//! node 1          │     log ──┴────────┐      its state is damaged
//! result          └────────────────────┘
//! ```
//!
//! Two logs with the same entry are equal up to it (Raft §5.3). So any intact state can be continued
//! by any log that has its last entry, and that log by another one. The result ends with the most
//! recent log that can be reached, by the rule of Raft's elections. All its entries are applied, also
//! those that are not known to be committed: the leader may have acknowledged them.
//!
//! States that were set aside count too, and so does each intact fragment of a damaged log.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use raft::eraftpb::{Entry, EntryType};

use super::survivor::Survivor;
use crate::backup::error::{BackupError, damaged};
use crate::config::RocksdbConfig;
use crate::log_store::{Cause, InspectedLog, LogPosition, LogStoreError, RecoveredLog};
use crate::replica::CommittedEntry;
use crate::snapshot::GroupDirectory;
use crate::state_machine::{RocksdbStateStore, StateMachine, StateMachineConfig, StateStore};
use crate::types::{GroupId, LogIndex, NodeId, Term};

/// The states of all groups are open at once, so each gets little memory.
pub(super) const REPLAY_CONFIG: RocksdbConfig = RocksdbConfig {
    block_cache_bytes: 4 << 20,
    write_buffer_bytes: 8 << 20,
    ..RocksdbConfig::STANDARD
};

/// The latest state of a group.
pub(super) struct Latest {
    pub(super) state: RocksdbStateStore,
    /// The node that had its last entry.
    pub(super) node: NodeId,
    /// The number of entries that were applied to a stored state.
    pub(super) replayed: u64,
}

/// The states and logs that the survivors have of one group.
pub(super) struct Remains<'a> {
    group: GroupId,
    states: Vec<StoredState>,
    logs: Vec<StoredLog<'a>>,
    /// The errors of the states that cannot be used.
    pub(super) damage: Vec<BackupError>,
}

/// A state or a snapshot.
struct StoredState {
    node: NodeId,
    /// None for the empty state, which a log from the first entry continues.
    files: Option<PathBuf>,
    applied: LogPosition,
}

#[derive(Clone, Copy)]
struct StoredLog<'a> {
    node: NodeId,
    log: &'a InspectedLog,
    /// The entries, if they are not those of the log but a fragment in its damaged files.
    fragment: Option<&'a RecoveredLog>,
    base: LogPosition,
    last: LogPosition,
}

/// The entries of one log up to a position.
#[derive(Clone, Copy)]
struct Leg<'a> {
    log: StoredLog<'a>,
    until: LogPosition,
}

impl<'a> Remains<'a> {
    pub(super) fn of(survivors: &'a [Survivor], group: GroupId) -> Result<Self, BackupError> {
        let mut remains =
            Remains { group, states: Vec::new(), logs: Vec::new(), damage: Vec::new() };
        for survivor in survivors {
            let node = survivor.node.node;
            let directories = survivor.states(group)?;
            if let Some(log) = survivor.log_of(group) {
                let (base, last) = log.extent(group);
                let whole = StoredLog { node, log, fragment: None, base, last: base };
                let last = whole.position(group, last)?.unwrap_or(base);
                remains.logs.push(StoredLog { last, ..whole });
                remains.logs.extend(log.fragments(group).iter().map(|fragment| StoredLog {
                    fragment: Some(fragment),
                    base: fragment.entries.first().map_or(fragment.base, LogPosition::of),
                    last: fragment.last_position(),
                    ..whole
                }));
                if directories.is_empty() && base.index.0 > 0 {
                    let path = survivor.node.state_path(group);
                    remains.damage.push(damaged(&path, "the state is missing"));
                }
            }
            for files in directories {
                match RocksdbStateStore::open_read_only(&files).map(|state| state.applied()) {
                    Ok(applied) => {
                        remains.states.push(StoredState { node, files: Some(files), applied });
                    }
                    Err(error) => remains.damage.push(damaged(&files, error.to_string())),
                }
            }
        }
        remains.join_fragments()?;
        Ok(remains)
    }

    /// Lets each fragment begin at its base if a survivor has that. Otherwise the base may be no entry
    /// at all, and only a log with the first entry of the fragment leads to it.
    fn join_fragments(&mut self) -> Result<(), BackupError> {
        for place in 0..self.logs.len() {
            let Some(RecoveredLog { base, .. }) = self.logs[place].fragment else { continue };
            let mut exists =
                base.index.0 == 0 || self.states.iter().any(|state| state.applied == *base);
            for log in &self.logs {
                exists = exists || self.has(log, *base)?;
            }
            if exists {
                self.logs[place].base = *base;
            }
        }
        Ok(())
    }

    /// The latest state, made in `scratch` if entries are applied. None if there is no intact state
    /// and no log from the first entry.
    pub(super) fn latest(&mut self, scratch: &Path) -> Result<Option<Latest>, BackupError> {
        let empty = StoredState { node: NodeId(0), files: None, applied: LogPosition::default() };
        let mut options = Vec::new();
        for state in self.states.iter().chain([&empty]) {
            let legs = self.best_route(state.applied)?;
            let end = legs.last().map_or(state.applied, |leg| leg.until);
            // A replica without any entry waits to be added, and is no copy of its group.
            if end.index.0 > 0 {
                options.push((end, state, legs));
            }
        }
        options.sort_by_key(|(end, state, _)| Reverse((recency(*end), state.applied.index)));
        for (end, state, legs) in options {
            let stored = match state.files.as_deref().map(open_verified).transpose() {
                Ok(stored) => stored,
                Err(error) => {
                    self.damage.push(error);
                    continue;
                }
            };
            return Ok(Some(Latest {
                node: legs.last().map_or(state.node, |leg| leg.log.node),
                replayed: end.index.0 - state.applied.index.0,
                state: match stored {
                    Some(stored) if legs.is_empty() => stored,
                    Some(_) | None => replay(self.group, state, &legs, scratch)?,
                },
            }));
        }
        Ok(None)
    }

    /// Describes the signs of entries that a state lacks which ends at this position.
    pub(super) fn gaps(&self, end: LogPosition) -> Vec<String> {
        let group = self.group.0;
        let mut gaps = Vec::new();
        for StoredLog { node, log, fragment, last, .. } in &self.logs {
            if recency(*last) > recency(end) {
                gaps.push(format!(
                    "the log of group {group} on node {node} goes up to entry {}, but continues no \
                     intact state",
                    last.index
                ));
            }
            let mark = log.repair(self.group).filter(|_| fragment.is_none());
            if let Some(mark) = mark.filter(|mark| !mark.is_covered_by(end)) {
                let verb = match mark.cause {
                    Cause::Damage => "has lost",
                    Cause::Doubt => "may have lost",
                };
                gaps.push(format!(
                    "the log of group {group} on node {node} {verb} its last entries"
                ));
            }
        }
        let ahead = self.states.iter().filter(|state| state.applied.index > end.index);
        gaps.extend(ahead.max_by_key(|state| state.applied.index).map(|state| {
            let StoredState { node, applied, .. } = state;
            format!(
                "only a damaged state on node {node} has entry {} of group {group}",
                applied.index
            )
        }));
        gaps
    }

    /// The way from a position to the end of the most recent log that it can reach. Empty if no log
    /// continues it.
    fn best_route(&self, from: LogPosition) -> Result<Vec<Leg<'a>>, BackupError> {
        let mut logs = self.logs.clone();
        logs.retain(|log| log.last.index > from.index);
        logs.sort_by_key(|log| Reverse(recency(log.last)));
        for log in logs {
            if let Some(legs) = self.route(from, log)? {
                return Ok(legs);
            }
        }
        Ok(Vec::new())
    }

    /// Goes back from the end of a log, each time to the log that begins earliest.
    fn route(
        &self,
        from: LogPosition,
        mut log: StoredLog<'a>,
    ) -> Result<Option<Vec<Leg<'a>>>, BackupError> {
        let mut legs = vec![Leg { log, until: log.last }];
        while log.base.index > from.index {
            let until = log.base;
            for other in &self.logs {
                if other.base.index < log.base.index && self.has(other, until)? {
                    log = *other;
                }
            }
            if log.base == until {
                return Ok(None);
            }
            legs.insert(0, Leg { log, until });
        }
        Ok(self.has(&log, from)?.then_some(legs))
    }

    fn has(&self, log: &StoredLog<'_>, entry: LogPosition) -> Result<bool, BackupError> {
        Ok(log.position(self.group, entry.index)? == Some(entry))
    }
}

/// The order of Raft's elections.
fn recency(position: LogPosition) -> (Term, LogIndex) {
    (position.term, position.index)
}

type Entries<'a> = Box<dyn Iterator<Item = Result<Entry, LogStoreError>> + 'a>;

impl<'a> StoredLog<'a> {
    /// The position of an entry, or of the base.
    fn position(
        &self,
        group: GroupId,
        index: LogIndex,
    ) -> Result<Option<LogPosition>, BackupError> {
        if index <= self.base.index {
            return Ok((index == self.base.index).then_some(self.base));
        }
        let entry = self.entries_after(group, LogIndex(index.0 - 1)).next().transpose()?;
        Ok(entry.map(|entry| LogPosition { index, term: Term(entry.term) }))
    }

    fn entries_after(&self, group: GroupId, after: LogIndex) -> Entries<'a> {
        match self.fragment {
            Some(fragment) => {
                let skipped = after.0.saturating_sub(fragment.base.index.0) as usize;
                Box::new(fragment.entries.iter().skip(skipped).cloned().map(Ok))
            }
            None => Box::new(self.log.entries_after(group, after)),
        }
    }
}

/// Opens a state and reads all of it, because damage in a table shows only then.
fn open_verified(files: &Path) -> Result<RocksdbStateStore, BackupError> {
    let opened = RocksdbStateStore::open_read_only(files);
    let verified = opened.and_then(|state| state.verify().map(|_| state));
    verified.map_err(|error| damaged(files, error.to_string()))
}

/// Applies entries to a copy of a state in `scratch`.
fn replay(
    group: GroupId,
    state: &StoredState,
    legs: &[Leg<'_>],
    scratch: &Path,
) -> Result<RocksdbStateStore, BackupError> {
    if let Some(files) = &state.files {
        let copied = GroupDirectory::create_from(files, scratch);
        copied.map_err(|error| BackupError::State(error.into()))?;
    }
    let copy = RocksdbStateStore::open(scratch, &REPLAY_CONFIG)?;
    let mut machine = StateMachine::new(copy, StateMachineConfig::default())?;
    for Leg { log, until } in legs {
        let applied = machine.applied().index;
        let count = until.index.0 - applied.0;
        for entry in log.entries_after(group, applied).take(count as usize) {
            let entry = entry?;
            let is_command = entry.get_entry_type() == EntryType::EntryNormal;
            machine.apply(&[CommittedEntry {
                index: LogIndex(entry.index),
                term: Term(entry.term),
                data: if is_command { entry.data } else { Bytes::new() },
                configuration: None,
            }])?;
        }
    }
    Ok(machine.into_store())
}
