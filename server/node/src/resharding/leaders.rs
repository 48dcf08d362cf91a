//! Transfers the leadership of groups while this node leads too many.
//!
//! One group is transferred at a time, and only if the same transfer was due for a whole interval.
//! While a group is unhealthy or changes its members, no leadership is transferred.

use std::time::Duration;

use server_core::replica::{MemberRole, ReplicaStatus};
use server_core::shard::{LedGroup, choose_handover};
use server_core::types::{GroupId, NodeId, Role};

use super::Shared;
use crate::driver::Administer;

/// Time limit for a transfer.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Balances the leaders until the future is dropped. With an interval of zero it does nothing.
pub(super) async fn run(shared: &Shared, interval: Duration) {
    if interval.is_zero() {
        return std::future::pending().await;
    }
    let mut before = None;
    loop {
        tokio::time::sleep(interval).await;
        let now = wanted(shared);
        match now.filter(|_| now == before) {
            None => before = now,
            Some((group, to)) => {
                before = None;
                hand_over(shared, group, to).await;
            }
        }
    }
}

async fn hand_over(shared: &Shared, group: GroupId, to: NodeId) {
    let transfer = shared.node.administer(group, Administer::TransferLeader { to: Some(to) });
    match tokio::time::timeout(LEADER_TIMEOUT, transfer).await {
        Ok(Ok(_)) => tracing::info!(group = group.0, to = to.0, "handed a group over"),
        Ok(Err(error)) => tracing::debug!(group = group.0, to = to.0, "hand over: {error}"),
        Err(_) => tracing::debug!(group = group.0, to = to.0, "hand over: no answer in time"),
    }
}

/// The transfer that is due now, if all groups are healthy.
fn wanted(shared: &Shared) -> Option<(GroupId, NodeId)> {
    if shared.view.get().map().migration.is_some() {
        return None;
    }
    let mut groups = Vec::new();
    for group in shared.node.groups() {
        let Some(status) = shared.node.status(group) else { continue };
        if !is_well(&status) {
            return None;
        }
        groups.push(LedGroup { group, leader: status.leader, voters: status.voters });
    }
    let is_unfit = |to: &NodeId| {
        groups.iter().any(|led| shared.node.repair_status(led.group).unfit.contains(to))
    };
    choose_handover(shared.config.node, &groups).filter(|(_, to)| !is_unfit(to))
}

/// Are all members of a group that this node leads reachable, and is no change of members in
/// progress?
fn is_well(status: &ReplicaStatus) -> bool {
    let is_settled =
        |role| matches!(role, MemberRole::Leader | MemberRole::Voter | MemberRole::Learner);
    status.role != Role::Leader
        || status.members.iter().all(|member| {
            let hears = member.node == status.id || member.progress.is_some_and(|it| it.active);
            hears && is_settled(member.role)
        })
}
