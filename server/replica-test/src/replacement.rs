//! A voter loses its disk, and the operator replaces it as documented: removes the member, starts
//! the node with an empty disk and `--join`, and adds it again, in all groups of which it was a
//! member.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use server::replica::MemberChange;
use server::shard::ShardGroup;
use server::types::GroupId;

use super::coverage::Counter;
use super::event::Event;
use super::node::Node;
use super::operator::{Operator, Task};
use super::world::{World, address};

/// Interval between two steps of the operator (microseconds).
const PAUSE: u64 = 100_000;

/// Progress of the replacement of a node that lost its disk.
#[derive(Debug)]
pub(super) struct Replacement {
    pub(super) node: usize,
    /// The groups that it was removed from.
    removed: BTreeSet<GroupId>,
}

impl Operator {
    /// A time in the second half of the safety phase, when there is data to lose.
    pub(super) fn moment_of_loss(&mut self, safety: Duration) -> u64 {
        let safety = safety.as_micros() as u64;
        self.rng.random_range(safety / 3..safety * 4 / 5)
    }
}

impl World {
    pub(super) fn lose_disk(&mut self) {
        let members = self.members(GroupId(0));
        let Some(&node) = members.choose(&mut self.operator.rng) else { return };
        self.trace.record_event(self.now, format_args!("n{} loses its disk", node + 1));
        self.coverage.count(Counter::DisksLost);
        let id = self.nodes[node].id;
        for (group, hosted) in &self.nodes[node].hosted {
            self.lost_logs.insert((id, *group), hosted.disk.durable_log().clone());
        }
        self.lose_data(node);
        self.replacement = Some(Replacement { node, removed: BTreeSet::new() });
        self.schedule(PAUSE, Event::ReplaceNode { node });
    }

    /// Takes the next step, or repeats the last one.
    pub(super) fn replace_node(&mut self, node: usize) {
        let id = self.nodes[node].id;
        if self.newest_map().is_none_or(|shards| shards.map().version < self.map_version) {
            // All nodes have restarted and know the first map only.
            return self.schedule(PAUSE, Event::ReplaceNode { node });
        }
        let groups = self.groups_without(node);
        for group in groups {
            if !self.groups.contains_key(&group) {
                // The change is in progress.
                return self.schedule(PAUSE, Event::ReplaceNode { node });
            }
            let configuration = &self.groups[&group].latest.1;
            let is_member = configuration.members().contains(&id);
            let Some(replacement) = &mut self.replacement else { return };
            if !replacement.removed.contains(&group) && is_member {
                self.change_members(group, MemberChange::Remove { node: id });
                return self.schedule(PAUSE, Event::ReplaceNode { node });
            }
            replacement.removed.insert(group);
            if !self.nodes[node].is_up {
                self.start_node(node);
            }
            let configuration = &self.groups[&group].latest.1;
            if !configuration.voters.contains(&id.0) {
                if !is_member {
                    let (address, stay_learner) = (address(id.0), false);
                    self.change_members(
                        group,
                        MemberChange::Add { node: id, address, stay_learner },
                    );
                }
                return self.schedule(PAUSE, Event::ReplaceNode { node });
            }
        }
        let incarnation = self.nodes[node].founders.incarnation_of(id);
        let knows = |other: &Node| other.founders.incarnation_of(id) == incarnation;
        if self.has_several_groups() && !self.nodes.iter().all(knows) {
            // Another group may still be created with the old member.
            return self.schedule(PAUSE, Event::ReplaceNode { node });
        }
        self.trace.record_event(self.now, format_args!("n{} is replaced", node + 1));
        self.coverage.count(Counter::NodesReplaced);
        self.replacement = None;
    }

    /// The groups that rely on the disk that a node lost.
    fn groups_without(&self, node: usize) -> Vec<GroupId> {
        let Some(shards) = self.newest_map() else { return Vec::new() };
        let map = shards.map();
        let new = map.migration.as_ref().and_then(|it| it.group.as_ref());
        let (id, founders) = (self.nodes[node].id, &self.nodes[node].founders);
        let counts = |group: &&ShardGroup| {
            let had_log = self.lost_logs.contains_key(&(id, GroupId(group.id)));
            let named = group.incarnations.get(&id.0).copied();
            had_log || named.is_some_and(|it| Some(it) != founders.incarnation_of(id))
        };
        map.groups.iter().chain(new).filter(counts).map(|group| GroupId(group.id)).collect()
    }

    fn change_members(&mut self, group: GroupId, change: MemberChange) {
        self.execute_task(group, Task::Change(change));
    }

    /// Whether this node must stay down until the operator has removed it.
    pub(super) fn awaits_removal(&self, node: usize) -> bool {
        let replacement = self.replacement.as_ref();
        replacement.is_some_and(|it| it.node == node && it.removed.is_empty())
    }
}
