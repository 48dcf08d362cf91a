//! The parts of a schedule that serve episodes: postponed faults, and the operations of a recovery.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;

use super::{RESUMED_RATE_MIN, Scheduler};

/// In a long recovery, each worker pauses for one of so many parts of the time so far.
const BACKOFF_PARTS: u32 = 50;

/// The state of the plan in a run with `--await-recovery`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Timetable {
    /// The time by which the rest of the plan is postponed.
    pub(crate) delay: Duration,
    /// The planned start of the next episode, which has to wait for a later timetable.
    pub(crate) next_episode: Option<Duration>,
}

/// The operations that a recovery needs.
pub(crate) struct Demand {
    pub(crate) since: Duration,
    /// The workers of the operations that have not succeeded, and of those that have not even begun.
    pub(crate) awaited: Vec<Range<usize>>,
    pub(crate) untried: Vec<Range<usize>>,
    /// The time from which writes must be attempted, even if reads should come first.
    pub(crate) writes_from: Duration,
}

impl Scheduler {
    /// Moves the remaining faults and the end of the load.
    pub(crate) fn follow(&mut self, timetable: Timetable, now: Duration) {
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
    pub(crate) fn serve(&mut self, demand: Option<Demand>, now: Duration) {
        self.writes_from = demand.as_ref().map_or(Duration::MAX, |demand| demand.writes_from);
        self.workers.iter_mut().for_each(|worker| worker.extra = Duration::MAX);
        let Some(Demand { since, awaited, untried, writes_from }) = demand else { return };
        let pause = Duration::from_secs_f64(1.0 / RESUMED_RATE_MIN)
            .max(now.saturating_sub(since) / BACKOFF_PARTS);
        for position in awaited.into_iter().flatten() {
            let worker = &mut self.workers[position];
            worker.extra = now.max(since.max(worker.latest) + pause);
        }
        // At first one worker at a time, because its operation may be the missing operation.
        let is_free = |position: &usize| {
            let worker = &self.workers[*position];
            let source = &self.sources[worker.source];
            !worker.busy
                && worker.latest < since
                && source.generator.is_ready(position - source.workers.start)
        };
        if let Some(position) = untried.into_iter().flatten().find(is_free) {
            self.workers[position].extra = now;
        }
        self.sources.iter_mut().for_each(|source| source.first_reads.give_up_by(writes_from));
    }

    /// The time from which faults wait for their episode.
    pub(super) fn held_from(&self) -> Option<Duration> {
        let Timetable { delay, next_episode } = self.timetable?;
        Some(next_episode? + delay)
    }

    /// The load goes on while an episode waits.
    pub(super) fn time_limit(&self) -> Duration {
        self.held_from().map_or(self.options.time_limit, |_| Duration::MAX)
    }
}
