//! Converts a monotonic clock into ticks.

use std::time::{Duration, Instant};

/// After a pause of the process, at most this many of the missed ticks are delivered: the replicas
/// must see the messages that waited before an election timeout passes.
const CATCH_UP_TICKS_MAX: u32 = 3;

/// Counts the ticks that are due.
#[derive(Debug)]
pub(super) struct Ticker {
    period: Duration,
    next: Instant,
}

impl Ticker {
    pub(super) fn new(period: Duration, now: Instant) -> Ticker {
        Ticker { period, next: now + period }
    }

    /// The time of the next tick.
    pub(super) fn next_tick_time(&self) -> Instant {
        self.next
    }

    /// The number of ticks that are due now.
    pub(super) fn take_due_ticks(&mut self, now: Instant) -> u32 {
        let mut due = 0;
        while self.next <= now {
            due += 1;
            self.next += self.period;
            if due == CATCH_UP_TICKS_MAX {
                self.next = self.next.max(now + self.period);
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_millis(50);

    #[test]
    fn ticks_come_once_a_period() {
        let start = Instant::now();
        let mut ticker = Ticker::new(PERIOD, start);
        assert_eq!(ticker.take_due_ticks(start), 0);
        assert_eq!(ticker.take_due_ticks(start + PERIOD), 1);
        assert_eq!(ticker.take_due_ticks(start + PERIOD), 0);
        assert_eq!(ticker.take_due_ticks(start + PERIOD * 3), 2);
        assert_eq!(ticker.next_tick_time(), start + PERIOD * 4);
    }

    #[test]
    fn a_long_pause_is_not_made_up_for() {
        let start = Instant::now();
        let mut ticker = Ticker::new(PERIOD, start);
        let resumed = start + Duration::from_secs(3600);
        assert_eq!(ticker.take_due_ticks(resumed), CATCH_UP_TICKS_MAX);
        assert_eq!(ticker.take_due_ticks(resumed), 0);
        assert_eq!(ticker.take_due_ticks(resumed + PERIOD), 1);
    }
}
