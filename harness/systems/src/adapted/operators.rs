//! The admin commands of an adapter file: members, leadership and snapshots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};
use tokio::time::Instant;

use super::commands::{Addresses, Commands};
use crate::adapter_file::scope::peer;
use crate::command::shortened;
use crate::{
    Admin, AdminAction, AdminError, BoxFuture, MemberChange, MemberRole, Members, NodeStatus,
    Operator, System, ask_all,
};

/// Pause between two checks whether the leader has changed.
const POLL: Duration = Duration::from_millis(50);

pub(super) struct AdapterAdmin {
    pub(super) commands: Arc<Commands>,
    /// Tells which node leads.
    pub(super) wire: Arc<dyn System>,
}

type Statuses = BTreeMap<NodeId, NodeStatus>;

fn leader(statuses: &Statuses) -> Option<NodeId> {
    let leaders = statuses.iter().filter(|(_, status)| status.leads);
    leaders.max_by_key(|(_, status)| status.term).map(|(&node, _)| node)
}

impl AdapterAdmin {
    async fn statuses(&self, nodes: &Addresses) -> Statuses {
        let timeout = self.wire.status_patience();
        ask_all(nodes, timeout, |address| self.wire.status(address, timeout)).await
    }

    fn timeout(&self, default: Duration) -> Duration {
        self.commands.adapter.operators.timeout.unwrap_or(default)
    }

    async fn run(
        &self,
        name: &str,
        nodes: &Addresses,
        [leader, target]: [NodeId; 2],
        timeout: Duration,
    ) -> Result<String, String> {
        let commands = self.commands.adapter.operators.commands();
        let found = commands.iter().find(|(other, command)| *other == name && !command.is_empty());
        let (_, command) = found.ok_or_else(|| format!("[operators] has no command `{name}`"))?;
        let named = |node| nodes.get(&node).map(|&address| peer(node, address));
        let scope = self
            .commands
            .template_scope(nodes)
            .with("leader", named(leader))
            .with("target", named(target));
        self.commands.run(scope, &format!("operators.{name}"), command, self.timeout(timeout)).await
    }

    async fn list(&self, nodes: &Addresses, timeout: Duration) -> Result<Members, String> {
        let leader = leader(&self.statuses(nodes).await).ok_or("no node leads")?;
        let mut members =
            parse_members(&self.run("members", nodes, [leader; 2], timeout).await?, nodes)?;
        if !members.values().any(|role| *role == MemberRole::Leader)
            && let Some(role @ MemberRole::Voter) = members.get_mut(&leader)
        {
            *role = MemberRole::Leader;
        }
        Ok(members)
    }

    async fn act(
        &self,
        nodes: &Addresses,
        action: AdminAction,
        timeout: Duration,
    ) -> Result<String, String> {
        let statuses = self.statuses(nodes).await;
        let leader = leader(&statuses).ok_or("no node leads")?;
        let (name, target) = match action {
            AdminAction::Transfer { to: Some(node) } => ("transfer", node),
            AdminAction::Transfer { to: None } => {
                let others = statuses.iter().filter(|(node, _)| **node != leader);
                let furthest = others.max_by_key(|(_, status)| status.committed);
                ("transfer", *furthest.ok_or("no other node answers")?.0)
            }
            AdminAction::Snapshot { node } => ("snapshot", node),
            AdminAction::ChangeMembers(MemberChange::Add { node, .. }) => ("add", node),
            AdminAction::ChangeMembers(MemberChange::Remove { node }) => ("remove", node),
            AdminAction::ChangeMembers(MemberChange::Promote { node }) => ("promote", node),
            AdminAction::ChangeMembers(MemberChange::Demote { node }) => ("demote", node),
        };
        let output = self.run(name, nodes, [leader, target], timeout).await?;
        if matches!(action, AdminAction::Transfer { .. }) {
            return self.await_other_leader(nodes, leader, self.timeout(timeout)).await;
        }
        let done = || format!("operators.{name} for {target} ended with status 0");
        Ok(output.lines().next_back().map_or_else(done, shortened))
    }

    /// Waits until another node leads. The exit status of a command does not show that the leader has changed.
    async fn await_other_leader(
        &self,
        nodes: &Addresses,
        old: NodeId,
        timeout: Duration,
    ) -> Result<String, String> {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(new) = leader(&self.statuses(nodes).await).filter(|&node| node != old) {
                return Ok(format!("{new} leads"));
            }
            if Instant::now() >= deadline {
                return Err(format!(
                    "operators.transfer succeeded, but no node other than {old} is the leader \
                     after {timeout:?}"
                ));
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

/// Parses lines such as `n2 voter` or `10.0.0.2:7001 learner`.
fn parse_members(output: &str, nodes: &Addresses) -> Result<Members, String> {
    let member = |line: &str| {
        let (name, role) = line.split_once(char::is_whitespace)?;
        let host = name.rsplit_once(':').map_or(name, |(host, _)| host);
        let by_address = nodes.iter().find(|(_, address)| address.to_string() == name);
        let (node, _) = by_address.or_else(|| {
            nodes.iter().find(|(node, at)| node.to_string() == name || at.ip().to_string() == host)
        })?;
        let role = MemberRole::deserialize(StrDeserializer::<Error>::new(role.trim())).ok()?;
        Some((*node, role))
    };
    let lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
    let parsed = lines.map(|line| {
        member(line).ok_or_else(|| {
            format!(
                "operators.members printed {:?}; expected a node's name or address, and leader, \
                 voter, learner or changing",
                shortened(line)
            )
        })
    });
    let members = parsed.collect::<Result<Members, _>>()?;
    if members.is_empty() { Err("operators.members printed no member".into()) } else { Ok(members) }
}

impl Admin for AdapterAdmin {
    fn groups(&self) -> u32 {
        1
    }

    fn has_operator(&self, operator: Operator) -> bool {
        self.commands.adapter.has_operator(operator)
    }

    fn has_learners(&self) -> bool {
        !self.commands.adapter.operators.demote.is_empty()
    }

    fn only_replaces_members(&self) -> bool {
        !self.commands.adapter.operators.removed_can_return.unwrap_or(!self.adds_before_start())
    }

    fn adds_before_start(&self) -> bool {
        self.commands.adapter.operators.add_before_start
    }

    fn members<'a>(
        &'a self,
        nodes: &'a Addresses,
        _group: u32,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Members, AdminError>> {
        Box::pin(async move {
            let failed = |reason| AdminError { what: "list the members".to_owned(), reason };
            self.list(nodes, timeout).await.map_err(failed)
        })
    }

    fn perform<'a>(
        &'a self,
        nodes: &'a Addresses,
        _group: u32,
        action: AdminAction,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<String, AdminError>> {
        Box::pin(async move {
            let failed = |reason| AdminError { what: action.to_string(), reason };
            self.act(nodes, action, timeout).await.map_err(failed)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_named_by_name_or_address_and_no_output_is_no_list() {
        let at = |number: u8| (NodeId(number.into()), ([10, 0, 0, number], 7001).into());
        let nodes = Addresses::from([at(1), at(2), at(3)]);
        let members = parse_members("n1 leader\n10.0.0.2:9 voter\n\n10.0.0.3\tlearner", &nodes);
        let roles = [MemberRole::Leader, MemberRole::Voter, MemberRole::Learner];
        assert_eq!(Vec::from_iter(members.unwrap().into_values()), roles);
        for output in ["", "n4 voter", "n1 PRIMARY", "n1"] {
            assert!(parse_members(output, &nodes).is_err(), "{output}");
        }
    }
}
