//! Commands and queries that move keys between groups. Nodes send them, clients cannot.
//!
//! The documentation of `resharding` has their order and its reasons.

use bytes::Bytes;
use prost::Message;

use super::{Outcome, Versioned};
use crate::shard::Segment;

/// A step of a change of the shard map. Every step is idempotent.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct ShardCommand {
    /// The step.
    #[prost(oneof = "ShardStep", tags = "1, 2, 3, 4, 5, 6")]
    pub step: Option<ShardStep>,
}

/// See [`ShardCommand`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Oneof)]
pub enum ShardStep {
    /// Replace the shard map, in the first group.
    #[prost(message, tag = "1")]
    ChangeMap(ChangeMap),
    /// Marks a new group as owning no keys yet; its first step.
    #[prost(message, tag = "2")]
    Reserve(Reserve),
    /// Restricts the source group of a migration to the segments that it keeps.
    #[prost(message, tag = "3")]
    Freeze(Freeze),
    /// Imports keys and sessions into the target group of a migration.
    #[prost(message, tag = "4")]
    Ingest(Ingest),
    /// Starts to serve segments whose keys have all arrived.
    #[prost(message, tag = "5")]
    Activate(Activate),
    /// Delete keys that another group serves now.
    #[prost(message, tag = "6")]
    Forget(Forget),
}

/// See [`ShardStep::ChangeMap`]. A mismatch if the map has another version.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct ChangeMap {
    /// The version that the map must have; 0: there must be none yet.
    #[prost(uint64, tag = "1")]
    pub expected: u64,
    /// The new map's version.
    #[prost(uint64, tag = "2")]
    pub version: u64,
    /// The new map, encoded.
    #[prost(bytes = "bytes", tag = "3")]
    pub map: Bytes,
}

/// See [`ShardStep::Reserve`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct Reserve {
    /// The migration.
    #[prost(uint64, tag = "1")]
    pub migration: u64,
}

/// See [`ShardStep::Freeze`]. A mismatch if keys that would leave belong to leases.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Freeze {
    /// The migration. If it is not newer than the last one, the step changes nothing.
    #[prost(uint64, tag = "1")]
    pub migration: u64,
    /// The segments that stay.
    #[prost(message, repeated, tag = "2")]
    pub keep: Vec<Segment>,
}

/// See [`ShardStep::Ingest`]. Answered with a mismatch if the group takes part in another
/// migration. Keys that the group already serves are not changed.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Ingest {
    /// The migration.
    #[prost(uint64, tag = "1")]
    pub migration: u64,
    /// Keys, which keep their revisions and versions.
    #[prost(message, repeated, tag = "2")]
    pub keys: Vec<MovedKey>,
    /// The sessions. If the group already has one with the same id, the more advanced copy wins.
    #[prost(message, repeated, tag = "3")]
    pub sessions: Vec<MovedSession>,
}

/// A key that is being migrated.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct MovedKey {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// Its value.
    #[prost(message, required, tag = "2")]
    pub held: Versioned,
}

/// A session that is being migrated.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct MovedSession {
    /// The session.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// Its last sequence number; 0 before the first write.
    #[prost(uint64, tag = "2")]
    pub sequence: u64,
    /// The answer to that write.
    #[prost(message, optional, tag = "3")]
    pub outcome: Option<Outcome>,
}

/// See [`ShardStep::Activate`]. A mismatch if the group takes part in another migration.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Activate {
    /// The migration.
    #[prost(uint64, tag = "1")]
    pub migration: u64,
    /// The segments.
    #[prost(message, repeated, tag = "2")]
    pub segments: Vec<Segment>,
    /// The minimum for the group's next revisions: the revision at which the source was frozen. So
    /// the revisions of a key also grow when it moves.
    #[prost(uint64, tag = "3")]
    pub revision_floor: u64,
}

/// See [`ShardStep::Forget`]. Answered with a mismatch if the group takes part in another
/// migration. Keys that the group serves are kept.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Forget {
    /// The migration.
    #[prost(uint64, tag = "1")]
    pub migration: u64,
    /// The keys.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub keys: Vec<Bytes>,
}

/// A question about shards.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct ShardQuery {
    /// The query.
    #[prost(oneof = "ShardQuestion", tags = "1, 2, 3, 4, 5")]
    pub question: Option<ShardQuestion>,
}

/// See [`ShardQuery`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Oneof)]
pub enum ShardQuestion {
    /// The current map of the first group.
    #[prost(message, tag = "1")]
    Map(MapQuestion),
    /// The keys that the group has but does not serve.
    #[prost(message, tag = "2")]
    Leaving(LeavingQuestion),
    /// The sessions of the group.
    #[prost(message, tag = "3")]
    Sessions(SessionsQuestion),
    /// The keys that the group has in some segments, whether it serves them or not.
    #[prost(message, tag = "4")]
    Census(CensusQuestion),
    /// The values of some keys.
    #[prost(message, tag = "5")]
    Held(HeldQuestion),
}

/// See [`ShardQuestion::Map`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct MapQuestion {}

/// See [`ShardQuestion::Leaving`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct LeavingQuestion {
    /// The migration for which the group must be frozen.
    #[prost(uint64, tag = "1")]
    pub migration: u64,
    /// Only keys after this one.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub after: Option<Bytes>,
}

/// See [`ShardQuestion::Sessions`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct SessionsQuestion {
    /// The migration for which the group must be frozen.
    #[prost(uint64, tag = "1")]
    pub migration: u64,
    /// Only sessions with a greater id.
    #[prost(uint64, tag = "2")]
    pub after: u64,
}

/// See [`ShardQuestion::Census`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct CensusQuestion {
    /// The segments.
    #[prost(message, repeated, tag = "1")]
    pub segments: Vec<Segment>,
    /// Only keys after this one.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub after: Option<Bytes>,
    /// Only keys up to this one.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub until: Option<Bytes>,
}

/// See [`ShardQuestion::Held`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct HeldQuestion {
    /// The keys, in order.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub keys: Vec<Bytes>,
}

/// The answer to a [`ShardQuery`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct ShardReply {
    /// The answer to the question of the same name; none if the group is not frozen for the
    /// migration.
    #[prost(oneof = "ShardAnswer", tags = "1, 2, 3, 4, 5")]
    pub answer: Option<ShardAnswer>,
}

/// See [`ShardReply`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Oneof)]
pub enum ShardAnswer {
    /// The map.
    #[prost(message, tag = "1")]
    Map(MapAnswer),
    /// Some keys.
    #[prost(message, tag = "2")]
    Leaving(LeavingPage),
    /// Some sessions.
    #[prost(message, tag = "3")]
    Sessions(SessionsPage),
    /// A page of keys, without their values.
    #[prost(message, tag = "4")]
    Census(CensusPage),
    /// A page of keys with their values. `next` is the last key that was examined, if more were requested.
    #[prost(message, tag = "5")]
    Held(LeavingPage),
}

/// See [`ShardQuestion::Map`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct MapAnswer {
    /// Its version; 0: unchanged since the start of the cluster.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// The map, encoded; empty if there is none.
    #[prost(bytes = "bytes", tag = "2")]
    pub map: Bytes,
}

/// See [`ShardQuestion::Leaving`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct LeavingPage {
    /// Keys that the group has and does not serve, in order.
    #[prost(message, repeated, tag = "1")]
    pub keys: Vec<MovedKey>,
    /// The start of the next page; none after the last one.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub next: Option<Bytes>,
}

/// See [`ShardQuestion::Sessions`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct SessionsPage {
    /// Sessions, by id.
    #[prost(message, repeated, tag = "1")]
    pub sessions: Vec<MovedSession>,
    /// The start of the next page; 0 after the last one.
    #[prost(uint64, tag = "2")]
    pub next: u64,
}

/// See [`ShardQuestion::Census`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct CensusPage {
    /// The keys, in order.
    #[prost(message, repeated, tag = "1")]
    pub keys: Vec<CountedKey>,
    /// The start of the next page; none after the last one.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub next: Option<Bytes>,
}

/// A key and the revision of its last change.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct CountedKey {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The revision.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
}

impl From<ShardStep> for super::Command {
    fn from(step: ShardStep) -> super::Command {
        super::Command::Shards(ShardCommand { step: Some(step) })
    }
}
