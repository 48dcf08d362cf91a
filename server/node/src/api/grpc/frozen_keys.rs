//! The keys that a group is known to refuse, because it hands them over to a new group.
//!
//! A group refuses a write when it applies the entry, so each attempt is replicated in full. Retries
//! would fill the log, and slow down the handover for which they wait. After the first refusal, a node
//! therefore holds requests for these keys back until the shard map changes. Safety does not depend
//! on this.

use std::sync::{Arc, PoisonError, RwLock};

use proto::kv::pipelined_request::Request;
use server_core::shard::Shards;
use server_core::types::GroupId;

use super::operation;
use crate::resharding::ShardMapCache;

/// Tracks the keys that a group is known to refuse during a migration. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct FrozenKeys {
    shards: ShardMapCache,
    handover: Arc<RwLock<Option<Handover>>>,
}

#[derive(Debug)]
struct Handover {
    /// The version of the shard map during the handover.
    version: u64,
    from: GroupId,
    /// The shard map after the handover.
    after: Shards,
}

impl Handover {
    fn moves(&self, request: &Request, group: GroupId) -> bool {
        group == self.from && operation::group_of(request, &self.after).ok() != Some(group)
    }
}

impl FrozenKeys {
    pub(super) fn new(shards: ShardMapCache) -> FrozenKeys {
        FrozenKeys { shards, handover: Arc::default() }
    }

    /// Is it known that the group would refuse the request?
    pub(super) fn contains(&self, request: &Request, group: GroupId) -> bool {
        let handover = self.handover.read().unwrap_or_else(PoisonError::into_inner);
        handover.as_ref().is_some_and(|it| {
            it.version == self.shards.get().map().version && it.moves(request, group)
        })
    }

    /// Records that a group does not serve the keys of a request. The map alone cannot tell that: a
    /// group goes on serving the moving keys while some of them have leases.
    pub(super) fn record_refusal(&self, request: &Request, group: GroupId) {
        let shards = self.shards.get();
        let map = shards.map();
        if map.migration.as_ref().is_some_and(|it| it.handing_over)
            && !self.contains(request, group)
            && operation::group_of(request, &shards).ok() == Some(group)
            && let Ok(after) = Shards::new(map.with_source_moved(group, 0))
        {
            let handover = Handover { version: map.version, from: group, after };
            if handover.moves(request, group) {
                *self.handover.write().unwrap_or_else(PoisonError::into_inner) = Some(handover);
            }
        }
    }
}
