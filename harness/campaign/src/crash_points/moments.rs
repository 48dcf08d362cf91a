//! Orders the crash points, so that a search which ends early has still sampled the whole run.

use std::collections::BTreeMap;
use std::fmt;

use tracer::events::{Event, Kind};
use tracer::triggers::{Scope, Trigger};

use super::CrashKind;

/// One in this many crash points is in the first start, until those are used up.
const FIRST_START_EVERY: usize = 5;

/// The part of a run in which the events of a crash point are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    FirstStart,
    Load,
}

/// A crash point.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) phase: Phase,
    pub(super) trigger: Trigger,
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.phase {
            Phase::FirstStart => write!(f, "{} in the first start", self.trigger),
            Phase::Load => self.trigger.fmt(f),
        }
    }
}

/// Merges the crash points of both phases.
pub(super) fn merged(of_load: Vec<Trigger>, of_first_start: Vec<Trigger>) -> Vec<Moment> {
    let mut early =
        of_first_start.into_iter().map(|trigger| Moment { phase: Phase::FirstStart, trigger });
    let mut all = Vec::new();
    for trigger in of_load {
        all.push(Moment { phase: Phase::Load, trigger });
        if (all.len() + 1).is_multiple_of(FIRST_START_EVERY) {
            all.extend(early.next());
        }
    }
    all.extend(early);
    all
}

/// A kind of crash point, such as "before an fsync".
struct CrashPointKind {
    /// The kind of event at which the node crashes.
    kind: Kind,
    /// Whether the crash comes after the event, and not before it.
    is_after: bool,
    /// Whether the crash tears writes.
    is_torn: bool,
}

impl CrashPointKind {
    const fn before(kind: Kind) -> CrashPointKind {
        CrashPointKind { kind, is_after: false, is_torn: false }
    }

    const fn after(kind: Kind) -> CrashPointKind {
        CrashPointKind { kind, is_after: true, is_torn: false }
    }
}

/// The kinds of crash point, by priority. Data that was acknowledged too early is lost after a reply, and most data can
/// be torn before a sync.
const KINDS: [CrashPointKind; 10] = [
    CrashPointKind::after(Kind::Answer),
    CrashPointKind::before(Kind::Sync),
    CrashPointKind { is_torn: true, ..CrashPointKind::before(Kind::Sync) },
    CrashPointKind::after(Kind::Sync),
    CrashPointKind::before(Kind::Answer),
    CrashPointKind::after(Kind::Rename),
    CrashPointKind::after(Kind::Unlink),
    CrashPointKind::after(Kind::Truncate),
    CrashPointKind::after(Kind::Create),
    CrashPointKind::after(Kind::Message),
];

/// All crash points around these events. The kinds alternate, and the points of each kind are spread over the run.
pub(super) fn all(events: &[Event], scope: Scope, crash: CrashKind) -> Vec<Trigger> {
    let of_kind = |CrashPointKind { kind, is_after, is_torn }: CrashPointKind| {
        let mut counts: BTreeMap<u16, u64> = BTreeMap::new();
        let moment = |event: &Event| {
            let mut trigger = Trigger::after(kind);
            trigger.number = *counts.entry(event.node).and_modify(|count| *count += 1).or_insert(1);
            trigger.scope = scope;
            trigger.is_after = is_after;
            trigger.node = Some(event.node);
            trigger.is_torn = is_torn;
            trigger
        };
        let is_wanted =
            |event: &&Event| event.kind == kind && (!is_torn || crash == CrashKind::PowerLoss);
        let moments: Vec<Trigger> = events.iter().filter(is_wanted).map(moment).collect();
        spread(&moments)
    };
    let kinds = KINDS.map(of_kind);
    let longest = kinds.iter().map(Vec::len).max().unwrap_or(0);
    (0..longest).flat_map(|at| kinds.iter().filter_map(move |kind| kind.get(at).cloned())).collect()
}

/// Puts the middle first, then the quarters, the eighths and so on.
fn spread<T: Clone>(sorted: &[T]) -> Vec<T> {
    let slots = sorted.len().saturating_add(1).next_power_of_two();
    let bits = slots.trailing_zeros();
    let reversed =
        |number: usize| number.reverse_bits().checked_shr(usize::BITS - bits).unwrap_or(0);
    (1..slots).filter_map(|number| sorted.get(reversed(number) - 1).cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_moment_is_tried_once_and_the_middle_comes_first() {
        assert_eq!(spread(&[1, 2, 3, 4, 5, 6, 7]), [4, 2, 6, 1, 5, 3, 7]);
        for length in 0..40 {
            let sorted: Vec<usize> = (0..length).collect();
            let mut spread = spread(&sorted);
            spread.sort_unstable();
            assert_eq!(spread, sorted);
        }
        let event = |(node, kind)| Event {
            time: 0,
            node,
            kind,
            name: String::new(),
            stack: Vec::new(),
            is_struck: false,
        };
        let events = [
            (1, Kind::Answer),
            (2, Kind::Answer),
            (1, Kind::Sync),
            (1, Kind::Answer),
            (2, Kind::Rename),
        ]
        .map(event);
        assert_eq!(all(&events, Scope::All, CrashKind::Kill).len(), 2 * (3 + 1) + 1);
        let all = all(&events, Scope::All, CrashKind::PowerLoss);
        assert_eq!(all.len(), 2 * (3 + 1) + 1 + 1);
        assert_eq!(all[0].to_string(), "all, after answer 1 of n2");
        assert_eq!(all[2].to_string(), "all, before sync 1 of n1, torn");
    }
}
