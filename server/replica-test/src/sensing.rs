//! Turns the inputs, effects and states of replicas into signals. Only runs with a plan need them.

use raft::eraftpb::EntryType;
use server::replica::{Input, Replica};
use server::types::{GroupId, NodeId, Role};

use super::node::{Node, ReplicaId, Running};
use super::signal::{Condition, Facts, ReplicaEvent, Signal};
use super::spy::SeenEffects;
use super::world::World;

/// An event is recent in the period in which it happened and in the next one (microseconds).
const PERIOD: u64 = 150_000;

/// Tracks the facts about one replica, across restarts of its process.
#[derive(Debug, Default)]
pub(super) struct Sensor {
    conditions: Facts,
    /// The events of the current period and of the one before, and the number of the current one.
    recent: [Facts; 2],
    period: u64,
    /// Index of the last change of members that this process appended.
    change: u64,
    is_transferring: bool,
    /// Whether the replica had an event since its conditions were computed.
    is_outdated: bool,
}

impl Sensor {
    /// The facts at a signal. An event counts as recent afterwards.
    fn facts_at(&mut self, signal: Signal, now: u64) -> Facts {
        match now / PERIOD - std::mem::replace(&mut self.period, now / PERIOD) {
            0 => {}
            1 => self.recent = [Facts::default(), self.recent[0]],
            _ => self.recent = Default::default(),
        }
        let facts = self.conditions.with(self.recent[0]).with(self.recent[1]);
        if let Signal::Event(event) = signal {
            self.is_outdated = true;
            self.is_transferring |= event == ReplicaEvent::TransferRequest;
            if !event.is_routine() {
                self.recent[0] = self.recent[0].with(Facts::new(&[], &[event]));
            }
            if event == ReplicaEvent::Crash {
                *self = Sensor { recent: self.recent, period: self.period, ..Sensor::default() };
            }
        }
        facts
    }

    /// The conditions of a running replica.
    fn measure(&mut self, node: &Node, group: GroupId) -> Option<Facts> {
        let Running { replica, observed, .. } = node.running(group)?;
        let (status, members) = (replica.status(), replica.configuration());
        let is_old = |index| observed.log.get(index).is_none_or(|it| it.term < status.term.0);
        let is_learner = members.learners.contains(&status.id.0);
        let mut progress = status.members.iter().filter_map(|member| member.progress);
        self.is_transferring &= status.role == Role::Leader;
        Some(Facts::of_tests([
            (Condition::Leader, status.role == Role::Leader),
            (Condition::PreCandidate, status.role == Role::PreCandidate),
            (Condition::Candidate, status.role == Role::Candidate),
            (Condition::Leaderless, status.leader.is_none()),
            (Condition::Learner, is_learner),
            (Condition::NoMember, !is_learner && !status.voters.contains(&status.id)),
            (Condition::Joint, members.is_joint()),
            (Condition::Changing, self.change > status.applied.0),
            (Condition::Transferring, self.is_transferring),
            (Condition::Syncing, node.hosted.get(&group)?.disk.is_syncing().is_some()),
            (Condition::UnsyncedEntries, status.last_index > status.persisted),
            (Condition::UncommittedEntries, status.last_index > status.committed),
            (Condition::UnappliedEntries, status.committed > status.applied),
            (Condition::OldLastEntry, is_old(status.last_index.0)),
            (Condition::OldCommit, is_old(status.committed.0)),
            (Condition::EmptyLog, status.first_index > status.last_index),
            (Condition::TakingSnapshot, observed.is_taking_snapshot),
            (Condition::SendingSnapshot, progress.any(|it| it.snapshot)),
            (Condition::Installing, observed.is_installing),
            (Condition::Asked, node.process.as_ref()?.is_asked(group)),
        ]))
    }
}

/// An input of a replica. A message has its sender and its facts.
pub(super) struct Sensed {
    event: ReplicaEvent,
    message: Option<(NodeId, Facts)>,
}

impl Sensed {
    /// Must be called before `replica` gets the input.
    pub(super) fn of_input(replica: &Replica, input: &Input) -> Option<Sensed> {
        let event = ReplicaEvent::of_input(input)?;
        let Input::Message(message) = input else { return Some(Sensed { event, message: None }) };
        let members = replica.configuration();
        let mut voters = members.voters.iter().chain(&members.voters_outgoing);
        let index = message.index.max(message.get_snapshot().get_metadata().index);
        let facts = Facts::of_tests([
            (Condition::OlderTerm, message.term < replica.term().0),
            (Condition::NewerTerm, message.term > replica.term().0),
            (Condition::OldIndex, (1..replica.commit_index().0).contains(&index)),
            (Condition::FromNonVoter, !voters.any(|voter| *voter == message.from)),
        ]);
        Some(Sensed { event, message: Some((NodeId(message.from), facts)) })
    }
}

impl World {
    /// Reports an event of a replica.
    pub(super) fn report_replica_event(&mut self, at: ReplicaId, event: ReplicaEvent) {
        self.signal(at, Signal::Event(event), None);
    }

    pub(super) fn sense_input(&mut self, at: ReplicaId, Sensed { event, message }: Sensed) {
        self.signal(at, Signal::Event(event), message);
    }

    /// Reports the effects of a replica.
    pub(super) fn sense_effects(&mut self, at: ReplicaId, effects: &SeenEffects) {
        let log_end = self.running_replica(at).map_or(0, |running| running.observed.log.len());
        let Some(steering) = &mut self.steering else { return };
        let sensor = steering.sensors.entry(at).or_default();
        let entries = || effects.persist.iter().flat_map(|batch| &batch.entries);
        let change = entries().rfind(|entry| entry.get_entry_type() != EntryType::EntryNormal);
        sensor.change = change.map_or(sensor.change, |entry| entry.index);
        sensor.is_transferring &= !effects.ends_transfer;
        let commits_change = effects.committed.iter().any(|it| it.configuration.is_some());
        let events = [
            (ReplicaEvent::Vote, effects.votes),
            (ReplicaEvent::Truncation, entries().any(|entry| entry.index <= log_end)),
            (ReplicaEvent::Compaction, effects.persist.iter().any(|it| it.compact.is_some())),
            (ReplicaEvent::ChangeAppended, change.is_some()),
            (ReplicaEvent::ChangeCommitted, commits_change),
        ];
        for (event, _) in events.into_iter().filter(|(_, has_happened)| *has_happened) {
            self.report_replica_event(at, event);
        }
    }

    /// Reports the conditions that a replica has entered or left.
    pub(super) fn sense_conditions(&mut self, at: ReplicaId, has_new_role: bool) {
        let Some(steering) = &mut self.steering else { return };
        let sensor = steering.sensors.entry(at).or_default();
        if !std::mem::take(&mut sensor.is_outdated) && !has_new_role {
            return;
        }
        let Some(now) = sensor.measure(&self.nodes[at.node], at.group) else { return };
        let before = std::mem::replace(&mut sensor.conditions, now);
        for condition in now.without(before).conditions() {
            self.signal(at, Signal::Enters(condition), None);
        }
        for condition in before.without(now).conditions() {
            let signal = match condition {
                Condition::Leader => Signal::Event(ReplicaEvent::StepDown),
                _ => Signal::Leaves(condition),
            };
            self.signal(at, signal, None);
        }
    }

    /// Records a signal, and passes it to the rules. A message comes with its sender and its facts.
    fn signal(&mut self, at: ReplicaId, signal: Signal, message: Option<(NodeId, Facts)>) {
        let Some(steering) = &mut self.steering else { return };
        let (sender, of_message) = message.unzip();
        let facts = steering.sensors.entry(at).or_default().facts_at(signal, self.now);
        let facts = facts.with(of_message.unwrap_or_default());
        steering.behaviour.add(signal, facts, self.now);
        self.trigger_rules(at, signal, facts, sender.map(|node| node.0 as usize - 1));
    }
}
