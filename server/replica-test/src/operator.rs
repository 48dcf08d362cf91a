//! The operator: changes members, transfers leadership, requests snapshots, and gives new disks to
//! removed nodes, while the nemesis is active.

use std::collections::BTreeSet;
use std::fmt;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use server::driver::{Administer, Administered, NodeError};
use server::membership::Configuration;
use server::replica::{CommittedEntry, MemberChange, Rejection};
use server::types::{GroupId, NodeId};

use super::coverage::Counter;
use super::disk::Crash;
use super::event::Event;
use super::nemesis::FaultId;
use super::node::{ReplicaId, Running};
use super::story::Topic;
use super::world::{Group, World, address};

/// Ticks that the operator waits for a change.
const PATIENCE_TICKS: u64 = 150;

/// The operator of the cluster.
#[derive(Debug)]
pub(super) struct Operator {
    pub(super) rng: ChaCha8Rng,
}

/// Maximum number of entries in flight to a follower that counts as caught up.
const LAG_MAX: u64 = 15;

/// A task of the operator.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Task {
    Change(MemberChange),
    Transfer(Option<NodeId>),
    Snapshot,
    Wipe(NodeId),
}

impl Operator {
    pub(super) fn new(rng: ChaCha8Rng) -> Operator {
        Operator { rng }
    }

    /// Chooses a task for a group. New members come from `strangers`; one that belongs to another
    /// group is not wiped.
    fn choose(
        &mut self,
        configuration: &Configuration,
        mut strangers: Vec<NodeId>,
        others: &BTreeSet<NodeId>,
    ) -> Option<Task> {
        let members = configuration.members();
        strangers.retain(|node| !members.contains(node));
        let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        let (voters, learners) = (ids(&configuration.voters), ids(&configuration.learners));
        let members: Vec<NodeId> = members.into_iter().collect();
        let rng = &mut self.rng;
        let stranger = strangers.choose(rng).copied();
        let voter = voters.choose(rng).copied()?;
        let address = |node: NodeId| address(node.0);
        let few = voters.len() < 3;
        let change = match rng.random_range(0..100) {
            0..25 => {
                let node = stranger?;
                let stay_learner = rng.random_bool(0.2);
                MemberChange::Add { node, address: address(node), stay_learner }
            }
            25..35 => MemberChange::Promote { node: learners.choose(rng).copied()? },
            35..45 if !few => MemberChange::Demote { node: voter },
            45..65 if !few || rng.random_bool(0.2) => {
                MemberChange::Remove { node: members.choose(rng).copied()? }
            }
            65..80 => {
                let new = stranger?;
                MemberChange::Replace { old: voter, new, address: address(new) }
            }
            80..88 => return Some(Task::Transfer(rng.random_bool(0.5).then_some(voter))),
            88..92 => return Some(Task::Snapshot),
            92.. if !configuration.is_joint() => {
                return stranger.filter(|node| !others.contains(node)).map(Task::Wipe);
            }
            _ => return None,
        };
        Some(Task::Change(change))
    }
}

impl World {
    /// Executes a task, and schedules the next one until the heal.
    pub(super) fn run_operator_task(&mut self) {
        if self.healed_at.is_some() {
            return;
        }
        let pause = self.operator.rng.random_range(50_000..900_000);
        self.schedule(pause, Event::Operate);
        let groups = self.living_groups();
        let Some(&group) = groups.choose(&mut self.operator.rng) else { return };
        self.do_some_task(group);
    }

    /// Chooses a task for a group and executes it, if the members of this cluster change.
    pub(super) fn do_some_task(&mut self, group: GroupId) {
        if !self.operates {
            return;
        }
        let others = self.groups.iter().filter(|(other, _)| **other != group);
        let others = others.flat_map(|(_, it)| it.latest.1.members()).collect();
        let configuration = &self.groups[&group].latest.1;
        // Only `ctl rebalance` creates replicas of an added group on further nodes.
        let able = self.nodes.iter().filter(|node| node.hosted.contains_key(&group));
        let able = able.map(|node| node.id).collect();
        if let Some(task) = self.operator.choose(configuration, able, &others) {
            self.execute_task(group, task);
        }
    }

    pub(super) fn execute_task(&mut self, group: GroupId, task: Task) {
        if let Task::Wipe(node) = task {
            // The node may be a founder of a group that is being added.
            if !self.is_still_member(node) && self.resharding_left().is_empty() {
                self.wipe(node.0 as usize - 1);
            }
            return;
        }
        let what = match task {
            Task::Change(change) => {
                Administer::ChangeMembers { change, timeout_ticks: PATIENCE_TICKS }
            }
            Task::Transfer(to) => Administer::TransferLeader { to },
            Task::Snapshot | Task::Wipe(_) => Administer::TakeSnapshot,
        };
        if let Some(node) = self.leader(group) {
            self.administer(ReplicaId { node, group }, what);
        }
    }

    /// Whether another node still counts a removed node as a member, or may do so after a crash. Of
    /// two voters, the one that stays may need the other until it has stored that the removal is
    /// committed.
    fn is_still_member(&self, removed: NodeId) -> bool {
        let others = self.nodes.iter().filter(|node| node.id != removed);
        let mut replicas = others.flat_map(|node| node.hosted.iter().map(move |it| (node, it)));
        replicas.any(|(node, (group, hosted))| {
            let may_forget = self.groups.get(group).is_some_and(|Group { latest, .. }| {
                latest.1.voters.contains(&node.id.0) && hosted.disk.commit_index() < latest.0
            });
            let counts = |it: Running<'_>| it.replica.configuration().members().contains(&removed);
            may_forget || node.running(*group).is_some_and(counts)
        })
    }

    /// Sends a request of the operator to a replica.
    pub(super) fn administer(&mut self, at: ReplicaId, what: Administer) {
        let Some(handle) = self.process(at.node).map(|it| it.driver.handle().clone()) else {
            return;
        };
        self.trace.record_event(self.now, format_args!("operator at {at} {what:?}"));
        self.spawn(at.node, Box::pin(async move { Some(handle.administer(at.group, what).await) }));
    }

    pub(super) fn operator_answered(&mut self, answer: &Result<Administered, NodeError>) {
        self.coverage.count(match answer {
            Ok(Administered::Leader(_)) => Counter::Transfers,
            Err(NodeError::Rejected(Rejection::Members(_))) => Counter::ChangesRefused,
            Err(NodeError::Rejected(Rejection::Transfer(_))) => Counter::TransfersFailed,
            Err(NodeError::Rejected(Rejection::Uncertain | Rejection::Timeout)) => {
                Counter::ChangesUncertain
            }
            _ => return,
        });
    }

    /// Looks for a newer configuration among committed entries.
    pub(super) fn see_configurations(&mut self, group: GroupId, committed: &[CommittedEntry]) {
        for entry in committed {
            let Some(new) = &entry.configuration else { continue };
            let latest = &mut self.group_mut(group).latest;
            if entry.index <= latest.0 {
                continue;
            }
            let old = std::mem::replace(latest, (entry.index, new.clone())).1;
            self.trace.record_event(self.now, format_args!("members {} {new:?}", group.0));
            self.trace.note_nodes(
                self.now,
                Topic::Cluster,
                &[],
                format_args!("group {} has {}", group.0, Roles(new)),
            );
            let count = |nodes: &[u64], before: &[u64]| {
                nodes.iter().filter(|node| !before.contains(node)).count() as u64
            };
            let voters_before = [&old.voters[..], &old.voters_outgoing[..]].concat();
            let coverage = &mut self.coverage;
            coverage.add(Counter::JointConfigurations, u64::from(new.is_joint()));
            coverage.add(Counter::MembersPromoted, count(&new.voters, &voters_before));
            if new.is_joint() {
                let (came, went) =
                    (count(&new.voters, &old.voters), count(&old.voters, &new.voters));
                coverage.add(Counter::MembersReplaced, u64::from(came > 0 && went > 0));
            } else {
                let members: Vec<u64> = new.members().iter().map(|node| node.0).collect();
                let before: Vec<u64> = old.members().iter().map(|node| node.0).collect();
                coverage.add(Counter::MembersAdded, count(&members, &before));
                coverage.add(Counter::MembersRemoved, count(&before, &members));
                let demoted = new.learners.iter().filter(|node| voters_before.contains(node));
                coverage.add(Counter::MembersDemoted, demoted.count() as u64);
            }
        }
    }

    /// The members of a group in its newest known configuration.
    pub(super) fn members(&self, group: GroupId) -> Vec<usize> {
        let members = self.groups[&group].latest.1.members();
        members.into_iter().map(|node| node.0 as usize - 1).collect()
    }

    /// Gives a new disk to a node that is not a member, and restarts it later.
    fn wipe(&mut self, node: usize) {
        self.trace.record_event(self.now, format_args!("operator wipes n{}", node + 1));
        self.coverage.count(Counter::Wipes);
        self.lose_data(node);
        let later = self.operator.rng.random_range(1_000..300_000);
        self.schedule(later, Event::Undo(FaultId::Down(node)));
    }

    /// Deletes all data on a node's disks.
    pub(super) fn lose_data(&mut self, node: usize) {
        self.crash_node(node, Crash::PowerLoss);
        self.trace.note_nodes(
            self.now,
            Topic::Damage("wipe"),
            &[node],
            format_args!("gets an empty disk"),
        );
        self.nodes[node].wipe(&self.first_map);
        for group in self.groups.values_mut() {
            group.watch.on_wiped(self.nodes[node].id);
        }
    }

    /// Whether no task is in progress.
    pub(super) fn is_settled(&self) -> bool {
        self.describe_pending_tasks().is_empty()
    }

    /// Describes the tasks in progress.
    pub(super) fn describe_pending_tasks(&self) -> Vec<String> {
        let mut left = self.resharding_left();
        left.extend(
            self.replacement.as_ref().map(|it| format!("node {} is not replaced", it.node + 1)),
        );
        for group in self.living_groups() {
            let id = group.0;
            let leader = self.leader(group).map(|node| ReplicaId { node, group });
            let Some(running) = leader.and_then(|at| self.running_replica(at)) else {
                left.push(format!("group {id} has no leader"));
                continue;
            };
            let configuration = running.replica.configuration();
            if configuration.is_joint() || !configuration.joining.is_empty() {
                left.push(format!("a change of group {id}'s members is not complete"));
            }
            if running.machine.living_leases().is_ok_and(|leases| !leases.is_empty()) {
                left.push("there are leases that nobody keeps alive".to_owned());
            }
            for node in self.members(group) {
                let hosted = self.nodes[node].hosted.get(&group);
                if hosted.is_some_and(|hosted| hosted.is_under_repair()) {
                    left.push(format!(
                        "node {} has not repaired its replica of group {id}",
                        node + 1
                    ));
                }
            }
            let lags = running.replica.follower_lags();
            if let Some((node, entries)) = lags.iter().find(|(_, lag)| **lag > LAG_MAX) {
                left.push(format!("node {node} lacks {entries} entries of group {id}"));
            }
        }
        left
    }
}

/// The members of a configuration by role, such as `the voters n1 n2 and the learners n3`.
struct Roles<'a>(&'a Configuration);

impl fmt::Display for Roles<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Configuration { voters, voters_outgoing, learners, .. } = self.0;
        let roles = [
            ("the voters", voters),
            (" and the outgoing voters", voters_outgoing),
            (" and the learners", learners),
        ];
        for (role, nodes) in roles.into_iter().filter(|(_, nodes)| !nodes.is_empty()) {
            f.write_str(role)?;
            nodes.iter().try_for_each(|node| write!(f, " n{node}"))?;
        }
        Ok(())
    }
}
