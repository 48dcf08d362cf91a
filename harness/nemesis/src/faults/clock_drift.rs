//! `clock-drift`: wall clocks that run too fast or too slowly.

use platform::ClockSetting;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::on_clocks::{ClockMotion, on_clocks};
use crate::fault::{FaultKind, Requirement};

/// Wall clocks with a wrong rate.
pub(crate) const CLOCK_DRIFT: FaultKind = FaultKind {
    name: "clock-drift",
    about: "Makes the wall clocks of some nodes run up to twice as fast or half as fast, and \
            corrects them when the fault heals. Finds durations that are measured on the wall \
            clock.",
    help: "\
How: as clock-jump, but the clock gets a rate, random for each affected node: between 1.05 and 2 \
times (fast), or between 0.5 and 0.95 times (slow) the rate of real time. When the fault heals, \
the clock is right at once, so it jumps by the accumulated deviation.
Evidence: the clock that was set is in the node's processes. If the node reports its wall clock, that \
deviates by more than the uncertainty of the answer, and is right after the heal.
Finds: leases that last longer for their holder than for the node that granted them, rate limits, \
and timestamps that order events of several nodes.
With --keep-quorum: no difference, because no node stops.",
    nodes_min: 1,
    forgets: false,
    requirements: &[Requirement::Clock],
    variants: |cluster| on_clocks(&[ClockDrift::Fast, ClockDrift::Slow], cluster),
};

/// Direction of the drift.
#[derive(Debug, Clone, Copy)]
enum ClockDrift {
    Fast,
    Slow,
}

impl ClockMotion for ClockDrift {
    const VERB: &'static str = "clock drift";

    fn variant(self) -> &'static str {
        match self {
            ClockDrift::Fast => "fast",
            ClockDrift::Slow => "slow",
        }
    }

    fn draw(self, rng: &mut ChaCha8Rng) -> ClockSetting {
        let drift_ppm = match self {
            ClockDrift::Fast => rng.random_range(50_000..=1_000_000),
            ClockDrift::Slow => -rng.random_range(50_000..=500_000),
        };
        ClockSetting { drift_ppm, ..ClockSetting::TRUE }
    }
}
