//! Sharding: the group of each key, and the nodes of each group. This module is pure.
//!
//! ```text
//! key ──position──> Ring ──> group ──> ShardMap ──> members        (which nodes serve a key?)
//! nodes, groups ──place──> Placement                               (which nodes should be
//! members?)
//! old Ring, new Ring ──moves──> segments that change their group   (which keys must move?)
//! ShardMap ──begin, moved, complete──> ShardMap with a Migration   (what is its stage?)
//! Ownership: in the state of each group                            (which keys does it serve?)
//! ```
//!
//! Invariants:
//! - every node computes the same result from the same map, without seeds, clocks or hash order;
//! - the position of a key never changes, because stored data depends on it; tests compare it with
//!   fixed values;
//! - a new group takes segments from others, and no other segment changes its group.

mod leaders;
mod map;
mod migration;
mod ownership;
mod placement;
mod ring;
mod shards;

pub use leaders::{LedGroup, choose_handover};
pub use map::{SHARDS_MAX, ShardGroup, ShardMap, ShardMapError};
pub use migration::{AddGroupError, Migration, MigrationStage, Source};
pub use ownership::{Ownership, Sharding, intersection, union};
pub use placement::{Placement, REPLICAS_MAX, first_leader, place_replicas};
pub use ring::mix;
pub use ring::{Move, NoGroups, Ring, Segment, position};
pub use shards::{Shards, SpansGroups};
