//! Records the times of a real run in which the harness was starved. A recovery or a limit that is
//! missed in such a time is unknown, because the harness may have caused the miss itself.
//!
//! A node that burns CPU does not count as starvation, so its hang remains a failure.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The harness is starved by its own load if it uses this share of all cores, with its client programs.
const OWN_SHARE_MAX: f64 = 0.75;
/// The harness is also starved while a timer of this interval is late by at least `LATE_MIN`.
const HEARTBEAT: Duration = Duration::from_millis(50);
const LATE_MIN: Duration = Duration::from_millis(100);
/// Maximum number of recorded spans: more than three hours of them.
const SPANS_MAX: usize = 100_000;

/// The starved spans so far, in nanoseconds since the start of the run.
#[derive(Clone, Default)]
pub(super) struct Starvation(Arc<Mutex<Vec<Range<u64>>>>);

/// The CPU time that the harness and its client programs have used by a `time` of the run.
#[derive(Clone, Copy)]
pub(super) struct OwnCpu {
    pub(super) time: u64,
    pub(super) used: u64,
}

impl Starvation {
    /// Records late timers, until the future is dropped.
    pub(super) async fn watch_timers(self, began: Instant) {
        let mut last = began.elapsed();
        loop {
            tokio::time::sleep(HEARTBEAT).await;
            let due = last + HEARTBEAT;
            last = began.elapsed();
            if last >= due + LATE_MIN {
                self.add(due.as_nanos() as u64..last.as_nanos() as u64);
            }
        }
    }

    /// Records the time between two samples, if the harness has used most of the `cores` in it.
    pub(super) fn add_cpu(&self, before: OwnCpu, now: OwnCpu, cores: usize) {
        let available = (now.time - before.time) as f64 * cores as f64;
        if now.used.saturating_sub(before.used) as f64 >= OWN_SHARE_MAX * available {
            self.add(before.time..now.time);
        }
    }

    fn add(&self, span: Range<u64>) {
        let mut spans = self.0.lock();
        if spans.len() < SPANS_MAX {
            spans.push(span);
        }
    }

    /// The spans in order, with overlapping spans joined.
    pub(super) fn spans(&self) -> Vec<Range<u64>> {
        let mut spans = self.0.lock().clone();
        spans.sort_by_key(|span| span.start);
        spans.dedup_by(|next, joined| {
            let overlaps = next.start <= joined.end;
            if overlaps {
                joined.end = joined.end.max(next.end);
            }
            overlaps
        });
        spans
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_harness_that_fills_the_cores_or_runs_late_is_starved() {
        let starvation = Starvation::default();
        let samples = [(0, 0), (10, 9), (20, 27), (30, 45), (40, 50)];
        let samples = samples.map(|(time, used)| OwnCpu { time, used });
        samples.windows(2).for_each(|pair| starvation.add_cpu(pair[0], pair[1], 2));
        starvation.add(12..14);
        starvation.add(35..36);
        assert_eq!(starvation.spans(), [10..30, 35..36]);
    }
}
