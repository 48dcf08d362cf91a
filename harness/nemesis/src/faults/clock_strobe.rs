//! `clock-strobe`: wall clocks that alternate between two times.

use platform::{ClockSetting, Strobe};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::on_clocks::{ClockMotion, MILLISECOND, SECOND, on_clocks};
use crate::fault::{FaultKind, Requirement};

/// Wall clocks that alternate between two times.
pub(crate) const CLOCK_STROBE: FaultKind = FaultKind {
    name: "clock-strobe",
    about: "Makes the wall clocks of some nodes alternate between the right time and another one \
            every few milliseconds. Finds negative durations, and orders by timestamp.",
    help: "\
How: as clock-jump, but the clock has an offset (200 ms to 10 s, forward or backward) in every \
second half of a period, and none in the other half. It changes every 1 to 100 ms. The node \
computes the time whenever it reads the clock, so no thread of the harness has to keep up. Offset \
and period are random for each affected node.
Evidence: the clock that was set is in the node's processes. A node that reports its wall clock shows \
both times during the fault, and only the right one after it.
Finds: elapsed times that are negative or huge, waits for a time that has passed already, and \
repeated ids from generators that use timestamps.
With --keep-quorum: no difference, because no node stops.",
    nodes_min: 1,
    forgets: false,
    requirements: &[Requirement::Clock],
    variants: |cluster| on_clocks(&[ClockStrobe], cluster),
};

#[derive(Debug, Clone, Copy)]
struct ClockStrobe;

impl ClockMotion for ClockStrobe {
    const VERB: &'static str = "clock strobe";

    fn variant(self) -> &'static str {
        ""
    }

    fn draw(self, rng: &mut ChaCha8Rng) -> ClockSetting {
        let amount = rng.random_range(200 * MILLISECOND..10 * SECOND);
        let swing = if rng.random() { amount } else { -amount };
        let half_period = rng.random_range(MILLISECOND..=100 * MILLISECOND).unsigned_abs();
        let strobe = Some(Strobe { swing, half_period });
        ClockSetting { strobe, ..ClockSetting::TRUE }
    }
}
