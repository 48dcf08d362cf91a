//! Checks that records make a whole backup, when they are written and when they are read.

use std::collections::BTreeSet;

use server_core::shard::SHARDS_MAX;

use super::record::{Counts, GroupStart, Header, Kind, Page};

/// The description of a backup.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Summary {
    pub header: Header,
    pub groups: Vec<GroupSummary>,
}

/// The description of one group in a backup.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct GroupSummary {
    pub group: u32,
    pub revision: u64,
    pub counts: Counts,
}

impl Summary {
    /// One line for each group, ascending.
    pub fn describe_groups(&self) -> Vec<String> {
        let mut groups = self.groups.clone();
        groups.sort_by_key(|summary| summary.group);
        let describe = |GroupSummary { group, revision, counts }| {
            let Counts { keys, leases, locks } = counts;
            format!(
                "group {group}: revision {revision}, {keys} keys, {leases} leases, {locks} locks"
            )
        };
        groups.into_iter().map(describe).collect()
    }
}

/// Validates the records of a backup one by one, and summarises those seen so far.
#[derive(Debug, Default)]
pub(super) struct Contents {
    summary: Summary,
    place: Place,
    /// The leases of the current group.
    leases: BTreeSet<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
enum Place {
    #[default]
    Start,
    BetweenGroups,
    InGroup(GroupSummary),
    End,
}

impl Contents {
    /// Takes the next record, or says why it cannot follow.
    pub(super) fn accept(&mut self, record: &Kind) -> Result<(), String> {
        let next_group = self.summary.header.groups.get(self.summary.groups.len()).copied();
        self.place = match (self.place, record) {
            (Place::Start, Kind::Header(header)) => {
                let groups: BTreeSet<u32> = header.groups.iter().copied().collect();
                let is_sound = groups.len() == header.groups.len()
                    && groups.len() <= SHARDS_MAX as usize
                    && groups.contains(&0);
                if !is_sound {
                    return Err(format!("no cluster has the groups {:?}", header.groups));
                }
                self.summary.header = header.clone();
                Place::BetweenGroups
            }
            (Place::BetweenGroups, Kind::GroupStart(start)) if next_group == Some(start.group) => {
                let GroupStart { cluster, group, revision, map: _ } = start;
                let own = &self.summary.header.cluster;
                if cluster != own {
                    return Err(format!("group {group} is of cluster {cluster:?}, not of {own:?}"));
                }
                self.leases.clear();
                let counts = Counts::default();
                Place::InGroup(GroupSummary { group: *group, revision: *revision, counts })
            }
            (Place::InGroup(mut group), Kind::Page(page)) => {
                self.check_leases(page)?;
                group.counts.add(page);
                Place::InGroup(group)
            }
            (Place::InGroup(group), Kind::GroupEnd(counts)) if group.counts == *counts => {
                self.summary.groups.push(group);
                Place::BetweenGroups
            }
            (Place::BetweenGroups, Kind::End(_)) if next_group.is_none() => Place::End,
            _ => return Err("a record is missing or out of place".to_owned()),
        };
        Ok(())
    }

    fn check_leases(&mut self, page: &Page) -> Result<(), String> {
        self.leases.extend(page.leases.iter().map(|lease| lease.id));
        let of_keys = page.keys.iter().map(|key| key.lease).filter(|lease| *lease != 0);
        let mut used = of_keys.chain(page.locks.iter().map(|lock| lock.lease));
        match used.find(|lease| !self.leases.contains(lease)) {
            Some(lease) => Err(format!("a key or a lock has the unknown lease {lease}")),
            None => Ok(()),
        }
    }

    /// The description of the records so far.
    pub(super) fn into_summary(self) -> Summary {
        self.summary
    }
}
