//! Damage to the files of one node at a time, and torn writes on any number of nodes.
//!
//! Damage does most harm when the other good copy is away:
//!
//! ```text
//! Prepare   a minority is stopped, and falls behind
//! Strike    the others are stopped, and one of them is damaged; it starts with the minority
//! later     the nodes with the good copies start
//! ```
//!
//! With `damage=2` most strikes hit several nodes instead; see `spread_damage.rs`.

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use server::log_store::{LogDamage, LogStoreError};
use server::state_machine::StateStore;
use server::types::GroupId;

use super::disk::Crash;
use super::event::Event;
use super::nemesis::FaultId;
use super::node::ReplicaId;
use super::report::Violation;
use super::setup::DAMAGE;
use super::story::Topic;
use super::world::World;

/// Interval at which the end of the last repair is polled for (microseconds).
const INTERVAL: u64 = 200_000;
/// Probabilities that damage strikes while the nodes with good copies are down, and that it destroys the state.
const COPIES_AWAY: f64 = 0.7;
const STATE_LOST: f64 = 0.15;
/// Probability that damage hits several nodes, if the setup allows that.
const SEVERAL: f64 = 0.75;

/// A step of the damage to a node.
#[derive(Debug)]
pub(super) enum DamageStep {
    Prepare,
    Strike { victim: usize, behind: Vec<usize>, holders: Vec<usize> },
    StrikeSeveral { group: GroupId },
    Mend { victims: Vec<ReplicaId> },
}

impl World {
    pub(super) fn run_damage_step(&mut self, step: DamageStep) {
        match step {
            DamageStep::Mend { victims } => self.end_temporary_damage(&victims),
            _ if self.healed_at.is_some() => {}
            DamageStep::Prepare => self.prepare_damage(),
            DamageStep::Strike { victim, behind, holders } => {
                self.schedule(3 * INTERVAL, Event::Damage(DamageStep::Prepare));
                self.damage_one(victim, behind, holders);
            }
            DamageStep::StrikeSeveral { group } => {
                self.schedule(5 * INTERVAL, Event::Damage(DamageStep::Prepare));
                self.damage_several(group);
            }
        }
    }

    fn damage_one(&mut self, victim: usize, behind: Vec<usize>, holders: Vec<usize>) {
        let crash = if self.damage_rng.random() { Crash::Kill } else { Crash::PowerLoss };
        for holder in holders {
            let away = self.damage_rng.random_range(300_000..900_000);
            self.restart(holder, crash, away);
        }
        self.crash_node(victim, crash);
        if self.has_peers_in_all_groups(victim) {
            self.damage_files(victim);
        }
        for node in behind.into_iter().chain([victim]) {
            let away = self.damage_rng.random_range(1_000..50_000);
            self.schedule(away, Event::Undo(FaultId::Down(node)));
        }
    }

    /// After a crash, leaves a part of the write that it interrupted.
    pub(super) fn tear_write(&mut self, at: ReplicaId) {
        if self.setup.get(&DAMAGE) == 0 {
            return;
        }
        let Some(hosted) = self.hosted_mut(at) else { return };
        match hosted.disk.tear_last_write(at.group) {
            Ok(true) => self.trace.record_event(self.now, format_args!("{at} has a torn write")),
            Ok(false) => {}
            Err(error) => self.cannot_start(at.node, &error),
        }
    }

    /// Whether all repairs have ended.
    pub(super) fn all_are_whole(&self) -> bool {
        self.nodes
            .iter()
            .flat_map(|node| node.hosted.values())
            .all(|hosted| !hosted.is_under_repair())
    }

    fn prepare_damage(&mut self) {
        let group = *self.living_groups().choose(&mut self.damage_rng).unwrap_or(&GroupId(0));
        let mut members = self.members(group);
        members.shuffle(&mut self.damage_rng);
        let Some(victim) = members.pop().filter(|_| self.all_are_whole()) else {
            return self.schedule(INTERVAL, Event::Damage(DamageStep::Prepare));
        };
        if !self.damage_rng.random_bool(COPIES_AWAY) {
            members.clear();
        }
        let behind = members.split_off(members.len().div_ceil(2));
        let hits_several = self.setup.get(&DAMAGE) > 1 && self.damage_rng.random_bool(SEVERAL);
        if hits_several {
            // The entries behind these states are mostly of one term.
            self.nodes.iter_mut().for_each(|node| node.flush_state(None));
        }
        behind.iter().for_each(|node| self.crash_node(*node, Crash::Kill));
        let delay = self.damage_rng.random_range(50_000..400_000);
        let strike = if hits_several {
            for node in behind {
                self.schedule(delay + INTERVAL, Event::Undo(FaultId::Down(node)));
            }
            DamageStep::StrikeSeveral { group }
        } else {
            DamageStep::Strike { victim, behind, holders: members }
        };
        self.schedule(delay, Event::Damage(strike));
    }

    /// The only voter of a group has no copy to be repaired from.
    fn has_peers_in_all_groups(&self, node: usize) -> bool {
        let is_shared = |group: &GroupId| {
            let configuration = &self.groups[group].latest.1;
            configuration.voters.len() > 1 && configuration.voters_outgoing.len() != 1
        };
        self.nodes[node].hosted.keys().all(is_shared)
    }

    fn damage_files(&mut self, node: usize) {
        let rng = &mut self.damage_rng;
        let damage = LogDamage::ALL.choose(rng).copied().filter(|_| !rng.random_bool(STATE_LOST));
        let what = damage.map_or("its state".to_owned(), |damage| format!("log data ({damage:?})"));
        self.trace.record_event(self.now, format_args!("n{} loses {what}", node + 1));
        self.trace.note_nodes(
            self.now,
            Topic::Damage("corrupt-file"),
            &[node],
            format_args!("loses {what}"),
        );
        for group in Vec::from_iter(self.nodes[node].hosted.keys().copied()) {
            self.remember_log(ReplicaId { node, group });
            let Some(hosted) = self.nodes[node].hosted.get_mut(&group) else { continue };
            let Some(damage) = damage else {
                hosted.states.delete_all();
                continue;
            };
            if let Err(error) = hosted.disk.damage(group, damage, &mut self.damage_rng) {
                self.cannot_start(node, &error);
            }
        }
    }

    /// Keeps the facts about a log that the invariants need after its damage.
    pub(super) fn remember_log(&mut self, at: ReplicaId) {
        let node = &self.nodes[at.node];
        let Some(hosted) = node.hosted.get(&at.group) else { return };
        let before = hosted.disk.durable_log().clone();
        // A log that is now behind its state is reset to the state's position.
        let applied = hosted.states.flushed.applied();
        if let (Some(facts), Some(digest)) =
            (self.groups.get_mut(&at.group), before.get(applied.index.0))
            && digest.term == applied.term.0
        {
            facts.digests.entry(applied).or_insert(digest);
        }
        self.lost_logs.insert((node.id, at.group), before);
    }

    pub(super) fn cannot_start(&mut self, node: usize, error: &LogStoreError) {
        let node = self.nodes[node].id.0;
        self.report_violation(Violation::Recovery { node, message: error.to_string() });
    }
}
