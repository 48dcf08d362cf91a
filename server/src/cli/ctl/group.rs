//! Commands for groups.

use std::io::Write;

use clap::Subcommand;
use proto::client::{Client, Group, ListGroupsResponse};
use serde_json::{Value, json};

use super::output::{Output, print_table};
use super::{Answer, CtlError};

/// The warning before a group is added.
const LOSSES: &str = "\
warning: a group cannot be removed again, and with several groups:
  - there are no watches, and open ones end
  - only keys of the first group can have leases
  - a transaction can use keys of one group only
  - each group has its own revision, so a scan is not a snapshot
hint: `ctl group abort` cancels the addition until the new group serves keys";

#[derive(Debug, Clone, Subcommand)]
pub(super) enum GroupCommand {
    /// Show the groups, and the progress of an addition.
    List,
    /// Add a group, and move its share of the keys to it. This cannot be undone. With several groups
    /// there are no watches, only keys of the first group can have leases, a transaction can use
    /// keys of one group only, and scans are not at one revision.
    Add,
    /// Cancel the addition of a group, if that group serves no keys yet. The old groups then serve
    /// all keys.
    Abort,
}

pub(super) async fn group(
    mut client: Client,
    command: GroupCommand,
    output: &mut Output<'_>,
    err: &mut dyn Write,
) -> Result<Answer, CtlError> {
    match command {
        GroupCommand::List => {
            let list = client.list_groups().await?;
            let json = json!({
                "version": list.version,
                "groups": list.groups.iter().map(group_json).collect::<Vec<_>>(),
                "migration": Some(&list.migration).filter(|it| !it.is_empty()),
            });
            output.write_answer(&json, |out| {
                print_table(out, &rows(&list))?;
                match &list.migration[..] {
                    "" => Ok(()),
                    migration => writeln!(out, "{migration}"),
                }
            })?;
        }
        GroupCommand::Add => {
            // A warning that cannot be printed does not stop the command.
            let _ = writeln!(err, "{LOSSES}");
            let group = client.add_group().await?;
            output.write_answer(&json!({ "group": group }), |out| {
                writeln!(out, "group {group} is there")
            })?;
        }
        GroupCommand::Abort => {
            let group = client.abort_group().await?;
            output.write_answer(&json!({ "group": group }), |out| {
                writeln!(out, "group {group} is not added")
            })?;
        }
    }
    Ok(Answer::Yes)
}

fn group_json(group: &Group) -> Value {
    json!({
        "id": group.id,
        "state": group.state,
        "members": group.members,
        "leader": group.leader,
        "share": f64::from(group.share) / 1e6,
    })
}

fn rows(list: &ListGroupsResponse) -> Vec<Vec<String>> {
    let names = ["group", "state", "keys", "leader", "members"];
    let mut rows = vec![names.map(str::to_owned).to_vec()];
    rows.extend(list.groups.iter().map(|group| {
        let members: Vec<String> = group.members.iter().map(u64::to_string).collect();
        let leader = if group.leader == 0 { "?".to_owned() } else { group.leader.to_string() };
        let share = format!("{:.1} %", f64::from(group.share) / 1e4);
        vec![group.id.to_string(), group.state.clone(), share, leader, members.join(" ")]
    }));
    rows
}
