//! Limits the real time of the sealed runs of a search. Virtual time hardly moves while a node spins,
//! so such a run would keep its place until the search ends. Pure.

use std::time::Duration;

/// A run may take so many times as long as the average one, and at least [`LIMIT_MIN`].
const LIMIT_FACTOR: u32 = 8;
const LIMIT_MIN: Duration = Duration::from_secs(45);
/// The average assumes one more run of at least this duration, so that the first runs have a limit too.
const ASSUMED: Duration = Duration::from_secs(20);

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

    /// The age at which a run is stopped.
    pub(crate) fn limit(&self) -> Duration {
        let average = (self.total + self.unlimited.max(ASSUMED)) / (self.runs + 1);
        (average * LIMIT_FACTOR).max(LIMIT_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_follows_the_usual_run() {
        let mut overruns = Overruns::default();
        assert_eq!(overruns.limit().as_secs(), 160);
        (0..99).for_each(|_| overruns.add(Duration::from_secs(1)));
        assert_eq!(overruns.limit(), LIMIT_MIN);
    }

    #[test]
    fn the_first_sealed_run_of_a_slow_system_gets_more_time() {
        let mut overruns = Overruns::default();
        overruns.add_unlimited(Duration::from_secs(60));
        assert_eq!(overruns.limit().as_secs(), 480);
    }
}
