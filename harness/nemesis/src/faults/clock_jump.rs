//! `clock-jump`: wall clocks that jump, and jump back when the fault heals.

use platform::ClockSetting;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::on_clocks::{ClockMotion, MILLISECOND, SECOND, on_clocks};
use crate::fault::{FaultKind, Requirement};

/// Steps of the wall clock.
pub(crate) const CLOCK_JUMP: FaultKind = FaultKind {
    name: "clock-jump",
    about: "Sets the wall clocks of some nodes forward or backward by 100 ms to 4 h, and back when \
            the fault heals. Finds leases and timeouts that trust the wall clock.",
    help: "\
How: when a node starts, the harness replaces the kernel's vDSO in its processes (ptrace, x86-64 \
only). The page with the clock's setting is shared with the harness, which can change it at once \
while the node runs. Each affected node gets an offset of its own: 100 ms to 1 s, 1 s to 1 min, \
or 1 min to 4 h. CLOCK_MONOTONIC and timers do not change, as when NTP or an administrator steps \
the clock. With this vDSO, each reading of the clock costs the node a system call.
Evidence: the clock that was set is in the node's processes. If it can be had, also the wall clock \
that the node reports, compared with the harness's clock, within the \
duration of the request. The evidence has the requested and the measured offsets. The clock is \
compared again after the heal.
Finds: leases of leaders and locks that depend on the wall clock, last-write-wins, timeouts that \
end early or never, and expiring sessions. A jump forward ends with a jump backward.
Not affected: programs that a node's wrapper executes later (let a wrapper script `exec` the \
node), raw system calls, and timestamps of files.
With --keep-quorum: no difference, because no node stops.",
    nodes_min: 1,
    forgets: false,
    requirements: &[Requirement::Clock],
    variants: |cluster| on_clocks(&[ClockJump::Forward, ClockJump::Backward], cluster),
};

/// Direction of the jump.
#[derive(Debug, Clone, Copy)]
enum ClockJump {
    Forward,
    Backward,
}

/// Ranges of the jump, each drawn equally often: a defect that shows at an hour may not show at a
/// second.
const BANDS: [std::ops::Range<i64>; 3] =
    [100 * MILLISECOND..SECOND, SECOND..60 * SECOND, 60 * SECOND..4 * 3600 * SECOND];

impl ClockMotion for ClockJump {
    const VERB: &'static str = "clock jump";

    fn variant(self) -> &'static str {
        match self {
            ClockJump::Forward => "forward",
            ClockJump::Backward => "backward",
        }
    }

    fn draw(self, rng: &mut ChaCha8Rng) -> ClockSetting {
        let band = BANDS.choose(rng).expect("there are three").clone();
        let amount = rng.random_range(band);
        let offset = match self {
            ClockJump::Forward => amount,
            ClockJump::Backward => -amount,
        };
        ClockSetting { offset, ..ClockSetting::TRUE }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn amounts_have_the_sign_that_was_asked_and_come_from_every_band() {
        let mut rng = ChaCha8Rng::seed_from_u64(3);
        for jump in [ClockJump::Forward, ClockJump::Backward] {
            let mut seen = [false; BANDS.len()];
            for _ in 0..100 {
                let offset = jump.draw(&mut rng).offset;
                assert_eq!(offset > 0, matches!(jump, ClockJump::Forward));
                let band = BANDS.iter().position(|band| band.contains(&offset.abs()));
                seen[band.expect("in a band")] = true;
            }
            assert_eq!(seen, [true; BANDS.len()]);
        }
    }
}
