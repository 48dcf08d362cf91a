//! Performs triggered faults ([`Strike`]): counts the events that fit, and acts in the middle of a
//! thread's turn.
//!
//! To the first program a node that a triggered fault took down still seems to run, so its other
//! faults need not know of it. One that kills the node takes it over, and has to start it again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use disk::Unsynced;

use crate::NodeGroup;
use crate::WorldError;
use crate::events::Kind;
use crate::requests::Link;
use crate::tracer::tables::{Id, Next, Wait};
use crate::tracer::world::{Action, World};
use crate::triggers::{Effect, Hit, Scope, Strike, Struck, Whose};

/// An event that is about to happen.
#[derive(Debug, Clone)]
pub(crate) struct Occurrence {
    pub(crate) node: u16,
    pub(crate) thread: Option<Id>,
    pub(crate) kind: Kind,
    pub(crate) name: String,
}

enum Stage {
    Waiting,
    /// The triggering event has begun. If a thread is given, the fault fires after that thread's current call.
    Due(Occurrence, Option<Id>),
    Over,
}

struct Pending {
    fault: Strike,
    /// The time of the world from which events count.
    from: u64,
    seen: u64,
    stage: Stage,
    /// Whether no event counts until the first program arms it.
    is_held: bool,
    /// The node that `of same` means.
    same: Option<u16>,
}

impl Pending {
    fn is_waiting(&self, now: u64) -> bool {
        matches!(self.stage, Stage::Waiting) && !self.is_held && self.from <= now
    }

    fn counts_events_of(&self, node: u16, leaders: &[u16]) -> bool {
        match self.fault.trigger.whose {
            Some(Whose::Leader) => leaders.is_empty() || leaders.contains(&node),
            Some(Whose::Same) => self.same == Some(node),
            None => self.fault.trigger.node.is_none_or(|own| own == node),
        }
    }
}

/// The triggered faults of a world, by their index.
#[derive(Default)]
pub(crate) struct TriggeredFaults {
    pending: Vec<Pending>,
    /// The time of the world at which the run began.
    pub(crate) began: Option<u64>,
    /// Whether the first program is setting the cluster up, after a first start in which events counted.
    pub(crate) is_in_setup: bool,
    has_ended: bool,
    /// The nodes that the first program last saw leading.
    pub(crate) leaders: Vec<u16>,
    /// The reports that the first program has not fetched.
    pub(crate) reports: VecDeque<Struck>,
    /// For each node that is down, its triggered fault and the id that its main process had.
    pub(crate) down: BTreeMap<u16, (usize, i32)>,
    paused: BTreeMap<usize, Vec<u16>>,
    stalled: BTreeMap<usize, Id>,
    groups: Vec<NodeGroup>,
}

impl TriggeredFaults {
    pub(crate) fn new(faults: &[Strike], holds_all: bool) -> TriggeredFaults {
        let pending = |fault: &Strike| {
            let is_early = fault.trigger.reaches_first_start(fault.from);
            Pending {
                fault: fault.clone(),
                from: if is_early { 0 } else { u64::MAX },
                seen: 0,
                stage: Stage::Waiting,
                is_held: holds_all && !is_early || fault.trigger.whose == Some(Whose::Same),
                same: None,
            }
        };
        TriggeredFaults {
            pending: faults.iter().map(pending).collect(),
            ..TriggeredFaults::default()
        }
    }

    pub(crate) fn with_node_groups(self, groups: &[NodeGroup]) -> TriggeredFaults {
        TriggeredFaults { groups: groups.to_vec(), ..self }
    }

    /// Whether a node may get this effect.
    fn is_exposed(&self, node: u16, effect: Effect) -> bool {
        let mut own = self.groups.iter().filter_map(|group| group.nodes.get(&node));
        own.next().is_none_or(|effects| effects.contains(&effect))
    }

    fn are_of_one_group(&self, one: u16, other: u16) -> bool {
        self.groups
            .iter()
            .all(|group| group.nodes.contains_key(&one) == group.nodes.contains_key(&other))
    }

    /// Lets no fault fire until the run begins. An event that has not ended yet does not count.
    pub(crate) fn end_first_start(&mut self) {
        self.is_in_setup = true;
        self.disarm();
        for pending in self.pending.iter_mut().filter(|it| matches!(it.stage, Stage::Due(..))) {
            pending.stage = Stage::Waiting;
            pending.seen -= 1;
        }
    }

    pub(crate) fn begin(&mut self, now: u64) {
        self.is_in_setup = false;
        self.began = Some(now);
        for pending in &mut self.pending {
            let from = u64::try_from(pending.fault.from.as_nanos()).unwrap_or(u64::MAX);
            pending.from = now.saturating_add(from);
        }
    }

    /// Arms a triggered fault that was held back, so that its events count from now on.
    pub(crate) fn arm(&mut self, index: usize, same: Option<u16>) {
        if let Some(pending) = self.pending.get_mut(index) {
            pending.is_held = false;
            pending.same = same;
        }
    }

    /// Delays the start of the triggered faults that are not armed yet.
    pub(crate) fn postpone(&mut self, delay: std::time::Duration) {
        for pending in self.pending.iter_mut().filter(|pending| pending.is_held) {
            pending.from = pending.from.saturating_add(delay.as_nanos() as u64);
        }
    }

    /// Notes that the first program kills a node. The first program must then restart it, and any pause of the node
    /// ends.
    pub(crate) fn take_over(&mut self, node: u16) {
        self.down.remove(&node);
        self.paused.values_mut().for_each(|nodes| nodes.retain(|paused| *paused != node));
    }

    /// Lets no further event count.
    pub(crate) fn disarm(&mut self) {
        self.pending.iter_mut().for_each(|pending| pending.from = u64::MAX);
    }

    /// Whether a triggered fault waits for an event of such a kind.
    pub(crate) fn is_waiting_for(&self, now: u64, is_wanted: impl Fn(Kind) -> bool) -> bool {
        let mut waiting = self.pending.iter().filter(|pending| pending.is_waiting(now));
        waiting.any(|pending| is_wanted(pending.fault.trigger.kind))
    }

    /// The functions that triggered faults wait for on a node, each with the index of its fault.
    pub(crate) fn awaited_functions(
        &self,
        now: u64,
        node: u16,
    ) -> impl Iterator<Item = (usize, &str)> {
        self.pending.iter().enumerate().filter_map(move |(index, pending)| {
            let trigger = &pending.fault.trigger;
            let fits = trigger.kind == Kind::Call && pending.counts_events_of(node, &self.leaders);
            (fits && pending.is_waiting(now)).then_some((index, trigger.name.as_str()))
        })
    }

    /// Counts an event for the first triggered fault that it matches. Returns that fault if it should fire now.
    pub(crate) fn count_event(&mut self, now: u64, event: &Occurrence) -> Option<usize> {
        let index = self.pending.iter().position(|pending| {
            let trigger = &pending.fault.trigger;
            pending.is_waiting(now)
                && trigger.kind == event.kind
                && pending.counts_events_of(event.node, &self.leaders)
                && self.is_exposed(event.node, pending.fault.effect)
                && trigger.matches_name(&event.name)
        })?;
        let pending = &mut self.pending[index];
        pending.seen += 1;
        if pending.seen < pending.fault.trigger.number {
            return None;
        }
        pending.stage = Stage::Due(event.clone(), None);
        Some(index)
    }

    /// Adds a triggered fault whose event has come, and returns its index. `None` if faults have ended, because nobody
    /// would heal it then.
    pub(crate) fn add_due(&mut self, fault: Strike, event: Occurrence, seen: u64) -> Option<usize> {
        if self.has_ended {
            return None;
        }
        let stage = Stage::Due(event, None);
        self.pending.push(Pending { fault, from: 0, seen, stage, is_held: false, same: None });
        Some(self.pending.len() - 1)
    }

    /// Whether this triggered fault comes after its event.
    pub(crate) fn is_after(&self, index: usize) -> bool {
        self.pending[index].fault.trigger.is_after
    }

    /// Schedules a triggered fault to fire after the current call of a thread.
    pub(crate) fn fire_after_call(&mut self, index: usize, id: Id) {
        if let Stage::Due(_, thread) = &mut self.pending[index].stage {
            *thread = Some(id);
        }
    }

    fn following(&self, id: Id) -> Option<usize> {
        let follows =
            |pending: &Pending| matches!(pending.stage, Stage::Due(_, Some(own)) if own == id);
        self.pending.iter().position(follows)
    }

    /// Whether a triggered fault keeps this thread of a node from running.
    pub(crate) fn is_blocking_thread(&self, node: u16, id: Id) -> bool {
        self.stalled.values().any(|stalled| *stalled == id)
            || self.paused.values().any(|nodes| nodes.contains(&node))
    }

    /// Whether a request for the next triggered fault has to wait.
    pub(crate) fn lets_wait(&self) -> bool {
        self.reports.is_empty() && !self.has_ended
    }
}

impl World {
    /// Lets the kernel perform a call so that its end is seen, if a triggered fault follows it.
    /// Returns none if the thread is gone, because a crash came after its call.
    pub(crate) fn trigger_faults_after(
        &mut self,
        id: Id,
        action: Action,
    ) -> Result<Option<Action>, WorldError> {
        match action {
            Action::Go(Next::Leave) if self.triggered_faults.following(id).is_some() => {
                Ok(Some(Action::Go(Next::Perform)))
            }
            Action::Go(Next::Answer(_)) => {
                self.trigger_faults_at_end(id)?;
                Ok(self.threads.contains_key(&id).then_some(action))
            }
            action => Ok(Some(action)),
        }
    }

    /// Performs the triggered faults that follow the call of a thread that has just ended.
    pub(crate) fn trigger_faults_at_end(&mut self, id: Id) -> Result<(), WorldError> {
        while let Some(index) = self.triggered_faults.following(id) {
            self.trigger_fault(index)?;
        }
        Ok(())
    }

    /// Performs a triggered fault that is due. All of it happens at once.
    pub(crate) fn trigger_fault(&mut self, index: usize) -> Result<(), WorldError> {
        let pending = &mut self.triggered_faults.pending[index];
        let Stage::Due(event, _) = std::mem::replace(&mut pending.stage, Stage::Over) else {
            return Ok(());
        };
        let fault = pending.fault.clone();
        let seen = pending.seen;
        let is_exposed =
            |node: &u16| *node > 0 && self.triggered_faults.is_exposed(*node, fault.effect);
        let all: Vec<u16> = self.nodes.keys().copied().filter(is_exposed).collect();
        let mut group = all.clone();
        group.retain(|node| self.triggered_faults.are_of_one_group(*node, event.node));
        let first = group.iter().position(|node| *node == event.node).unwrap_or(0);
        let from_first = group.iter().copied().cycle().skip(first).take(group.len());
        let mut nodes: Vec<u16> = match fault.trigger.scope {
            Scope::Thread | Scope::One => vec![event.node],
            Scope::Majority => from_first.take(group.len() / 2 + 1).collect(),
            Scope::All => all.clone(),
            Scope::Peer => {
                self.network.last_senders.get(&event.node).copied().into_iter().collect()
            }
            Scope::Others => from_first.skip(1).collect(),
        };
        nodes.retain(|node| self.triggered_faults.is_exposed(*node, fault.effect));
        nodes.sort_unstable();
        let mut lost = 0;
        match (fault.effect, event.thread) {
            (Effect::Cut, _) => {
                self.network.links.triggered_cuts.insert(index, links_around(&nodes, &all));
            }
            (Effect::Pause, Some(thread)) if fault.trigger.scope == Scope::Thread => {
                self.triggered_faults.stalled.insert(index, thread);
            }
            (Effect::Pause, _) => {
                self.triggered_faults.paused.insert(index, nodes.clone());
            }
            (Effect::Kill | Effect::PowerLoss, _) => {
                nodes.retain(|node| self.main_process(*node).is_some());
                for &node in &nodes {
                    let process = self.main_process(node).unwrap_or(0);
                    // Whoever stops a node waits for its end, and starts it again.
                    if !self.nodes[&node].stop.has_begun {
                        self.triggered_faults.down.insert(node, (index, process));
                    }
                    if fault.effect == Effect::Kill {
                        self.kill_node(node)?;
                    } else {
                        let torn = Unsynced::Torn(fault.seed ^ u64::from(node));
                        let unsynced = if fault.trigger.is_torn { torn } else { Unsynced::Lost };
                        lost += self.take_power(node, unsynced)?;
                    }
                }
            }
        }
        let began = self.triggered_faults.began;
        let time = began.map_or(0, |began| self.clock.now - began);
        let hit = Hit {
            time,
            is_in_first_start: began.is_none(),
            node: event.node,
            name: event.name,
            nodes,
            lost,
        };
        let hit = if hit.nodes.is_empty() {
            Err("there was no node for the fault to hit".to_owned())
        } else {
            Ok(hit)
        };
        self.log_lengths.is_after_trigger |= hit.is_ok();
        self.triggered_faults.reports.push_back(Struck { index, strike: fault, seen, hit });
        self.threads.wake_where(|wait| matches!(wait, Wait::TriggeredFault));
        // The log has a hash of this text, so another text would make recorded runs differ.
        self.record_event(0, "a strike")
    }

    /// The id inside of the world of a node's main process, if that runs.
    fn main_process(&self, node: u16) -> Option<i32> {
        Some(self.processes.get(&self.nodes.get(&node)?.main?)?.inside)
    }

    /// Kills a node, and reverts what its disk has not synced. Returns the number of lost changes.
    pub(crate) fn take_power(&mut self, node: u16, unsynced: Unsynced) -> Result<u64, WorldError> {
        self.power_off(node)?;
        let loss =
            self.disks.lose_power(node, unsynced, self.clock.now).map_err(WorldError::Trace)?;
        Ok(loss.writes_lost + loss.names_lost)
    }

    /// Ends a cut or a pause. Returns the nodes that the triggered fault still keeps down.
    pub(crate) fn heal_triggered_fault(&mut self, index: usize) -> Vec<u16> {
        self.network.links.triggered_cuts.remove(&index);
        self.triggered_faults.paused.remove(&index);
        self.triggered_faults.stalled.remove(&index);
        let own = self.triggered_faults.down.iter().filter(|(_, (fault, _))| *fault == index);
        own.map(|(node, _)| *node).collect()
    }

    /// Cancels the triggered faults whose event has not occurred, and reports them to the first program.
    pub(crate) fn end_triggered_faults(&mut self) {
        for index in 0..self.triggered_faults.pending.len() {
            self.give_up_triggered_fault(index, None);
        }
        self.triggered_faults.has_ended = true;
        self.threads.wake_where(|wait| matches!(wait, Wait::TriggeredFault));
    }

    /// Cancels a triggered fault, and reports that. Returns false if it was over already.
    pub(crate) fn give_up_triggered_fault(&mut self, index: usize, reason: Option<String>) -> bool {
        let Some(pending) = self.triggered_faults.pending.get_mut(index) else { return false };
        let trigger = &pending.fault.trigger;
        let missed = match std::mem::replace(&mut pending.stage, Stage::Over) {
            Stage::Over => return false,
            Stage::Due(..) => "its event did not end".to_owned(),
            Stage::Waiting if pending.is_held => "the step before never began".to_owned(),
            Stage::Waiting if trigger.kind == Kind::Call => {
                self.breakpoints.why_missed(&trigger.name)
            }
            Stage::Waiting if pending.seen == 0 => "its event never came".to_owned(),
            Stage::Waiting => format!("its event came only {} times", pending.seen),
        };
        self.triggered_faults.reports.push_back(Struck {
            index,
            strike: pending.fault.clone(),
            seen: pending.seen,
            hit: Err(reason.unwrap_or(missed)),
        });
        true
    }
}

/// The links between these nodes and the others; all links if there are no others.
fn links_around(nodes: &[u16], all: &[u16]) -> BTreeSet<Link> {
    let links = all.iter().flat_map(|&from| all.iter().map(move |&to| (from, to)));
    let is_cut = |(from, to): &Link| {
        from != to && (nodes == all || nodes.contains(from) != nodes.contains(to))
    };
    links.filter(is_cut).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of the nodes 1 to 3 whose sync begins a fault.
    fn struck(faults: &mut TriggeredFaults) -> Option<u16> {
        let sync = |node| Occurrence { node, thread: None, kind: Kind::Sync, name: String::new() };
        (1..=3).find(|node| faults.count_event(0, &sync(*node)).is_some())
    }

    fn waiting_for(trigger: &str) -> TriggeredFaults {
        let trigger = trigger.parse().unwrap();
        let time = std::time::Duration::ZERO;
        let strike = Strike { trigger, effect: Effect::Kill, from: time, length: time, seed: 0 };
        let mut faults = TriggeredFaults::new(&[strike], false);
        faults.begin(0);
        faults
    }

    #[test]
    fn only_the_events_of_the_named_node_count() {
        let mut of_leader = waiting_for("one, after sync of leader");
        of_leader.leaders = vec![3];
        assert_eq!(struck(&mut of_leader), Some(3));
        let mut of_same = waiting_for("one, after sync of same");
        assert_eq!(struck(&mut of_same), None);
        of_same.arm(0, Some(2));
        assert_eq!(struck(&mut of_same), Some(2));
    }

    #[test]
    fn only_a_wait_from_zero_counts_the_events_of_the_first_start() {
        let from = |millis| {
            let from = std::time::Duration::from_millis(millis);
            let trigger = "one, after sync".parse().unwrap();
            let strike = Strike { trigger, effect: Effect::Kill, from, length: from, seed: 0 };
            TriggeredFaults::new(&[strike], true)
        };
        assert_eq!(struck(&mut from(1)), None);
        let mut faults = from(0);
        assert_eq!(struck(&mut faults), Some(1));
        faults.end_first_start();
        assert_eq!(struck(&mut faults), None);
        faults.begin(0);
        assert_eq!(struck(&mut faults), Some(1));
    }

    #[test]
    fn nodes_that_are_cut_off_together_still_hear_each_other() {
        let all = [1, 2, 3];
        assert_eq!(links_around(&[1, 2], &all), [(1, 3), (2, 3), (3, 1), (3, 2)].into());
        assert_eq!(links_around(&all, &all).len(), 6);
    }
}
