//! The node's loop: does the work of the store's driver on virtual time.
//!
//! Inputs are passed to the replica when they arrive. Its effects are performed a little later, for
//! several inputs at once, like in the real loop.

use raft::eraftpb::Message;
use rand::RngExt;
use server::replica::{Effects, Input, Replica};
use server::state_machine::Applied;
use server::types::{GroupId, LogIndex, Role};

use super::coverage::Counter;
use super::disk::Crash;
use super::event::Event;
use super::network::Flight;
use super::node::{ELECTION_TICKS, ReplicaId};
use super::observe::DisplayMessage;
use super::report::Violation;
use super::setup::settings;
use super::signal::ReplicaEvent;
use super::story::Topic;
use super::world::World;

/// Maximum number of missed ticks that are delivered late, together with the next one.
const LATE_TICKS_MAX: u64 = 2;

impl World {
    /// Starts a process of a node, with its settings for this start.
    pub(super) fn start_node(&mut self, node: usize) {
        let target = &mut self.nodes[node];
        let settings = settings(&self.setup, node, target.boot);
        let changed = target.boot > 0 && settings != target.settings;
        target.start_process(settings, &self.first_map);
        if target.boot > 1 {
            self.coverage.count(Counter::Restarts);
            self.coverage.add(Counter::SettingsChanged, u64::from(changed));
        }
        self.trace.record_event(self.now, format_args!("n{} starts", node + 1));
        self.trace.note_nodes(self.now, Topic::Cluster, &[node], format_args!("starts"));
        let groups: Vec<GroupId> = self.nodes[node].hosted.keys().copied().collect();
        for group in groups {
            self.start_replica(ReplicaId { node, group });
        }
        if self.nodes[node].boot > 1 {
            self.greet_others(node);
        }
    }

    pub(super) fn start_replica(&mut self, at: ReplicaId) {
        let Some(hosted) = self.hosted_mut(at) else { return };
        let stale = hosted.state_is_stale();
        let installed = hosted.installed_snapshot().map_or(0, |position| position.index.0);
        let is_behind = hosted.disk.durable_log().len() < installed;
        let logger = self.logger.clone();
        let started =
            self.catch_panic(at.node, |world| world.nodes[at.node].start(at.group, &logger));
        if let Some(Err(error)) = &started {
            let node = self.nodes[at.node].id.0;
            self.report_violation(Violation::Recovery { node, message: error.to_string() });
        }
        if !matches!(started, Some(Ok(()))) {
            return;
        }
        if self.nodes[at.node].boot > 1 {
            self.coverage.add(Counter::StaleStates, u64::from(stale));
        }
        self.coverage.add(Counter::LogResets, u64::from(is_behind));
        let (id, term) =
            (self.nodes[at.node].id, self.running_replica(at).map(|it| it.replica.term()));
        if let Some(term) = term {
            let result = self.group_mut(at.group).watch.on_restarted(id, term);
            self.must_hold(result);
        }
        self.report_replica_event(at, ReplicaEvent::Start);
        self.wake_soon(at);
    }

    pub(super) fn crash_node(&mut self, node: usize, crash: Crash) {
        let target = &mut self.nodes[node];
        if !std::mem::take(&mut target.is_up) {
            return;
        }
        target.paused_until = 0;
        let mut lost = 0;
        for hosted in target.hosted.values_mut() {
            let running = hosted.running.take();
            let installing = running.is_some_and(|running| running.install.is_some());
            self.coverage.add(Counter::CrashesBeforeInstall, u64::from(installing));
            lost += hosted.disk.crash(crash, self.now, &mut self.disk_rng);
        }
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

    pub(super) fn tick(&mut self, node: usize) {
        let target = &mut self.nodes[node];
        if target.paused_until > self.now {
            target.ticks_missed += 1;
            return;
        }
        // The server's clock makes up for some of the missed ticks.
        let late = std::mem::take(&mut target.ticks_missed).min(LATE_TICKS_MAX);
        let groups: Vec<GroupId> = target.hosted.keys().copied().collect();
        for group in groups {
            let at = ReplicaId { node, group };
            for _ in 0..=late {
                self.step(at, Input::Tick);
            }
            self.step(at, Input::Idle);
            self.leave_log_out(at);
            if let Some(hosted) = self.hosted_mut(at) {
                hosted.discard_set_aside();
            }
        }
    }

    /// Lets the clock of a replica jump to its election timeout. A leader's clock stays right,
    /// because it counts the time of leases.
    pub(super) fn time_out(&mut self, at: ReplicaId) {
        if self.nodes[at.node].paused_until > self.now {
            return;
        }
        for tick in 0..2 * ELECTION_TICKS {
            let waits = |replica: &Replica| {
                replica.role() != Role::Leader && (tick == 0 || replica.election_elapsed() > 0)
            };
            if !self.running_replica(at).is_some_and(|running| waits(&running.replica)) {
                return;
            }
            self.step(at, Input::Tick);
        }
    }

    /// Keeps the logs within their memory limit, as the driver does.
    fn leave_log_out(&mut self, at: ReplicaId) {
        let log_memory = self.nodes[at.node].settings.log_memory;
        let Some(hosted) = self.hosted_mut(at) else { return };
        let Some(running) = &mut hosted.running else { return };
        let surplus = running.replica.log_memory_bytes().saturating_sub(log_memory);
        if surplus > 0 && hosted.disk.keeps_its_word() {
            running.replica.leave_log_out(surplus);
        }
    }

    /// Whether the process that an event is meant for still exists and is not paused. The event of a
    /// paused process is repeated when the process continues.
    pub(super) fn can_act(&mut self, at: ReplicaId, boot: u64, event: Event) -> bool {
        let target = &self.nodes[at.node];
        let is_current = target.boot == boot;
        let pause = target.paused_until.saturating_sub(self.now);
        if is_current && pause > 0 {
            self.schedule(pause, event);
        }
        is_current && pause == 0
    }

    pub(super) fn log_read(&mut self, at: ReplicaId, boot: u64, first: LogIndex) {
        if !self.can_act(at, boot, Event::LogRead { at, boot, first }) {
            return;
        }
        self.coverage.count(Counter::LogReads);
        let told = self.catch_panic(at.node, |world| {
            let hosted = world.hosted_mut(at)?;
            let entries = hosted.disk.read(first);
            hosted.running.as_mut()?.replica.end_log_read(first, entries);
            Some(())
        });
        if let Some(Some(())) = told {
            self.wake_soon(at);
        }
    }

    pub(super) fn deliver_message(&mut self, from: usize, to: ReplicaId, message: Message) {
        let heard = DisplayMessage(&message);
        self.trace.record_event(self.now, format_args!("{to} hears n{} {heard}", from + 1));
        self.step(to, Input::Message(message));
    }

    pub(super) fn disk_done(&mut self, at: ReplicaId, boot: u64) {
        if !self.nodes[at.node].is_up || !self.can_act(at, boot, Event::DiskDone { at, boot }) {
            return;
        }
        let Some(hosted) = self.hosted_mut(at) else { return };
        let before = hosted.disk.durable_log().len();
        let number = hosted.disk.finish_write();
        let durable = hosted.disk.durable_log().len();
        self.note_entries(at, "has synced", before + 1, durable);
        self.trace.record_event(self.now, format_args!("{at} wrote {number}"));
        self.step(at, Input::Persisted(number));
        self.write_soon(at);
    }

    pub(super) fn apply_done(&mut self, at: ReplicaId, boot: u64) {
        if !self.can_act(at, boot, Event::ApplyDone { at, boot }) {
            return;
        }
        let id = self.nodes[at.node].id;
        let Some(running) = self.running_mut(at) else { return };
        running.applying = false;
        let entries = std::mem::take(&mut running.to_apply);
        let Some(last) = entries.last().map(|entry| entry.index) else {
            return self.install_snapshot(at);
        };
        self.note_entries(at, "applies", entries[0].index.0, last.0);
        let Some(running) = self.running_mut(at) else { return };
        let applied = running.machine.apply(&entries);
        for entry in &entries {
            let result = self.group_mut(at.group).watch.on_apply(id, entry);
            self.must_hold(result);
        }
        match applied {
            Ok(Applied { entries, leases, .. }) => {
                self.see_state(at, &leases);
                self.trace.record_event(self.now, format_args!("{at} applied {last}"));
                self.step(at, Input::Applied { index: last, entries, leases });
                self.apply_soon(at);
            }
            Err(error) => {
                self.report_violation(Violation::Crash {
                    node: id.0,
                    message: error.to_string(),
                    location: None,
                });
            }
        }
    }

    /// Performs the effects of a replica.
    pub(super) fn perform_effects(&mut self, at: ReplicaId, boot: u64) {
        if !self.can_act(at, boot, Event::Wake { at, boot }) {
            return;
        }
        let effects = self.catch_panic(at.node, |world| {
            let running = world.running_mut(at)?;
            running.awake = false;
            let effects = running.layer.take_effects(&mut running.replica);
            Some((effects, running.replica.start_log_reads()))
        });
        if let Some(Some((effects, reads))) = effects {
            for first in reads {
                let delay = self.disk_rng.random_range(100..3_000);
                self.schedule(delay, Event::LogRead { at, boot, first });
            }
            self.sense_effects(at, &effects);
            self.perform(at, effects);
            self.check_invariants(at);
        }
    }

    fn perform(&mut self, at: ReplicaId, effects: Effects) {
        let id = self.nodes[at.node].id;
        let Effects {
            messages,
            snapshots,
            persist,
            committed,
            install,
            reads,
            take_snapshot,
            replies,
        } = effects;
        for batch in persist {
            self.coverage.count(Counter::LogWrites);
            self.coverage.add(Counter::Compactions, u64::from(batch.compact.is_some()));
            let hosted = self.nodes[at.node].hosted.get_mut(&at.group);
            let group = self.groups.get_mut(&at.group);
            let (Some(hosted), Some(group)) = (hosted, group) else { return };
            let Some(running) = &mut hosted.running else { return };
            let reset = batch.reset.map(|position| (position, group.digests[&position]));
            if let Some((position, digest)) = reset {
                running.log.reset(position.index.0, digest);
            }
            let (mut result, mut appended) = (Ok(()), None);
            if let Some(first) = batch.entries.first() {
                let before = running.log.len();
                let truncated = running.log.append(&batch.entries) > 0;
                appended = Some((first.index, before, running.log.len()));
                self.coverage.add(Counter::Truncations, u64::from(truncated));
                // The only voter of a group leads before its term is durable. Its entries stay
                // private until then, and a crash may give their places to others.
                let is_private = running.replica.role() == Role::Leader
                    && running.replica.term() > hosted.disk.term();
                if !is_private {
                    result = group.watch.on_appended(id, &running.log, first.index);
                }
            }
            hosted.disk.queue(batch, reset.map(|(_, digest)| digest), self.now);
            if let Some((first, before, last)) = appended {
                self.note_entries(at, "discards", first, before);
                self.note_entries(at, "appends", first, last);
            }
            self.must_hold(result);
        }
        self.write_soon(at);
        for message in messages {
            self.note_vote(at, &message);
            let result = self.group_mut(at.group).watch.on_sent(&message);
            self.must_hold(result);
            let to = message.to as usize - 1;
            if let [Some(first), second] = self.arriving_copies(at.node, &message) {
                if let Some(second) = second {
                    let message = Box::new(message.clone());
                    self.send(at, to, second, message);
                }
                self.send(at, to, first, Box::new(message));
            }
        }
        for snapshot in snapshots {
            self.send_snapshot(at, snapshot);
        }
        self.see_configurations(at.group, &committed);
        if let Some(running) = self.running_mut(at) {
            running.to_apply.extend(committed);
            // As in the driver: a snapshot that is not wanted now is dropped, to make room for the
            // next one.
            let received = running.received.take();
            if let Some(install) = install {
                let wanted = received.filter(|it| it.meta().position == install.position);
                let Some(received) = wanted else {
                    let at = install.position.index;
                    let message = format!("a snapshot at {at} is to be installed, but is not here");
                    return self.report_violation(Violation::Crash {
                        node: id.0,
                        message,
                        location: None,
                    });
                };
                running.install = Some((install, received));
            }
        }
        self.apply_soon(at);
        if take_snapshot {
            self.take_snapshot_soon(at);
        }
        for request in reads {
            self.answer_read(at, request);
        }
        for (request, reply) in replies {
            self.handle_reply(at, request, reply);
        }
    }

    fn send(&mut self, from: ReplicaId, to: usize, flight: Flight, message: Box<Message>) {
        let delay = flight.arrival - self.now;
        let ReplicaId { node: from, group } = from;
        let lives = [self.nodes[from].lives, self.nodes[to].lives];
        self.schedule(delay, Event::Arrive { from, to, group, lives, flight, message });
    }

    pub(super) fn step(&mut self, at: ReplicaId, input: Input) {
        self.sense_input(at, &input);
        let stepped = self.catch_panic(at.node, |world| {
            let running = world.running_mut(at)?;
            running.layer.step(&mut running.replica, input);
            Some(())
        });
        if let Some(Some(())) = stepped {
            self.wake_soon(at);
        }
    }

    fn wake_soon(&mut self, at: ReplicaId) {
        let boot = self.nodes[at.node].boot;
        let Some(running) = self.running_mut(at) else { return };
        if !std::mem::replace(&mut running.awake, true) {
            let delay = self.loop_rng.random_range(5..120);
            self.schedule(delay, Event::Wake { at, boot });
        }
    }

    fn write_soon(&mut self, at: ReplicaId) {
        let target = &mut self.nodes[at.node];
        let (boot, slow) = (target.boot, target.disk_slow_until > self.now);
        let hosted = target.hosted.get_mut(&at.group);
        let Some(sync) = hosted.and_then(|it| it.disk.start_write()) else { return };
        let delay = match (sync, slow) {
            (false, _) => self.disk_rng.random_range(10..60),
            (true, true) => self.disk_rng.random_range(10_000..150_000),
            (true, false) if self.disk_rng.random_bool(0.03) => {
                self.disk_rng.random_range(2_000..25_000)
            }
            (true, false) => self.disk_rng.random_range(200..1_500),
        };
        self.schedule(delay, Event::DiskDone { at, boot });
    }

    pub(super) fn apply_soon(&mut self, at: ReplicaId) {
        let (boot, slow_until) = (self.nodes[at.node].boot, self.nodes[at.node].apply_slow_until);
        let slow = slow_until > self.now;
        let Some(running) = self.running_mut(at) else { return };
        if running.applying || (running.to_apply.is_empty() && running.install.is_none()) {
            return;
        }
        running.applying = true;
        let delay = if slow {
            self.disk_rng.random_range(20_000..400_000)
        } else {
            self.disk_rng.random_range(20..300)
        };
        self.schedule(delay, Event::ApplyDone { at, boot });
    }
}
