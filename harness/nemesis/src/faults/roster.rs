//! The members of the cluster, and the admin commands that restore an earlier membership.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use platform::{Endpoint, NodeId};
use serde::{Serialize, Serializer};
use systems::{AdminAction, MemberChange, MemberRole, Members, Operator};

use crate::context::{FaultContext, NodeControl};

/// Pause between two attempts at a change, since another change may have to complete first.
const PAUSE: Duration = Duration::from_millis(150);
/// Time limit of a repair while other faults are in force, which may prevent it.
const DISTURBED_PATIENCE: Duration = Duration::from_secs(2);

/// The members of every group, by the group's number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Memberships(BTreeMap<u32, Members>);

impl Memberships {
    /// Asks the leaders of all groups. Fails while the run still has groups to add.
    pub(super) fn read(control: &dyn NodeControl) -> Result<Memberships, String> {
        let added = control.added_groups().map_err(|error| error.to_string())?;
        Memberships::query_leaders(control, (0..control.groups()).chain(added))
    }

    /// Asks the leaders of these groups.
    pub(super) fn query_leaders(
        control: &dyn NodeControl,
        groups: impl Iterator<Item = u32>,
    ) -> Result<Memberships, String> {
        let members = groups.map(|group| control.members(group).map(|members| (group, members)));
        members.collect::<Result<_, _>>().map(Memberships).map_err(|error| error.to_string())
    }

    /// The members, provided that no change of members is under way, and that every group keeps a
    /// majority without the `taken` nodes and those that other faults hold.
    pub(super) fn before_taking(
        context: &FaultContext<'_>,
        taken: &[NodeId],
    ) -> Result<Memberships, String> {
        let roster = Memberships::read(context.control.as_ref())?;
        if let Some(node) = taken.iter().find(|node| roster.groups_of(**node).is_empty()) {
            return Err(format!("{node} is a member of no group"));
        }
        let held = context.held_nodes();
        let stays = |node: &&NodeId| !taken.contains(node) && !held.contains(node);
        for (group, members) in &roster.0 {
            if !members.values().all(|role| role.is_voter()) {
                return Err("not every member votes: a membership change is under way".to_owned());
            }
            let (left, all) = (members.keys().filter(stays).count(), members.len());
            if left <= all / 2 {
                return Err(format!("group {group} would keep only {left} of its {all} members"));
            }
        }
        Ok(roster)
    }

    /// The numbers of the groups.
    pub(super) fn groups(&self) -> impl Iterator<Item = u32> {
        self.0.keys().copied()
    }

    /// Whether each of these nodes votes in every group.
    pub(super) fn all_vote(&self, nodes: &[NodeId]) -> bool {
        let votes = |members: &Members, node| members.get(node).is_some_and(|role| role.is_voter());
        self.0.values().all(|members| nodes.iter().all(|node| votes(members, node)))
    }

    /// The groups that a node is a member of.
    fn groups_of(&self, node: NodeId) -> Vec<u32> {
        let groups = self.0.iter().filter(|(_, members)| members.contains_key(&node));
        groups.map(|(&group, _)| group).collect()
    }
}

/// The evidence of a fault is a list with the members of each group.
impl Serialize for Memberships {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.values())
    }
}

/// Membership changes with a common deadline. Each is retried, because other faults may prevent it.
pub(super) struct Changes<'a> {
    context: &'a FaultContext<'a>,
    deadline: Instant,
    /// The latest reason for a failed attempt.
    reason: Option<String>,
}

impl<'a> Changes<'a> {
    /// Changes that are attempted for `patience` at most.
    pub(super) fn new(context: &'a FaultContext<'a>, patience: Duration) -> Changes<'a> {
        Changes { context, deadline: Instant::now() + patience, reason: None }
    }

    /// Like `new`, for changes that heal a fault, which are attempted again if they fail.
    pub(super) fn for_repair(context: &'a FaultContext<'a>, patience: Duration) -> Changes<'a> {
        let is_disturbed = !context.held_nodes().is_empty() || context.network.has_cuts();
        Changes::new(context, if is_disturbed { DISTURBED_PATIENCE } else { patience })
    }

    /// Removes a node from each of its groups.
    pub(super) fn remove(&mut self, node: NodeId, before: &Memberships) -> Result<(), String> {
        for group in before.groups_of(node) {
            self.until(group, |members| match members.get(&node) {
                None => NextStep::Done,
                Some(MemberRole::Changing) => NextStep::Wait,
                Some(_) => NextStep::Ask(MemberChange::Remove { node }),
            })?;
        }
        Ok(())
    }

    /// Demotes a node to a non-voting member in each group.
    pub(super) fn demote(&mut self, node: NodeId, before: &Memberships) -> Result<(), String> {
        for group in before.groups_of(node) {
            self.until(group, |members| match members.get(&node) {
                Some(MemberRole::Learner) => NextStep::Done,
                None | Some(MemberRole::Changing) => NextStep::Wait,
                Some(_) => NextStep::Ask(MemberChange::Demote { node }),
            })?;
        }
        Ok(())
    }

    /// Adds a node to each of its groups, without waiting for its vote.
    pub(super) fn add(&mut self, node: NodeId, before: &Memberships) -> Result<(), String> {
        let address = self.address(node);
        for group in before.groups_of(node) {
            self.until(group, |members| match members.get(&node) {
                None => NextStep::Ask(MemberChange::Add { node, address }),
                Some(_) => NextStep::Done,
            })?;
        }
        Ok(())
    }

    /// Gives a node back its vote in each group in which it had one.
    pub(super) fn restore(&mut self, node: NodeId, before: &Memberships) -> Result<(), String> {
        let address = self.address(node);
        for group in before.groups_of(node) {
            // An added node gets its vote by itself; a demoted one must be promoted.
            self.until(group, |members| match members.get(&node) {
                Some(role) if role.is_voter() => NextStep::Done,
                None => NextStep::Ask(MemberChange::Add { node, address }),
                Some(MemberRole::Learner) => NextStep::Ask(MemberChange::Promote { node }),
                Some(_) => NextStep::Wait,
            })?;
        }
        Ok(())
    }

    /// Transfers the leadership of each of its groups to a node.
    pub(super) fn let_lead(&mut self, node: NodeId, before: &Memberships) -> Result<(), String> {
        for group in before.groups_of(node) {
            self.until(group, |members| match members.get(&node) {
                Some(MemberRole::Leader) => NextStep::Done,
                _ => NextStep::Transfer(node),
            })?;
        }
        Ok(())
    }

    /// Address at which the other nodes reach `node`.
    fn address(&self, node: NodeId) -> std::net::SocketAddr {
        let platform = self.context.platform;
        let other = self.context.nodes.iter().find(|other| **other != node);
        platform.address(other.map_or(Endpoint::Client, |other| Endpoint::Node(*other)), node)
    }

    /// Sends an admin command and ignores the response, because the next list of members shows the effect.
    fn ask(&mut self, group: u32, action: AdminAction) {
        let answer = self.context.control.administer(group, action);
        self.reason = answer.err().map(|error| error.to_string());
    }

    fn until(&mut self, group: u32, next: impl Fn(&Members) -> NextStep) -> Result<(), String> {
        loop {
            match self.context.control.members(group) {
                Ok(members) => match next(&members) {
                    NextStep::Done => return Ok(()),
                    NextStep::Wait => {
                        self.reason = Some("another membership change is in progress".to_owned())
                    }
                    NextStep::Ask(change) => self.ask(group, AdminAction::ChangeMembers(change)),
                    NextStep::Transfer(to) => {
                        self.ask(group, AdminAction::Transfer { to: Some(to) });
                    }
                },
                Err(error) => self.reason = Some(error.to_string()),
            }
            if Instant::now() >= self.deadline {
                return Err(self
                    .reason
                    .clone()
                    .unwrap_or_else(|| "the membership change timed out".to_owned()));
            }
            std::thread::sleep(PAUSE);
        }
    }
}

enum NextStep {
    Done,
    Wait,
    Ask(MemberChange),
    Transfer(NodeId),
}

/// Checks that operator commands can change the members.
///
/// # Errors
/// Fails if the system has no such commands, if a node is behind since an earlier fault, or if nodes
/// know each other by different addresses.
pub(super) fn check_members_can_change(context: &FaultContext<'_>) -> Result<(), String> {
    context.check_admin(Operator::Members)?;
    context.check_caught_up()?;
    if context.control.only_replaces_members() && !context.held_nodes().is_empty() {
        return Err("this system can only replace one member, while all others run".to_owned());
    }
    let nodes = context.nodes;
    let has_one_address = |node: NodeId| {
        let others = nodes.iter().filter(|&&other| other != node);
        let address = |&other: &NodeId| context.platform.address(Endpoint::Node(other), node);
        others.map(address).collect::<BTreeSet<_>>().len() <= 1
    };
    if nodes.iter().all(|&node| has_one_address(node)) {
        return Ok(());
    }
    Err(format!(
        "on platform {} each node reaches its peers at different addresses, but a membership \
         change would give all nodes the same ones",
        context.platform.name()
    ))
}
