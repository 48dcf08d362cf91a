//! Cancels the addition of a group at an operator's request.

use std::time::{Duration, Instant};

use server_core::types::{GroupId, NodeId};

use super::Resharding;
use super::coordinator::{
    StepError, change_map, current_map, first_leader_elsewhere, leads_first_group,
};

/// Interval at which the operator's request checks whether the keys are back.
const POLL: Duration = Duration::from_millis(20);

/// The reason why the addition was not cancelled, or not yet.
#[derive(Debug, thiserror::Error)]
pub enum AbortError {
    /// This node does not lead the first group.
    #[error("this node does not lead the first group")]
    NotLeader {
        /// The known leader.
        leader: Option<NodeId>,
    },
    /// No group is being added.
    #[error("no group is being added")]
    NotAdding,
    /// The new group already serves keys.
    #[error(
        "group {group} serves keys already, so its addition cannot be cancelled\n\
         hint: it goes on once all groups have leaders and room on their disks; `ctl group list` \
         shows what it waits for"
    )]
    HasKeys {
        /// The group.
        group: u32,
    },
    /// The first group could not be reached.
    #[error("{0}")]
    InDoubt(String),
    /// The cancellation takes longer than the timeout, and continues.
    #[error(
        "the keys have not returned yet; the cancellation continues\nhint: `ctl group list` shows its progress"
    )]
    Slow,
}

impl Resharding {
    /// Cancels the addition of a group, and waits until the old groups serve all its keys again.
    pub async fn abort_group(&self, timeout: Duration) -> Result<GroupId, AbortError> {
        let shared = &*self.0;
        let in_doubt = |error: StepError| AbortError::InDoubt(error.to_string());
        let deadline = Instant::now() + timeout;
        let mut given_up = None;
        while Instant::now() < deadline {
            if !leads_first_group(shared) {
                let leader = first_leader_elsewhere(shared);
                return Err(AbortError::NotLeader { leader });
            }
            let map = current_map(shared).await.map_err(in_doubt)?;
            let Some(migration) = &map.migration else {
                return given_up.ok_or(AbortError::NotAdding);
            };
            let group = migration.group_id();
            if !migration.moved.is_empty() {
                return Err(AbortError::HasKeys { group: group.0 });
            }
            match map.give_back() {
                Some(back) => {
                    if change_map(shared, &map, back).await.map_err(in_doubt)? {
                        tracing::info!(group = group.0, "an operator gives up a group");
                        given_up = Some(group);
                    }
                }
                // The keys are moving back.
                None => {
                    given_up = Some(group);
                    tokio::time::sleep(POLL).await;
                }
            }
        }
        Err(AbortError::Slow)
    }
}
