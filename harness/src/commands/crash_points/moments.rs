//! The order in which moments are tried: an early end must have covered the whole run.

use std::collections::BTreeMap;
use std::fmt;

use nemesis::faults::Moment;
use sealed::orders::Milestone;

use super::CrashKind;

/// A moment, and the kind of power loss there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Point {
    pub(super) moment: Moment,
    /// Whether a random part of the unsynced changes survives.
    pub(super) is_torn: bool,
}

impl fmt::Display for Point {
    /// The variant of the fault.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}{}", self.moment, if self.is_torn { ", torn" } else { "" })
    }
}

/// The kinds of moment: the call, whether the crash follows it, and whether it tears writes. Data
/// that was acknowledged too early is lost after an answer; most data can be torn before a sync.
const KINDS: [(Milestone, bool, bool); 5] = [
    (Milestone::Answer, true, false),
    (Milestone::Sync, false, false),
    (Milestone::Sync, false, true),
    (Milestone::Sync, true, false),
    (Milestone::Answer, false, false),
];

/// All moments around the counted calls of the nodes, the kinds in turn, each spread over the run.
pub(super) fn all(passed: &BTreeMap<u16, [u64; 2]>, on_all: bool, crash: CrashKind) -> Vec<Point> {
    let of_kind = |(milestone, is_after, is_torn): (Milestone, bool, bool)| {
        let mut moments: Vec<Moment> = passed
            .iter()
            .filter(|_| !is_torn || crash == CrashKind::PowerLoss)
            .flat_map(|(&node, counts)| {
                let numbers = 1..=counts[milestone as usize];
                numbers.map(move |number| Moment { on_all, is_after, milestone, number, node })
            })
            .collect();
        moments.sort_by_key(|moment| (moment.number, moment.node));
        Vec::from_iter(spread(&moments).into_iter().map(|moment| Point { moment, is_torn }))
    };
    let kinds = KINDS.map(of_kind);
    let longest = kinds.iter().map(Vec::len).max().unwrap_or(0);
    (0..longest).flat_map(|at| kinds.iter().filter_map(move |kind| kind.get(at).copied())).collect()
}

/// Puts the middle first, then the quarters, the eighths and so on.
fn spread<T: Copy>(sorted: &[T]) -> Vec<T> {
    let slots = sorted.len().saturating_add(1).next_power_of_two();
    let bits = slots.trailing_zeros();
    let reversed =
        |number: usize| number.reverse_bits().checked_shr(usize::BITS - bits).unwrap_or(0);
    (1..slots).filter_map(|number| sorted.get(reversed(number) - 1).copied()).collect()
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
        let passed = [(1, [2, 3]), (2, [0, 1])].into();
        assert_eq!(all(&passed, true, CrashKind::Kill).len(), 2 * (2 + 3 + 1));
        let all = all(&passed, true, CrashKind::PowerLoss);
        assert_eq!(all.len(), 2 * (2 + 3 + 1) + 2);
        assert_eq!(all[0].to_string(), "all, after answer 3 of n1");
        assert_eq!(all[2].to_string(), "all, before sync 2 of n1, torn");
    }
}
