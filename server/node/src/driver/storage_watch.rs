//! Measures how long the log thread and the apply thread take for one operation.
//!
//! The time is counted in ticks, so that a pause of the whole process does not look like a stuck disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use server_core::consensus::StorageWait;

/// Half-life of a past storage wait, in election timeouts.
const HALF_LIFE_TIMEOUTS: f64 = 2.0;
/// Cap on how long a finished wait counts as, in election timeouts, so that a healed node can soon take over.
const REMEMBERED_TIMEOUTS: f64 = 3.0;

/// Counts the starts and the ends of one thread's operations, so it is odd during an operation.
#[derive(Debug, Clone, Default)]
pub(super) struct Activity(Arc<AtomicU64>);

impl Activity {
    pub(super) fn track<T>(&self, operation: impl FnOnce() -> T) -> T {
        self.begin_or_end();
        let result = operation();
        self.begin_or_end();
        result
    }

    pub(super) fn begin_or_end(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[derive(Debug)]
struct Watched {
    name: &'static str,
    activity: Activity,
    seen: u64,
    ticks: usize,
}

/// The core thread's view of the storage.
#[derive(Debug, Default)]
pub(super) struct StorageWatch {
    threads: Vec<Watched>,
    election_ticks: usize,
    recent: f64,
    is_stuck: bool,
}

impl StorageWatch {
    pub(super) fn new(election_ticks: usize) -> StorageWatch {
        StorageWatch { election_ticks, ..StorageWatch::default() }
    }

    /// Watches the thread that works on this part of the storage.
    pub(super) fn add(&mut self, name: &'static str) -> Activity {
        let activity = Activity::default();
        self.threads.push(Watched { name, activity: activity.clone(), seen: 0, ticks: 0 });
        activity
    }

    pub(super) fn is_stuck(&self) -> bool {
        self.is_stuck
    }

    /// Measures the storage wait after `ticks` more ticks, and logs a change.
    pub(super) fn advance(&mut self, ticks: usize) -> StorageWait {
        for thread in &mut self.threads {
            let count = thread.activity.0.load(Ordering::Relaxed);
            let is_waiting = count == thread.seen && count % 2 == 1;
            thread.ticks = if is_waiting { thread.ticks + ticks } else { 0 };
            thread.seen = count;
        }
        let slowest = self.threads.iter().map(|thread| (thread.ticks, thread.name)).max();
        let (current, part) = slowest.unwrap_or_default();
        let half_lives = ticks as f64 / (HALF_LIFE_TIMEOUTS * self.election_ticks as f64);
        let earlier = self.recent.min(REMEMBERED_TIMEOUTS * self.election_ticks as f64);
        self.recent = (earlier / half_lives.exp2()).max(current as f64);
        let wait = StorageWait { current, recent: self.recent as usize };
        let is_stuck = wait.is_stuck(self.election_ticks);
        match (std::mem::replace(&mut self.is_stuck, is_stuck), is_stuck) {
            (false, true) => {
                tracing::warn!(part, "the storage is stuck, so this node is not ready")
            }
            (true, false) => tracing::info!("the storage answers again"),
            _ => {}
        }
        wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_long_operation_is_stuck_and_it_is_remembered_for_a_while() {
        let mut watch = StorageWatch::new(10);
        let log = watch.add("log");
        for _ in 0..30 {
            assert_eq!(log.track(|| watch.advance(1)).current, 0);
        }
        log.track(|| [watch.advance(1), watch.advance(16)]);
        assert!(watch.is_stuck());
        let later = watch.advance(20);
        assert_eq!((later.current, later.recent, watch.is_stuck()), (0, 8, false));
        log.track(|| [watch.advance(1), watch.advance(500)]);
        assert_eq!(watch.advance(20).recent, 15);
    }
}
