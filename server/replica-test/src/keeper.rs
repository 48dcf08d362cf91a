//! The background work of nodes for sharding: they introduce themselves to each other, follow the shard map, and create
//! replicas of new groups, with the store's own code.

use server::command::{MapQuestion, ShardAnswer, ShardQuestion};
use server::driver::{Ask, GroupError, NodeHandle};
use server::membership::Configuration;
use server::resharding::{missing_groups, surplus_groups};
use server::shard::ShardMap;
use server::state_machine::QueryReply;
use server::types::GroupId;

use super::coverage::Counter;
use super::event::Event;
use super::node::{Node, ReplicaId};
use super::report::Violation;
use super::requests::Ticket;
use super::resharding::query;
use super::world::World;

/// Interval at which a node reads the map (microseconds).
const LOOK: u64 = 200_000;

impl World {
    /// A node introduces itself to the others, and learns their identities.
    pub(super) fn greet_others(&mut self, node: usize) {
        let own = &self.nodes[node];
        let is_other = |other: &usize| {
            *other != node && self.nodes[*other].is_up && self.network.are_connected(node, *other)
        };
        let mut refused = None;
        for other in (0..self.nodes.len()).filter(is_other) {
            let other = &self.nodes[other];
            let met = other.founders.verify_peer(own.founders.greeting());
            let met = met.and_then(|()| own.founders.verify_peer(other.founders.greeting()));
            refused = met.and_then(|()| own.founders.mark_known_to(other.id)).err().or(refused);
        }
        if let Some(error) = refused {
            // A node that lost its data waits to be added here.
            let (node, message) = (own.id.0, error.to_string());
            self.report_violation(Violation::Crash { node, message, location: None });
        }
    }

    /// A node reads the shard map from the first group, here or on another node. It creates
    /// replicas of groups that it lacks, and deletes those of cancelled groups.
    pub(super) fn follow_map(&mut self, node: usize) {
        self.schedule(LOOK, Event::FollowMap { node });
        if !self.nodes[node].is_up || self.nodes[node].paused_until > self.now {
            return;
        }
        self.greet_others(node);
        self.learn_map(node);
        let version = self.nodes[node].view.get().map().version;
        self.map_version = self.map_version.max(version);
        let target = &self.nodes[node];
        let (id, shards) = (target.id, target.view.get());
        let hosted: Vec<GroupId> = target.hosted.keys().copied().collect();
        // The map does not track membership changes, only the groups do.
        for group in surplus_groups(id, &hosted, &shards, |_| false) {
            self.trace
                .record_event(self.now, format_args!("n{} deletes group {}", node + 1, group.0));
            self.change_groups(node, async move |handle| handle.remove_group(group).await);
        }
        if !self.missing_groups(node).is_empty() {
            self.confirm_map(node);
        }
    }

    fn missing_groups(&self, node: usize) -> Vec<(GroupId, Configuration)> {
        let Node { id, joins, founders, hosted, view, .. } = &self.nodes[node];
        let hosted: Vec<GroupId> = hosted.keys().copied().collect();
        missing_groups(*id, *joins, founders, &hosted, &view.get())
    }

    /// Reads the map from the leader of the first group, confirmed by a majority: by an outdated
    /// one, a node could found a group again that it has left.
    fn confirm_map(&mut self, node: usize) {
        let group = GroupId(0);
        let leader = self.leader(group);
        let reachable = |it: &usize| *it == node || self.network.are_connected(node, *it);
        let Some(leader) = leader.filter(reachable) else { return };
        let boot = self.nodes[node].boot;
        let ask = Ask::Read(query(ShardQuestion::Map(MapQuestion {})));
        let ticket = Ticket::MapReader { node, boot };
        self.submit_to_replica(ReplicaId { node: leader, group }, ask, ticket);
    }

    /// A node got the confirmed map, and creates the replicas that it lacks.
    pub(super) fn map_confirmed(&mut self, node: usize, boot: u64, reply: QueryReply) {
        if !self.nodes[node].is_up || self.nodes[node].boot != boot {
            return;
        }
        self.learn(node, reply);
        for (group, configuration) in self.missing_groups(node) {
            self.trace
                .record_event(self.now, format_args!("n{} hosts group {}", node + 1, group.0));
            self.coverage.count(Counter::GroupsHosted);
            let known = &mut self.group_mut(group).latest.1;
            if *known == Configuration::default() {
                *known = configuration.clone();
            }
            self.change_groups(node, async move |handle| {
                handle.add_group(group, configuration).await
            });
        }
    }

    /// Adds or removes a group. After an error, the next look at the map tries again.
    fn change_groups(
        &mut self,
        node: usize,
        change: impl AsyncFnOnce(NodeHandle) -> Result<(), GroupError> + 'static,
    ) {
        let Some(handle) = self.process(node).map(|it| it.driver.handle().clone()) else { return };
        self.spawn(node, Box::pin(async move { change(handle).await.ok().and(None) }));
    }

    /// Reads the map from a replica of the first group nearby. It may be outdated.
    fn learn_map(&self, node: usize) {
        let first = GroupId(0);
        let knows = |at: ReplicaId| {
            self.running_replica(at).is_some_and(|running| running.replica.status().is_up_to_date())
        };
        let others = (0..self.nodes.len()).filter(|other| self.network.are_connected(node, *other));
        let nearby = std::iter::once(node).chain(others);
        let source = nearby.map(|node| ReplicaId { node, group: first }).find(|at| knows(*at));
        let running = source.and_then(|at| self.running_replica(at));
        let question = ShardQuestion::Map(MapQuestion {});
        if let Some(Ok(reply)) = running.map(|running| running.machine.query(&query(question))) {
            self.learn(node, reply);
        }
    }

    fn learn(&self, node: usize, reply: QueryReply) {
        if let QueryReply::Shards(found) = reply
            && let Some(ShardAnswer::Map(answer)) = found.answer
            && answer.version > self.nodes[node].view.get().map().version
        {
            let map =
                ShardMap::decode_map(&answer.map).expect("a group has a map that it can read");
            self.nodes[node].view.update_if_newer(map).expect("a map has groups");
        }
    }
}
