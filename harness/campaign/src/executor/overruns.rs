//! Limits the wall-clock time of the short simulated runs of a search. Virtual time hardly moves
//! while a node spins, so such a run would occupy a job slot until the search ends. Pure.

use std::time::Duration;

/// A short run may take this many times the average duration, but always at least [`LIMIT_MIN`].
const LIMIT_FACTOR: u32 = 8;
const LIMIT_MIN: Duration = Duration::from_secs(45);
/// Minimum duration of one imaginary run that is included in the average, so that the first runs
/// have a limit too.
const ASSUMED_DURATION: Duration = Duration::from_secs(20);

/// Derives a wall-clock limit for short simulated runs from the durations of those that ended by
/// themselves.
#[derive(Debug, Default)]
pub(crate) struct ShortRunLimit {
    runs: u32,
    total: Duration,
    /// The duration of the latest run to which the limit does not apply. A slow real run shows that
    /// the system or the machine is slow, and raises the limit.
    unlimited: Duration,
}

impl ShortRunLimit {
    pub(super) fn add(&mut self, took: Duration) {
        self.runs += 1;
        self.total += took;
    }

    pub(crate) fn set_duration_of_full_run(&mut self, took: Duration) {
        self.unlimited = took;
    }

    /// The wall-clock duration after which a short simulated run is stopped.
    pub(super) fn limit(&self) -> Duration {
        let average = (self.total + self.unlimited.max(ASSUMED_DURATION)) / (self.runs + 1);
        (average * LIMIT_FACTOR).max(LIMIT_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_follows_the_usual_run() {
        let mut overruns = ShortRunLimit::default();
        assert_eq!(overruns.limit().as_secs(), 160);
        (0..99).for_each(|_| overruns.add(Duration::from_secs(1)));
        assert_eq!(overruns.limit(), LIMIT_MIN);
    }

    #[test]
    fn the_first_simulated_run_of_a_slow_system_gets_more_time() {
        let mut overruns = ShortRunLimit::default();
        overruns.set_duration_of_full_run(Duration::from_secs(60));
        assert_eq!(overruns.limit().as_secs(), 480);
    }
}
