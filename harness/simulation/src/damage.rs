//! Damage to the files of one node at a time, and torn writes on any number of nodes.
//!
//! Damage does most harm when the other good copy is away:
//!
//! ```text
//! Prepare   a minority is stopped, and falls behind
//! Strike    the others are stopped, and one of them is damaged; it starts with the minority
//! later     the nodes with the good copies start
//! ```

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use server::log_store::{LogDamage, LogStoreError};
use server::state_machine::StateStore;
use server::types::GroupId;

use super::disk::Crash;
use super::event::Event;
use super::nemesis::FaultId;
use super::node::{Node, ReplicaId};
use super::report::Violation;
use super::setup::DAMAGE;
use super::world::World;

/// Interval at which the end of the last repair is awaited (microseconds).
const INTERVAL: u64 = 200_000;
/// Share of the strikes with the good copies away, and of those that take the state.
const COPIES_AWAY: f64 = 0.7;
const STATE_LOST: f64 = 0.15;

/// A step of the damage to a node.
#[derive(Debug)]
pub(super) enum DamageStep {
    Prepare,
    Strike { victim: usize, behind: Vec<usize>, holders: Vec<usize> },
}

impl World {
    pub(super) fn damage(&mut self, step: DamageStep) {
        if self.healed_at.is_some() {
            return;
        }
        let DamageStep::Strike { victim, behind, holders } = step else {
            return self.prepare_damage();
        };
        self.schedule(3 * INTERVAL, Event::Damage(DamageStep::Prepare));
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
        match hosted.disk.tear(at.group) {
            Ok(true) => self.trace.line(self.now, format_args!("{at} has a torn write")),
            Ok(false) => {}
            Err(error) => self.cannot_start(at.node, &error),
        }
    }

    fn prepare_damage(&mut self) {
        let is_whole =
            |node: &Node| node.hosted.values().all(|hosted| !hosted.disk.is_under_repair());
        let group = *self.living_groups().choose(&mut self.damage_rng).unwrap_or(&GroupId(0));
        let mut members = self.members(group);
        members.shuffle(&mut self.damage_rng);
        let Some(victim) = members.pop().filter(|_| self.nodes.iter().all(is_whole)) else {
            return self.schedule(INTERVAL, Event::Damage(DamageStep::Prepare));
        };
        if !self.damage_rng.random_bool(COPIES_AWAY) {
            members.clear();
        }
        let behind = members.split_off(members.len().div_ceil(2));
        behind.iter().for_each(|node| self.crash_node(*node, Crash::Kill));
        let delay = self.damage_rng.random_range(50_000..400_000);
        self.schedule(
            delay,
            Event::Damage(DamageStep::Strike { victim, behind, holders: members }),
        );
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
        let id = self.nodes[node].id;
        let what = damage.map_or("its state".to_owned(), |damage| format!("log data ({damage:?})"));
        self.trace.line(self.now, format_args!("n{} loses {what}", node + 1));
        self.trace.explain(self.now, format_args!("n{} loses {what}", node + 1));
        for group in Vec::from_iter(self.nodes[node].hosted.keys().copied()) {
            let Some(hosted) = self.nodes[node].hosted.get_mut(&group) else { continue };
            let before = hosted.disk.durable().clone();
            // A log that is now behind its state is reset to the state's position.
            let applied = hosted.flushed.applied();
            if let (Some(facts), Some(digest)) =
                (self.groups.get_mut(&group), before.get(applied.index.0))
                && digest.term == applied.term.0
            {
                facts.digests.entry(applied).or_insert(digest);
            }
            self.lost_logs.insert((id, group), before);
            let damaged = match damage {
                Some(damage) => hosted.disk.damage(group, damage, &mut self.damage_rng),
                None => hosted.lose_state(group),
            };
            if let Err(error) = damaged {
                self.cannot_start(node, &error);
            }
        }
    }

    fn cannot_start(&mut self, node: usize, error: &LogStoreError) {
        let node = self.nodes[node].id.0;
        self.found(Violation::Recovery { node, message: error.to_string() });
    }
}
