//! Finds the group that has the latest copy of each key.
//!
//! The replicas stopped at different moments, so one may be before a migration and another one after
//! it, and the shard map may be outdated. The groups' own states decide: of those that serve a key,
//! the one that took part in the latest migration has it. If a source and a new group both serve it
//! in one migration, the handover was cancelled, and the source has it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use server_core::shard::{NoGroups, Ownership, Ring, Segment, ShardMap, Shards, Source};
use server_core::shard::{intersection, union};
use server_core::state_machine::{RocksdbStateStore, StateStore};
use server_core::types::GroupId;

use crate::backup::error::BackupError;
use crate::backup::export::Pages;
use crate::backup::new_cluster::NewCluster;
use crate::backup::record::Key;

/// The group that has the shard map and the leases.
pub(super) const FIRST: GroupId = GroupId(0);

pub(super) type States = BTreeMap<GroupId, RocksdbStateStore>;

/// The states of all groups, and the segments that each of them serves.
pub(super) struct KeyHolders<'a> {
    shards: Shards,
    ring: Ring,
    states: &'a States,
    served: BTreeMap<GroupId, Ownership>,
    /// The source group whose keys were about to move, according to the map.
    next_source: Option<Source>,
}

impl<'a> KeyHolders<'a> {
    /// Works out which group serves which segments. `states` must have no group that the map has abandoned.
    pub(super) fn new(map: ShardMap, states: &'a States) -> Result<KeyHolders<'a>, NoGroups> {
        let founded = map.groups.iter().filter(|group| group.addresses.is_empty());
        let founded: BTreeSet<GroupId> = founded.map(|group| GroupId(group.id)).collect();
        let first_ring = Ring::new(&founded, map.vnodes)?;
        let served = states.iter().map(|(group, state)| {
            let first =
                || Ownership { segments: first_ring.segments(*group), ..Default::default() };
            (*group, state.sharding().ownership.clone().unwrap_or_else(first))
        });
        let moved = map.migration.as_ref().map_or(&[][..], |migration| &migration.moved);
        let next_source =
            map.sources()?.into_iter().find(|source| !moved.contains(&source.group.0));
        let ring = map.ring()?;
        let shards = Shards::new(map)?;
        let mut holders =
            KeyHolders { shards, ring, states, served: served.collect(), next_source };
        holders.settle_handover();
        Ok(holders)
    }

    /// Corrects the segments of the next source and of the new group by the map.
    fn settle_handover(&mut self) {
        let (Some(source), Some(migration)) = (&self.next_source, &self.shards.map().migration)
        else {
            return;
        };
        let mut has_arrived = false;
        if let Some(new) = self.served.get_mut(&migration.group_id()) {
            // Any further segments are left of a cancelled handover.
            if new.migration < migration.id + u64::from(!migration.handing_over) {
                let handed_over = self.shards.segments(migration.group_id());
                new.segments = intersection(&new.segments, &handed_over);
            }
            has_arrived = contains(&new.segments, &source.leaving);
        }
        // A source deletes keys only after the map says that they have moved. The first group has
        // the map itself, so it still has those that it was handing over.
        if source.group == FIRST
            && !has_arrived
            && let Some(first) = self.served.get_mut(&FIRST)
        {
            first.segments = union(&first.segments, &source.leaving);
        }
    }

    /// Describes the groups that are missing, or that have missed a step which another one has made.
    pub(super) fn describe_gaps(&self) -> Vec<String> {
        let groups: BTreeSet<GroupId> =
            self.shards.groups().chain(self.served.keys().copied()).collect();
        let gap = |group: GroupId| {
            let GroupId(id) = group;
            match self.served.get(&group) {
                None if self.shards.segments(group).is_empty() => None,
                None => Some(format!("no directory has a replica of group {id}")),
                Some(served) if self.fits_the_map(group, served) => None,
                Some(_) => Some(format!(
                    "the replicas of groups 0 and {id} are at different steps of adding a group"
                )),
            }
        };
        groups.into_iter().filter_map(gap).collect()
    }

    fn fits_the_map(&self, group: GroupId, served: &Ownership) -> bool {
        let map = self.shards.map();
        if self.shards.group(group).is_none() || served.migration > map.version {
            return false;
        }
        let expected = self.shards.segments(group);
        let Some(handover) = self.handover_of(group) else {
            return union(&served.segments, &[]) == union(&expected, &[]);
        };
        served.migration >= handover.migration
            && union(&served.segments, &handover.segments) == union(&expected, &handover.segments)
    }

    /// The map's handover from or to this group, if the new group serves its segments already. The
    /// source may then serve them or not. Before that, it may have deleted those that it lacks.
    fn handover_of(&self, group: GroupId) -> Option<Ownership> {
        let source = self.next_source.as_ref()?;
        let migration = self.shards.map().migration.as_ref()?;
        let new = self.served.get(&migration.group_id())?;
        let has_arrived = new.migration == migration.id && contains(&new.segments, &source.leaving);
        let takes_part = [source.group, migration.group_id()].contains(&group);
        let segments = source.leaving.clone();
        let handover = Ownership { migration: migration.id, segments, ..Ownership::default() };
        (has_arrived && takes_part).then_some(handover)
    }

    /// Fills a group with the keys of its part of the ring.
    pub(super) fn fill(&self, cluster: &mut NewCluster, group: GroupId) -> Result<(), BackupError> {
        let part = self.ring.segments(group);
        let mut rivals = self.served.clone();
        rivals.retain(|_, served| !intersection(&served.segments, &part).is_empty());
        let served = rivals.values().fold(Vec::new(), |all, served| union(&all, &served.segments));
        let is_all_served = contains(&served, &part);
        let mut new = cluster.begin_group(group)?;
        for (from, state) in self.states {
            if is_all_served && *from != group && !rivals.contains_key(from) {
                continue;
            }
            let mut pages = Pages::of(state)?;
            while let Some(mut page) = pages.next_page(state)? {
                if *from != group {
                    page.leases.clear();
                    page.locks.clear();
                }
                for key in std::mem::take(&mut page.keys) {
                    if self.ring.group_of(&key.key) == group
                        && self.holder(&rivals, &key)? == Some(*from)
                    {
                        page.keys.push(key);
                    }
                }
                cluster.add(&mut new, page)?;
            }
        }
        cluster.finish_group(new)
    }

    /// The group with the latest copy of a key. If no group serves it, that is the one which has its
    /// greatest revision, because a key keeps its revision when it moves.
    fn holder(
        &self,
        rivals: &BTreeMap<GroupId, Ownership>,
        key: &Key,
    ) -> Result<Option<GroupId>, BackupError> {
        let serving = rivals.iter().filter(|(_, served)| served.owns(&key.key));
        let latest = serving.max_by_key(|(group, served)| (served.migration, Reverse(**group)));
        if let Some((group, _)) = latest {
            return Ok(Some(*group));
        }
        let mut copies = Vec::new();
        for (group, state) in self.states {
            // A key with a lease never moves, so such a copy is outdated.
            let copy = state.get(&key.key)?.filter(|copy| copy.lease == 0);
            copies.extend(copy.map(|copy| (copy.revision, *group)));
        }
        Ok(copies.into_iter().max().map(|(_, group)| group))
    }
}

fn contains(whole: &[Segment], part: &[Segment]) -> bool {
    intersection(whole, part) == union(part, &[])
}

#[cfg(test)]
mod tests;
