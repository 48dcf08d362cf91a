//! Changes the members of a group, through the group's leader on any node.

use std::time::{Duration, Instant};

use proto::admin::admin_client::AdminClient;
use proto::admin::change_members_request::Change;
use proto::admin::{
    AddMember, ChangeMembersRequest, DemoteMember, ListMembersRequest, Member, PromoteMember,
    RemoveMember, ReplaceMember, UpdateMember,
};
use proto::status::error_detail;
use server_core::replica::MemberChange;
use server_core::types::{GroupId, NodeId};
use tonic::Status;

use super::group_client::{Failed, GroupClient};
use crate::driver::Administer;

/// The pause between two attempts. Another change may have to complete first.
const PAUSE: Duration = Duration::from_millis(200);

impl GroupClient {
    /// Changes the members of a group, and waits until the change is complete. The error is that of
    /// the last attempt.
    pub(super) async fn change_members(
        &self,
        group: GroupId,
        change: &MemberChange,
        deadline: Instant,
    ) -> Result<(), String> {
        let attempt = |leader| self.attempt_members(group, leader, change, deadline);
        let changed = self.ask_leader(group, deadline, PAUSE, attempt).await;
        changed.map_err(|reason| format!("change the members of group {}: {reason}", group.0))
    }

    async fn attempt_members(
        &self,
        group: GroupId,
        leader: NodeId,
        change: &MemberChange,
        deadline: Instant,
    ) -> Result<(), Failed> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        if leader == self.id {
            let status = self.node.status(group);
            let voters = status.map(|it| it.voters).unwrap_or_default();
            if is_reached(change, &voters) {
                return Ok(());
            }
            let ticks = timeout.as_nanos() / self.tick.as_nanos().max(1);
            let timeout_ticks = u64::try_from(ticks).unwrap_or(u64::MAX).max(1);
            let change = change.clone();
            let what = Administer::ChangeMembers { change, timeout_ticks };
            let done = self.node.administer(group, what).await;
            return done.map(drop).map_err(|error| Failed::new(error.to_string()));
        }
        let mut client = AdminClient::new(self.channel(leader)?);
        let list = self.authorized_request(ListMembersRequest { group: group.0 });
        let list = client.list_members(list).await.map_err(failed_at)?.into_inner();
        let votes = |member: &&Member| ["leader", "voter"].contains(&&member.role[..]);
        let voters = list.members.iter().filter(votes).map(|member| NodeId(member.node));
        if is_reached(change, &voters.collect::<Vec<_>>()) {
            return Ok(());
        }
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1);
        let change = Some(to_wire(change));
        let request = ChangeMembersRequest { group: group.0, change, timeout_ms };
        let changed = client.change_members(self.authorized_request(request)).await;
        changed.map(drop).map_err(failed_at)
    }
}

/// Do these voters match the result of a change?
fn is_reached(change: &MemberChange, voters: &[NodeId]) -> bool {
    match change {
        MemberChange::Add { node, .. } => voters.contains(node),
        MemberChange::Remove { node } => !voters.is_empty() && !voters.contains(node),
        MemberChange::Replace { old, new, .. } => voters.contains(new) && !voters.contains(old),
        MemberChange::Promote { .. }
        | MemberChange::Demote { .. }
        | MemberChange::Update { .. } => false,
    }
}

fn to_wire(change: &MemberChange) -> Change {
    match change.clone() {
        MemberChange::Add { node, address, stay_learner } => {
            Change::Add(AddMember { node: node.0, address, stay_learner })
        }
        MemberChange::Promote { node } => Change::Promote(PromoteMember { node: node.0 }),
        MemberChange::Demote { node } => Change::Demote(DemoteMember { node: node.0 }),
        MemberChange::Remove { node } => Change::Remove(RemoveMember { node: node.0 }),
        MemberChange::Update { node, address } => {
            Change::Update(UpdateMember { node: node.0, address })
        }
        MemberChange::Replace { old, new, address } => {
            Change::Replace(ReplaceMember { old_node: old.0, new_node: new.0, address })
        }
    }
}

fn failed_at(status: Status) -> Failed {
    let detail = error_detail(&status).unwrap_or_default();
    let leader = Some(NodeId(detail.leader_node)).filter(|leader| leader.0 != 0);
    Failed { reason: status.message().to_owned(), leader }
}
