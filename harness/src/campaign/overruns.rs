//! Limits the real time of the sealed runs of a search. Virtual time hardly moves while a node spins,
//! so such a run would keep its place until the search ends. Pure.

use std::time::Duration;

use nix::sys::signal::Signal;

/// A run may take so many times as long as the average one, and at least [`LIMIT_MIN`].
const LIMIT_FACTOR: u32 = 8;
const LIMIT_MIN: Duration = Duration::from_secs(45);
/// The average assumes one more run of at least this duration, so that the first runs have a limit too.
const ASSUMED: Duration = Duration::from_secs(20);
/// The signals for a run from its limit on. The second one ends its world at once, which then tells
/// whether a node spins.
const SIGNALS: [Signal; 3] = [Signal::SIGTERM, Signal::SIGTERM, Signal::SIGKILL];
const SIGNAL_INTERVAL: Duration = Duration::from_secs(10);

/// The durations of the runs that have ended by themselves.
#[derive(Debug, Default)]
pub(crate) struct Overruns {
    runs: u32,
    total: Duration,
    /// The latest run without a limit. A real run tells that a system or the machine is slow.
    unlimited: Duration,
}

impl Overruns {
    pub(crate) fn add(&mut self, took: Duration) {
        self.runs += 1;
        self.total += took;
    }

    pub(crate) fn add_unlimited(&mut self, took: Duration) {
        self.unlimited = took;
    }

    /// The signal that is due for a run of this age, which has had `sent` of them.
    pub(crate) fn signal(&self, age: Duration, sent: usize) -> Option<Signal> {
        let average = (self.total + self.unlimited.max(ASSUMED)) / (self.runs + 1);
        let limit = (average * LIMIT_FACTOR).max(LIMIT_MIN);
        SIGNALS.get(sent).copied().filter(|_| age >= limit + SIGNAL_INTERVAL * sent as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_follows_the_usual_run() {
        let signals = |usual, age| {
            let mut overruns = Overruns::default();
            (0..20).for_each(|_| overruns.add(Duration::from_secs(usual)));
            [0, 1, 2].map(|sent| overruns.signal(Duration::from_secs(age), sent))
        };
        assert_eq!(signals(2, 44), [None; 3]);
        assert_eq!(signals(2, 50), [Some(Signal::SIGTERM), None, None]);
        assert_eq!(signals(2, 55)[1..], [Some(Signal::SIGTERM), None]);
        assert_eq!(signals(2, 65)[2], Some(Signal::SIGKILL));
        assert_eq!(signals(20, 150), [None; 3]);
    }

    #[test]
    fn the_first_sealed_run_of_a_slow_system_gets_more_time() {
        let mut overruns = Overruns::default();
        let age = Duration::from_secs(200);
        assert_eq!(overruns.signal(age, 0), Some(Signal::SIGTERM));
        overruns.add_unlimited(Duration::from_secs(60));
        assert_eq!(overruns.signal(age, 0), None);
    }
}
