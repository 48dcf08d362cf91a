//! Compares the journal with its trailer and with the promises, and decides what a start keeps.
//!
//! ```text
//! the journal                                   the start
//! ends where its trailer says                   goes on
//! ends earlier, or has no trailer               Doubt: keeps it, and marks the groups
//! ends before a record that was surely synced   Damage: keeps it, and marks the groups
//! cannot be read, has gaps, or is gone          Damage: moves its files aside, and marks the groups
//! ```
//!
//! The files of a journal that is kept are used again. So the one with the damage, and any with an
//! intact record behind the end, are copied aside first. Segments that come back during a repair are
//! moved aside, where the repair reads them.
//!
//! Terms, votes and members come from the promises. Without promises, or if this node is the only
//! member of a group, damage is refused and no file is changed.

use std::collections::BTreeMap;

use raft::eraftpb::HardState;

use crate::log_store::{Cause, LogStoreError, OnDamage, Repair, record_members, recorded_members};
use crate::types::{GroupId, Term};

use super::files::{FileSystem, Slot, io_error};
use super::groups::GroupLog;
use super::promises::PromiseRecord;
use super::recovery::{Recovered, read, without_segments};
use super::trailer::Ends;
use super::{lost_end, record};

/// The journal to start from, and the damage that was found. Groups that may have lost entries have
/// a mark in their hard state.
pub(super) fn salvage(
    files: &dyn FileSystem,
    promised: Option<&PromiseRecord>,
    on_damage: OnDamage,
) -> Result<(Recovered, Option<LogStoreError>), LogStoreError> {
    let (mut journal, damage) = keep_and_mark(files, promised, on_damage)?;
    if let Some(promised) = promised {
        journal.lost_ends = lost_end::resolve(files, promised, &mut journal.groups)?;
    }
    if has_returned_files(&journal) {
        journal.free.retain(|slot| !journal.unlisted.contains(&slot.name));
        let moved = files.move_aside(&journal.unlisted);
        moved.map_err(io_error("set aside the files in", files.directory()))?;
    }
    Ok((journal, damage))
}

/// Whether stray segments lie beside a journal that lacks entries. They may have the last copy.
pub(super) fn has_returned_files(journal: &Recovered) -> bool {
    let lacks_entries = |log: &GroupLog| {
        Repair::of(&log.hard_state).is_some_and(|mark| {
            mark.cause == Cause::Damage && !mark.is_covered_by(log.last_position())
        })
    };
    !journal.unlisted.is_empty() && journal.groups.values().any(lacks_entries)
}

fn keep_and_mark(
    files: &dyn FileSystem,
    promised: Option<&PromiseRecord>,
    on_damage: OnDamage,
) -> Result<(Recovered, Option<LogStoreError>), LogStoreError> {
    let (journal, damage) = examine(files, promised)?;
    let is_repaired = |promised: &&PromiseRecord| {
        let mut hard_states = promised.groups.values().map(|(_, hard_state)| hard_state);
        on_damage != OnDamage::Refuse
            && hard_states.all(|hard_state| on_damage.should_repair(hard_state))
    };
    let Some(promised) = promised.filter(|promised| damage.is_none() || is_repaired(promised))
    else {
        let intact = || Ok((journal.expect("a journal without damage was read"), None));
        return damage.map_or_else(intact, Err);
    };
    let cause = if damage.is_some() { Cause::Damage } else { Cause::Doubt };
    let mut journal = match journal {
        Some(journal) if cause == Cause::Doubt && !is_in_doubt(&journal, promised) => {
            return Ok((journal, None));
        }
        Some(journal) if journal.sequence >= promised.freed => {
            copy_aside(files, &journal, cause)?;
            journal
        }
        Some(_) | None => move_aside(files)?,
    };
    if cause == Cause::Doubt {
        tracing::warn!(
            "the last write of the log in {} is incomplete, as after a power loss",
            files.directory().display()
        );
    }
    let trailer = journal.trailer.take().filter(|trailer| trailer.number >= promised.segment);
    let ends = trailer.map(|trailer| trailer.ends_since(promised.durable));
    mark(&mut journal, promised, &ends.unwrap_or_default(), cause);
    // The next head must come after every trace of the lost records.
    journal.sequence = journal.sequence.max(journal.traced).max(promised.durable);
    journal.next_number = journal.next_number.max(promised.segment + 1);
    Ok((journal, damage))
}

/// The journal as far as it is readable, and its damage.
fn examine(
    files: &dyn FileSystem,
    promised: Option<&PromiseRecord>,
) -> Result<(Option<Recovered>, Option<LogStoreError>), LogStoreError> {
    let (journal, damage) = match read(files) {
        Ok(found) => found,
        Err(error @ (LogStoreError::Damaged { .. } | LogStoreError::Missing { .. })) => {
            return Ok((None, Some(error)));
        }
        Err(error) => return Err(error),
    };
    if promised.is_some_and(|promised| is_foreign(&journal, promised)) {
        let reason = "its files and `promises` belong to different data directories\n\
                      hint: were files of another node copied here?";
        return Err(io_error("use the log", files.directory())(std::io::Error::other(reason)));
    }
    let (path, offset) = journal.end.clone();
    if promised.is_some_and(|promised| is_unproved(&journal, promised)) {
        let reason = "the log is older than `promises`, and nothing shows that it is this node's";
        return Ok((
            None,
            Some(LogStoreError::Damaged { path, offset, reason: reason.to_owned() }),
        ));
    }
    // Entries that such a segment had replaced may fill its gap.
    let is_lost = |number: &&u64| promised.is_some_and(|promised| promised.live.contains(number));
    if let Some(number) = journal.absent.iter().find(is_lost) {
        let reason = format!("segment {number}, which this file continues, is in no file");
        return Ok((None, Some(LogStoreError::Damaged { path, offset: 0, reason })));
    }
    let reason = match promised {
        Some(promised) if promised.segment > journal.newest => {
            Some(format!("segment {} was durable, and is in no file", promised.segment))
        }
        Some(promised) if promised.durable > journal.sequence => {
            Some(format!("record {} was durable, and is not readable", journal.sequence + 1))
        }
        None if is_trailer_ahead(&journal) => {
            Some("its last write is incomplete, and the file of the votes is lost".to_owned())
        }
        Some(_) | None => None,
    };
    let damage = damage.or(reason.map(|reason| LogStoreError::Damaged { path, offset, reason }));
    Ok((Some(journal), damage))
}

/// Whether the journal consists of other files than the `promises` file names. An older journal counts as a loss
/// instead, and a start that replaced a lost journal may have ended before it updated `promises`.
fn is_foreign(journal: &Recovered, promised: &PromiseRecord) -> bool {
    let seed = |number: &u64| journal.segments.0.get(number).map(|segment| segment.slot.seed);
    let has_other_file =
        promised.seeds.iter().any(|(number, own)| seed(number).is_some_and(|found| found != *own));
    let is_unrelated = promised.seeds.contains_key(&promised.segment)
        && journal.newest > promised.segment
        && seed(&promised.segment).is_none()
        && !journal.absent.contains(&promised.segment);
    let claims_to_be_whole =
        |log: &GroupLog| log.last_index() > 0 && Repair::of(&log.hard_state).is_none();
    has_other_file || (is_unrelated && journal.groups.values().any(claims_to_be_whole))
}

/// Whether the journal is older than every file that the `promises` file names. It may then be another node's journal.
fn is_unproved(journal: &Recovered, promised: &PromiseRecord) -> bool {
    promised.seeds.keys().next().is_some_and(|oldest| (1..*oldest).contains(&journal.newest))
}

/// May the journal lack a record that was synced, although nothing proves it?
fn is_in_doubt(journal: &Recovered, promised: &PromiseRecord) -> bool {
    match journal.trailer {
        Some(_) => is_trailer_ahead(journal),
        // The first sync of a later segment may not have ended.
        None => promised.segment == journal.newest,
    }
}

fn is_trailer_ahead(journal: &Recovered) -> bool {
    journal.trailer.as_ref().is_some_and(|trailer| trailer.sequence > journal.sequence)
}

/// Sets an unusable journal aside, and returns an empty one.
fn move_aside(files: &dyn FileSystem) -> Result<Recovered, LogStoreError> {
    let mut journal = without_segments(files)?;
    let names: Vec<String> = journal.free.drain(..).map(|slot| slot.name).collect();
    if !names.is_empty() {
        files.move_aside(&names).map_err(io_error("set aside the files in", files.directory()))?;
    }
    Ok(journal)
}

/// Sets aside copies of the files that may have more data than the journal which is kept.
fn copy_aside(
    files: &dyn FileSystem,
    journal: &Recovered,
    cause: Cause,
) -> Result<(), LogStoreError> {
    let newest = journal.segments.0.get(&journal.newest).map(|segment| &segment.slot);
    let mut names = Vec::new();
    let mut bytes = Vec::new();
    for slot in newest.into_iter().chain(&journal.free) {
        slot.read_all(&mut bytes)?;
        let has_damage = cause == Cause::Damage && slot.path == journal.end.0;
        let has_later_record = record::intact_records(&bytes, slot.seed).any(|record| {
            record.header.number >= journal.newest && record.header.sequence > journal.sequence
        });
        if (has_damage || has_later_record) && !is_aside(files, &slot.name, &bytes)? {
            names.push(slot.name.clone());
        }
    }
    if !names.is_empty() {
        files.copy_aside(&names).map_err(io_error("set aside the files in", files.directory()))?;
    }
    Ok(())
}

/// Has a start that was interrupted saved this file already?
fn is_aside(files: &dyn FileSystem, name: &str, bytes: &[u8]) -> Result<bool, LogStoreError> {
    let folders = files.folders_aside().map_err(io_error("list", files.directory()))?;
    let Some(last) = folders.last() else { return Ok(false) };
    let Some(copy) = Slot::open_if_there(&**last, name)? else { return Ok(false) };
    let mut copied = Vec::new();
    copy.read_all(&mut copied)?;
    copy.sync()?;
    last.sync_directory().map_err(io_error("sync directory", last.directory()))?;
    Ok(copied == bytes)
}

/// Restores the groups and votes from the `promises` file, and marks for repair the logs that no longer end where they
/// did.
fn mark(journal: &mut Recovered, promised: &PromiseRecord, ends: &Ends, cause: Cause) {
    let groups: &mut BTreeMap<GroupId, GroupLog> = &mut journal.groups;
    // Such a group was removed, or its creation was never completed.
    for (_, log) in groups.iter_mut().filter(|(group, _)| !promised.groups.contains_key(group)) {
        std::mem::take(log).entries.into_iter().for_each(|entry| journal.segments.mark_dead(entry));
    }
    for (group, (configuration, kept)) in &promised.groups {
        let log = groups.entry(*group).or_default();
        log.configuration = Some(configuration.clone());
        let earlier = Repair::of(kept);
        if (kept.term, kept.vote) > (log.hard_state.term, log.hard_state.vote) {
            log.hard_state =
                HardState { term: kept.term, vote: kept.vote, ..log.hard_state.clone() };
        }
        if let Some(members) = recorded_members(kept) {
            record_members(&mut log.hard_state, &members);
        }
        let term = Term(log.hard_state.term);
        let last = log.last_position();
        let new = match ends.get(group) {
            Some(end) if *end == last => None,
            Some(end) => Some(Repair { target: *end, cause }),
            None => Some(Repair::up_to_end_of(term, cause)),
        };
        // An earlier loss that the log has made up for is no reason to call this one damage.
        let earlier = [earlier, Repair::of(&log.hard_state)].into_iter().flatten();
        let open = earlier.filter(|mark| new.is_none() || !mark.is_covered_by(last));
        let repair = open.chain(new).reduce(|one, other| one.merged_with(Some(other)));
        if let Some(repair) = repair.filter(|_| term.0 > 0) {
            repair.mark(&mut log.hard_state);
        }
    }
}
