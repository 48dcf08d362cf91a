//! Schedules operations and faults: synchronous decisions, without clock or IO.
//!
//! The runner calls [`Scheduler::next`] with the elapsed time, follows the decision, and reports
//! completions. The same scheduler therefore works in real and in virtual time.
//!
//! Open loop: every worker has its own schedule, which does not wait for completions. A worker that
//! is delayed starts its operations late, and latency counts from the scheduled start.
//!
//! A worker with spares has several slots, so that an operation need not wait behind one that hangs. The
//! number of a slot, modulo the number of workers, is its worker. The same holds for processes.

mod episodes;
mod final_phase;
mod flow;
mod pace;
mod slots;
mod spare_operations;
#[cfg(test)]
mod spare_tests;
#[cfg(test)]
mod tests;
mod worker;

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use nemesis::Action;
use nemesis::plan::PlannedFault;
use platform::NodeId;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use record::refusal;
use report::metrics::{Backlog, LoadRecord, Pacing};
use workloads::generator::{Generator, Invocation};
use workloads::history::effect::Effects;
use workloads::history::{Event, EventKind};

pub(crate) use self::episodes::{Demand, Timetable};
use self::flow::{Flow, Waiting};
pub(crate) use self::pace::Pace;
use self::slots::{Sent, Slots};
use self::worker::Worker;
use super::bursts::Bursts;
use super::first_reads::{FirstReads, SERVICE_TIMEOUT, START_TIMEOUT};
use super::missed_writes::MissedWrites;
use super::spares::Spares;
use crate::run::read_only;

/// Maximum lag of a worker; operations that are further behind are dropped. Without a limit, each long fault would be
/// followed by a burst that measures only itself.
const BACKLOG_MAX: Duration = Duration::from_secs(1);

/// Minimum number of operations per second for each worker after [`Scheduler::resume`].
const RESUMED_RATE_MIN: f64 = 10.0;

/// A raised rate never sends fewer operations than this within the limit of a recovery.
const RESUMED_OPERATIONS_MIN: u32 = 100;

/// A worker skips its remaining final reads after this many failures in a row, because each may take a whole timeout.
const FINAL_FAILURES_MAX: usize = 4;

/// Minimum duration of a client start that is recorded, and (below) the maximum number of recorded starts.
const START_MIN: Duration = Duration::from_millis(5);
const STARTS_MAX: usize = 200_000;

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
        /// The worker, or the slot of one of its extra clients.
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
pub(crate) struct Source {
    /// The generator of the workload, which numbers its workers from 0.
    generator: Box<dyn Generator>,
    workers: Range<usize>,
    first_reads: FirstReads,
    read_only_exception: read_only::Exception,
    /// Mean time between two starts of one worker.
    gap: Duration,
    effects: Effects,
    spares: Option<Spares>,
    /// `None` unless the workload has registers whose reads must be linearizable.
    pub(super) missed_writes: Option<MissedWrites>,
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
            effects: Effects::default(),
            spares: None,
            missed_writes: None,
        }
    }

    pub(super) fn with_effects_and_spares(
        self,
        effects: Effects,
        spares: Option<Spares>,
    ) -> Source {
        Source { effects, spares, ..self }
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

enum Phase {
    Main,
    /// The final phase, with the time at which it began.
    Final(Duration),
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
    /// The time from which no operation of the load is scheduled. Those of a recovery come later.
    load_end: Duration,
    dropped: Vec<Backlog>,
    /// The scheduled times of the operations that a first read replaced, in nanoseconds.
    replaced: Vec<u64>,
    /// The start times of the operations that were added outside the schedule, in nanoseconds.
    added: Vec<u64>,
    /// The scheduled times of the operations that had to wait in a worker with extra clients, in nanoseconds.
    held: Vec<u64>,
    /// The times in which a client of each worker was starting.
    starts: Vec<(usize, Range<u64>)>,
    /// The longest start of a client while all nodes were healthy. A longer start has waited for its node.
    usual_start: Duration,
    /// Number of operations so far.
    sent: u64,
    /// The time of the latest decision.
    now: Duration,
    /// The number of faults that the nemesis was told to install and not to heal, and the latest heal.
    active_faults: usize,
    last_heal: Duration,
    /// The adaptive timing of the faults. `None` for a plan with fixed times.
    pace: Option<Pace>,
    /// None once the main phase is stopped.
    timetable: Option<Timetable>,
    /// The time from which an open recovery lets all clients write.
    writes_from: Duration,
    /// If [`Scheduler::resume`] has raised the rate above that of the run: the least time between two
    /// operations of a workload while one of its operations is open.
    raised_gap: Option<Duration>,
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

    /// Like `new`, for several workloads with consecutive workers. Each has the rate of the options.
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
            let allowances =
                Vec::from_iter(source.spares.iter().flat_map(|it| [it.reads, it.writes]));
            let slots_max = allowances.iter().map(|it| it.open_max).sum::<usize>().max(1);
            let share =
                |worker| (worker - source.workers.start) as f64 / source.workers.len() as f64;
            workers.extend(source.workers.clone().map(|worker| Worker {
                source: position,
                node: None,
                slots: Slots::new(
                    worker,
                    options.concurrency,
                    slots_max,
                    source.spares.is_some_and(|it| it.open_on_demand),
                ),
                flows: allowances.iter().map(|it| Flow::new(*it, share(worker))).collect(),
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
            held: Vec::new(),
            starts: Vec::new(),
            usual_start: Duration::ZERO,
            sent: 0,
            now: Duration::ZERO,
            active_faults: 0,
            last_heal: Duration::ZERO,
            pace: None,
            timetable: Some(Timetable::default()),
            writes_from: Duration::MAX,
            raised_gap: None,
        }
    }

    /// The next step at time `now`. Faults come first, so that they are on time.
    pub fn next(&mut self, now: Duration) -> Decision {
        self.now = now;
        match self.phase {
            Phase::Main => self.next_main(now),
            Phase::Final(since) => self.next_final(since, now),
        }
    }

    /// Reports that the operation of `worker`, as [`Decision::Invoke`] named it, completed with this event.
    pub fn record_completion(&mut self, worker: usize, completion: &Event, now: Duration) {
        let slot = worker;
        let (worker, position) = self.place(slot);
        let state = &mut self.workers[worker];
        let source = &mut self.sources[state.source];
        // After an `info` the operation may still take effect, so its process must not be used again.
        let sent = state.slots.end(position, completion.kind == EventKind::Info);
        state.failures = if completion.kind == EventKind::Ok { 0 } else { state.failures + 1 };
        if state.failures >= FINAL_FAILURES_MAX {
            state.last.retain(|it| !source.effects.only_reads(it.f, &it.value));
        }
        if let Some(key) = source.first_reads.record_completion(slot, completion, now) {
            source.generator.retire_key(&key);
        }
        source.generator.observe(worker - source.workers.start, completion);
        if let Some(((watch, sent), key)) =
            source.missed_writes.as_mut().zip(sent).zip(completion.key.as_ref())
            && watch.is_behind(completion, sent.time, now)
        {
            source.generator.retire_key(key);
            watch.repeat(key, state.node);
        }
        // The final operations have no schedule that they could be behind.
        if self.options.rate.is_none() || matches!(self.phase, Phase::Final(_)) {
            state.start = now;
        } else if !state.has_spares() {
            self.drop_backlog(worker, now);
        }
        let Some(sent) = sent else { return };
        let is_served = completion.kind == EventKind::Ok
            || completion.error.as_deref().is_some_and(refusal::is_correct);
        self.note_answer(worker, sent, is_served, now);
        if let (Some(pace), Some(node)) = (&mut self.pace, self.workers[worker].node) {
            pace.note_operation(node, sent, completion.kind == EventKind::Ok, now);
        }
    }

    /// The worker of a slot, and its position there.
    fn place(&self, slot: usize) -> (usize, usize) {
        (slot % self.workers.len(), slot / self.workers.len())
    }

    /// The number of slots that each worker must have open when the run begins.
    pub(crate) fn first_slots(&self) -> Vec<usize> {
        self.workers.iter().map(|worker| worker.slots.len()).collect()
    }

    /// Whether each worker has extra clients.
    pub(crate) fn have_spares(&self) -> Vec<bool> {
        self.workers.iter().map(Worker::has_spares).collect()
    }

    /// Sets the time that the slowest of the first slots needed to open.
    pub(crate) fn set_usual_start(&mut self, time: Duration) {
        self.usual_start = time;
        self.workers
            .iter_mut()
            .for_each(|worker| worker.slots.opens_on_demand &= time < slots::DEMAND);
    }

    /// The slots whose clients must open now. Each stays out of use until [`Scheduler::record_open_result`].
    pub(crate) fn take_openings(&mut self, now: Duration) -> Vec<usize> {
        let count = self.workers.len();
        let is_over = now >= self.time_limit();
        let mut slots = Vec::new();
        for (number, worker) in self.workers.iter_mut().enumerate() {
            let waiting = match self.phase {
                Phase::Main if !is_over => worker.waiting_due_time(now),
                Phase::Final(since) if !worker.last.is_empty() && !worker.slots.is_busy() => {
                    Some(since)
                }
                Phase::Main | Phase::Final(_) => continue,
            };
            slots.extend(worker.slots.open(waiting, now).map(|position| number + count * position));
        }
        slots
    }

    /// Reports that the client of a slot has opened, or has failed to.
    pub fn record_open_result(&mut self, slot: usize, is_open: bool, now: Duration) {
        let (worker, position) = self.place(slot);
        let since = self.workers[worker].slots.record_open_result(position, is_open, now);
        let until = now.min(since + self.usual_start);
        if until >= since + START_MIN && self.starts.len() < STARTS_MAX {
            self.starts.push((worker, nanoseconds(since)..nanoseconds(until)));
        }
        if matches!(self.phase, Phase::Main) && self.options.rate.is_some() {
            self.drop_backlog(worker, now);
        }
    }

    /// Reports that the client of a slot is not open after its operation.
    pub fn record_closed(&mut self, slot: usize) {
        let (worker, position) = self.place(slot);
        self.workers[worker].slots.close(position);
    }

    /// Sets the node of a worker. If it had another node, all its clients must open again.
    pub(crate) fn set_node(&mut self, worker: usize, node: NodeId) {
        let state = &mut self.workers[worker];
        if state.node.replace(node).is_some_and(|before| before != node) {
            state.slots.close_all();
            state.flows.iter_mut().for_each(Flow::move_on);
        }
    }

    /// Lets the system's reactions decide the times of the faults.
    pub(super) fn set_pace(&mut self, pace: Pace) {
        self.pace = Some(pace);
    }

    /// The adaptive timing of the faults. `None` for a plan with fixed times.
    pub(crate) fn pace(&mut self) -> Option<&mut Pace> {
        self.pace.as_mut()
    }

    /// Drops the operations of a worker that is too far behind.
    fn drop_backlog(&mut self, worker: usize, now: Duration) {
        let state = &mut self.workers[worker];
        if now.saturating_sub(state.start) > BACKLOG_MAX {
            let missed = state.start..now.min(self.load_end);
            self.dropped.extend(self.bursts.backlogs(
                worker,
                missed,
                self.sources[state.source].gap,
            ));
            state.start = now;
        }
    }

    /// Lets the workers only read from now on, because all nodes are down. A write that began now could
    /// still arrive after their start.
    pub(crate) fn note_outage(&mut self) {
        self.sources.iter_mut().for_each(|source| source.read_first(Duration::MAX));
        self.drop_waiting_writes();
    }

    /// Lets the workers read the keys in use before they write again, because all nodes are starting.
    pub(crate) fn note_restart(&mut self, now: Duration) {
        self.sources.iter_mut().for_each(|source| source.read_first(now + START_TIMEOUT));
        self.drop_waiting_writes();
    }

    /// Ends the main phase now: starts no further operations or faults. Faults in force are healed
    /// at once, because the operation of a paused client cannot end before.
    pub fn stop(&mut self) {
        self.options.time_limit = Duration::ZERO;
        self.timetable = None;
        self.pace = None;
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
    /// rate is raised, so that it alone cannot prevent a recovery. While an operation is open, the rate
    /// of the run still holds, because a slow system could not work off a flood of operations.
    pub(crate) fn resume(&mut self, now: Duration, time_limit: Duration) {
        self.reopen(now, time_limit);
        for source in &mut self.sources {
            let least = RESUMED_RATE_MIN * source.workers.len() as f64;
            source.set_rate(self.options.rate.map(|rate| rate.max(least)));
            if let Some(rate) = self.options.rate.filter(|rate| *rate < least) {
                let longest = time_limit.saturating_sub(now) / RESUMED_OPERATIONS_MIN;
                self.raised_gap = Some(Duration::from_secs_f64(rate.recip()).min(longest));
            }
        }
        self.workers.iter_mut().for_each(|worker| worker.start = now);
    }

    /// Like [`Scheduler::resume`], but at the rate of the run, so that the service can be compared with
    /// the service before the first fault.
    pub(crate) fn resume_at_own_rate(&mut self, now: Duration, time_limit: Duration) {
        self.reopen(now, time_limit);
        self.sources.iter_mut().for_each(|source| source.set_rate(self.options.rate));
        for worker in &mut self.workers {
            // Workers that all started at once would be a burst that the load never had.
            if self.raised_gap.is_some() || worker.start < now {
                worker.start = now + self.sources[worker.source].gap.mul_f64(self.rng.random());
            }
        }
        self.raised_gap = None;
    }

    fn reopen(&mut self, now: Duration, time_limit: Duration) {
        self.phase = Phase::Main;
        self.load_end = self.load_end.min(now);
        self.options.time_limit = time_limit;
        self.timetable = None;
        // Most of the time must remain for the writes.
        let timeout = SERVICE_TIMEOUT.min(time_limit.saturating_sub(now) / 4);
        self.start_recovery_operations(None, now);
        self.writes_from = now + timeout;
        for source in &mut self.sources {
            source.first_reads.give_up_by(now + timeout);
        }
        for worker in &mut self.workers {
            worker.flows.iter_mut().for_each(|flow| flow.record_response(self.sent));
        }
    }

    /// Whether the workload of a worker has an operation for it.
    pub(crate) fn is_ready(&self, worker: usize) -> bool {
        let source = &self.sources[self.workers[worker].source];
        source.generator.is_ready(worker - source.workers.start)
    }

    /// Whether the main phase starts no further operation and no further fault.
    pub fn is_over(&self, now: Duration) -> bool {
        now >= self.time_limit() && self.actions.is_empty()
    }

    /// Number of scheduled operations that were dropped because a worker was too far behind.
    pub(crate) fn dropped_count(&self) -> u64 {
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
        record.added.sort_unstable();
        record.held.clone_from(&self.held);
        record.starts.clone_from(&self.starts);
        if self.workers.iter().any(Worker::has_spares) {
            let bursts = |it: &Worker| Some([it.flows.first()?.burst(), it.flows.last()?.burst()]);
            record.spares = self.workers.iter().map(bursts).collect();
        }
        record
    }

    /// The next action of the nemesis and its time, unless it waits for its episode.
    fn next_action(&self) -> Option<(Duration, Action)> {
        let (planned, action) = self.actions.front().copied()?;
        let Some(pace) = &self.pace else {
            return self.held_from().is_none_or(|held| planned < held).then_some((planned, action));
        };
        Some((pace.due(planned, action), action))
    }

    fn next_main(&mut self, now: Duration) -> Decision {
        let mut front = self.next_action();
        if let Some((time, action)) = front
            && self.pace.as_ref().is_some_and(|pace| !pace.has_room(action, time.min(now)))
        {
            self.actions.clear();
            front = None;
        }
        if let Some((time, action)) = front.filter(|(time, _)| *time <= now) {
            if let (Some((planned, _)), Some(pace)) = (self.actions.pop_front(), &mut self.pace) {
                pace.record_action_start(planned, action, time);
            }
            self.active_faults = match action {
                Action::Install(_) => self.active_faults + 1,
                Action::Heal(_) => self.active_faults.saturating_sub(1),
                Action::HealAll => 0,
            };
            return Decision::Fault(action);
        }
        let next_action = front.map(|(time, _)| time);
        let over = now >= self.time_limit();
        if over {
            self.load_end = self.load_end.min(now);
            self.end_flows(now);
        }
        let mut is_waiting = self.held_from().is_some();
        while let Some((time, worker)) = self.earliest(now, &mut is_waiting).filter(|_| !over) {
            if time > now {
                let wake = time.min(self.time_limit());
                return Decision::WaitUntil(next_action.map_or(wake, |time| time.min(wake)));
            }
            let decision = if self.workers[worker].has_spares() {
                self.step_with_spares(worker, now)
            } else {
                let operation = self.generate(worker, now);
                self.send(worker, operation, now)
            };
            if let Some(decision) = decision {
                return decision;
            }
        }
        let is_waiting = is_waiting && !over || self.workers.iter().any(|it| it.slots.is_busy());
        match next_action {
            Some(time) => Decision::WaitUntil(time),
            None if is_waiting => Decision::Pending,
            None => Decision::Done,
        }
    }

    /// The worker whose next step comes first. Notes if a worker waits for its client to open.
    fn earliest(&mut self, now: Duration, is_waiting: &mut bool) -> Option<(Duration, usize)> {
        let gates = self.raised_gap.map(|gap| {
            Vec::from_iter(self.sources.iter().map(|source| {
                let own = &self.workers[source.workers.clone()];
                let latest = own.iter().map(|worker| worker.latest).max().unwrap_or_default();
                if own.iter().any(Worker::has_open_operation) { latest + gap } else { now }
            }))
        });
        let mut earliest = None;
        for (index, worker) in
            self.workers.iter_mut().enumerate().filter(|(_, it)| !it.is_blocked())
        {
            let source = &self.sources[worker.source];
            if source.generator.is_ready(index - source.workers.start) {
                // Workers that wait at a gate take turns, and are not behind.
                let (gate, turn) = gates.as_ref().map_or_else(Default::default, |gates| {
                    worker.start = worker.start.max(now);
                    (gates[worker.source], worker.latest)
                });
                let next = worker.next_time(now, gate).map(|time| (time, turn, index));
                *is_waiting |= next.is_none();
                earliest = earliest.into_iter().chain(next).min();
            } else {
                // It is not behind for having nothing to do.
                worker.start = worker.start.max(now);
            }
        }
        earliest.map(|(time, _, index)| (time, index))
    }

    /// Draws the operation that is due next for a worker, and schedules the one after it.
    fn generate(&mut self, worker: usize, now: Duration) -> Waiting {
        let state = &mut self.workers[worker];
        let due = state.next_start();
        let Source {
            generator, workers, first_reads, missed_writes, read_only_exception, gap, ..
        } = &mut self.sources[state.source];
        read_only_exception.set(now >= self.writes_from);
        state.latest = now;
        first_reads.abandon_keys(now).iter().for_each(|key| generator.retire_key(key));
        let first_read = first_reads.next();
        let is_first_read = first_read.is_some();
        let invocation = first_read
            .or_else(|| missed_writes.as_mut()?.next(state.node))
            .unwrap_or_else(|| generator.next(worker - workers.start));
        // Uniform over [0, 2 gap): irregular, but with the requested rate.
        let gap = gap.mul_f64(self.rng.random_range(0.0..2.0));
        state.extra = Duration::MAX;
        if due < state.start || self.raised_gap.is_some() {
            self.added.push(nanoseconds(due));
        }
        if due >= state.start {
            state.start = self.bursts.next_start(due, gap, &mut self.rng);
        }
        Waiting { invocation, due, is_first_read, is_held: false }
    }

    /// Starts an operation of the main phase, for which a slot is usable.
    fn send(&mut self, worker: usize, operation: Waiting, now: Duration) -> Option<Decision> {
        let Waiting { invocation, due, is_first_read, is_held } = operation;
        let state = &self.workers[worker];
        let position = state.slots.usable(due)?;
        if is_first_read {
            let slot = worker + self.workers.len() * position;
            self.sources[state.source].first_reads.record_invocation(slot, &invocation);
            self.replaced.push(nanoseconds(due));
        }
        self.held.extend(is_held.then_some(nanoseconds(due)));
        Some(self.invoke(worker, position, invocation, due, now))
    }

    fn invoke(
        &mut self,
        worker: usize,
        position: usize,
        invocation: Invocation,
        scheduled: Duration,
        now: Duration,
    ) -> Decision {
        self.sent += 1;
        let sent =
            Sent { number: self.sent, time: now, is_write: self.is_write(worker, &invocation) };
        let slot = worker + self.workers.len() * position;
        let state = &mut self.workers[worker];
        if let Some(flow) = state.flows.get_mut(usize::from(sent.is_write)) {
            flow.record_sent(sent);
        }
        if let Some(watch) = &mut self.sources[state.source].missed_writes {
            watch.record_invocation(&invocation);
        }
        let process = state.slots.begin(position, sent);
        Decision::Invoke { worker: slot, process, invocation, scheduled }
    }

    fn is_write(&self, worker: usize, Invocation { f, value, .. }: &Invocation) -> bool {
        !self.sources[self.workers[worker].source].effects.only_reads(f, value)
    }
}

fn nanoseconds(time: Duration) -> u64 {
    time.as_nanos() as u64
}
