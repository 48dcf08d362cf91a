//! The nemesis of the simulated world: chooses faults, and heals them.

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use server::types::{GroupId, Role};

use super::coverage::Counter;
use super::disk::Crash;
use super::event::Event;
use super::node::ReplicaId;
use super::story::Topic;
use super::world::World;

/// An active fault, with the data needed to heal it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultId {
    /// The partition with this number.
    Partition(u64),
    /// This node is down.
    Down(usize),
    /// The network is unreliable.
    Storm,
}

/// A kind of fault.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    Halves,
    IsolateOne,
    IsolateLeader,
    CongestThenIsolateLeader,
    Deaf,
    Mute,
    Bridge,
    Kill,
    PowerLoss,
    Blackout,
    Pause,
    PauseLeader,
    SlowDisk,
    SlowApply,
    SlowFollowersThenIsolateLeader,
    Storm,
}

/// Kinds of fault with their weights.
const FAULTS: &[(Fault, u32)] = &[
    (Fault::Halves, 6),
    (Fault::IsolateOne, 4),
    (Fault::IsolateLeader, 10),
    (Fault::CongestThenIsolateLeader, 6),
    (Fault::Deaf, 4),
    (Fault::Mute, 4),
    (Fault::Bridge, 4),
    (Fault::Kill, 6),
    (Fault::PowerLoss, 8),
    (Fault::Blackout, 3),
    (Fault::Pause, 3),
    (Fault::PauseLeader, 6),
    (Fault::SlowDisk, 5),
    (Fault::SlowApply, 3),
    (Fault::SlowFollowersThenIsolateLeader, 6),
    (Fault::Storm, 4),
];

/// State of the nemesis.
#[derive(Debug)]
pub(super) struct Nemesis {
    rng: ChaCha8Rng,
    partitions: u64,
    retired: bool,
}

impl Nemesis {
    pub(super) fn new(rng: ChaCha8Rng) -> Nemesis {
        Nemesis { rng, partitions: 0, retired: false }
    }

    fn choose(&mut self) -> Fault {
        let total: u32 = FAULTS.iter().map(|(_, weight)| weight).sum();
        let mut choice = self.rng.random_range(0..total);
        for (fault, weight) in FAULTS {
            if choice < *weight {
                return *fault;
            }
            choice -= weight;
        }
        Fault::IsolateLeader
    }
}

impl World {
    /// Injects a fault, and schedules the next one, which may begin before this one is healed.
    pub(super) fn inject_next_fault(&mut self) {
        if self.nemesis.retired {
            return;
        }
        let fault = self.nemesis.choose();
        self.trace.record_event(self.now, format_args!("nemesis {fault:?}"));
        let duration = self.nemesis.rng.random_range(100_000..900_000);
        let group = self.one_group();
        self.inject_fault(fault, group, None, duration);
        let pause = self.nemesis.rng.random_range(150_000..1_000_000);
        self.schedule(pause, Event::Strike);
    }

    /// The nodes that faults of a group are aimed at. Faults of other nodes would prove little.
    pub(super) fn fault_targets(&self, group: GroupId) -> Vec<usize> {
        let members = self.members(group);
        if members.len() < 3 { (0..self.nodes.len()).collect() } else { members }
    }

    /// Injects a fault into a group. A `target` takes the place of the leader and of a random node.
    pub(super) fn inject_fault(
        &mut self,
        fault: Fault,
        group: GroupId,
        target: Option<usize>,
        duration: u64,
    ) {
        let everybody = 0..self.nodes.len();
        let mut order = self.fault_targets(group);
        order.shuffle(&mut self.nemesis.rng);
        order.retain(|node| Some(*node) != target);
        order.splice(..0, target);
        let (count, one) = (order.len(), order[0]);
        let leader = target.or(self.leader(group)).unwrap_or(one);
        match fault {
            Fault::Halves => {
                let (minority, majority) = order.split_at(count / 2);
                let links = both_ways(minority, majority);
                self.partition(Counter::PartitionsHalves, &links, duration);
            }
            Fault::IsolateOne => {
                let links = both_ways(&order[..1], &order[1..]);
                self.partition(Counter::PartitionsOne, &links, duration);
            }
            Fault::IsolateLeader => {
                let others: Vec<usize> = everybody.filter(|node| *node != leader).collect();
                let links = both_ways(&[leader], &others);
                self.partition(Counter::PartitionsLeader, &links, duration);
            }
            Fault::CongestThenIsolateLeader => {
                // Acknowledgements from before the cut reach the old leader while a new one is
                // elected.
                let before = self.nemesis.rng.random_range(250_000..700_000);
                self.network.congest(leader, self.now..self.now + before);
                self.coverage.count(Counter::Congestions);
                self.note_fault(&[leader], "delay", "gets its messages later and later", before);
                self.schedule(before, Event::Isolate { node: leader, duration });
            }
            Fault::Deaf => {
                let target = self.either(leader, one);
                let links: Vec<_> =
                    everybody.filter(|n| *n != target).map(|n| (n, target)).collect();
                self.partition(Counter::PartitionsDeaf, &links, duration);
            }
            Fault::Mute => {
                let target = self.either(leader, one);
                let links: Vec<_> =
                    everybody.filter(|n| *n != target).map(|n| (target, n)).collect();
                self.partition(Counter::PartitionsMute, &links, duration);
            }
            Fault::Bridge => {
                let (left, right) = order[1..].split_at((count - 1) / 2);
                let links = both_ways(left, right);
                self.partition(Counter::PartitionsBridge, &links, duration);
            }
            Fault::Kill => self.take_down(leader_sometimes(&order, leader), Crash::Kill, duration),
            Fault::PowerLoss => {
                self.take_down(leader_sometimes(&order, leader), Crash::PowerLoss, duration);
            }
            Fault::Blackout => {
                self.coverage.count(Counter::Blackouts);
                self.take_down(everybody.collect(), Crash::PowerLoss, duration);
            }
            Fault::Pause => self.pause(one, duration),
            Fault::PauseLeader => self.pause(leader, duration),
            Fault::SlowDisk => {
                self.coverage.count(Counter::SlowDisks);
                self.note_fault(&[one], "slow-disk", "syncs slowly", duration);
                self.nodes[one].disk_slow_until = self.now + duration;
            }
            Fault::SlowApply => {
                self.coverage.count(Counter::SlowApplies);
                self.note_fault(&[leader, one], "slow", "applies slowly", duration);
                self.nodes[leader].apply_slow_until = self.now + duration;
                self.nodes[one].apply_slow_until = self.now + duration;
            }
            Fault::SlowFollowersThenIsolateLeader => {
                // The next leader's log is ahead of its state machine.
                self.coverage.count(Counter::SlowFollowers);
                let before = self.nemesis.rng.random_range(50_000..200_000);
                for node in everybody.filter(|node| *node != leader) {
                    self.note_fault(&[node], "slow", "applies slowly", before + 600_000);
                    self.nodes[node].apply_slow_until = self.now + before + 600_000;
                }
                self.schedule(before, Event::Isolate { node: leader, duration });
            }
            Fault::Storm => {
                self.coverage.count(Counter::Storms);
                self.note_fault(
                    &Vec::from_iter(everybody),
                    "loss",
                    "has an unreliable network",
                    duration,
                );
                self.network.storm_begins();
                self.schedule(duration, Event::Undo(FaultId::Storm));
            }
        }
    }

    pub(super) fn heal_fault(&mut self, fault: FaultId) {
        if self.nemesis.retired {
            return;
        }
        match fault {
            // A later partition replaced this one.
            FaultId::Partition(number) if number != self.nemesis.partitions => return,
            FaultId::Partition(_) => self.network.heal(),
            FaultId::Down(node) => {
                if !self.nodes[node].is_up && !self.awaits_removal(node) {
                    self.start_node(node);
                }
            }
            FaultId::Storm => self.network.storm_ends(),
        }
        self.trace.record_event(self.now, format_args!("undone {fault:?}"));
    }

    /// Ends the safety phase: heals all faults, and injects no further ones.
    pub(super) fn heal_all(&mut self) {
        self.trace.record_event(self.now, format_args!("heal"));
        self.trace.note_nodes(self.now, Topic::Cluster, &[], format_args!("all faults end"));
        self.nemesis.retired = true;
        self.network.become_calm();
        for node in 0..self.nodes.len() {
            let now = self.now;
            let target = &mut self.nodes[node];
            target.paused_until = target.paused_until.min(now);
            target.disk_slow_until = now;
            target.apply_slow_until = now;
            if !target.is_up && !self.awaits_removal(node) {
                self.start_node(node);
            }
        }
        self.healed_at = Some(self.now);
    }

    /// The leader of a group with the highest term, from 0.
    pub(super) fn leader(&self, group: GroupId) -> Option<usize> {
        let leads = |node: usize| {
            let replica = self.running_replica(ReplicaId { node, group })?.replica;
            (replica.role() == Role::Leader).then(|| (replica.term(), node))
        };
        (0..self.nodes.len()).filter_map(leads).max().map(|(_, node)| node)
    }

    /// Chooses the group whose members are affected.
    pub(super) fn one_group(&mut self) -> GroupId {
        let groups = self.living_groups();
        match groups[..] {
            [only] => only,
            _ => groups[self.nemesis.rng.random_range(0..groups.len())],
        }
    }

    /// Isolates a node while its delayed messages are still in flight.
    pub(super) fn isolate(&mut self, node: usize, duration: u64) {
        if self.nemesis.retired {
            return;
        }
        let others: Vec<usize> = (0..self.nodes.len()).filter(|other| *other != node).collect();
        let links = both_ways(&[node], &others);
        self.partition(Counter::PartitionsLeader, &links, duration);
        self.network.cut_behind_flights(&links);
    }

    fn note_fault(&mut self, nodes: &[usize], kind: &'static str, effect: &str, duration: u64) {
        let event = format_args!("{effect} for {} ms", duration / 1_000);
        self.trace.note_nodes(self.now, Topic::Fault { kind: Some(kind), duration }, nodes, event);
    }

    fn either(&mut self, one: usize, other: usize) -> usize {
        if self.nemesis.rng.random_bool(0.5) { one } else { other }
    }

    fn partition(&mut self, counter: Counter, links: &[(usize, usize)], duration: u64) {
        self.coverage.count(counter);
        self.nemesis.partitions += 1;
        self.network.cut(links);
        // `both_ways` lists each link just before its reverse.
        let is_mutual = links.first().is_some_and(|(from, to)| links.contains(&(*to, *from)));
        let (from, to): (Vec<_>, Vec<_>) =
            links.iter().copied().step_by(if is_mutual { 2 } else { 1 }).unzip();
        let effect = if is_mutual { "is cut off from" } else { "cannot send to" };
        self.note_fault(&from, "partition", &format!("{effect} {}", names(&to)), duration);
        self.schedule(duration, Event::Undo(FaultId::Partition(self.nemesis.partitions)));
    }

    fn take_down(&mut self, nodes: Vec<usize>, crash: Crash, duration: u64) {
        for node in nodes {
            let later = self.nemesis.rng.random_range(0..200_000);
            self.restart(node, crash, duration / 2 + later);
        }
    }

    /// Crashes a node, and starts it again after this time.
    pub(super) fn restart(&mut self, node: usize, crash: Crash, duration: u64) {
        self.crash_node(node, crash);
        self.schedule(duration, Event::Undo(FaultId::Down(node)));
    }

    fn pause(&mut self, node: usize, duration: u64) {
        if self.nodes[node].is_up {
            self.coverage.count(Counter::Pauses);
            self.note_fault(&[node], "pause", "is paused", duration);
            self.nodes[node].paused_until = self.now + duration;
            // When the process continues, it reads its sockets in any order, but each of them in
            // sequence.
            let jitter = (0..self.nodes.len()).map(|_| self.nemesis.rng.random_range(0..3_000));
            self.nodes[node].backlog_jitter = jitter.collect();
        }
    }
}

/// One node, which is the leader in about half of the permutations.
fn leader_sometimes(order: &[usize], leader: usize) -> Vec<usize> {
    if order[0] < order[1] { vec![leader] } else { vec![order[0]] }
}

/// Such as `n1+n3`.
fn names(nodes: &[usize]) -> String {
    let nodes = std::collections::BTreeSet::from_iter(nodes);
    Vec::from_iter(nodes.into_iter().map(|node| format!("n{}", node + 1))).join("+")
}

fn both_ways(left: &[usize], right: &[usize]) -> Vec<(usize, usize)> {
    left.iter().flat_map(|&l| right.iter().flat_map(move |&r| [(l, r), (r, l)])).collect()
}
