//! Compares the journal with its trailer and with the promises, and decides what a start keeps.
//!
//! ```text
//! the journal                                   the start
//! ends where its trailer says                   goes on
//! ends earlier, or has no trailer               Doubt: keeps it, and marks the groups
//! ends before a record that was surely synced   Damage: keeps it, and marks the groups
//! cannot be read, has gaps, or is gone          Damage: sets its files aside, and marks the groups
//! ```
//!
//! Terms and votes come from the promises. Without promises, or without peers, damage is refused.

use std::collections::BTreeMap;

use raft::eraftpb::HardState;

use crate::log_store::{Cause, LogStoreError, OnDamage, Repair};
use crate::types::{GroupId, Term};

use super::files::{FileSystem, io_error};
use super::groups::GroupLog;
use super::promises::Promised;
use super::recovery::{Recovered, read, without_segments};
use super::trailer::{Ends, Trailer};

/// The journal to start from, and the damage that was found. Groups that may have lost entries have
/// a mark in their hard state.
pub(super) fn salvage(
    files: &dyn FileSystem,
    promised: Option<&Promised>,
    on_damage: OnDamage,
) -> Result<(Recovered, Option<LogStoreError>), LogStoreError> {
    let (journal, damage) = examine(files, promised)?;
    let Some(promised) = promised.filter(|_| damage.is_none() || on_damage == OnDamage::Repair)
    else {
        let intact = || Ok((journal.expect("a journal without damage was read"), None));
        return damage.map_or_else(intact, Err);
    };
    let cause = if damage.is_some() { Cause::Damage } else { Cause::Doubt };
    let mut journal = match journal {
        Some(journal) if cause == Cause::Doubt && !is_in_doubt(&journal, promised) => {
            return Ok((journal, None));
        }
        Some(journal) if journal.sequence >= promised.freed => journal,
        Some(_) | None => set_aside(files)?,
    };
    if cause == Cause::Doubt {
        tracing::warn!(
            "the last write of the log in {} is incomplete, as after a power loss",
            files.directory().display()
        );
    }
    let is_current = |trailer: &Trailer| {
        trailer.number >= promised.segment && trailer.sequence >= promised.durable
    };
    let ends = journal.trailer.take().filter(is_current).map(|trailer| trailer.ends);
    mark(&mut journal, promised, &ends.unwrap_or_default(), cause)?;
    // The next head must come after every trace of the lost records.
    journal.sequence = journal.sequence.max(journal.traced).max(promised.durable);
    journal.next_number = journal.next_number.max(promised.segment + 1);
    Ok((journal, damage))
}

/// The journal as far as it is readable, and its damage.
fn examine(
    files: &dyn FileSystem,
    promised: Option<&Promised>,
) -> Result<(Option<Recovered>, Option<LogStoreError>), LogStoreError> {
    let (journal, damage) = match read(files) {
        Ok(found) => found,
        Err(error @ (LogStoreError::Damaged { .. } | LogStoreError::Missing { .. })) => {
            return Ok((None, Some(error)));
        }
        Err(error) => return Err(error),
    };
    let (path, offset) = journal.end.clone();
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

/// May the journal lack a record that was synced, although nothing proves it?
fn is_in_doubt(journal: &Recovered, promised: &Promised) -> bool {
    match journal.trailer {
        Some(_) => is_trailer_ahead(journal),
        // The first sync of a later segment may not have ended.
        None => promised.segment == journal.newest,
    }
}

fn is_trailer_ahead(journal: &Recovered) -> bool {
    journal.trailer.as_ref().is_some_and(|trailer| trailer.sequence > journal.sequence)
}

/// An empty journal in the place of one that cannot be used.
fn set_aside(files: &dyn FileSystem) -> Result<Recovered, LogStoreError> {
    let mut journal = without_segments(files)?;
    for slot in journal.free.drain(..) {
        files.set_aside(&slot.name).map_err(io_error("set aside", &slot.path))?;
    }
    files.sync_directory().map_err(io_error("sync directory", files.directory()))?;
    Ok(journal)
}

/// Gives the journal the groups and the votes of the promises, and marks the logs that do not end
/// where they ended before.
fn mark(
    journal: &mut Recovered,
    promised: &Promised,
    ends: &Ends,
    cause: Cause,
) -> Result<(), LogStoreError> {
    let groups: &mut BTreeMap<GroupId, GroupLog> = &mut journal.groups;
    // Such a group was removed, or its creation was never completed.
    for (_, log) in groups.iter_mut().filter(|(group, _)| !promised.groups.contains_key(group)) {
        std::mem::take(log).entries.into_iter().for_each(|entry| journal.segments.release(entry));
    }
    for (group, (configuration, kept)) in &promised.groups {
        let log = groups.entry(*group).or_default();
        log.configuration = Some(configuration.clone());
        let earlier = Repair::of(kept);
        if (kept.term, kept.vote) > (log.hard_state.term, log.hard_state.vote) {
            log.hard_state =
                HardState { term: kept.term, vote: kept.vote, ..log.hard_state.clone() };
        }
        let term = Term(log.hard_state.term);
        let repair = match ends.get(group) {
            _ if term.0 == 0 => None,
            Some(end) if *end == log.last_position(&journal.segments)? => earlier,
            Some(end) => Some(Repair { target: *end, cause }.including(earlier)),
            None => Some(Repair::up_to_end_of(term, cause).including(earlier)),
        };
        if let Some(repair) = repair {
            repair.including(Repair::of(&log.hard_state)).mark(&mut log.hard_state);
        }
    }
    Ok(())
}
