//! The first phase of a suite with `explore`: the in-process search of the store's replicas.
//!
//! The search ends before the cases begin, so that it does not slow their nodes down.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use parking_lot::Mutex;
use systems::seed::stream_seed;

use crate::scheduling::explorer::{EXPLORER, Exploration, Explored};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time after which a thread that was asked to end counts as stuck. It may have to shrink a failure first.
const END_LIMIT: Duration = Duration::from_secs(300);

/// The in-process search of one suite run.
pub(super) struct ReplicaSearch<'a> {
    pub(super) clusters: u64,
    pub(super) threads: usize,
    pub(super) seed: u64,
    pub(super) bug: Option<&'a str>,
    pub(super) stops_at_failure: bool,
    /// The folder for the fault plans of failures.
    pub(super) folder: &'a Path,
}

impl ReplicaSearch<'_> {
    /// Simulates clusters until there are enough, or until `must_stop`.
    pub(super) fn run(&self, must_stop: impl Fn() -> bool) -> anyhow::Result<Explored> {
        let explore = *EXPLORER.get().context("this program was built without the store")?;
        let shared = Arc::new((AtomicBool::new(false), Mutex::new(Explored::default())));
        let spawn = |thread| {
            let seed = stream_seed(self.seed, &format!("explore {thread}"));
            let (shared, folder) = (shared.clone(), self.folder.to_owned());
            let bug = self.bug.map(str::to_owned);
            std::thread::spawn(move || {
                let (has_ended, results) = &*shared;
                let (retries, times) = Default::default();
                explore(Exploration {
                    seed,
                    bug,
                    folder: &folder,
                    retries,
                    times,
                    has_ended,
                    results,
                });
            })
        };
        let threads = Vec::from_iter((0..self.threads).map(spawn));
        let (has_ended, results) = &*shared;
        let (mut clusters, mut progressed) = (0, Instant::now());
        while !threads.iter().all(|thread| thread.is_finished()) {
            std::thread::sleep(POLL_INTERVAL);
            let found = results.lock();
            if found.clusters > std::mem::replace(&mut clusters, found.clusters) {
                progressed = Instant::now();
            }
            let has_failed = self.stops_at_failure && !found.outcomes.is_empty();
            if clusters >= self.clusters || has_failed || must_stop() {
                has_ended.store(true, Ordering::Relaxed);
            }
            ensure!(
                progressed.elapsed() < END_LIMIT,
                "a simulated cluster does not end; a replica may be in an endless loop"
            );
        }
        ensure!(
            threads.into_iter().all(|it| it.join().is_ok()),
            "the in-process search has panicked"
        );
        Ok(std::mem::take(&mut *results.lock()))
    }
}
