//! More time for a cluster that a busy machine has held up, in the real runs of a night.
//!
//! The limit of a start or a recovery grows by the time that the threads of the run have waited for a
//! processor. A cluster that sleeps or hangs waits for none, and gains next to nothing. During the extra
//! time a file asks the night to pause its other runs.
//!
//! Outside of a night these functions make no further system call, which would move a simulated run's times.
//!
//! The delay is measured, because a repetition could not tell a busy machine from a rare hang: both
//! usually pass the second time.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::host;

/// The environment variable in which a campaign passes the path of the file that requests extra time.
pub const VARIABLE: &str = "BREAKWATER_OVERTIME_FILE";
/// A limit grows by at most this many times its length, because busy nodes also wait for each other.
pub const EXTRA_LIMITS: u32 = 2;
const INTERVAL: Duration = Duration::from_millis(500);
const SAMPLES_MAX: usize = 20_000;

static REQUEST: OnceLock<PathBuf> = OnceLock::new();
static SAMPLES: Mutex<VecDeque<Sample>> = Mutex::new(VecDeque::new());

/// The waiting time in the interval that ended at this time.
struct Sample {
    time: Instant,
    waited: Duration,
}

/// Begins to measure the waiting time for processors, if a campaign has started this run.
pub(in crate::run) fn measure() {
    if std::env::var_os(VARIABLE).is_some_and(|path| REQUEST.set(path.into()).is_ok()) {
        std::thread::spawn(sample_until_exit);
    }
}

fn sample_until_exit() {
    let mut before = BTreeMap::new();
    let mut last = Instant::now();
    loop {
        let asleep = Instant::now();
        std::thread::sleep(INTERVAL);
        // A suspended or throttled machine runs no thread at all.
        let mut waited = asleep.elapsed().saturating_sub(INTERVAL);
        let now = waiting_times();
        for (thread, total) in &now {
            waited += total.saturating_sub(before.get(thread).copied().unwrap_or_default());
        }
        before = now;
        let time = Instant::now();
        let mut samples = SAMPLES.lock();
        samples.truncate(SAMPLES_MAX);
        samples.push_front(Sample { time, waited: waited.min(time - last) });
        last = time;
    }
}

/// The time on a run queue of each thread of this process and its descendants: the second field of
/// `schedstat`, as the kernel's Documentation/scheduler/sched-stats.rst describes it.
fn waiting_times() -> BTreeMap<PathBuf, Duration> {
    let read = |thread: &Path| {
        fs::read_to_string(thread.join("schedstat")).ok()?.split(' ').nth(1)?.parse().ok()
    };
    let mut times = BTreeMap::new();
    let mut threads = host::threads(std::process::id());
    while let Some(thread) = threads.pop() {
        threads.extend(host::children(&thread).into_iter().flat_map(host::threads));
        times.extend(read(&thread).map(|waited| (thread, Duration::from_nanos(waited))));
    }
    times
}

/// The limit of a wait that `began` then, with the extra time that it has earned so far.
pub(in crate::run) fn allowed(began: Instant, limit: Duration) -> Duration {
    with_extra_time(&SAMPLES.lock(), began, limit)
}

fn with_extra_time(samples: &VecDeque<Sample>, began: Instant, limit: Duration) -> Duration {
    let mut allowed = limit;
    for Sample { time, waited } in samples.iter().rev().filter(|sample| sample.time > began) {
        if *time <= began + allowed + *waited {
            allowed += *waited;
        }
    }
    allowed.min(limit * (1 + EXTRA_LIMITS))
}

/// Like `allowed`, for a wait that is still going on. Once its `limit` has passed, the other runs are paused.
pub(in crate::run) fn extend(began: Instant, limit: Duration) -> Duration {
    // Without the file the other runs go on, and their load is measured too.
    let _ = REQUEST.get().filter(|_| began.elapsed() >= limit).map(fs::File::create);
    allowed(began, limit)
}

/// Lets the other runs of the campaign go on.
pub(in crate::run) fn end() {
    // Most runs have not made the file.
    let _ = REQUEST.get().map(fs::remove_file);
}

/// Whether a wait has used up its limit and its extra time.
pub(in crate::run) fn is_over(began: Instant, limit: Duration) -> bool {
    let elapsed = began.elapsed();
    elapsed > limit && elapsed > extend(began, limit)
}

/// A timeout with extra time.
pub(in crate::run) async fn timeout<T>(
    limit: Duration,
    work: impl Future<Output = T>,
) -> Result<T, tokio::time::error::Elapsed> {
    let began = REQUEST.get().map(|_| Instant::now());
    let mut work = std::pin::pin!(work);
    let mut result = tokio::time::timeout(limit, &mut work).await;
    while result.is_err() && began.is_some_and(|began| !is_over(began, limit)) {
        result = tokio::time::timeout(INTERVAL, &mut work).await;
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_grows_only_by_the_waits_within_it() {
        let start = Instant::now();
        let seconds = Duration::from_secs;
        let limit = |busy: std::ops::Range<u64>| {
            let samples = busy
                .rev()
                .map(|second| Sample { time: start + seconds(second + 1), waited: seconds(1) });
            with_extra_time(&samples.collect(), start + seconds(100), seconds(10)).as_secs()
        };
        assert_eq!([0..100, 102..106, 108..115, 111..200, 0..200].map(limit), [10, 14, 17, 10, 30]);
    }
}
