//! The stages in which a group is added to a shard map, and the keys that move.
//!
//! ```text
//! begin ──> Creating ──> Moving ────────> Forgetting ──> complete
//!                        │    ^
//!              hand_over │    │ moved, once for each source
//!                        v    │
//!                        Moving, handing over ──give_back──> Returning ──returned──> Moving
//! ```
//!
//! The source serves the keys while they are copied. During the handover no group serves them.
//! Before a source has given its keys away, each stage can end with the new group being abandoned
//! (`give_back`, `returned`).
//!
//! Each arrow is a new version of the map. The map contains the stage, so that the next leader of
//! the first group can continue.

use std::collections::BTreeSet;

use prost::Message;

use super::map::{SHARDS_MAX, ShardGroup, ShardMap};
use super::ownership::union;
use super::placement::{Placement, REPLICAS_MAX, place_replicas};
use super::ring::{NoGroups, Ring, Segment};
use crate::types::{GroupId, NodeId};

/// The addition of a group, during which keys migrate to it.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Migration {
    /// The version of the map that identifies the migration's steps. Groups ignore steps with an
    /// older one. All newer maps contain the new group.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The new group.
    #[prost(message, optional, tag = "2")]
    pub group: Option<ShardGroup>,
    /// The current stage.
    #[prost(enumeration = "MigrationStage", tag = "3")]
    pub stage: i32,
    /// The source groups whose keys have already moved to the new group.
    #[prost(uint32, repeated, tag = "4")]
    pub moved: Vec<u32>,
    /// The number of keys that were moved.
    #[prost(uint64, tag = "5")]
    pub keys: u64,
    /// Does the next source hand its keys over, so that it does not serve them any more?
    #[prost(bool, tag = "6")]
    pub handing_over: bool,
}

/// The stage of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum MigrationStage {
    /// The members of the new group create their replicas. It has no keys yet.
    Creating = 0,
    /// Keys move to the new group, from one source after the other. Sessions are opened in it too.
    Moving = 1,
    /// The new group has all its keys, and the sources delete them.
    Forgetting = 2,
    /// The group that was handing its keys over serves them again.
    Returning = 3,
}

/// A group that gives keys away.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The group.
    pub group: GroupId,
    /// The segments that it gives away, ascending.
    pub leaving: Vec<Segment>,
    /// The segments that it keeps, ascending.
    pub keep: Vec<Segment>,
}

/// The reason why no group can be added now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddGroupError {
    /// Another group is being added.
    #[error("group {group} is being added\nhint: wait until it is done; `ctl group list` shows it")]
    UnderWay {
        /// The group.
        group: u32,
    },
    /// The cluster already has the maximum number of groups.
    #[error("a cluster has at most {SHARDS_MAX} groups")]
    TooMany,
}

impl ShardMap {
    /// The map with which the addition of a group begins, on these nodes. The members of the other
    /// groups are where `placement` says.
    pub fn with_migration_started(
        &self,
        placement: &Placement,
        nodes: &BTreeSet<NodeId>,
        address: impl Fn(NodeId) -> String,
    ) -> Result<ShardMap, AddGroupError> {
        if let Some(migration) = &self.migration {
            return Err(AddGroupError::UnderWay { group: migration.group_id().0 });
        }
        if self.groups.len() >= SHARDS_MAX as usize {
            return Err(AddGroupError::TooMany);
        }
        let known = self.groups.iter().map(|group| group.id).chain(self.abandoned.iter().copied());
        let id = known.max().map_or(0, |last| last + 1);
        let groups = self.groups.iter().map(|it| it.id).chain([id]).map(GroupId).collect();
        let mut placed = place_replicas(placement, nodes, &groups, REPLICAS_MAX);
        let members = placed.remove(&GroupId(id)).unwrap_or_default();
        let group = ShardGroup {
            id,
            addresses: members.iter().map(|node| (node.0, address(*node))).collect(),
            members: members.into_iter().map(|node| node.0).collect(),
            ..ShardGroup::default()
        };
        let migration = Migration {
            id: self.version + 1,
            group: Some(group),
            stage: MigrationStage::Creating as i32,
            ..Migration::default()
        };
        Ok(ShardMap { migration: Some(migration), ..self.next() })
    }

    /// The map with the migration at another stage.
    pub fn with_stage(&self, stage: MigrationStage) -> ShardMap {
        let mut next = self.next();
        if let Some(migration) = &mut next.migration {
            migration.stage = stage as i32;
        }
        next
    }

    /// The map after the source group `from` has moved all its leaving keys.
    pub fn with_source_moved(&self, from: GroupId, keys: u64) -> ShardMap {
        let mut next = self.next();
        if let Some(migration) = &mut next.migration {
            migration.moved.push(from.0);
            migration.keys += keys;
            migration.handing_over = false;
        }
        next
    }

    /// The map after which the next source hands its keys over. Coordinators that still copy keys
    /// have no effect from then on.
    pub fn hand_over(&self) -> ShardMap {
        let mut next = self.next();
        if let Some(migration) = &mut next.migration {
            migration.id = self.version;
            migration.handing_over = true;
        }
        next
    }

    /// The map that cancels the addition: keys that are being handed over return to the source, or
    /// the new group is abandoned if it has none yet. None if there is nothing to cancel.
    pub fn give_back(&self) -> Option<ShardMap> {
        let migration = self.migration.as_ref()?;
        match migration.stage() {
            MigrationStage::Creating => Some(self.abandon()),
            // Older versions let a source refuse its keys from the beginning.
            MigrationStage::Moving if migration.handing_over || migration.moved.is_empty() => {
                Some(self.with_stage(MigrationStage::Returning))
            }
            MigrationStage::Moving | MigrationStage::Forgetting | MigrationStage::Returning => None,
        }
    }

    /// The map after the keys have returned. If the new group has keys of other sources, it is
    /// tried again.
    pub fn with_keys_returned(&self) -> ShardMap {
        let mut next = self.with_stage(MigrationStage::Moving);
        match &mut next.migration {
            Some(migration) if !migration.moved.is_empty() => migration.handing_over = false,
            _ => return self.abandon(),
        }
        next
    }

    fn abandon(&self) -> ShardMap {
        let mut next = self.next();
        next.abandoned.extend(next.migration.take().map(|it| it.group_id().0));
        next
    }

    /// The map after the migration.
    pub fn with_migration_complete(&self) -> ShardMap {
        let mut next = self.next();
        if let Some(migration) = next.migration.take() {
            next.groups.extend(migration.group);
        }
        next
    }

    fn next(&self) -> ShardMap {
        ShardMap { version: self.version + 1, ..self.clone() }
    }

    /// The ring of its groups, without the one that is being added.
    pub fn ring(&self) -> Result<Ring, NoGroups> {
        Ring::new(&self.group_ids(), self.vnodes)
    }

    /// The ring of its groups, with the one that is being added.
    pub fn next_ring(&self) -> Result<Ring, NoGroups> {
        let mut groups = self.group_ids();
        groups.extend(self.migration.as_ref().map(Migration::group_id));
        Ring::new(&groups, self.vnodes)
    }

    /// The segments that the new group serves already.
    pub fn handed_over(&self) -> Result<Vec<Segment>, NoGroups> {
        let moved = self.migration.as_ref().map_or(&[][..], |it| &it.moved);
        let sources = self.sources()?.into_iter().filter(|it| moved.contains(&it.group.0));
        Ok(union(&sources.flat_map(|it| it.leaving).collect::<Vec<_>>(), &[]))
    }

    /// The groups that give keys to the new group, ascending; empty if no group is being added.
    pub fn sources(&self) -> Result<Vec<Source>, NoGroups> {
        let (ring, next) = (self.ring()?, self.next_ring()?);
        let mut sources: Vec<Source> = Vec::new();
        for moving in ring.moves(&next) {
            match sources.iter_mut().find(|it| it.group == moving.from) {
                Some(source) => source.leaving.push(moving.segment),
                None => {
                    let (group, leaving) = (moving.from, vec![moving.segment]);
                    sources.push(Source { group, leaving, keep: next.segments(group) });
                }
            }
        }
        sources.sort_by_key(|source| source.group);
        Ok(sources)
    }

    fn group_ids(&self) -> BTreeSet<GroupId> {
        self.groups.iter().map(|group| GroupId(group.id)).collect()
    }
}

impl Migration {
    /// The new group.
    pub fn group_id(&self) -> GroupId {
        // A map without one is not decoded.
        GroupId(self.group.as_ref().map_or(0, |group| group.id))
    }

    /// A description of the migration for humans.
    pub fn describe(&self) -> String {
        let group = self.group_id().0;
        let (done, keys) = (self.moved.len(), self.keys);
        match self.stage() {
            MigrationStage::Creating => format!("group {group}: its members make room"),
            MigrationStage::Moving => {
                format!("group {group}: keys are moving, {done} groups gave theirs, {keys} keys")
            }
            MigrationStage::Returning => {
                format!("group {group}: keys go back to where they were")
            }
            MigrationStage::Forgetting => {
                format!("group {group}: {keys} keys have moved and are deleted where they were")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> BTreeSet<NodeId> {
        (1..=3).map(NodeId).collect()
    }

    fn begun(shards: u32) -> ShardMap {
        let map = ShardMap::initial(&nodes(), shards);
        map.with_migration_started(&Placement::new(), &nodes(), |node| format!("host:{node}"))
            .unwrap()
    }

    #[test]
    fn a_group_is_added_in_stages_each_of_which_is_a_version() {
        let map = begun(2);
        let migration = map.migration.clone().unwrap();
        assert_eq!((map.version, migration.id, migration.group_id()), (2, 2, GroupId(2)));
        let group = migration.group.unwrap();
        assert_eq!(group.members, [1, 2, 3]);
        assert_eq!(group.addresses[&2], "host:2");
        let moving = map.with_stage(MigrationStage::Moving);
        let moved = moving.with_source_moved(GroupId(0), 7).with_source_moved(GroupId(1), 5);
        assert_eq!(ShardMap::decode_map(&moved.encode_map()).unwrap(), moved);
        let migration = moved.migration.clone().unwrap();
        assert_eq!((migration.moved, migration.keys), (vec![0, 1], 12));
        let complete = moved.with_stage(MigrationStage::Forgetting).with_migration_complete();
        assert_eq!((complete.version, &complete.migration), (7, &None));
        assert_eq!(complete.ring().unwrap(), map.next_ring().unwrap());
        let ids: Vec<u32> = complete.groups.iter().map(|it| it.id).collect();
        assert_eq!(ids, [0, 1, 2]);
    }

    #[test]
    fn a_group_is_abandoned_unless_it_has_keys() {
        let added = |map: &ShardMap| map.migration.as_ref().map(|it| it.group_id().0);
        let begun = begun(2);
        let moving = begun.with_stage(MigrationStage::Moving);
        let handing_over = moving.hand_over();
        let migration = handing_over.migration.clone().unwrap();
        assert!(migration.handing_over && migration.id == moving.version);
        let at_once = begun.give_back().unwrap();
        assert_eq!((added(&at_once), &at_once.abandoned[..]), (None, &[2][..]));
        for before in [&moving, &handing_over] {
            let returning = before.give_back().unwrap();
            assert_eq!(returning.give_back(), None);
            assert_eq!(ShardMap::decode_map(&returning.encode_map()).unwrap(), returning);
            let after = returning.with_keys_returned();
            assert_eq!((added(&after), &after.abandoned[..]), (None, &[2][..]));
        }
        let abandoned = handing_over.give_back().unwrap().with_keys_returned();
        // Its id is not reused.
        let again = abandoned
            .with_migration_started(&Placement::new(), &nodes(), |_| String::new())
            .unwrap();
        assert_eq!(added(&again), Some(3));

        // With keys of one group there is no way back for the other ones' but to try again.
        let half = handing_over.with_source_moved(GroupId(0), 7);
        assert_eq!(half.give_back(), None);
        assert_eq!(half.handed_over().unwrap(), union(&half.sources().unwrap()[0].leaving, &[]));
        let again = half.hand_over().give_back().unwrap().with_keys_returned();
        let migration = again.migration.clone().unwrap();
        assert_eq!((migration.stage(), migration.handing_over), (MigrationStage::Moving, false));
        assert!(
            again.abandoned.is_empty() && again.hand_over().migration.unwrap().id > migration.id
        );
    }

    #[test]
    fn one_group_is_added_at_a_time_and_not_too_many() {
        let begin = |map: &ShardMap| {
            map.with_migration_started(&Placement::new(), &nodes(), |_| String::new())
                .map(|it| it.version)
        };
        assert_eq!(begin(&begun(2)), Err(AddGroupError::UnderWay { group: 2 }));
        assert_eq!(begin(&ShardMap::initial(&nodes(), SHARDS_MAX)), Err(AddGroupError::TooMany));
        assert_eq!(begin(&ShardMap::initial(&nodes(), SHARDS_MAX - 1)), Ok(2));
    }

    #[test]
    fn the_new_group_gets_exactly_the_segments_of_its_sources() {
        let map = begun(3);
        let sources = map.sources().unwrap();
        let groups: Vec<u32> = sources.iter().map(|it| it.group.0).collect();
        assert_eq!(groups, [0, 1, 2]);
        let given = sources.iter().flat_map(|it| it.leaving.iter().copied()).collect::<Vec<_>>();
        let own = map.next_ring().unwrap().segments(GroupId(3));
        assert_eq!(super::super::union(&given, &[]), super::super::union(&own, &[]));
        for source in &sources {
            let had = map.ring().unwrap().segments(source.group);
            assert_eq!(super::super::union(&source.keep, &source.leaving), had);
            assert_eq!(super::super::intersection(&source.keep, &source.leaving), []);
        }
        assert_eq!(ShardMap::initial(&nodes(), 3).sources().unwrap(), []);
    }
}
