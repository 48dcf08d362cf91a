//! Finds the entries between two positions in the logs and fragments of all survivors.
//!
//! Two logs with the same entry are equal up to it (Raft §5.3). So a route is built from its end: each
//! part leads back to its base, and a part with that entry leads further. If no part has it, the route
//! has a gap, and goes on with the most recent entry that can precede it.

use std::fmt;
use std::ops::RangeInclusive;

use server_core::log_store::{LogPart, LogPosition};
use server_core::types::LogIndex;

/// The logs and fragments of one group.
pub(super) struct Logs<'a>(Vec<LogPart<'a>>);

/// The readable entries between two positions, and the gaps among them, both ascending.
#[derive(Default)]
pub(super) struct Route<'a> {
    pub(super) legs: Vec<Leg<'a>>,
    pub(super) gaps: Vec<Gap>,
}

/// Consecutive entries of a route that come from one log or fragment.
pub(super) struct Leg<'a> {
    pub(super) part: LogPart<'a>,
    pub(super) indices: RangeInclusive<u64>,
}

/// The entries after `after` up to `last` are missing. If that range is empty, nothing proves that the entries on both
/// sides belong to one log.
pub(super) struct Gap {
    pub(super) after: LogIndex,
    last: LogIndex,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Gap { after, last } = self;
        match last.0 - after.0 {
            0 => write!(f, "entry {last} may have been replaced by an entry that is lost"),
            1 => write!(f, "entry {last} is in no readable log"),
            _ => write!(f, "the entries {} to {last} are in no readable log", after.0 + 1),
        }
    }
}

impl<'a> Logs<'a> {
    /// A fragment that does not know its base learns it from a part that has its first entry.
    pub(super) fn new(mut parts: Vec<LogPart<'a>>) -> Logs<'a> {
        let all = parts.clone();
        for part in parts.iter_mut().filter(|part| !part.knows_base) {
            let first = LogIndex(part.base.index.0 + 1);
            let mut same = all.iter().filter(|other| other.position(first) == part.position(first));
            if let Some(base) = same.find_map(|other| other.position(part.base.index)) {
                (part.base, part.knows_base) = (base, true);
            }
        }
        Logs(parts)
    }

    /// The end of the most recent part that may continue a state, or the position of that state.
    pub(super) fn end_position(&self, applied: LogPosition) -> LogPosition {
        let ends = self.continuing(applied).map(LogPart::end_position);
        ends.max_by_key(|end| end.election_order_key()).unwrap_or(applied)
    }

    /// The entries after a state at `from`, up to `to`.
    pub(super) fn entries_between(&self, from: LogPosition, to: LogPosition) -> Route<'a> {
        let mut route = Route::default();
        let mut until = to;
        let mut is_known = true;
        while until.index > from.index {
            let holders = self.continuing(from).filter(|part| {
                part.base.index < until.index && part.position(until.index) == Some(until)
            });
            if let Some(part) = holders.min_by_key(|part| part.base.index) {
                let indices = part.base.index.max(from.index).0 + 1..=until.index.0;
                route.legs.push(Leg { part: *part, indices });
                (until, is_known) = (part.base, part.knows_base);
            } else {
                // If the term of the missing entry is only assumed, an older entry may be the one.
                let limit =
                    LogPosition { index: LogIndex(until.index.0 - u64::from(is_known)), ..until };
                let earlier = self.latest_between(from, limit);
                route.gaps.push(Gap { after: earlier.index, last: until.index });
                until = earlier;
            }
        }
        if until.index == from.index && until != from {
            route.gaps.push(Gap { after: from.index, last: from.index });
        }
        route.legs.reverse();
        route.gaps.reverse();
        route
    }

    /// The parts that go beyond a state and do not contradict it. Applied entries are committed.
    fn continuing(&self, applied: LogPosition) -> impl Iterator<Item = &LogPart<'a>> {
        self.0.iter().filter(move |part| {
            part.end_position().index > applied.index
                && part.end_position().term >= applied.term
                && part.position(applied.index).is_none_or(|found| found == applied)
        })
    }

    /// The most recent entry after `from` whose index and term are within `limit`, or else `from`.
    fn latest_between(&self, from: LogPosition, limit: LogPosition) -> LogPosition {
        let latest_of = |part: &LogPart<'_>| {
            let indices = part.base.index.max(from.index).0 + 1
                ..=part.end_position().index.min(limit.index).0;
            let mut entries = indices.rev().filter_map(|index| part.position(LogIndex(index)));
            entries.find(|entry| (from.term..=limit.term).contains(&entry.term))
        };
        self.continuing(from)
            .filter_map(latest_of)
            .max_by_key(|entry| entry.election_order_key())
            .unwrap_or(from)
    }
}
