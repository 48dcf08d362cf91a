//! Counts how much of the tracer's recent real time each thread has taken.
//!
//! The caller gives all times. Nothing that a world does depends on the counts.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::tracer::tables::Id;

/// The sliding window of real time that is measured. It begins with a whole slot, so it can be up to one slot longer.
const WINDOW: Duration = Duration::from_secs(4);
/// Time is summed up in slots of this length, so that memory does not grow with the number of turns.
const SLOT: Duration = Duration::from_millis(100);
/// The share of the window from which a node dominates it.
const DOMINANT_PERCENT: u32 = 90;

/// A thread, with its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Runner {
    pub(crate) node: u16,
    pub(crate) thread: Id,
}

struct Slot {
    start: Duration,
    taken: BTreeMap<Runner, Duration>,
}

/// The real time that threads have taken in the window.
pub(crate) struct TimeShares {
    began: Duration,
    charged_until: Duration,
    /// The oldest comes first.
    slots: VecDeque<Slot>,
}

impl TimeShares {
    pub(crate) fn new(now: Duration) -> TimeShares {
        TimeShares { began: now, charged_until: now, slots: VecDeque::new() }
    }

    /// Charges the time since the last charge to a thread. With `None` it counts for no node.
    pub(crate) fn charge(&mut self, runner: Option<Runner>, now: Duration) {
        // The clock is coarse, so most turns end here.
        if now <= self.charged_until {
            return;
        }
        let oldest = window_start(now);
        let mut from = std::mem::replace(&mut self.charged_until, now).max(oldest);
        self.slots.retain(|slot| slot.start >= oldest);
        let Some(runner) = runner else { return };
        while from < now {
            let start = slot_start(from);
            let until = now.min(start + SLOT);
            if self.slots.back().is_none_or(|slot| slot.start != start) {
                self.slots.push_back(Slot { start, taken: BTreeMap::new() });
            }
            if let Some(slot) = self.slots.back_mut() {
                *slot.taken.entry(runner).or_default() += until - from;
            }
            from = until;
        }
    }

    /// The busiest thread of the node that dominates the window before `now`, if one does.
    pub(crate) fn dominant_thread(&self, now: Duration) -> Option<Runner> {
        let oldest = window_start(now);
        let length = now.checked_sub(oldest.max(self.began)).filter(|length| *length >= WINDOW)?;
        let mut of_nodes: BTreeMap<u16, Duration> = BTreeMap::new();
        let mut of_threads: BTreeMap<Runner, Duration> = BTreeMap::new();
        let recent = self.slots.iter().filter(|slot| slot.start >= oldest);
        for (&runner, &time) in recent.flat_map(|slot| &slot.taken) {
            *of_nodes.entry(runner.node).or_default() += time;
            *of_threads.entry(runner).or_default() += time;
        }
        let (node, _) =
            of_nodes.into_iter().find(|(_, time)| *time * 100 >= length * DOMINANT_PERCENT)?;
        let own = of_threads.into_iter().filter(|(runner, _)| runner.node == node);
        own.max_by_key(|(_, time)| *time).map(|(runner, _)| runner)
    }
}

fn slot_start(time: Duration) -> Duration {
    time - Duration::from_nanos((time.as_nanos() % SLOT.as_nanos()) as u64)
}

fn window_start(now: Duration) -> Duration {
    slot_start(now.saturating_sub(WINDOW))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: Option<Runner> = Some(Runner { node: 1, thread: 10 });
    const HELPER_OF_ONE: Option<Runner> = Some(Runner { node: 1, thread: 11 });
    const TWO: Option<Runner> = Some(Runner { node: 2, thread: 20 });

    /// The shares after these turns, each with its milliseconds.
    fn after(turns: &[(Option<Runner>, u64)]) -> TimeShares {
        let mut now = Duration::from_secs(1_000);
        let mut shares = TimeShares::new(now);
        for &(runner, milliseconds) in turns {
            now += Duration::from_millis(milliseconds);
            shares.charge(runner, now);
        }
        shares
    }

    fn dominant(turns: &[(Option<Runner>, u64)]) -> Option<Runner> {
        let shares = after(turns);
        shares.dominant_thread(shares.charged_until)
    }

    #[test]
    fn one_long_turn_dominates() {
        assert_eq!(dominant(&[(TWO, 60_000), (ONE, 4_050)]), ONE);
    }

    #[test]
    fn a_world_that_is_younger_than_the_window_has_no_dominant_node() {
        assert_eq!(dominant(&[(ONE, 3_999)]), None);
        assert_eq!(dominant(&[(ONE, 4_000)]), ONE);
    }

    #[test]
    fn short_turns_dominate_from_nine_tenths() {
        assert_eq!(dominant(&[(ONE, 90), (TWO, 10)].repeat(100)), ONE);
        assert_eq!(dominant(&[(ONE, 89), (TWO, 11)].repeat(100)), None);
    }

    #[test]
    fn the_threads_of_a_node_count_together_and_the_busiest_is_named() {
        assert_eq!(dominant(&[(ONE, 6), (HELPER_OF_ONE, 4)].repeat(500)), ONE);
    }

    #[test]
    fn a_long_turn_that_is_over_does_not_dominate() {
        assert_eq!(dominant(&[(ONE, 100_000), (TWO, 1_000)]), None);
    }

    #[test]
    fn time_that_no_thread_took_counts_against_all() {
        assert_eq!(dominant(&[(ONE, 10_000), (None, 1_000)]), None);
        let shares = after(&[(ONE, 10_000)]);
        assert_eq!(shares.dominant_thread(shares.charged_until + Duration::from_secs(1)), None);
    }

    #[test]
    fn old_slots_are_dropped() {
        assert_eq!(after(&[(ONE, 7), (TWO, 3)].repeat(6_001)).slots.len(), 41);
    }
}
