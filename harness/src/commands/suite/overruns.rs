//! Limits the real time of the sealed runs of a search. Virtual time hardly moves while a node spins,
//! so such a run would keep its place until the search ends. Pure.

use std::time::Duration;

use nix::sys::signal::Signal;

/// A run may take so many times as long as the average one, and at least this time.
const LIMIT: (u32, Duration) = (8, Duration::from_secs(45));
/// The average assumes one more run of this duration, so that the first runs have a limit too.
const ASSUMED: Duration = Duration::from_secs(20);
/// The signals for a run, each with its time after the limit.
const SIGNALS: [(Duration, Signal); 2] =
    [(Duration::ZERO, Signal::SIGTERM), (Duration::from_secs(10), Signal::SIGKILL)];

/// The durations of the runs that have ended by themselves.
#[derive(Debug, Default)]
pub(super) struct Overruns {
    runs: u32,
    total: Duration,
}

impl Overruns {
    pub(super) fn add(&mut self, took: Duration) {
        self.runs += 1;
        self.total += took;
    }

    /// The signal that is due for a run of this age, which has had `sent` of them.
    pub(super) fn signal(&self, age: Duration, sent: usize) -> Option<Signal> {
        let limit = ((self.total + ASSUMED) / (self.runs + 1) * LIMIT.0).max(LIMIT.1);
        SIGNALS.get(sent).filter(|(delay, _)| age >= limit + *delay).map(|(_, signal)| *signal)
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
        assert_eq!(signals(2, 55)[1..], [Some(Signal::SIGKILL), None]);
        assert_eq!(signals(20, 150), [None; 3]);
    }
}
