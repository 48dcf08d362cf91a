//! Executes the rules of a plan.

use std::collections::BTreeMap;

use raft::eraftpb::Message;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use server::driver::Administer;

use super::behaviour::Behaviour;
use super::disk::Crash;
use super::event::Event;
use super::nemesis::Fault;
use super::network::Flight;
use super::node::ReplicaId;
use super::operator::Task;
use super::plan::{Action, Fate, MessageRule, Plan, Rule, Target};
use super::sensing::Sensor;
use super::signal::{Facts, ReplicaEvent, Signal};
use super::story::Topic;
use super::streams::rng_stream;
use super::world::World;

/// Minimum time between two actions of a rule (microseconds).
const REST_MIN: u64 = 5_000;

/// The state of a plan in a run.
#[derive(Debug)]
pub(super) struct Steering {
    rules: Vec<ActiveRule>,
    messages: Vec<MessageRule>,
    message_rng: ChaCha8Rng,
    pub(super) sensors: BTreeMap<ReplicaId, Sensor>,
    pub(super) behaviour: Behaviour,
}

/// A rule has its own random stream, which is named by its content. Adding or removing a rule
/// therefore changes nothing in a run before that rule is triggered.
#[derive(Debug)]
struct ActiveRule {
    rule: Rule,
    guard: Facts,
    rng: ChaCha8Rng,
    rests_until: u64,
}

/// A rule that was triggered.
#[derive(Debug, Clone, Copy)]
pub(super) struct Triggered {
    rule: usize,
    /// The replica with the signal, unless the rule repeats by itself.
    at: Option<ReplicaId>,
    sender: Option<usize>,
}

impl Steering {
    pub(super) fn new(plan: &Plan) -> Steering {
        let activate = |(place, rule): (usize, &Rule)| {
            let copies = plan.rules[..place].iter().filter(|earlier| *earlier == rule).count();
            ActiveRule {
                rule: rule.clone(),
                guard: Facts::new(&rule.conditions, &rule.after),
                rng: rng_stream(plan.seed, &format!("{rule:?} {copies}")),
                rests_until: 0,
            }
        };
        Steering {
            rules: plan.rules.iter().enumerate().map(activate).collect(),
            messages: plan.messages.clone(),
            message_rng: rng_stream(plan.seed, "messages"),
            sensors: BTreeMap::new(),
            behaviour: Behaviour::default(),
        }
    }
}

impl ActiveRule {
    /// A time with this mean, in microseconds.
    fn about(&mut self, milliseconds: u16) -> u64 {
        let mean = u64::from(milliseconds) * 1_000;
        self.rng.random_range(mean / 4..=mean * 7 / 4)
    }

    fn rest(&mut self) -> u64 {
        self.about(self.rule.rest_ms).max(REST_MIN)
    }
}

impl World {
    /// Schedules the rules that repeat by themselves.
    pub(super) fn start_rules(&mut self) {
        let rules = self.steering.iter_mut().flat_map(|it| it.rules.iter_mut().enumerate());
        let repeating = rules.filter(|(_, active)| active.rule.on.is_none());
        let due: Vec<_> = repeating.map(|(rule, active)| (active.rest(), rule)).collect();
        for (delay, rule) in due {
            self.schedule(delay, Event::Act(Triggered { rule, at: None, sender: None }));
        }
    }

    /// Schedules the actions of the rules that wait for this signal.
    pub(super) fn trigger_rules(
        &mut self,
        at: ReplicaId,
        signal: Signal,
        facts: Facts,
        sender: Option<usize>,
    ) {
        let Some(steering) = &mut self.steering else { return };
        let mut due = Vec::new();
        for (rule, active) in steering.rules.iter_mut().enumerate() {
            if active.rule.on == Some(signal)
                && facts.includes(active.guard)
                && active.rests_until <= self.now
            {
                let delay = active.rng.random_range(0..=u64::from(active.rule.within_ms) * 1_000);
                active.rests_until = self.now + delay + active.rest();
                due.push((delay, Triggered { rule, at: Some(at), sender }));
            }
        }
        for (delay, triggered) in due {
            self.schedule(delay, Event::Act(triggered));
        }
    }

    /// Performs the action of a rule, unless the faults have ended.
    pub(super) fn perform_rule_action(&mut self, triggered: Triggered) {
        if self.healed_at.is_some() {
            return;
        }
        let group = triggered.at.map_or_else(|| self.one_group(), |at| at.group);
        let (mut members, leader) = (self.fault_targets(group), self.leader(group));
        let Some(steering) = &mut self.steering else { return };
        let active = &mut steering.rules[triggered.rule];
        let Rule { action, node: target, for_ms, .. } = active.rule;
        let (duration, rest) = (active.about(for_ms), active.rest());
        let any = *members.choose(&mut active.rng).expect("a cluster has nodes");
        members.retain(|node| Some(*node) != leader);
        let nodes = match target {
            Target::Same => vec![triggered.at.map_or(any, |at| at.node)],
            Target::Sender => vec![triggered.sender.unwrap_or(any)],
            Target::Leader => vec![leader.unwrap_or(any)],
            Target::Followers => members,
            Target::Any => vec![any],
        };
        if triggered.at.is_none() {
            self.schedule(rest, Event::Act(triggered));
        }
        let length = action.has_duration().then(|| format!(" for {} ms", duration / 1_000));
        let length = length.unwrap_or_default();
        for at in nodes.into_iter().map(|node| ReplicaId { node, group }) {
            self.trace.record_event(self.now, format_args!("nemesis {action:?} {at}{length}"));
            if let Some((kind, effect)) = action.describe_effect() {
                let topic = Topic::Fault {
                    kind,
                    duration: if action.has_duration() { duration } else { 0 },
                };
                self.trace.note(self.now, topic, at, format_args!("{effect}{length}"));
            }
            self.act_on(at, action, duration);
        }
    }

    fn act_on(&mut self, at: ReplicaId, action: Action, duration: u64) {
        let ReplicaId { node, group } = at;
        let (end, everybody) = (self.now + duration, 0..self.nodes.len());
        let fault = match action {
            Action::Isolate => Fault::IsolateLeader,
            Action::Congest => Fault::CongestThenIsolateLeader,
            Action::Deaf => Fault::Deaf,
            Action::Mute => Fault::Mute,
            Action::Halves => Fault::Halves,
            Action::Bridge => Fault::Bridge,
            Action::Storm => Fault::Storm,
            Action::Blackout => Fault::Blackout,
            Action::Pause => Fault::Pause,
            Action::SlowDisk => Fault::SlowDisk,
            Action::SlowApply => Fault::SlowApply,
            Action::DelayIncoming => {
                return self.network.hold_messages(everybody.map(|it| (it, node)), end);
            }
            Action::DelayOutgoing => {
                return self.network.hold_messages(everybody.map(|it| (node, it)), end);
            }
            Action::Kill => return self.restart(node, Crash::Kill, duration),
            Action::PowerLoss => return self.restart(node, Crash::PowerLoss, duration),
            Action::TimeOut => return self.time_out(at),
            Action::Requests => {
                self.hurry_clients(node);
                return self.hurry_lease_holders(node);
            }
            Action::Transfer => {
                let to = (self.leader(group) != Some(node)).then_some(node);
                return self.execute_task(group, Task::Transfer(to.map(|to| self.nodes[to].id)));
            }
            Action::Snapshot => {
                return self.administer(at, Administer::TakeSnapshot);
            }
            Action::ChangeMembers => return self.do_some_task(group),
        };
        self.inject_fault(fault, group, Some(node), duration);
    }

    /// The copies of a message that will arrive, after the network and the rules for messages.
    pub(super) fn arriving_copies(
        &mut self,
        from: usize,
        message: &Message,
    ) -> [Option<Flight>; 2] {
        let to = message.to as usize - 1;
        let mut flights = self.network.send(self.now, from, to, &mut self.coverage);
        let steering = self.steering.as_mut().filter(|_| self.healed_at.is_none());
        let Some(Steering { messages, message_rng: rng, .. }) = steering else { return flights };
        let kind = ReplicaEvent::of_message(message);
        for rule in messages.iter().filter(|rule| Some(rule.kind) == kind) {
            if let [Some(first), second] = flights
                && rng.random_range(0..100) < rule.percent
            {
                let delay = rng.random_range(0..=u64::from(rule.within_ms) * 1_000);
                let late = Some(Flight { arrival: first.arrival + delay, ..first });
                flights = match rule.fate {
                    Fate::Lose => [None, None],
                    Fate::Delay => [late, second],
                    Fate::Repeat => [Some(first), late],
                };
            }
        }
        flights
    }
}
