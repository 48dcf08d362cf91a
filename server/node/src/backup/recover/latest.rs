//! Builds the latest state of one group from the states and logs of all survivors.
//!
//! ```text
//! node 3   state ─┬─ log ─────┐
//! node 1          │     log ──┴────────┐      its state is damaged
//! result          └────────────────────┘
//! ```
//!
//! The result ends with the most recent log, by the rule of Raft's elections. All its entries are
//! applied, also those that are not known to be committed: the leader may have acknowledged them.
//! States that were set aside count too, and so does each intact fragment of a damaged log.
//!
//! If no intact state leads to that end, the result is pieced together in the order of the log:
//! - readable entries are applied, and missing entries are skipped;
//! - at the position of a damaged state, its readable ranges replace those of the result. So each key
//!   comes from the newest state that can be read there, and a deleted key stays deleted;
//! - what no state shows is taken from loose tables: those whose manifest or position is unreadable,
//!   or which lie below a bad block. They cannot prove that a key was not changed or deleted later.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::rebuild::{LOST_LEASE_SECONDS, Rebuild};
use super::route::{Logs, Route};
use super::survivor::Survivor;
use crate::backup::error::{BackupError, damaged};
use server_core::log_store::{Cause, LogPosition};
use server_core::state_machine::{DamagedState, RecordRange, RocksdbStateStore, StateStore};
use server_core::types::{GroupId, LogIndex};

/// The latest state of a group.
pub(super) struct Latest {
    pub(super) state: RocksdbStateStore,
    /// The name of the survivor that had its last entry.
    pub(super) source: String,
    /// The number of entries that were applied to a stored state.
    pub(super) replayed: u64,
}

/// The states and logs of one group in the surviving data directories.
pub(super) struct SurvivingCopies<'a> {
    group: GroupId,
    survivors: &'a [Survivor],
    /// The states with a known position, the newest first.
    states: Vec<StoredState<'a>>,
    /// The directories of the states whose position is unknown.
    unplaced: Vec<PathBuf>,
    /// The damaged tables of which no block can be read.
    lost_tables: BTreeSet<PathBuf>,
    logs: Logs<'a>,
    /// The last entry of the result.
    end: LogPosition,
    /// The errors of the damaged states.
    pub(super) damage: Vec<BackupError>,
    /// Descriptions of the evidence of writes that the result lacks.
    pub(super) gaps: Vec<String>,
}

/// A state or a snapshot.
struct StoredState<'a> {
    survivor: &'a Survivor,
    files: PathBuf,
    applied: LogPosition,
}

/// A state that contributes to the result.
struct Layer {
    files: PathBuf,
    applied: LogPosition,
    holes: Vec<RecordRange>,
}

/// Tables that contribute keys to some ranges of the result.
struct LooseTables {
    files: PathBuf,
    last_entry: LogIndex,
    ranges: Vec<RecordRange>,
}

impl<'a> SurvivingCopies<'a> {
    pub(super) fn of(survivors: &'a [Survivor], group: GroupId) -> Result<Self, BackupError> {
        let mut states = Vec::new();
        let mut unplaced = Vec::new();
        let mut damage = Vec::new();
        for survivor in survivors {
            survivor.node.check_identity(group)?;
            let directories = survivor.state_directories(group)?;
            if directories.is_empty() && survivor.log.extent(group).0.index.0 > 0 {
                damage.push(damaged(&survivor.node.state_path(group), "the state is missing"));
            }
            for files in directories {
                let opened = RocksdbStateStore::open_read_only(&files);
                if let Ok(state) = &opened
                    && let Err(error) = state.check_owner(&survivor.cluster, group)
                    && !error.is_damage()
                {
                    return Err(error.into());
                }
                match opened.map(|state| state.applied()) {
                    Ok(applied) if applied.index.0 == 0 => unplaced.push(files),
                    Ok(applied) => states.push(StoredState { survivor, files, applied }),
                    Err(error) => {
                        damage.push(damaged(&files, error.to_string()));
                        unplaced.push(files);
                    }
                }
            }
        }
        states.sort_by_key(|state| Reverse(state.applied.index));
        let logs =
            Logs::new(survivors.iter().flat_map(|survivor| survivor.log_parts(group)).collect());
        let end = logs.end_position(states.first().map(|state| state.applied).unwrap_or_default());
        let gaps =
            survivors.iter().flat_map(|survivor| losses_after(survivor, group, end)).collect();
        Ok(SurvivingCopies {
            group,
            survivors,
            states,
            unplaced,
            lost_tables: BTreeSet::new(),
            logs,
            end,
            damage,
            gaps,
        })
    }

    /// The latest state, made in `scratch` unless a survivor has it. None if nothing is readable: a
    /// replica without any entry waits to be added, and is no copy of its group.
    pub(super) fn latest(&mut self, scratch: &Path) -> Result<Option<Latest>, BackupError> {
        // If a log has lost its end, the tables of an unplaced state may have later writes.
        let has_logs = self.survivors.iter().all(|survivor| survivor.log_error.is_none());
        let is_end_sure = (has_logs && self.gaps.is_empty())
            || self
                .loose_tables(&[], self.end.index, &scratch.with_extension("probe"))
                .iter()
                .all(|tables| tables.last_entry <= self.end.index);
        if is_end_sure
            && self.end.index.0 > 0
            && let Some(latest) = self.continue_intact(scratch)?
        {
            return Ok(Some(latest));
        }
        self.piece_together(scratch)
    }

    /// Continues the newest intact state, or the empty state, from which no entry is missing.
    fn continue_intact(&mut self, scratch: &Path) -> Result<Option<Latest>, BackupError> {
        for state in self.states.iter().map(Some).chain([None]) {
            let applied = state.map(|state| state.applied).unwrap_or_default();
            let route = self.logs.entries_between(applied, self.end);
            if !route.gaps.is_empty() {
                continue;
            }
            let files = state.map(|state| state.files.as_path());
            match files.map(open_verified).transpose() {
                Err(error) => self.damage.push(error),
                Ok(Some(state)) if route.legs.is_empty() => {
                    return Ok(Some(Latest { state, source: self.source(), replayed: 0 }));
                }
                Ok(_) => {
                    let mut rebuild = Rebuild::begin(files, scratch.to_owned())?;
                    follow(&mut rebuild, &route, &mut Vec::new())?;
                    return self.finish(rebuild).map(Some);
                }
            }
        }
        Ok(None)
    }

    fn piece_together(&mut self, scratch: &Path) -> Result<Option<Latest>, BackupError> {
        let earlier_gaps = self.gaps.len();
        let (layers, lost) = self.choose_layers()?;
        let newest = layers.first().map(|layer| layer.applied).unwrap_or_default();
        let last_route = self.logs.entries_between(newest, self.end);
        last_route.gaps.iter().for_each(|gap| self.note(gap));
        let complete_up_to = last_route.gaps.first().map_or(self.end.index, |gap| gap.after);
        let mut loose = self.loose_tables(&lost, complete_up_to, &scratch.with_extension("tables"));
        let last_entry =
            loose.iter().map(|tables| tables.last_entry).fold(self.end.index, Ord::max);
        if last_entry.0 == 0 {
            self.note_lost_tables();
            return Ok(None);
        }

        let mut rebuild = Rebuild::begin(None, scratch.to_owned())?;
        rebuild.is_incomplete = self.gaps.len() > earlier_gaps;
        self.note_unplaced_holes(&loose, complete_up_to);
        let mut loose_keys = 0;
        // The entries before the oldest layer matter only for the ranges that all layers lack.
        let oldest = layers.last().filter(|_| lost.is_empty());
        let mut at = oldest.map(|layer| layer.applied).unwrap_or_default();
        for Layer { files, applied, holes } in layers.iter().rev() {
            loose_keys +=
                follow(&mut rebuild, &self.logs.entries_between(at, *applied), &mut loose)?;
            rebuild.replace(files, holes)?;
            at = *applied;
        }
        loose_keys += follow(&mut rebuild, &last_route, &mut loose)?;
        loose_keys += merge_before(&mut rebuild, u64::MAX, &mut loose)?;
        rebuild.skip_to(last_entry)?;

        if last_entry > self.end.index {
            self.note(format!(
                "only a damaged state has the entries after entry {}",
                self.end.index
            ));
        }
        if loose_keys > 0 {
            self.note(format!(
                "{loose_keys} values come from the tables of a damaged state, and may be outdated"
            ));
        }
        let leases = rebuild.replace_lost_leases()?;
        if leases > 0 {
            self.note(format!(
                "{leases} leases are lost, and their keys expire after {LOST_LEASE_SECONDS} seconds"
            ));
        }
        self.note_lost_tables();
        self.finish(rebuild).map(Some)
    }

    /// The states that have a range which all newer states lack, the newest first, and the ranges
    /// that all states lack.
    fn choose_layers(&mut self) -> Result<(Vec<Layer>, Vec<RecordRange>), BackupError> {
        let mut layers: Vec<Layer> = Vec::new();
        let mut lost = vec![RecordRange::all()];
        let mut notes = Vec::new();
        for StoredState { files, applied, .. } in &self.states {
            if lost.is_empty() {
                break;
            }
            let holes = DamagedState::open(files)?.unreadable_ranges()?;
            let gained = RecordRange::intersection(&lost, &RecordRange::complement(&holes));
            if layers.first().is_some_and(|newest| newest.applied != *applied) {
                notes.extend(gained.iter().map(|range| {
                    format!("an older state, at entry {}, is the source of {range}", applied.index)
                }));
            }
            if !gained.is_empty() {
                lost = RecordRange::intersection(&lost, &holes);
                layers.push(Layer { files: files.clone(), applied: *applied, holes });
            }
        }
        if !layers.is_empty() {
            notes
                .extend(lost.iter().map(|range| format!("no state has an intact copy of {range}")));
        }
        notes.into_iter().for_each(|note| self.note(note));
        Ok((layers, lost))
    }

    /// The tables that may have keys of the `lost` ranges, or the effects of entries after
    /// `complete_up_to`; the newest first.
    fn loose_tables(
        &mut self,
        lost: &[RecordRange],
        complete_up_to: LogIndex,
        scratch: &Path,
    ) -> Vec<LooseTables> {
        if self.gaps.is_empty() && self.unplaced.is_empty() {
            return Vec::new();
        }
        let mut directories = self.unplaced.clone();
        let all = self.states.iter().map(|state| &state.files).chain(&self.unplaced);
        for (number, files) in all.enumerate() {
            let linked = scratch.join(number.to_string());
            match DamagedState::link_intact_tables(files, &linked) {
                Ok(left_out) => {
                    directories.push(linked);
                    if !left_out.is_empty() && !has_readable_entries(files) {
                        self.lost_tables.extend(left_out);
                    }
                }
                Err(error) => self.damage.push(damaged(files, error.to_string())),
            }
        }
        let mut loose = Vec::new();
        for files in directories {
            // The error of a state that cannot be opened is in `damage` already.
            if let Ok(last_entry) = DamagedState::open(&files).and_then(|state| state.last_entry())
            {
                let is_ahead = last_entry > complete_up_to;
                let ranges = if is_ahead { vec![RecordRange::all()] } else { lost.to_vec() };
                loose.push(LooseTables { files, last_entry, ranges });
            }
        }
        loose.sort_by_key(|tables| Reverse(tables.last_entry));
        loose
    }

    /// Reports the ranges that are unreadable in all states of unknown position with entries after `complete_up_to`.
    fn note_unplaced_holes(&mut self, loose: &[LooseTables], complete_up_to: LogIndex) {
        let holes = loose
            .iter()
            .filter(|tables| {
                tables.last_entry > complete_up_to && self.unplaced.contains(&tables.files)
            })
            .filter_map(|tables| DamagedState::open(&tables.files).ok()?.unreadable_ranges().ok())
            .reduce(|one, other| RecordRange::intersection(&one, &other));
        for range in holes.unwrap_or_default() {
            self.note(format!("a damaged state has no intact copy of {range}"));
        }
    }

    /// Reports the lost tables, unless other files have certainly replaced them.
    fn note_lost_tables(&mut self) {
        if self.gaps.is_empty() && self.end.index.0 > 0 {
            return;
        }
        for table in std::mem::take(&mut self.lost_tables) {
            self.note(format!(
                "the damaged table {} is dropped whole, with all keys that no other file has",
                table.display()
            ));
        }
    }

    fn note(&mut self, gap: impl std::fmt::Display) {
        self.gaps.push(format!("group {}: {gap}", self.group.0));
    }

    fn finish(&self, rebuild: Rebuild) -> Result<Latest, BackupError> {
        Ok(Latest { source: self.source(), replayed: rebuild.replayed, state: rebuild.finish()? })
    }

    /// The name of a survivor that has the last entry.
    fn source(&self) -> String {
        let state = self.states.iter().find(|state| state.applied == self.end);
        let has_end = |survivor: &&Survivor| {
            survivor.log_parts(self.group).any(|part| part.end_position() == self.end)
        };
        let source = state.map(|state| state.survivor).or(self.survivors.iter().find(has_end));
        source.map_or("the tables of a damaged state".to_owned(), Survivor::name)
    }
}

/// Applies the entries of a route, and merges loose tables at their places among the entries.
/// Returns the number of keys that the tables gave.
fn follow(
    rebuild: &mut Rebuild,
    route: &Route<'_>,
    loose: &mut Vec<LooseTables>,
) -> Result<u64, BackupError> {
    let mut keys = 0;
    for entry in route.legs.iter().flat_map(|leg| leg.part.entries(leg.indices.clone())) {
        let entry = entry?;
        keys += merge_before(rebuild, entry.index, loose)?;
        rebuild.apply(entry)?;
    }
    Ok(keys)
}

/// Merges the tables that end before the entry `index`, and returns the number of keys that they gave.
fn merge_before(
    rebuild: &mut Rebuild,
    index: u64,
    loose: &mut Vec<LooseTables>,
) -> Result<u64, BackupError> {
    let mut keys = 0;
    while let Some(tables) = loose.pop_if(|tables| tables.last_entry.0 < index) {
        keys += rebuild.merge(&tables.files, &tables.ranges)?;
    }
    Ok(keys)
}

/// Describes the evidence, in a survivor's log, of entries after `end`.
fn losses_after(survivor: &Survivor, group: GroupId, end: LogPosition) -> Vec<String> {
    let log = format!("the log of group {} on {}", group.0, survivor.name());
    let ahead = survivor
        .log_parts(group)
        .map(|part| part.end_position())
        .filter(|last| last.election_order_key() > end.election_order_key());
    let ahead =
        ahead.map(|last| format!("{log} goes up to entry {}, but contradicts a state", last.index));
    let mark = survivor.log.repair_mark(group).filter(|mark| !mark.is_covered_by(end));
    let lost = mark.map(|mark| match mark.cause {
        Cause::Damage => format!("{log} has lost its last entries"),
        Cause::Doubt => format!("{log} may have lost its last entries"),
    });
    ahead.chain(lost).chain(survivor.unmarked_loss(group)).collect()
}

/// Can the position or a key of this state be read through its own manifest?
fn has_readable_entries(files: &Path) -> bool {
    DamagedState::open(files).and_then(|state| state.last_entry()).is_ok_and(|last| last.0 > 0)
}

/// Opens a state and reads all of it, because damage in a table shows only then.
fn open_verified(files: &Path) -> Result<RocksdbStateStore, BackupError> {
    let opened = RocksdbStateStore::open_read_only(files);
    let verified = opened.and_then(|state| state.verify().map(|_| state));
    verified.map_err(|error| damaged(files, error.to_string()))
}
