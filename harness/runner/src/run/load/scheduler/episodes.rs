//! The parts of a schedule that serve episodes: postponed faults, and the operations of a recovery.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;

use super::{Scheduler, Source};

/// Minimum backoff between two attempts of a workload. The backoff grows to the time so far divided by `BACKOFF_PARTS`,
/// and shrinks again before the limit.
const RETRY_MIN: Duration = Duration::from_millis(25);
const BACKOFF_PARTS: u32 = 25;

/// The state of the plan in a run with `--await-recovery`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Timetable {
    /// The time by which the rest of the plan is postponed.
    pub delay: Duration,
    /// The planned start of the next episode, which has to wait for a later timetable.
    pub(crate) next_episode: Option<Duration>,
}

/// The operations that a recovery needs.
pub struct Demand {
    pub since: Duration,
    pub until: Duration,
    /// The workers of the operations that have not succeeded, and of those that have not even begun.
    pub awaited: Vec<Range<usize>>,
    pub untried: Vec<Range<usize>>,
    /// The time from which writes must be attempted, even if reads should come first.
    pub(crate) writes_from: Duration,
}

impl Scheduler {
    /// Moves the remaining faults and the end of the load.
    pub fn apply_timetable(&mut self, timetable: Timetable, now: Duration) {
        let Some(old) = self.timetable.filter(|old| *old != timetable) else { return };
        let further = timetable.delay.saturating_sub(old.delay);
        self.timetable = Some(timetable);
        self.actions.iter_mut().for_each(|(time, _)| *time += further);
        self.options.time_limit += further;
        self.load_end =
            if timetable.next_episode.is_some() { Duration::MAX } else { self.options.time_limit };
        self.bursts.postpone(further, self.held_from());
        for worker in self.workers.iter_mut().filter(|_| !further.is_zero()) {
            // The wait may have been a lull.
            let gap = self.sources[worker.source].gap;
            if worker.start > now + gap * 2 {
                worker.start = now + gap.mul_f64(self.rng.random());
            }
            worker.start = self.bursts.or_volley(now, worker.start, &mut self.rng);
        }
    }

    /// Starts the operations of a recovery at once, and repeats them often, so that the schedule alone
    /// cannot delay it.
    pub fn start_recovery_operations(&mut self, demand: Option<Demand>, now: Duration) {
        self.writes_from = demand.as_ref().map_or(Duration::MAX, |demand| demand.writes_from);
        self.workers.iter_mut().for_each(|worker| worker.extra = Duration::MAX);
        let Some(Demand { since, until, awaited, untried, writes_from }) = demand else { return };
        let backoff = now.saturating_sub(since).min(until.saturating_sub(now)) / BACKOFF_PARTS;
        // One worker of each workload at a time, because its operation may be the missing operation.
        for Source { generator, workers, .. } in
            self.sources.iter().filter(|source| awaited.contains(&source.workers))
        {
            let own = &mut self.workers[workers.clone()];
            let latest = own.iter().map(|worker| worker.latest).max().unwrap_or_default();
            let free = (0..)
                .zip(own)
                .filter(|(number, worker)| !worker.is_blocked() && generator.is_ready(*number));
            if let Some((_, worker)) = free.min_by_key(|(_, worker)| worker.latest) {
                let is_first_attempt = untried.contains(workers) && worker.latest < since;
                worker.extra =
                    if is_first_attempt { now } else { now.max(latest + backoff.max(RETRY_MIN)) };
            }
        }
        self.sources.iter_mut().for_each(|source| source.first_reads.give_up_by(writes_from));
    }

    /// The time from which faults wait for their episode.
    pub(super) fn held_from(&self) -> Option<Duration> {
        let Timetable { delay, next_episode } = self.timetable?;
        Some(next_episode? + delay)
    }

    /// The end of the load, which goes on while an episode waits.
    pub(super) fn time_limit(&self) -> Duration {
        self.held_from().map_or(self.options.time_limit, |_| Duration::MAX)
    }
}
