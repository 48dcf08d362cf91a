//! The interface between a coordinator and the groups of its cluster.

use server_core::command::{Outcome, ShardAnswer, ShardQuestion, ShardStep};
use server_core::types::GroupId;

use super::coordinator::leads_first_group;
use super::{ShardMapCache, Shared};

/// A group could not be reached in time. The request may have been performed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("ask group {group}: {reason}")]
pub struct Unreached {
    /// The group.
    pub group: u32,
    /// The last error.
    pub reason: String,
}

/// All groups of a cluster, as seen from the node of a coordinator.
pub trait Groups: Sync {
    /// The newest shard map that this node knows.
    fn view(&self) -> &ShardMapCache;

    /// Does this node lead the first group, as far as it knows?
    fn leads(&self) -> bool;

    /// Performs a step in a group. It may be performed more than once.
    fn perform(
        &self,
        group: GroupId,
        step: ShardStep,
    ) -> impl Future<Output = Result<Outcome, Unreached>> + Send;

    /// Performs a linearizable query. None if the group is not frozen for it.
    fn question(
        &self,
        group: GroupId,
        question: ShardQuestion,
    ) -> impl Future<Output = Result<Option<ShardAnswer>, Unreached>> + Send;
}

impl Groups for Shared {
    fn view(&self) -> &ShardMapCache {
        &self.view
    }

    fn leads(&self) -> bool {
        leads_first_group(self)
    }

    fn perform(
        &self,
        group: GroupId,
        step: ShardStep,
    ) -> impl Future<Output = Result<Outcome, Unreached>> + Send {
        self.group_client.perform(group, step)
    }

    fn question(
        &self,
        group: GroupId,
        question: ShardQuestion,
    ) -> impl Future<Output = Result<Option<ShardAnswer>, Unreached>> + Send {
        self.group_client.query_group(group, question)
    }
}
