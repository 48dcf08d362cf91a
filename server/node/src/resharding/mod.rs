//! Resharding: adds groups while the cluster serves requests and moves keys to them, and spreads
//! replicas and leaders over the nodes.
//!
//! The shard map is replicated in the first group. A new version replaces only the version that it
//! was made from. The leader of the first group coordinates the addition of a group according to
//! the map. After a change of leader the next one continues, because each step can be repeated. The
//! other nodes read the map, add replicas of their groups, and route requests by it.
//!
//! ```text
//!            first group           source groups (one after the other)     new group
//! Creating   map: its members make room ─────────────────────────────────> Reserve: serves nothing
//! Moving     map: sessions are opened in it too
//!                                  its keys ─────────────────────────────> Ingest, page by page
//!            map: handing over
//!                                                                          Freeze: has a majority
//!                                  Freeze: keeps its part, refuses the rest
//!                                  what changed, its sessions ───────────> Ingest, Forget
//!                                                                          Activate: serves them
//!            map: requests go there
//!                                  Forget, page by page, before the next source
//! Forgetting map                   Forget, page by page, whatever is left
//! (none)     map: it is one of the groups
//! ```
//!
//! Cancellation, after a time without progress or by an operator: the map says `Returning`, the
//! source serves all its keys again (Activate), and the new group is abandoned, or tried again if
//! it has keys of other groups.
//!
//! Invariants:
//! - the fence is in the logs of the groups: a group refuses each request for a key that it does
//!   not serve when the entry is applied or the key is read, whichever node sent it, and the
//!   request has no effect;
//! - a group serves a segment only after the source has stopped serving it and all its keys have
//!   arrived: no key is lost, and none is served by two groups;
//! - a late step of a completed migration changes nothing: each handover has a name of its own, and
//!   the groups know the last one;
//! - keys of a cancelled handover are served by no group, because no map routes requests to them,
//!   and they are deleted before the next handover;
//! - the version of a key continues, and the revisions of a group that gets keys start above those
//!   of the source groups;
//! - a write with a session that is repeated after its key has moved gets its first answer, because
//!   sessions move with the keys. A session is opened in all groups or refused.

mod abort;
mod add;
mod coordinator;
mod copy;
mod group_client;
mod groups;
mod leaders;
mod map_cache;
mod map_follower;
mod members;
mod rebalance;
mod scan_part;
mod service;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use server_core::types::NodeId;
use tokio::sync::watch;

use self::group_client::GroupClient;
use crate::driver::NodeHandle;
use crate::leader_finder::LeaderFinder;
use crate::transport::PeerConnections;
pub use abort::AbortError;
pub use add::{AddError, with_new_group};
pub use coordinator::{StepError, change_map, current_map, step};
pub use groups::{Groups, Unreached};
pub use map_cache::ShardMapCache;
pub use map_follower::{missing_groups, surplus_groups};
pub use rebalance::{Nodes, RebalanceError};
pub(crate) use scan_part::{PartError, PartQuery};
pub use service::GroupsService;

/// The configuration of resharding on one node.
#[derive(Debug, Clone)]
pub struct ReshardingConfig {
    /// This node.
    pub node: NodeId,
    /// The cluster's name.
    pub cluster: String,
    /// Addresses of nodes, `host:port`, that the groups' configurations may lack.
    pub peers: BTreeMap<NodeId, String>,
    /// Does this node wait to be added to groups?
    pub joins: bool,
    /// Time between ticks.
    pub tick: Duration,
    /// Interval at which the node checks whether it leads too many groups; zero: never.
    pub balance_leaders: Duration,
}

/// The coordinator, the map follower and the clients of one node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Resharding(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    config: ReshardingConfig,
    node: NodeHandle,
    view: ShardMapCache,
    group_client: GroupClient,
    /// The last error of a step on this node; empty after a success.
    last_error: Mutex<String>,
    /// Locked while replicas are moved.
    rebalancing: tokio::sync::Mutex<()>,
}

impl Shared {
    async fn confirm_map(&self) -> Result<(), StepError> {
        let map = current_map(self).await?;
        Ok(self.view.update_if_newer(map)?)
    }
}

impl Resharding {
    /// Resharding on this node.
    pub fn new(
        config: ReshardingConfig,
        node: NodeHandle,
        connections: PeerConnections,
        view: ShardMapCache,
    ) -> Resharding {
        let group_client = GroupClient::new(&config, node.clone(), connections, view.clone());
        let last_error = Mutex::default();
        let rebalancing = tokio::sync::Mutex::default();
        Resharding(Arc::new(Shared { config, node, view, group_client, last_error, rebalancing }))
    }

    /// Follows the shard map, and coordinates changes while this node leads the first group. Ends
    /// when `stops` becomes true or is dropped. Must be called on a tokio runtime.
    pub fn start(&self, stops: &watch::Receiver<bool>) {
        let (shared, mut stops) = (Arc::clone(&self.0), stops.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = map_follower::run(&shared) => {}
                () = coordinator::run(&shared) => {}
                () = leaders::run(&shared, shared.config.balance_leaders) => {}
                // An error means that the server was dropped, which also ends resharding.
                _ = stops.wait_for(|stops| *stops) => {}
            }
        });
    }

    /// Reads the shard map as a majority of the first group has it. A node that has just started
    /// knows an earlier one.
    pub async fn confirm_map(&self) -> Result<(), StepError> {
        self.0.confirm_map().await
    }

    /// A description of the group addition in progress; empty if there is none.
    pub fn describe_progress(&self) -> String {
        let shards = self.0.view.get();
        let Some(migration) = &shards.map().migration else { return String::new() };
        let last_error = self.0.last_error.lock().unwrap_or_else(PoisonError::into_inner);
        let label = if last_error.is_empty() { "" } else { "; last error: " };
        format!("{}{label}{last_error}", migration.describe())
    }

    /// Finds the leaders of groups.
    pub(crate) fn leaders(&self) -> &LeaderFinder {
        &self.0.group_client.leaders
    }

    /// The service by which other nodes send requests to the groups of this node.
    pub fn service(&self) -> GroupsService {
        let Shared { config, node, .. } = &*self.0;
        GroupsService::new(config.node, config.cluster.clone(), node.clone())
    }
}
