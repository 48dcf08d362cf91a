//! Notices when the dispatcher itself does not run, as on a busy or suspended machine. Pure.

use std::ops::Range;
use std::time::Duration;

/// Shorter delays are the usual time slices of the kernel. The metrics subtract those that delay the
/// start of an operation.
const STALL_MIN: Duration = Duration::from_millis(20);
/// Maximum number of stalls that are kept: enough for at least half an hour.
const STALLS_MAX: usize = 100_000;

#[derive(Default)]
pub(super) struct Stalls {
    /// The time by which the dispatcher should have its next turn.
    expected: Option<Duration>,
    /// The periods of the stalls, in nanoseconds.
    pub(super) spans: Vec<Range<u64>>,
}

impl Stalls {
    /// Notes a turn of the dispatcher. The next turn is expected at once.
    pub(super) fn note_turn(&mut self, now: Duration) {
        let missed = self.expected.replace(now).filter(|expected| now >= *expected + STALL_MIN);
        if let Some(expected) = missed.filter(|_| self.spans.len() < STALLS_MAX) {
            self.spans.push(expected.as_nanos() as u64..now.as_nanos() as u64);
        }
    }

    /// Notes that the dispatcher has nothing to do before this time.
    pub(super) fn note_sleep(&mut self, until: Duration) {
        self.expected = self.expected.max(Some(until));
    }
}
