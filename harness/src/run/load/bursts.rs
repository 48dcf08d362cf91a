//! Bursts and lulls that take turns, and together keep the mean rate. Pure.

use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Factors of the rate in a burst. With 1 the load is even.
const BURSTS: [f64; 4] = [1.0, 2.0, 4.0, 8.0];
/// The factor in a lull. Even a short fault must still meet operations.
const LULL: f64 = 0.25;
/// Seconds from one burst to the next.
const PERIODS: std::ops::Range<f64> = 0.5..3.0;

/// The course of the rate. Each period begins with its burst, so that faults soon meet data.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bursts {
    factor: f64,
    /// In seconds.
    period: f64,
}

impl Bursts {
    /// None for an even load.
    pub(super) fn draw(seed: u64) -> Option<Bursts> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let factor = BURSTS[rng.random_range(0..BURSTS.len())];
        (factor > 1.0).then(|| Bursts { factor, period: rng.random_range(PERIODS) })
    }

    /// The end of a pause from `start` that would last `gap` under an even load.
    pub(super) fn after(self, start: Duration, gap: Duration) -> Duration {
        let Bursts { factor, period } = self;
        let burst = period * (1.0 - LULL) / (factor - LULL);
        // `even` is the time in which an even load makes as many operations.
        let within = start.as_secs_f64() % period;
        let even =
            within.min(burst) * factor + (within - burst).max(0.0) * LULL + gap.as_secs_f64();
        let rest = even % period;
        let end =
            (even - rest) + (rest / factor).min(burst) + (rest - burst * factor).max(0.0) / LULL;
        start + Duration::from_secs_f64((end - within).max(0.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bursts_and_lulls_keep_the_mean_rate() {
        let bursts = Bursts { factor: 4.0, period: 2.0 };
        let next = |start: &Duration| Some(bursts.after(*start, Duration::from_millis(10)));
        let starts: Vec<Duration> =
            std::iter::successors(Some(Duration::ZERO), next).take(2_000).collect();
        let count = |from, to| {
            starts.iter().filter(|start| (from..to).contains(&start.as_millis())).count()
        };
        for (found, expected) in
            [(count(0, 10_000), 1_000), (count(2_000, 2_400), 160), (count(3_000, 3_400), 10)]
        {
            assert!(found.abs_diff(expected) <= 1, "{found} for {expected}");
        }
    }
}
