//! Commands for the members of groups.

use std::io::Write;

use clap::{Args, Subcommand};
use proto::admin::{
    AddMember, DemoteMember, PromoteMember, RemoveMember, ReplaceMember, UpdateMember,
};
use proto::client::{Client, ClientError, Group, ListMembersResponse, Member, MemberChange};
use serde_json::{Value, json};

use super::comparison::name_groups;
use super::output::{Output, print_table};
use super::{Answer, CtlError};

#[derive(Debug, Clone, Subcommand)]
pub(super) enum MemberCommand {
    /// Show who belongs to a group.
    List {
        #[arg(long, default_value_t = 0)]
        group: u32,
    },
    /// Add a node. It votes once it has caught up.
    ///
    /// A node that was removed returns to all its groups. A new one joins the first group;
    /// `rebalance --add` gives it replicas of others.
    Add {
        /// The node's id.
        node: u64,
        /// The node's address, HOST:PORT.
        address: String,
        /// Never let it vote by itself.
        #[arg(long)]
        learner: bool,
        #[command(flatten)]
        only: Only,
    },
    /// Let a learner vote.
    Promote {
        /// The node's id.
        node: u64,
        #[command(flatten)]
        only: Only,
    },
    /// Take a voter's vote away; it goes on learning.
    Demote {
        /// The node's id.
        node: u64,
        #[command(flatten)]
        only: Only,
    },
    /// Remove a node.
    Remove {
        /// The node's id.
        node: u64,
        #[command(flatten)]
        only: Only,
    },
    /// Say where a node is now that has moved.
    Update {
        /// The node's id.
        node: u64,
        /// The new address, HOST:PORT.
        address: String,
        #[command(flatten)]
        only: Only,
    },
    /// Let a new node take the place of another one, which may be dead.
    Replace {
        /// The number of the one that goes.
        old: u64,
        /// The number of the one that comes.
        new: u64,
        /// The address of the one that comes, HOST:PORT.
        address: String,
        #[command(flatten)]
        only: Only,
    },
}

#[derive(Debug, Clone, Args)]
pub(super) struct Only {
    /// Change this group only [default: every group that it concerns].
    #[arg(long)]
    group: Option<u32>,
}

pub(super) async fn member(
    mut client: Client,
    command: MemberCommand,
    output: &mut Output<'_>,
    err: &mut dyn Write,
) -> Result<Answer, CtlError> {
    let (only, change) = match command {
        MemberCommand::List { group } => {
            return list(&client.list_members(group).await?, output);
        }
        MemberCommand::Add { node, address, learner, only } => {
            (only, MemberChange::Add(AddMember { node, address, stay_learner: learner }))
        }
        MemberCommand::Promote { node, only } => {
            (only, MemberChange::Promote(PromoteMember { node }))
        }
        MemberCommand::Demote { node, only } => (only, MemberChange::Demote(DemoteMember { node })),
        MemberCommand::Remove { node, only } => (only, MemberChange::Remove(RemoveMember { node })),
        MemberCommand::Update { node, address, only } => {
            (only, MemberChange::Update(UpdateMember { node, address }))
        }
        MemberCommand::Replace { old, new, address, only } => {
            let replace = ReplaceMember { old_node: old, new_node: new, address };
            (only, MemberChange::Replace(replace))
        }
    };
    let changed = match only.group {
        Some(group) => vec![(group, client.change_members(group, change.clone()).await?)],
        None => change_everywhere(&mut client, &change).await?,
    };
    // The members of the first group, as in earlier versions, and of each group.
    let members = |members: &[Member]| members.iter().map(member_json).collect::<Vec<_>>();
    let groups =
        changed.iter().map(|(group, it)| json!({ "group": group, "members": members(it) }));
    let first = changed.first().map(|(_, it)| members(it)).unwrap_or_default();
    let json = json!({ "members": first, "groups": groups.collect::<Vec<_>>() });
    output.write_answer(&json, |out| {
        for (group, members) in &changed {
            if changed.len() > 1 {
                writeln!(out, "group {group}:")?;
            }
            print_table(out, &rows(members))?;
        }
        Ok(())
    })?;
    if let MemberChange::Add(AddMember { node, address, .. }) = &change
        && only.group.is_none()
        && let Ok(list) = client.list_groups().await
    {
        let lacks_node = |group: &&Group| {
            !group.members.contains(node) && changed.iter().all(|(id, _)| *id != group.id)
        };
        let others: Vec<u32> =
            list.groups.iter().filter(lacks_node).map(|group| group.id).collect();
        if !others.is_empty() {
            // The change is done even if the warning cannot be printed.
            let _ = writeln!(
                err,
                "warning: node {node} has no copy of {}\n\
                 hint: `ctl rebalance --add {node}={address}` gives it its share of all groups",
                name_groups(&others)
            );
        }
    }
    Ok(Answer::Yes)
}

/// Prints the members. The table has a column for repairs only while there is one.
fn list(list: &ListMembersResponse, output: &mut Output<'_>) -> Result<Answer, CtlError> {
    let repairs = &list.repairs;
    let members = list.members.iter().map(|member| {
        let mut json = member_json(member);
        json["repair"] = json!(repairs.get(&member.node));
        json
    });
    let json = json!({
        "group": list.group,
        "leader": list.leader,
        "term": list.term,
        "members": members.collect::<Vec<_>>(),
    });
    let mut rows = rows(&list.members);
    if !repairs.is_empty() {
        rows[0].push("repair".to_owned());
        for (row, member) in rows[1..].iter_mut().zip(&list.members) {
            row.push(repairs.get(&member.node).map_or("none", String::as_str).to_owned());
        }
    }
    output.write_answer(&json, |out| print_table(out, &rows))?;
    Ok(Answer::Yes)
}

/// Performs a change in all groups that it concerns, even if it fails in one of them. Repeating the
/// command continues where it stopped.
async fn change_everywhere(
    client: &mut Client,
    change: &MemberChange,
) -> Result<Vec<(u32, Vec<Member>)>, CtlError> {
    // The leader of the first group knows all groups.
    let first = client.list_members(0).await?.group;
    let groups = client.list_groups().await?.groups;
    let is_one = groups.len() == 1;
    let mut changed = Vec::new();
    let mut failed = None;
    for group in groups {
        match change_if_concerned(client, &group, change).await {
            Ok(members) => changed.extend(members.map(|members| (group.id, members))),
            Err(source) if is_one => return Err(source.into()),
            Err(source) => failed = failed.or(Some(CtlError::Group { group: group.id, source })),
        }
    }
    match failed {
        Some(error) => Err(error),
        // A new node joins the first group; for the rest the store says what is wrong.
        None if changed.is_empty() => {
            Ok(vec![(first, client.change_members(first, change.clone()).await?)])
        }
        None => Ok(changed),
    }
}

async fn change_if_concerned(
    client: &mut Client,
    group: &Group,
    change: &MemberChange,
) -> Result<Option<Vec<Member>>, ClientError> {
    let members = client.list_members(group.id).await?.members;
    let find = |node: u64| members.iter().find(|member| member.node == node);
    let is_learner = |member: &Member| member.role == "learner";
    let is_concerned = match change {
        MemberChange::Add(it) => group.members.contains(&it.node) && find(it.node).is_none(),
        MemberChange::Promote(it) => find(it.node).is_some_and(is_learner),
        MemberChange::Demote(it) => find(it.node).is_some_and(|member| !is_learner(member)),
        MemberChange::Remove(it) => find(it.node).is_some(),
        MemberChange::Update(it) => find(it.node).is_some_and(|at| at.address != it.address),
        MemberChange::Replace(it) => find(it.old_node).is_some(),
    };
    if is_concerned {
        client.change_members(group.id, change.clone()).await.map(Some)
    } else {
        Ok(None)
    }
}

fn member_json(member: &Member) -> Value {
    json!({
        "node": member.node,
        "address": member.address,
        "role": member.role,
        "match_index": member.match_index,
        "lag": member.lag,
        "active": member.active,
    })
}

fn rows(members: &[Member]) -> Vec<Vec<String>> {
    let names = ["node", "address", "role", "match", "lag", "active"];
    let mut rows = vec![names.map(str::to_owned).to_vec()];
    rows.extend(members.iter().map(|member| {
        vec![
            member.node.to_string(),
            member.address.clone(),
            member.role.clone(),
            member.match_index.to_string(),
            member.lag.to_string(),
            if member.active { "yes" } else { "no" }.to_owned(),
        ]
    }));
    rows
}
