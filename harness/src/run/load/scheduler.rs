//! Schedules operations and faults: synchronous decisions, without clock or IO.
//!
//! The runner calls [`Scheduler::next`] with the elapsed time, follows the decision, and reports
//! completions. The same scheduler therefore works in real and in virtual time.
//!
//! Open loop: every worker has its own schedule, which does not wait for completions. A worker that
//! is delayed starts its operations late, and latency counts from the scheduled start.

mod episodes;

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use nemesis::Action;
use nemesis::plan::PlannedFault;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use report::figures::{Backlog, LoadRecord, Pacing};
use systems::only_reads;
use workloads::generator::{Generator, Invocation};
use workloads::history::{Event, EventKind};

pub(crate) use self::episodes::{Demand, Timetable};
use super::bursts::Bursts;
use super::first_reads::{FirstReads, SERVICE_TIMEOUT, START_TIMEOUT};
use crate::run::read_only;

/// Largest delay of a worker; operations that are further behind are dropped. Without a limit, a
/// burst that measures only itself would follow each long fault.
const BACKLOG_MAX: Duration = Duration::from_secs(1);

/// Least number of operations per second for each worker after [`Scheduler::resume`].
const RESUMED_RATE_MIN: f64 = 10.0;

/// A worker leaves out its further final reads after so many failures in a row, because each may take
/// a whole timeout.
const FINAL_FAILURES_MAX: usize = 4;

/// Options of a schedule.
pub struct SchedulerOptions {
    /// Number of workers; each has one open operation at a time.
    pub concurrency: usize,
    /// Operations per second over all workers. None for a closed loop, as fast as the system
    /// answers.
    pub rate: Option<f64>,
    /// No operation starts after this.
    pub time_limit: Duration,
    /// The seed, which makes the schedule repeatable.
    pub seed: u64,
}

/// The next step of the runner.
#[derive(Debug, PartialEq)]
pub enum Decision {
    /// Start an operation on a worker.
    Invoke {
        /// The worker.
        worker: usize,
        /// Its current process.
        process: u64,
        /// The operation.
        invocation: Invocation,
        /// Its scheduled start.
        scheduled: Duration,
    },
    /// Give the nemesis an action.
    Fault(Action),
    /// Wait until this time, or until an operation completes.
    WaitUntil(Duration),
    /// Wait until an operation completes.
    Pending,
    /// The phase is over, and no operation is open.
    Done,
}

/// The operations of one workload.
pub(super) struct Source {
    /// It numbers its workers from 0.
    generator: Box<dyn Generator>,
    workers: Range<usize>,
    first_reads: FirstReads,
    read_only_exception: read_only::Exception,
    /// Mean time between two starts of one worker.
    gap: Duration,
}

impl Source {
    pub(super) fn new(
        generator: Box<dyn Generator>,
        workers: Range<usize>,
        read_only_exception: read_only::Exception,
    ) -> Source {
        Source {
            generator,
            workers,
            read_only_exception,
            first_reads: FirstReads::default(),
            gap: Duration::ZERO,
        }
    }

    /// Sets the operations per second over its workers; none for a closed loop.
    fn set_rate(&mut self, rate: Option<f64>) {
        let gap = |rate: f64| Duration::from_secs_f64(self.workers.len() as f64 / rate);
        self.gap = rate.map_or(Duration::ZERO, gap);
    }

    fn read_first(&mut self, deadline: Duration) {
        self.first_reads = FirstReads::new(self.generator.current_reads(), deadline);
    }
}

struct Worker {
    /// The position of its workload.
    source: usize,
    process: u64,
    busy: bool,
    /// Next scheduled start.
    start: Duration,
    /// Start of its latest operation.
    latest: Duration,
    /// The start of an operation outside its schedule, for a recovery.
    extra: Duration,
    /// Operations of the final phase.
    last: VecDeque<Invocation>,
    /// Number of its latest operations that did not succeed.
    failures: usize,
}

enum Phase {
    Main,
    Final,
}

/// The schedule of one run.
pub struct Scheduler {
    options: SchedulerOptions,
    sources: Vec<Source>,
    bursts: Bursts,
    workers: Vec<Worker>,
    /// Actions of the nemesis, by time.
    actions: VecDeque<(Duration, Action)>,
    rng: ChaCha8Rng,
    phase: Phase,
    /// The time from which no operation of the load is due. Those of a recovery come later.
    load_end: Duration,
    dropped: Vec<Backlog>,
    /// The due times of the operations that a first read replaced, in nanoseconds.
    replaced: Vec<u64>,
    /// The same for the operations outside the schedule.
    added: Vec<u64>,
    /// None once the main phase is stopped.
    timetable: Option<Timetable>,
    /// The time from which an open recovery lets all clients write.
    writes_from: Duration,
}

impl Scheduler {
    /// A scheduler at time 0.
    pub fn new(
        options: SchedulerOptions,
        generator: Box<dyn Generator>,
        plan: &[PlannedFault],
    ) -> Scheduler {
        let source = Source::new(generator, 0..options.concurrency, Default::default());
        Scheduler::with_sources(options, vec![source], Bursts::default(), plan)
    }

    /// The same for workloads with consecutive workers. Each has the rate of the options.
    pub(super) fn with_sources(
        options: SchedulerOptions,
        mut sources: Vec<Source>,
        bursts: Bursts,
        plan: &[PlannedFault],
    ) -> Scheduler {
        let mut rng = ChaCha8Rng::seed_from_u64(options.seed);
        let mut actions: Vec<(Duration, Action)> = plan
            .iter()
            .enumerate()
            .flat_map(|(index, fault)| {
                [(fault.start, Action::Install(index)), (fault.stop, Action::Heal(index))]
            })
            .collect();
        actions.sort_by_key(|(time, _)| *time);
        let mut workers = Vec::new();
        for (position, source) in sources.iter_mut().enumerate() {
            source.set_rate(options.rate);
            workers.extend(source.workers.clone().map(|worker| Worker {
                source: position,
                process: worker as u64,
                busy: false,
                start: source.gap.mul_f64(rng.random_range(0.0..1.0)),
                latest: Duration::ZERO,
                extra: Duration::MAX,
                last: VecDeque::new(),
                failures: 0,
            }));
        }
        Scheduler {
            load_end: options.time_limit,
            options,
            sources,
            bursts,
            workers,
            actions: actions.into(),
            rng,
            phase: Phase::Main,
            dropped: Vec::new(),
            replaced: Vec::new(),
            added: Vec::new(),
            timetable: Some(Timetable::default()),
            writes_from: Duration::MAX,
        }
    }

    /// The next step at time `now`. Faults come first, so that they are on time.
    pub fn next(&mut self, now: Duration) -> Decision {
        match self.phase {
            Phase::Main => self.next_main(now),
            Phase::Final => self.next_final(now),
        }
    }

    /// Reports that the operation of `worker` completed with this event.
    pub fn completed(&mut self, worker: usize, completion: &Event, now: Duration) {
        let concurrency = self.workers.len() as u64;
        let state = &mut self.workers[worker];
        let source = &mut self.sources[state.source];
        state.busy = false;
        if completion.kind == EventKind::Info {
            // The operation may still take effect, so this process must not be used again.
            state.process += concurrency;
        }
        state.failures = if completion.kind == EventKind::Ok { 0 } else { state.failures + 1 };
        if state.failures >= FINAL_FAILURES_MAX {
            state.last.retain(|invocation| !only_reads(invocation.f, &invocation.value));
        }
        // The final operations have no schedule that they could be behind.
        if self.options.rate.is_some() && matches!(self.phase, Phase::Main) {
            let behind = now.saturating_sub(state.start);
            if behind > BACKLOG_MAX {
                let missed = state.start..now.min(self.load_end);
                self.dropped.extend(self.bursts.backlogs(worker, missed, source.gap));
                state.start = now;
            }
        } else {
            state.start = now;
        }
        source.first_reads.completed(worker, completion.kind, now);
        source.generator.observe(worker - source.workers.start, completion);
    }

    /// Lets the workers only read from now on, because all nodes are down. A write that began now could
    /// still arrive after their start.
    pub(crate) fn note_outage(&mut self) {
        self.sources.iter_mut().for_each(|source| source.read_first(Duration::MAX));
    }

    /// Lets the workers read the keys in use before they write again, because all nodes are starting.
    pub(crate) fn note_restart(&mut self, now: Duration) {
        self.sources.iter_mut().for_each(|source| source.read_first(now + START_TIMEOUT));
    }

    /// Ends the main phase now: starts no further operations or faults. Faults in force are healed
    /// at once, because the operation of a paused client cannot end before.
    pub fn stop(&mut self) {
        self.options.time_limit = Duration::ZERO;
        self.timetable = None;
        if !self.actions.is_empty() {
            self.actions = [(Duration::ZERO, Action::HealAll)].into();
        }
    }

    /// Starts no operation after this time. Faults keep their times.
    pub(crate) fn end_load_at(&mut self, time: Duration) {
        self.options.time_limit = self.options.time_limit.min(time);
        self.load_end = self.load_end.min(time);
    }

    /// Starts operations again after the main phase, until `time_limit` or [`Scheduler::stop`]. A low
    /// rate is raised, so that it alone cannot prevent a recovery.
    pub(crate) fn resume(&mut self, now: Duration, time_limit: Duration) {
        self.phase = Phase::Main;
        self.load_end = self.load_end.min(now);
        self.options.time_limit = time_limit;
        self.timetable = None;
        // Most of the time must remain for the writes.
        let timeout = SERVICE_TIMEOUT.min(time_limit.saturating_sub(now) / 4);
        self.serve(None, now);
        self.writes_from = now + timeout;
        for source in &mut self.sources {
            let least = RESUMED_RATE_MIN * source.workers.len() as f64;
            source.set_rate(self.options.rate.map(|rate| rate.max(least)));
            source.first_reads.give_up_by(now + timeout);
        }
        self.workers.iter_mut().for_each(|worker| worker.start = now);
    }

    /// Starts the final phase: the generator's last operations, in sequence on each worker.
    pub fn begin_final(&mut self) {
        let operations = self.final_operations();
        self.begin_operations(operations);
    }

    /// Draws the last operations of each worker.
    pub(crate) fn final_operations(&mut self) -> Vec<Vec<Invocation>> {
        let mut operations = Vec::new();
        for Source { generator, workers, .. } in &mut self.sources {
            operations.extend((0..workers.len()).map(|worker| generator.final_operations(worker)));
        }
        operations
    }

    /// Starts a final phase with these operations for each worker.
    pub(crate) fn begin_operations(&mut self, operations: Vec<Vec<Invocation>>) {
        self.phase = Phase::Final;
        for (state, operations) in self.workers.iter_mut().zip(operations) {
            state.last = operations.into();
            state.failures = 0;
        }
    }

    /// Whether the main phase starts no further operation and no further fault.
    pub(crate) fn is_over(&self, now: Duration) -> bool {
        now >= self.time_limit() && self.actions.is_empty()
    }

    /// Number of scheduled operations that were dropped because a worker was too far behind.
    pub fn shed(&self) -> u64 {
        self.dropped.iter().map(|backlog| backlog.count).sum()
    }

    /// The load so far, as far as the schedule knows it.
    pub(super) fn load_record(&self) -> LoadRecord {
        let mut record = LoadRecord::default();
        record.pacing = self.options.rate.map_or(Pacing::ClosedLoop, |_| Pacing::OpenLoop);
        record.clients = self.workers.len();
        record.end = self.load_end.as_nanos().try_into().unwrap_or(u64::MAX);
        record.dropped.clone_from(&self.dropped);
        record.first_reads.clone_from(&self.replaced);
        record.added.clone_from(&self.added);
        record
    }

    fn next_main(&mut self, now: Duration) -> Decision {
        let held_from = self.held_from();
        let front = self
            .actions
            .front()
            .copied()
            .filter(|(time, _)| held_from.is_none_or(|held| *time < held));
        if let Some((time, action)) = front
            && time <= now
        {
            self.actions.pop_front();
            return Decision::Fault(action);
        }
        let next_action = front.map(|(time, _)| time);
        let over = now >= self.time_limit();
        if over {
            self.load_end = self.load_end.min(now);
        }
        let mut earliest: Option<(Duration, usize)> = None;
        for (index, worker) in
            self.workers.iter_mut().enumerate().filter(|(_, worker)| !worker.busy && !over)
        {
            let source = &self.sources[worker.source];
            if source.generator.is_ready(index - source.workers.start) {
                earliest =
                    earliest.into_iter().chain([(worker.start.min(worker.extra), index)]).min();
            } else {
                // It is not behind for having nothing to do.
                worker.start = worker.start.max(now);
            }
        }
        match earliest {
            Some((start, worker)) if start <= now => self.invoke(worker, start, now),
            Some((start, _)) => {
                let wake = start.min(self.time_limit());
                Decision::WaitUntil(next_action.map_or(wake, |time| time.min(wake)))
            }
            None => match next_action {
                Some(time) => Decision::WaitUntil(time),
                None if held_from.is_some() || self.workers.iter().any(|worker| worker.busy) => {
                    Decision::Pending
                }
                None => Decision::Done,
            },
        }
    }

    fn next_final(&mut self, now: Duration) -> Decision {
        for (index, worker) in self.workers.iter_mut().enumerate() {
            if !worker.busy
                && let Some(invocation) = worker.last.pop_front()
            {
                worker.busy = true;
                let process = worker.process;
                return Decision::Invoke { worker: index, process, invocation, scheduled: now };
            }
        }
        if self.workers.iter().any(|worker| worker.busy) {
            Decision::Pending
        } else {
            Decision::Done
        }
    }

    fn invoke(&mut self, worker: usize, scheduled: Duration, now: Duration) -> Decision {
        let state = &mut self.workers[worker];
        let Source { generator, workers, first_reads, read_only_exception, gap } =
            &mut self.sources[state.source];
        read_only_exception.set(now >= self.writes_from);
        state.latest = now;
        let first_read = first_reads.next(worker, now);
        self.replaced.extend(first_read.is_some().then_some(scheduled.as_nanos() as u64));
        let invocation = first_read.unwrap_or_else(|| generator.next(worker - workers.start));
        // Uniform over [0, 2 gap): irregular, but with the requested rate.
        let gap = gap.mul_f64(self.rng.random_range(0.0..2.0));
        state.busy = true;
        state.extra = Duration::MAX;
        if scheduled < state.start {
            self.added.push(scheduled.as_nanos() as u64);
        } else {
            state.start = self.bursts.next_start(scheduled, gap, &mut self.rng);
        }
        Decision::Invoke { worker, process: state.process, invocation, scheduled }
    }
}

#[cfg(test)]
mod tests {
    use workloads::history::{Process, Value};

    use super::*;

    struct Reads;

    impl Generator for Reads {
        fn next(&mut self, _worker: usize) -> Invocation {
            Invocation { f: "read", key: None, value: Value::Null }
        }
        fn observe(&mut self, _worker: usize, _completion: &Event) {}
        fn final_operations(&mut self, worker: usize) -> Vec<Invocation> {
            match worker {
                0 => vec![self.next(0)],
                _ => Vec::new(),
            }
        }
    }

    fn completion(process: u64, kind: EventKind) -> Event {
        Event {
            index: 0,
            time: 0,
            scheduled: None,
            process: Process::Client(process),
            kind,
            f: "read".into(),
            key: None,
            value: Value::Null,
            error: None,
            node: None,
        }
    }

    fn scheduler(concurrency: usize, rate: Option<f64>) -> Scheduler {
        let time_limit = Duration::from_secs(10);
        let options = SchedulerOptions { concurrency, rate, time_limit, seed: 1 };
        Scheduler::new(options, Box::new(Reads), &[])
    }

    #[test]
    fn a_late_final_phase_drops_nothing() {
        let mut scheduler = scheduler(1, Some(100.0));
        scheduler.begin_final();
        scheduler.completed(0, &completion(0, EventKind::Ok), Duration::from_secs(60));
        assert_eq!(scheduler.shed(), 0);
    }

    #[test]
    fn only_operations_that_were_due_before_the_end_are_dropped() {
        let mut scheduler = scheduler(1, Some(100.0));
        assert!(matches!(scheduler.next(Duration::from_millis(10)), Decision::Invoke { .. }));
        scheduler.completed(0, &completion(0, EventKind::Info), Duration::from_secs(60));
        assert!((997..=1000).contains(&scheduler.shed()), "{}", scheduler.shed());
        assert_eq!(scheduler.load_record().dropped[0].due.end, 10_000_000_000);
    }

    #[test]
    fn a_process_that_ended_in_info_never_invokes_again() {
        let mut scheduler = scheduler(2, None);
        let Decision::Invoke { worker: 0, process: 0, .. } = scheduler.next(Duration::ZERO) else {
            panic!("worker 0 is free")
        };
        scheduler.completed(0, &completion(0, EventKind::Info), Duration::from_millis(1));
        // Worker 1 was due earlier.
        assert!(matches!(
            scheduler.next(Duration::from_millis(1)),
            Decision::Invoke { worker: 1, process: 1, .. }
        ));
        assert!(matches!(
            scheduler.next(Duration::from_millis(1)),
            Decision::Invoke { worker: 0, process: 2, .. }
        ));
    }

    #[test]
    fn an_open_loop_keeps_its_rate_whatever_the_answers_take() {
        let mut scheduler = scheduler(10, Some(100.0));
        let mut now = Duration::ZERO;
        let mut invoked = 0;
        let mut open: VecDeque<(Duration, usize, u64)> = VecDeque::new();
        loop {
            while open.front().is_some_and(|(done, ..)| *done <= now) {
                let (_, worker, process) = open.pop_front().expect("there is a front");
                scheduler.completed(worker, &completion(process, EventKind::Ok), now);
            }
            match scheduler.next(now) {
                Decision::Invoke { worker, process, scheduled, .. } => {
                    assert!(scheduled <= now);
                    invoked += 1;
                    open.push_back((now + Duration::from_millis(50), worker, process));
                }
                Decision::WaitUntil(time) => {
                    now = open.front().map_or(time, |&(done, ..)| done.min(time));
                }
                Decision::Pending => {
                    now = open.front().map(|&(done, ..)| done).expect("an operation is open");
                }
                Decision::Done => break,
                Decision::Fault(_) => unreachable!("there is no plan"),
            }
        }
        assert!((850..1150).contains(&invoked), "{invoked} operations in 10 s at 100/s");
    }

    #[test]
    fn the_final_phase_runs_each_workers_last_operations_once() {
        let mut scheduler = scheduler(3, Some(10.0));
        scheduler.stop();
        assert_eq!(scheduler.next(Duration::from_secs(1)), Decision::Done);
        scheduler.begin_final();
        let now = Duration::from_secs(2);
        assert!(matches!(scheduler.next(now), Decision::Invoke { worker: 0, .. }));
        assert_eq!(scheduler.next(now), Decision::Pending);
        scheduler.completed(0, &completion(0, EventKind::Ok), now);
        assert_eq!(scheduler.next(now), Decision::Done);
    }
}
