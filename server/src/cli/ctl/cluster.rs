//! Commands for the whole cluster: status, snapshot, leadership.

use std::io::Write;

use clap::Args;
use proto::client::{Client, ClientError, StatusResponse};
use serde_json::{Value, json};

use super::comparison::{Endpoint, check_one_cluster, warnings};
use super::connect::ConnectArgs;
use super::output::{Output, print_table};
use super::{Answer, CtlError};

#[derive(Debug, Clone, Args)]
pub(super) struct StatusArgs {
    /// First found a new cluster of the one endpoint, which must be alone in its --peers. Run this
    /// once, and never from a script that starts the node.
    #[arg(long)]
    init: bool,
    /// The group.
    #[arg(long, default_value_t = 0)]
    group: u32,
}

#[derive(Debug, Clone, Args)]
pub(super) struct SnapshotArgs {
    /// Take it of this group only [default: each group of the node].
    #[arg(long)]
    group: Option<u32>,
}

#[derive(Debug, Clone, Args)]
pub(super) struct TransferLeaderArgs {
    /// The new leader [default: the voter with the longest log].
    #[arg(default_value_t = 0, hide_default_value = true)]
    to: u64,
    /// The group.
    #[arg(long, default_value_t = 0)]
    group: u32,
}

/// Asks every node, each within its own time; fails if none answers, or if they belong to
/// different clusters.
pub(super) async fn status(
    connect: &ConnectArgs,
    args: StatusArgs,
    output: &mut Output<'_>,
    err: &mut dyn Write,
) -> Result<Answer, CtlError> {
    if args.init {
        init(connect).await?;
    }
    let mut asked = Vec::new();
    for (address, mut client) in connect.per_node_clients()? {
        let status = tokio::spawn(async move { client.status_of_group(args.group).await });
        asked.push((address, status));
    }
    let mut answers = Vec::new();
    for (address, status) in asked {
        // The task does not panic.
        if let Ok(status) = status.await {
            answers.push((address, status));
        }
    }
    let endpoints = answers
        .iter()
        .filter_map(|(address, status)| Some(Endpoint { address, status: status.as_ref().ok()? }));
    let endpoints: Vec<Endpoint<'_>> = endpoints.collect();
    let one_cluster = check_one_cluster(&endpoints);
    let warnings = if one_cluster.is_ok() { warnings(&endpoints) } else { Vec::new() };
    let nodes: Vec<Value> = answers.iter().map(status_json).collect();
    let json = json!({ "nodes": nodes, "warnings": warnings });
    let names = ["address", "node", "role", "term", "leader", "committed", "applied", "version"];
    let mut rows = vec![names.map(str::to_owned).to_vec()];
    rows.extend(answers.iter().map(status_row));
    if answers.iter().any(|(_, status)| status.as_ref().is_ok_and(|node| !node.repairs.is_empty()))
    {
        rows[0].push("repair".to_owned());
        for (row, (_, status)) in rows[1..].iter_mut().zip(&answers) {
            row.extend(status.as_ref().map(describe_repairs));
        }
    }
    output.write_answer(&json, |out| print_table(out, &rows))?;
    one_cluster?;
    for warning in warnings {
        // The answer counts even if a warning cannot be printed.
        let _ = writeln!(err, "warning: {warning}");
    }
    let is_answered = answers.iter().any(|(_, status)| status.is_ok());
    match answers.into_iter().find_map(|(_, status)| status.err()) {
        Some(error) if !is_answered => Err(error.into()),
        _ => Ok(Answer::Yes),
    }
}

/// Makes the only endpoint found its cluster.
async fn init(connect: &ConnectArgs) -> Result<(), CtlError> {
    if connect.per_node_clients()?.len() != 1 {
        return Err(CtlError::Usage(
            "--init needs exactly one endpoint, because each node would found a cluster of its own\n\
             hint: nodes that all list each other in --peers need no --init"
                .to_owned(),
        ));
    }
    // This client retries, so the node may still be starting.
    connect.client()?.init().await?;
    Ok(())
}

pub(super) async fn snapshot(
    mut client: Client,
    args: SnapshotArgs,
    output: &mut Output<'_>,
) -> Result<Answer, CtlError> {
    let groups = match args.group {
        Some(group) => vec![group],
        None => client.status().await?.groups,
    };
    let mut taken = Vec::new();
    for group in groups {
        taken.push((group, client.snapshot(group).await?));
    }
    let each = taken.iter().map(|(group, index)| json!({ "group": group, "index": index }));
    let first = taken.first().map(|(_, index)| index);
    let json = json!({ "index": first, "groups": each.collect::<Vec<_>>() });
    output.write_answer(&json, |out| match taken[..] {
        [(_, index)] => writeln!(out, "snapshot up to {index}"),
        _ => taken
            .iter()
            .try_for_each(|(group, index)| writeln!(out, "group {group}: snapshot up to {index}")),
    })?;
    Ok(Answer::Yes)
}

pub(super) async fn transfer_leader(
    mut client: Client,
    args: TransferLeaderArgs,
    output: &mut Output<'_>,
) -> Result<Answer, CtlError> {
    let leader = client.transfer_leader(args.group, args.to).await?;
    output
        .write_answer(&json!({ "leader": leader }), |out| writeln!(out, "node {leader} leads"))?;
    Ok(Answer::Yes)
}

/// The answer of a node.
type NodeStatus = Result<StatusResponse, ClientError>;

/// The part that the replica of the group lacks, or else the node's first group under repair.
fn describe_repairs(status: &StatusResponse) -> String {
    let own = status.repairs.get(&status.group).cloned();
    let other =
        status.repairs.iter().next().map(|(group, part)| format!("{part} of group {group}"));
    own.or(other).unwrap_or_else(|| "none".to_owned())
}

fn status_json((address, status): &(String, NodeStatus)) -> Value {
    match status {
        Ok(status) => json!({
            "address": address,
            "node": status.node,
            "cluster": status.cluster,
            "cluster_id": status.cluster_id,
            "awaits_init": status.awaits_init,
            "role": status.role,
            "term": status.term,
            "leader": status.leader,
            "committed": status.committed,
            "applied": status.applied,
            "last_index": status.last_index,
            "persisted": status.persisted,
            "voters": status.voters,
            "learners": status.learners,
            "first_index": status.first_index,
            "snapshot_index": status.snapshot_index,
            "group": status.group,
            "groups": status.groups,
            "repair": status.repairs.get(&status.group),
            "groups_under_repair": status.repairs.keys().collect::<Vec<_>>(),
            "map_version": status.map_version,
            "migration": Some(&status.migration).filter(|it| !it.is_empty()),
            "storage": status.storage,
            "mode": status.mode,
            "version": status.version,
            "command_version": status.command_version,
            "removed": status.removed_from.contains(&status.group),
        }),
        Err(error) => json!({"address": address, "error": error.failure().message}),
    }
}

fn status_row((address, status): &(String, NodeStatus)) -> Vec<String> {
    match status {
        Ok(status) => vec![
            address.clone(),
            status.node.to_string(),
            status.role.clone(),
            status.term.to_string(),
            if status.leader == 0 { "none".to_owned() } else { status.leader.to_string() },
            status.committed.to_string(),
            status.applied.to_string(),
            status.version.clone(),
        ],
        Err(error) => vec![address.clone(), format!("no answer: {}", error.failure().message)],
    }
}
