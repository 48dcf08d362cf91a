//! The process of a node: the store's own driver, whose threads take their steps at times that the seed chooses.
//!
//! The log thread writes at once, and reports when its disk is done. The other workers step at the end of their time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use rand::RngExt;
use server::api::Router;
use server::driver::{Administered, Driver, NodeError, Report, Worker};
use server::replica::Replica;
use server::types::{GroupId, Role};

use super::calls::Call;
use super::coverage::Counter;
use super::disk::Crash;
use super::event::Event;
use super::node::{ELECTION_TICKS, ReplicaId};
use super::report::Violation;
use super::requests::Ticket;
use super::setup::settings;
use super::signal::ReplicaEvent;
use super::snapshots::Sent;
use super::spy::Spy;
use super::stores::Stores;
use super::story::Topic;
use super::world::World;

/// A request to the driver whose answer is a future. It gives the answer to an operator, if there is one.
pub(super) type Task = Pin<Box<dyn Future<Output = Option<Result<Administered, NodeError>>>>>;

/// A running process.
pub(super) struct Process {
    pub(super) driver: Driver<Stores>,
    pub(super) router: Router,
    pub(super) spy: Spy,
    /// The times at which the core thread will have a turn.
    turns: BTreeSet<u64>,
    /// The workers that are in a step.
    busy: Vec<Worker>,
    /// The result of the log thread's step, while it waits for the disk.
    written: Option<Report>,
    tasks: Vec<Task>,
    /// The requests that wait for the driver, by their tags.
    pub(super) requests: BTreeMap<u64, (GroupId, Ticket)>,
    /// The requests that the API has not answered, by their numbers.
    pub(super) calls: BTreeMap<u64, Call>,
    pub(super) number_last: u64,
    pub(super) sent: Vec<Sent>,
}

impl Process {
    pub(super) fn new(driver: Driver<Stores>, router: Router, spy: Spy) -> Process {
        let (turns, busy, written, tasks, requests, calls, number_last, sent) = Default::default();
        Process {
            driver,
            router,
            spy,
            turns,
            busy,
            written,
            tasks,
            requests,
            calls,
            number_last,
            sent,
        }
    }

    /// Whether a request waits for the replica of `group`.
    pub(super) fn is_asked(&self, group: GroupId) -> bool {
        !self.tasks.is_empty() || self.requests.values().any(|(asked, _)| *asked == group)
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Process").field("busy", &self.busy).finish_non_exhaustive()
    }
}

impl World {
    /// Starts a process of a node, with its settings for this start.
    pub(super) fn start_node(&mut self, node: usize) {
        let target = &mut self.nodes[node];
        let settings = settings(&self.setup, node, target.boot);
        let changed = target.boot > 0 && settings != target.settings;
        target.boot(settings, &self.first_map);
        if target.boot > 1 {
            self.coverage.count(Counter::Restarts);
            self.coverage.add(Counter::SettingsChanged, u64::from(changed));
            for hosted in target.hosted.values() {
                let installed = hosted.installed_snapshot().map_or(0, |it| it.index.0);
                let is_behind = hosted.disk.durable_log().len() < installed;
                self.coverage.add(Counter::LogResets, u64::from(is_behind));
                self.coverage.add(Counter::StaleStates, u64::from(hosted.state_is_stale()));
            }
        }
        self.trace.record_event(self.now, format_args!("n{} starts", node + 1));
        self.trace.note_nodes(self.now, Topic::Cluster, &[node], format_args!("starts"));
        // The clocks of the nodes do not tick at the same moments.
        let phase = self.loop_rng.random_range(0..settings.tick);
        let (clock, is_steered) = (self.instant(self.now + phase), self.steering.is_some());
        let started = self.catch_panic(node, |world| world.nodes[node].start(clock, is_steered));
        if let Some(Err(error)) = started {
            let node = self.nodes[node].id.0;
            self.report_violation(Violation::Recovery { node, message: error.to_string() });
        }
        self.observe(node);
        self.wake_soon(node);
        if self.nodes[node].boot > 1 {
            self.greet_others(node);
        }
    }

    pub(super) fn crash_node(&mut self, node: usize, crash: Crash) {
        let target = &mut self.nodes[node];
        if !target.is_up {
            return;
        }
        let observed = target.hosted.values().flat_map(|hosted| &hosted.observed);
        let installing = observed.filter(|it| it.is_installing).count();
        self.coverage.add(Counter::CrashesBeforeInstall, installing as u64);
        let lost = target.crash(crash, self.now, &mut self.disk_rng);
        self.coverage.add(Counter::LostWrites, lost as u64);
        let (counter, kind, event) = match crash {
            Crash::Kill => (Counter::Kills, "kill", "is killed"),
            Crash::PowerLoss => (Counter::PowerLosses, "power-loss", "loses power"),
        };
        self.coverage.count(counter);
        self.trace.note_nodes(self.now, Topic::Damage(kind), &[node], format_args!("{event}"));
        self.trace.record_event(self.now, format_args!("n{} down {crash:?} lost {lost}", node + 1));
        for group in Vec::from_iter(self.nodes[node].hosted.keys().copied()) {
            self.tear_write(ReplicaId { node, group });
            self.report_replica_event(ReplicaId { node, group }, ReplicaEvent::Crash);
        }
    }

    /// The virtual `time` on the clock of the store's code.
    pub(super) fn instant(&self, time: u64) -> Instant {
        self.epoch + Duration::from_micros(time)
    }

    pub(super) fn process(&mut self, node: usize) -> Option<&mut Process> {
        self.nodes[node].process.as_mut()
    }

    /// Lets the clock of a replica jump to its election timeout. A leader's clock stays right,
    /// because it counts the time of leases.
    pub(super) fn time_out(&mut self, at: ReplicaId) {
        if self.nodes[at.node].paused_until > self.now {
            return;
        }
        self.catch_panic(at.node, |world| {
            let driver = &mut world.process(at.node)?.driver;
            for tick in 0..2 * ELECTION_TICKS {
                let waits = |replica: &&Replica| {
                    replica.role() != Role::Leader && (tick == 0 || replica.election_elapsed() > 0)
                };
                driver.replica(at.group).filter(waits)?;
                driver.tick_early(at.group);
            }
            Some(())
        });
        self.wake_soon(at.node);
    }

    /// Begins a `task`, which puts its request into the driver's inbox.
    pub(super) fn spawn(&mut self, node: usize, task: Task) {
        let Some(process) = self.process(node) else { return };
        process.tasks.push(task);
        self.poll_tasks(node);
        self.wake_soon(node);
    }

    fn poll_tasks(&mut self, node: usize) {
        let Some(process) = self.process(node) else { return };
        let mut answers = Vec::new();
        process.tasks.retain_mut(|task| {
            let polled = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            let Poll::Ready(answer) = polled else { return true };
            answers.extend(answer);
            false
        });
        answers.into_iter().for_each(|answer| self.operator_answered(&answer));
    }

    /// Gives the core thread a turn in a moment, so that it takes several inputs at once.
    pub(super) fn wake_soon(&mut self, node: usize) {
        const WAKING: std::ops::Range<u64> = 5..120;
        let now = self.now;
        let next = self.process(node).and_then(|process| process.turns.first().copied());
        if next.is_none_or(|next| next > now + WAKING.end) {
            let delay = self.loop_rng.random_range(WAKING);
            self.wake_at(node, now + delay);
        }
    }

    fn wake_at(&mut self, node: usize, time: u64) {
        let boot = self.nodes[node].boot;
        let Some(Process { turns, .. }) = self.process(node) else { return };
        if turns.first().is_none_or(|next| time < *next) {
            turns.insert(time);
            self.schedule(time - self.now, Event::Turn { node, boot });
        }
    }

    /// A turn of the core thread.
    pub(super) fn turn(&mut self, node: usize, boot: u64) {
        let (now, instant, epoch) = (self.now, self.instant(self.now), self.epoch);
        let target = &mut self.nodes[node];
        let Some(process) = target.process.as_mut().filter(|_| target.boot == boot) else { return };
        process.turns.remove(&now);
        if target.paused_until > now {
            // The heal may end the pause early.
            let time = target.paused_until.min(now + target.settings.tick);
            return self.wake_at(node, time);
        }
        process.driver.turn(instant);
        let next = (process.driver.next_turn() - epoch).as_micros() as u64;
        if process.driver.has_inputs() {
            self.wake_soon(node);
        }
        self.wake_at(node, next.max(now + 1));
        self.observe(node);
        self.poll_tasks(node);
        self.start_workers(node);
    }

    fn start_workers(&mut self, node: usize) {
        for worker in [Worker::Log, Worker::Apply, Worker::Housekeeping] {
            let Some(process) = self.process(node) else { return };
            if process.busy.contains(&worker) || !process.driver.can_step(worker) {
                continue;
            }
            process.busy.push(worker);
            process.driver.toggle_storage_wait(worker);
            let time = match worker {
                Worker::Log => self.write_log(node),
                Worker::Apply if self.nodes[node].apply_slow_until > self.now => 20_000..400_000,
                Worker::Apply => 20..300,
                Worker::Housekeeping if self.disk_rng.random_bool(0.1) => 20_000..300_000,
                Worker::Housekeeping => 300..10_000,
            };
            let (delay, boot) = (self.disk_rng.random_range(time), self.nodes[node].boot);
            self.schedule(delay, Event::Worked { node, boot, worker });
        }
    }

    /// A step of the log thread. Returns the range of the time that its disk takes.
    fn write_log(&mut self, node: usize) -> std::ops::Range<u64> {
        let report = self.step(node, Worker::Log);
        let target = &mut self.nodes[node];
        if let Some(process) = &mut target.process {
            process.written = report;
        }
        self.coverage.add(Counter::LogReads, target.stores.take_read_count());
        match target.hosted.values().filter_map(|it| it.disk.is_syncing()).max() {
            None => 100..3_000,
            Some(false) => 10..60,
            Some(true) if target.disk_slow_until > self.now => 10_000..150_000,
            Some(true) if self.disk_rng.random_bool(0.03) => 2_000..25_000,
            Some(true) => 200..1_500,
        }
    }

    /// A step of `worker`. None if it has ended the process.
    fn step(&mut self, node: usize, worker: Worker) -> Option<Report> {
        let error = match self.nodes[node].step(worker, self.now)? {
            Ok(report) => return Some(report),
            Err(error) => error,
        };
        let (node, message) = (self.nodes[node].id.0, error.to_string());
        self.report_violation(Violation::Crash { node, message, location: None });
        None
    }

    /// The time of a worker's step is over.
    pub(super) fn worked(&mut self, node: usize, boot: u64, worker: Worker) {
        if !self.can_act(node, boot, Event::Worked { node, boot, worker }) {
            return;
        }
        let is_slow = worker == Worker::Apply && self.nodes[node].apply_slow_until > self.now;
        loop {
            let report = match worker {
                Worker::Log => self.finish_write(node),
                Worker::Apply => self.crashing_at_installs(node, |world| world.step(node, worker)),
                Worker::Housekeeping => self.step(node, worker),
            };
            self.observe(node);
            let Some((report, process)) = report.zip(self.process(node)) else { return };
            let is_urgent = report.is_urgent();
            process.driver.report(report);
            // A slow state is late for all waiting tasks, not for each of them.
            let goes_on = is_slow && process.driver.can_step(worker);
            if !goes_on {
                process.busy.retain(|it| *it != worker);
                process.driver.toggle_storage_wait(worker);
            }
            if is_urgent {
                self.wake_soon(node);
            }
            if !goes_on {
                return self.start_workers(node);
            }
        }
    }

    fn finish_write(&mut self, node: usize) -> Option<Report> {
        let disks = self.nodes[node].hosted.iter_mut().map(|(group, it)| (*group, &mut it.disk));
        let writing = disks.filter(|(_, disk)| disk.is_syncing().is_some());
        let finished = writing.map(|(group, disk)| {
            let before = disk.durable_log().len();
            disk.finish_write();
            (ReplicaId { node, group }, before, disk.durable_log().len())
        });
        for (at, before, durable) in Vec::from_iter(finished) {
            self.note_entries(at, "has synced", before + 1, durable);
            self.trace.record_event(self.now, format_args!("{at} wrote up to {durable}"));
        }
        self.process(node)?.written.take()
    }

    /// Whether the process that an event is meant for still exists and is not paused. The event of a
    /// paused process is repeated when the process continues.
    pub(super) fn can_act(&mut self, node: usize, boot: u64, event: Event) -> bool {
        let target = &self.nodes[node];
        let is_current = target.boot == boot && target.process.is_some();
        let pause = target.paused_until.saturating_sub(self.now);
        if is_current && pause > 0 {
            self.schedule(pause, event);
        }
        is_current && pause == 0
    }
}
