//! Detects groups that are idle for a moment, so that they can do work that is not urgent.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use server_core::types::GroupId;

/// Time without an event after which a group is idle: several times as long as a write, and much
/// shorter than a tick.
const IDLE_AFTER: Duration = Duration::from_millis(5);

/// The time at which each group becomes idle, for groups that have work to do then.
#[derive(Debug, Default)]
pub(super) struct IdleTimers(BTreeMap<GroupId, Instant>);

impl IdleTimers {
    /// Restarts the timer of a group after an event. `awaits`: does the group have work for an idle
    /// moment?
    pub(super) fn restart(&mut self, group: GroupId, awaits: bool, now: Instant) {
        if awaits {
            self.0.insert(group, now + IDLE_AFTER);
        } else {
            self.0.remove(&group);
        }
    }

    /// The earliest time at which a group becomes idle.
    pub(super) fn next_idle_time(&self) -> Option<Instant> {
        self.0.values().min().copied()
    }

    /// Removes and returns the groups that are idle now.
    pub(super) fn take_idle_groups(&mut self, now: Instant) -> Vec<GroupId> {
        let due: Vec<GroupId> =
            self.0.iter().filter(|(_, at)| **at <= now).map(|(group, _)| *group).collect();
        for group in &due {
            self.0.remove(group);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_idle_a_moment_after_its_last_event() {
        let (busy, quiet) = (GroupId(1), GroupId(2));
        let start = Instant::now();
        let mut idle_timers = IdleTimers::default();
        idle_timers.restart(busy, true, start);
        idle_timers.restart(quiet, true, start);
        assert_eq!(idle_timers.next_idle_time(), Some(start + IDLE_AFTER));
        idle_timers.restart(busy, true, start + IDLE_AFTER / 2);
        assert_eq!(idle_timers.take_idle_groups(start + IDLE_AFTER), [quiet]);
        assert_eq!(idle_timers.next_idle_time(), Some(start + IDLE_AFTER + IDLE_AFTER / 2));
        idle_timers.restart(busy, false, start + IDLE_AFTER);
        assert_eq!(
            (idle_timers.next_idle_time(), idle_timers.take_idle_groups(start + IDLE_AFTER * 9)),
            (None, vec![])
        );
    }
}
