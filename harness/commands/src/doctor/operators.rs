//! Tries each admin command, and confirms its effect by the list of members and the status.

use std::time::Duration;

use nemesis::NodeControl;
use platform::NodeId;
use systems::{AdminAction, MemberChange, MemberRole, Members, Operator};

use super::checklist::{Checklist, Failure, Halted};
use super::load;
use super::trial::Trial;

/// Time in which a command must have had its effect. It is repeated until then.
pub(super) const EFFECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The commands act on the first group of a system that has several.
const GROUP: u32 = 0;

pub(super) fn check(checklist: &mut Checklist, trial: &Trial) -> Result<(), Halted> {
    let has = |operator| trial.system.admin().is_some_and(|admin| admin.has_operator(operator));
    let is_cluster = trial.cluster.client_facing_nodes().len() >= 3;
    if !has(Operator::Snapshot) {
        checklist.record_missing_optional("operators.snapshot");
    } else {
        // The other commands do not depend on this one.
        let _ = checklist.check("operators.snapshot", || snapshot(trial));
    }
    if !has(Operator::Transfer) {
        checklist.record_missing_optional("operators.transfer");
    } else if is_cluster {
        let _ = checklist.check("operators.transfer", || transfer(trial));
    } else {
        checklist.print_untried("operators.transfer", "needs --nodes 3");
    }
    if !has(Operator::Members) {
        checklist.record_missing_optional("operators.members");
        return Ok(());
    }
    checklist.check("operators.members", || list_members(trial))?;
    if !is_cluster || trial.platform.name() != "namespaces" {
        checklist.print_untried("operators.remove", "needs --nodes 3 and the platform namespaces");
        return Ok(());
    }
    change_members(checklist, trial)?;
    if trial.control.only_replaces_members() {
        return Ok(());
    }
    let part = "fault membership";
    let hint =
        "if a removed member cannot return, write `removed-can-return = false` in [operators]";
    let fault = trial
        .inject("membership shrink, one")
        .map_err(|failure| checklist.fail(part, failure.with_hint(hint)))?;
    match fault.reason {
        Some(reason) => checklist.print_untried(part, &reason),
        None => checklist.pass(part, &fault.description),
    }
    Ok(())
}

fn leader(trial: &Trial) -> Result<NodeId, Failure> {
    let leader = || trial.control.leader().ok_or_else(|| "no node leads".to_owned());
    trial.retry(EFFECT_TIMEOUT, leader).map_err(Failure::new)
}

fn follower(trial: &Trial) -> Result<NodeId, Failure> {
    let leader = leader(trial)?;
    let follower = trial.cluster.client_facing_nodes().iter().rfind(|&&node| node != leader);
    follower.copied().ok_or_else(|| Failure::new("there is no follower"))
}

fn give(trial: &Trial, action: AdminAction) -> Result<String, String> {
    trial.control.administer(GROUP, action).map_err(|error| error.to_string())
}

fn members(trial: &Trial) -> Result<Members, String> {
    trial.control.members(GROUP).map_err(|error| error.to_string())
}

fn snapshot(trial: &Trial) -> Result<String, Failure> {
    let node = leader(trial)?;
    let taken = trial.retry(EFFECT_TIMEOUT, || {
        // A system may refuse a snapshot until there are new writes, which a run always has.
        give(trial, AdminAction::Snapshot { node })
            .inspect_err(|_| load::of(&trial.adapter_file).add_writes(trial, node))
    });
    taken.map(|_| format!("{node} took a snapshot")).map_err(|reason| {
        Failure::new(reason)
            .with_hint("the command must make `target` take a snapshot, and exit with 0")
    })
}

fn transfer(trial: &Trial) -> Result<String, Failure> {
    let target = follower(trial)?;
    let moved = trial.retry(EFFECT_TIMEOUT, || {
        if trial.control.leader() == Some(target) {
            return Ok(format!("{target} leads now"));
        }
        give(trial, AdminAction::Transfer { to: Some(target) })?;
        Err(format!("the command succeeded, but {target} does not lead"))
    });
    moved.map_err(|reason| {
        Failure::new(reason)
            .with_hint("the command must make `target` the leader, as its status shows")
    })
}

fn list_members(trial: &Trial) -> Result<String, Failure> {
    let nodes = trial.cluster.client_facing_nodes();
    let listed = trial.retry(EFFECT_TIMEOUT, || {
        let members = members(trial)?;
        match nodes.iter().find(|node| !members.get(node).is_some_and(|role| role.is_voter())) {
            Some(node) => Err(format!("{node} is not listed as a leader or a voter")),
            None => Ok("all nodes vote".to_owned()),
        }
    });
    listed.map_err(|reason| {
        Failure::new(reason).with_hint(
            "the command must print a line `NODE ROLE` for each member, such as `n2 voter` or \
             `10.0.0.1 leader`",
        )
    })
}

/// Demotes a follower and promotes it again, and then replaces it with a node without data.
fn change_members(checklist: &mut Checklist, trial: &Trial) -> Result<(), Halted> {
    let node = follower(trial).map_err(|failure| checklist.fail("leader", failure))?;
    let control = &trial.control;
    let is_added_first = control.adds_before_start();
    if !control.has_learners() {
        checklist.record_missing_optional("operators.demote");
    } else if !control.only_replaces_members() {
        checklist.check("operators.demote", || {
            let is_done = |role| role == Some(MemberRole::Learner);
            change(trial, node, "is a learner", is_done, |_| MemberChange::Demote { node })
        })?;
        checklist.check("operators.promote", || restore(trial, node))?;
    }
    checklist.check("operators.remove", || {
        let is_done = |role: Option<MemberRole>| role.is_none();
        change(trial, node, "is not a member", is_done, |_| MemberChange::Remove { node })
    })?;
    checklist.check("operators.add", || {
        trial.platform.process().kill(node).map_err(Failure::new)?;
        control.wipe(node).map_err(Failure::new)?;
        if is_added_first {
            let is_done = |role: Option<MemberRole>| role.is_some();
            change(trial, node, "is a member", is_done, |_| addition(trial, node))?;
        }
        control.restart_joining(node).map_err(Failure::new)?;
        let joined = restore(trial, node).and_then(|_| trial.await_service(node));
        joined.map(|()| format!("{node} joined without its data, and votes")).map_err(|failure| {
            trial.with_log(failure, node).with_hint(
                "a node without data is started with `node.join`, or with `joins` set. Set \
                 `operators.add-before-start` if it must be added before it starts",
            )
        })
    })
}

fn addition(trial: &Trial, node: NodeId) -> MemberChange {
    MemberChange::Add { node, address: trial.platform.listen_address(node) }
}

/// Adds and promotes a node until it votes.
fn restore(trial: &Trial, node: NodeId) -> Result<String, Failure> {
    let votes = |role: Option<MemberRole>| role.is_some_and(MemberRole::is_voter);
    change(trial, node, "votes", votes, |role| match role {
        None => addition(trial, node),
        Some(_) => MemberChange::Promote { node },
    })
}

/// Runs the admin command that fits the node's role, until the list of members shows the goal.
fn change(
    trial: &Trial,
    node: NodeId,
    goal: &str,
    is_done: impl Fn(Option<MemberRole>) -> bool,
    command: impl Fn(Option<MemberRole>) -> MemberChange,
) -> Result<String, Failure> {
    let changed = trial.retry(EFFECT_TIMEOUT, || {
        let role = members(trial)?.get(&node).copied();
        if is_done(role) {
            return Ok(format!("{node} {goal}"));
        }
        if role == Some(MemberRole::Changing) {
            return Err(format!("{node} is still listed as changing"));
        }
        give(trial, AdminAction::ChangeMembers(command(role)))?;
        Err(format!("the command succeeded, but the member list does not show that {node} {goal}"))
    });
    changed.map_err(|reason| {
        Failure::new(reason)
            .with_hint("the command acts on `target`; `operators.members` must show the change")
    })
}
