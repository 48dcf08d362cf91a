//! The newest shard map that this node has seen.

use std::sync::{Arc, PoisonError, RwLock};

use server_core::shard::{NoGroups, ShardMap, Shards};
use tokio::sync::Notify;

/// The newest shard map that this node has seen, shared by all its parts. The map may be outdated:
/// then the groups refuse the requests that were sent by it. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ShardMapCache {
    current: Arc<RwLock<Arc<Shards>>>,
    doubts: Arc<Notify>,
}

impl ShardMapCache {
    /// Starts with this map.
    pub fn new(map: ShardMap) -> Result<ShardMapCache, NoGroups> {
        let current = Arc::new(RwLock::new(Arc::new(Shards::new(map)?)));
        Ok(ShardMapCache { current, doubts: Arc::default() })
    }

    /// The current map.
    pub fn get(&self) -> Arc<Shards> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Replaces the map by a newer one. An older one is ignored.
    pub fn update_if_newer(&self, map: ShardMap) -> Result<(), NoGroups> {
        if map.version <= self.get().map().version {
            return Ok(());
        }
        let newer = Arc::new(Shards::new(map)?);
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        if newer.map().version > current.map().version {
            tracing::debug!(version = newer.map().version, "a new shard map");
            *current = newer;
        }
        Ok(())
    }

    /// Records that a group refused a request that the map sent there, so there is a newer map.
    pub(crate) fn mark_stale(&self) {
        self.doubts.notify_one();
    }

    /// Returns when the map was marked as stale.
    pub(super) async fn marked_stale(&self) {
        self.doubts.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use server_core::types::NodeId;

    #[test]
    fn a_map_is_replaced_only_by_a_newer_one() {
        let map = ShardMap::initial(&[NodeId(1)].into(), 2);
        let newer = ShardMap { version: 9, ..map.clone() };
        let view = ShardMapCache::new(map.clone()).unwrap();
        let held = view.get();
        view.update_if_newer(newer).unwrap();
        view.update_if_newer(map).unwrap();
        assert_eq!((held.map().version, view.get().map().version), (1, 9));
    }
}
