//! Handles what the spy of a node has recorded: checks it against the invariants, and passes messages to the network.

use raft::eraftpb::Message;
use server::replica::{CommittedEntry, Persist};
use server::state_machine::LeaseChange;
use server::types::Role;

use super::coverage::Counter;
use super::event::Event;
use super::network::Flight;
use super::node::{Observed, ReplicaId};
use super::observe::DisplayMessage;
use super::report::Violation;
use super::signal::ReplicaEvent;
use super::spy::{Records, Seen, SeenEffects};
use super::world::World;

impl World {
    /// Must follow each step of a node's driver.
    pub(super) fn observe(&mut self, node: usize) {
        let Some(process) = self.process(node) else { return };
        let Records { seen, answers } = process.spy.take();
        self.observe_new_replicas(node);
        let mut stepped = Vec::new();
        for (group, seen) in seen {
            let at = ReplicaId { node, group };
            match seen {
                Seen::Input(sensed) => self.sense_input(at, sensed),
                Seen::Effects(effects) => {
                    stepped.push(at);
                    self.see_effects(at, &effects);
                }
                Seen::Message(message) => self.send_message(at, message),
                Seen::Snapshot(snapshot, done) => self.send_snapshot(at, snapshot, done),
                Seen::Applied(entries, leases) => self.see_applied(at, &entries, &leases),
                Seen::SnapshotBegun(position) => self.see_snapshot_begin(at, position),
                Seen::SnapshotEnded(position) => self.see_snapshot_end(at, position),
                Seen::Installed(position) => self.see_install(at, position),
            }
        }
        for (tag, answer) in answers {
            self.handle_answer(node, tag, answer);
        }
        stepped.into_iter().for_each(|at| self.check_invariants(at));
    }

    fn observe_new_replicas(&mut self, node: usize) {
        let target = &mut self.nodes[node];
        let (Some(process), id) = (&target.process, target.id) else { return };
        let unknown = target.hosted.iter_mut().filter(|(_, hosted)| hosted.observed.is_none());
        let started = unknown.filter_map(|(group, hosted)| {
            let replica = process.driver.replica(*group)?;
            hosted.observed =
                Some(Observed::new(hosted.disk.durable_log().clone(), replica.role()));
            Some((*group, replica.term()))
        });
        for (group, term) in Vec::from_iter(started) {
            let result = self.group_mut(group).watch.on_restarted(id, term);
            self.must_hold(result);
            self.report_replica_event(ReplicaId { node, group }, ReplicaEvent::Start);
        }
    }

    fn see_effects(&mut self, at: ReplicaId, effects: &SeenEffects) {
        self.sense_effects(at, effects);
        for batch in &effects.persist {
            self.coverage.count(Counter::LogWrites);
            self.coverage.add(Counter::Compactions, u64::from(batch.compact.is_some()));
            self.see_batch(at, batch);
        }
        self.see_configurations(at.group, &effects.committed);
        let Some(observed) = self.observed_mut(at) else { return };
        observed.is_installing |= effects.install.is_some();
        let received = observed.received.take();
        if let Some((position, _)) =
            effects.install.as_ref().filter(|_| effects.install != received)
        {
            let message =
                format!("a snapshot at {} is to be installed, but is not here", position.index);
            let node = self.nodes[at.node].id.0;
            self.report_violation(Violation::Crash { node, message, location: None });
        }
    }

    fn see_batch(&mut self, at: ReplicaId, batch: &Persist) -> Option<()> {
        let target = &mut self.nodes[at.node];
        let replica = target.process.as_ref()?.driver.replica(at.group)?;
        let (hosted, group) = (target.hosted.get_mut(&at.group)?, self.groups.get_mut(&at.group)?);
        let log = &mut hosted.observed.as_mut()?.log;
        if let Some(position) = batch.reset {
            log.reset(position.index.0, group.digests[&position]);
            hosted.disk.expect_reset(position, group.digests[&position]);
        }
        let (first, before) = (batch.entries.first()?.index, log.len());
        self.coverage.add(Counter::Truncations, u64::from(log.append(&batch.entries) > 0));
        // The only voter of a group leads before its term is durable. Its entries stay
        // private until then, and a crash may give their places to others.
        let is_private = replica.role() == Role::Leader && replica.term() > hosted.disk.term();
        let result =
            if is_private { Ok(()) } else { group.watch.on_appended(target.id, log, first) };
        let last = log.len();
        self.note_entries(at, "discards", first, before);
        self.note_entries(at, "appends", first, last);
        self.must_hold(result);
        Some(())
    }

    fn see_applied(&mut self, at: ReplicaId, entries: &[CommittedEntry], leases: &[LeaseChange]) {
        let Some((first, last)) = entries.first().zip(entries.last()) else { return };
        self.note_entries(at, "applies", first.index.0, last.index.0);
        let id = self.nodes[at.node].id;
        for entry in entries {
            let result = self.group_mut(at.group).watch.on_apply(id, entry);
            self.must_hold(result);
        }
        self.see_state(at, leases);
        self.trace.record_event(self.now, format_args!("{at} applied {}", last.index));
    }

    fn send_message(&mut self, at: ReplicaId, message: Message) {
        self.note_vote(at, &message);
        let result = self.group_mut(at.group).watch.on_sent(&message);
        self.must_hold(result);
        if let [Some(first), second] = self.arriving_copies(at.node, &message) {
            if let Some(second) = second {
                self.send_copy(at, second, message.clone());
            }
            self.send_copy(at, first, message);
        }
    }

    fn send_copy(&mut self, from: ReplicaId, flight: Flight, message: Message) {
        let (ReplicaId { node: from, group }, to) = (from, message.to as usize - 1);
        let (lives, message) = ([self.nodes[from].lives, self.nodes[to].lives], Box::new(message));
        let arrival = Event::Arrive { from, to, group, lives, flight, message };
        self.schedule(flight.arrival - self.now, arrival);
    }

    pub(super) fn deliver_message(&mut self, from: usize, to: ReplicaId, message: Message) {
        let heard = DisplayMessage(&message);
        self.trace.record_event(self.now, format_args!("{to} hears n{} {heard}", from + 1));
        if let Some(process) = self.process(to.node) {
            process.driver.handle().deliver(to.group, message);
            self.wake_soon(to.node);
        }
    }
}
