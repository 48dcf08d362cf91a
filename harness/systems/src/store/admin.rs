//! The admin commands of the Breakwater store, sent to the leader of the group.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use platform::NodeId;
use proto::admin::change_members_request::Change;
use proto::admin::{
    AddMember, DemoteMember, ListGroupsResponse, Member, PromoteMember, RemoveMember,
};
use proto::client::{Client as KvClient, ClientError, ClientOptions};

use super::node_ids::{NodeIds, node_of};
use crate::{
    Admin, AdminAction, AdminError, BoxFuture, MemberChange, MemberRole, Members, ask_all,
};

/// Time limit for a node's answer; a node that does not answer is skipped.
const STATUS_PATIENCE: Duration = Duration::from_millis(400);

/// The commands of the store, or of a system with the same API.
pub(crate) struct Operators {
    pub(crate) groups: u16,
    /// Number of groups that a background client adds during the run.
    pub(crate) added_groups: u64,
    pub(crate) has_learners: bool,
    /// None if the id of a node is always its number.
    pub(crate) ids: Option<NodeIds>,
    /// See [`Admin::state_files`].
    pub(crate) state_files: &'static [&'static str],
}

impl Operators {
    fn id(&self, node: NodeId) -> u64 {
        self.ids.as_ref().map_or(node.0.into(), |ids| ids.current(node))
    }
}

/// Makes a node found its cluster, if it waits for that request.
pub(super) async fn init(address: SocketAddr) -> Result<(), ClientError> {
    let mut client = KvClient::new(vec![address.to_string()], ClientOptions::new());
    if client.status().await?.awaits_init {
        client.init().await?;
    }
    Ok(())
}

impl Admin for Operators {
    fn groups(&self) -> u32 {
        u32::from(self.groups)
    }

    fn added_groups<'a>(
        &'a self,
        nodes: &'a BTreeMap<NodeId, SocketAddr>,
        patience: Duration,
    ) -> BoxFuture<'a, Result<Vec<u32>, AdminError>> {
        Box::pin(async move {
            if self.added_groups == 0 {
                return Ok(Vec::new());
            }
            let list = list_groups(nodes, patience).await?;
            new_group_numbers(&list, self.groups, self.added_groups).ok_or_else(|| AdminError {
                what: "wait for the groups that --setup adds".to_owned(),
                reason: "they are not complete yet".to_owned(),
            })
        })
    }

    fn has_learners(&self) -> bool {
        self.has_learners
    }

    fn can_renumber(&self) -> bool {
        self.ids.is_some()
    }

    fn renumber(&self, node: NodeId) {
        if let Some(ids) = &self.ids {
            ids.renumber(node);
        }
    }

    fn state_files(&self) -> &'static [&'static str] {
        self.state_files
    }

    fn prepare_join(&self, node: NodeId) {
        if let Some(ids) = &self.ids {
            ids.adopt_current_ids(node);
        }
    }

    fn members<'a>(
        &'a self,
        nodes: &'a BTreeMap<NodeId, SocketAddr>,
        group: u32,
        patience: Duration,
    ) -> BoxFuture<'a, Result<Members, AdminError>> {
        Box::pin(async move {
            let what = format!("list the members of group {group}");
            let mut leader = leader(nodes, group, patience, &what).await?;
            let list = leader.list_members(group).await.map_err(|error| failed(&what, &error))?;
            Ok(list.members.iter().filter_map(role).collect())
        })
    }

    fn perform<'a>(
        &'a self,
        nodes: &'a BTreeMap<NodeId, SocketAddr>,
        group: u32,
        action: AdminAction,
        patience: Duration,
    ) -> BoxFuture<'a, Result<String, AdminError>> {
        Box::pin(async move {
            let what = action.to_string();
            let done = match action {
                AdminAction::Snapshot { node } => {
                    let address = nodes.get(&node).ok_or_else(|| AdminError {
                        what: what.clone(),
                        reason: "there is no such node".to_owned(),
                    })?;
                    let index = connect(*address, patience).snapshot(group).await;
                    index.map(|index| format!("{node} has a snapshot up to entry {index}"))
                }
                AdminAction::Transfer { to } => {
                    let mut leader = leader(nodes, group, patience, &what).await?;
                    let to = to.map_or(0, |node| self.id(node));
                    let now = leader.transfer_leader(group, to).await;
                    now.map(|id| format!("n{} leads", node_of(id).map_or(id, |node| node.0.into())))
                }
                AdminAction::ChangeMembers(change) => {
                    let mut leader = leader(nodes, group, patience, &what).await?;
                    let change = to_wire(change, |node| self.id(node));
                    let changed = leader.change_members(group, change).await;
                    changed.map(|members| format!("{} members now", members.len()))
                }
            };
            done.map_err(|error| failed(&what, &error))
        })
    }
}

/// The groups, as the leader of the first group knows them.
pub(super) async fn list_groups(
    nodes: &BTreeMap<NodeId, SocketAddr>,
    patience: Duration,
) -> Result<ListGroupsResponse, AdminError> {
    let what = "list the groups";
    let mut leader = leader(nodes, 0, patience, what).await?;
    leader.list_groups().await.map_err(|error| failed(what, &error))
}

/// The groups after the `first` ones, if there are `wanted` of them and no addition is under way.
/// The number of an abandoned group is not used again, so the numbers can have gaps.
pub(super) fn new_group_numbers(
    list: &ListGroupsResponse,
    first: u16,
    wanted: u64,
) -> Option<Vec<u32>> {
    let added = list.groups.iter().map(|group| group.id).filter(|&id| id >= u32::from(first));
    let added: Vec<u32> = added.collect();
    (list.migration.is_empty() && added.len() as u64 >= wanted).then_some(added)
}

/// A client of the group's leader.
async fn leader(
    nodes: &BTreeMap<NodeId, SocketAddr>,
    group: u32,
    patience: Duration,
    what: &str,
) -> Result<KvClient, AdminError> {
    let ask = |address| async move {
        let status = connect(address, STATUS_PATIENCE).status_of_group(group).await.ok()?;
        (status.role == "leader").then_some((status.term, address))
    };
    match ask_all(nodes, STATUS_PATIENCE, ask).await.into_values().max() {
        Some((_, address)) => Ok(connect(address, patience)),
        None => Err(AdminError {
            what: what.to_owned(),
            reason: format!("no node says that it leads group {group}"),
        }),
    }
}

fn connect(address: SocketAddr, patience: Duration) -> KvClient {
    KvClient::new(vec![address.to_string()], ClientOptions::single_attempt(patience))
}

fn to_wire(change: MemberChange, id: impl Fn(NodeId) -> u64) -> Change {
    match change {
        MemberChange::Demote { node } => Change::Demote(DemoteMember { node: id(node) }),
        MemberChange::Promote { node } => Change::Promote(PromoteMember { node: id(node) }),
        MemberChange::Remove { node } => Change::Remove(RemoveMember { node: id(node) }),
        MemberChange::Add { node, address } => Change::Add(AddMember {
            node: id(node),
            address: address.to_string(),
            stay_learner: false,
        }),
    }
}

fn role(member: &Member) -> Option<(NodeId, MemberRole)> {
    let role = match member.role.as_str() {
        "leader" => MemberRole::Leader,
        "voter" => MemberRole::Voter,
        "learner" => MemberRole::Learner,
        _ => MemberRole::Changing,
    };
    Some((node_of(member.node)?, role))
}

fn failed(what: &str, error: &ClientError) -> AdminError {
    AdminError { what: what.to_owned(), reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use proto::admin::Group;

    use super::*;

    #[test]
    fn groups_count_as_added_when_no_addition_is_left() {
        let added = |ids: &[u32], migration: &str| {
            let groups = ids.iter().map(|&id| Group { id, ..Group::default() }).collect();
            new_group_numbers(
                &ListGroupsResponse { version: 1, groups, migration: migration.into() },
                2,
                1,
            )
        };
        assert_eq!(added(&[0, 1], ""), None);
        assert_eq!(added(&[0, 1, 2], "copying"), None);
        assert_eq!(added(&[0, 1, 3], ""), Some(vec![3]));
    }
}
