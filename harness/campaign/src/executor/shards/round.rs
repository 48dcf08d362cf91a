//! Sorts shards into the campaigns that they belong to, and reports what each campaign lacks. Pure.

use std::collections::{BTreeMap, BTreeSet};

use super::{Merged, Part, Shard};

/// The shards that together make up one campaign, and the problems that keep the set from being
/// complete.
pub struct ShardSet {
    pub parts: Vec<Part>,
    pub problems: Vec<String>,
}

/// The shards that the next merge should use.
pub struct UnmergedShards {
    pub parts: Vec<Part>,
    /// One sentence for each system whose shards have all been merged before, so that nothing new
    /// is known about it.
    pub stale: Vec<String>,
}

/// Drops the shards that an earlier merge has already used. The shards of the latest such merge are
/// used again if that merge was incomplete and they were not executed again. `campaigns` are the
/// earlier merges of the same suite or search, newest first.
pub fn without_merged_shards(parts: Vec<Part>, campaigns: &[Merged]) -> UnmergedShards {
    let has = |campaign: &Merged, part: &Part| {
        campaign.shards.iter().any(|shard| shard.id == part.record.id)
    };
    let night_of = |part: &Part| campaigns.iter().position(|campaign| has(campaign, part));
    let new: BTreeSet<Shard> = parts
        .iter()
        .filter(|part| night_of(part).is_none())
        .map(|part| part.record.shard)
        .collect();
    let latest = parts.iter().filter_map(night_of).min();
    let (parts, earlier): (Vec<Part>, Vec<Part>) = parts.into_iter().partition(|part| {
        let was_complete =
            campaigns.iter().any(|campaign| campaign.problems.is_empty() && has(campaign, part));
        let campaign = night_of(part);
        campaign.is_none()
            || campaign == latest && !was_complete && !new.contains(&part.record.shard)
    });

    let mut stale = BTreeMap::new();
    for old in &earlier {
        let system = &old.record.system;
        if !parts.iter().any(|part| system.is_empty() || part.record.system == *system) {
            stale.insert(system, old.name());
        }
    }
    let sentence = |(system, name): (&String, String)| {
        let of_system = if system.is_empty() { String::new() } else { format!(" of {system}") };
        format!(
            "no shard{of_system} has run since the last merge, so the results of {name} are out \
             of date"
        )
    };
    UnmergedShards { stale: stale.into_iter().map(sentence).collect(), parts }
}

/// The most frequent `value` among `parts`.
fn most_common<'a, T: Ord>(parts: &'a [Part], value: impl Fn(&'a Part) -> T) -> Option<T> {
    let mut counts: BTreeMap<T, usize> = BTreeMap::new();
    parts.iter().for_each(|part| *counts.entry(value(part)).or_default() += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(value, _)| value)
}

/// Groups the shards of one suite, or of searches, into campaigns: shards with equal plans belong
/// together.
pub fn shard_sets(parts: Vec<Part>) -> Vec<ShardSet> {
    let mut by_plan: BTreeMap<String, Vec<Part>> = BTreeMap::new();
    for part in &parts {
        by_plan.entry(part.record.plan.clone()).or_default().push(part.clone());
    }
    by_plan.into_values().map(|own| ShardSet::new(own, &parts)).collect()
}

impl ShardSet {
    /// Checks `parts`, which share a plan, for missing, repeated, unfinished and mismatched shards.
    /// `all` also has the shards with other plans, which can explain a missing shard.
    fn new(mut parts: Vec<Part>, all: &[Part]) -> ShardSet {
        parts.sort_by_key(|part| (part.record.shard, part.record.id));
        let count = most_common(&parts, |part| part.record.shard.count).unwrap_or(0);
        let version = most_common(&parts, |part| &part.record.version).cloned().unwrap_or_default();
        let programs = most_common(&parts, |part| part.record.programs).flatten();
        let mut problems = Vec::new();
        for shard in (1..=count).map(|index| Shard { index, count }) {
            let is_this_shard = |part: &&Part| part.record.shard == shard;
            let folders: Vec<String> = parts
                .iter()
                .filter(is_this_shard)
                .map(|part| part.folder.display().to_string())
                .collect();
            match (folders.len(), all.iter().find(is_this_shard)) {
                (0, None) => problems.push(format!("shard {shard} is missing")),
                (0, Some(other)) => problems.push(format!(
                    "{} ran with different cases, settings or system than the other shards",
                    other.name()
                )),
                (1, _) => {}
                _ => problems.push(format!("shard {shard} is repeated: {}", folders.join(", "))),
            }
        }
        // The runs of a copy count once.
        parts.dedup_by_key(|part| (part.record.shard, part.record.id));
        for (number, part) in (1..).zip(&mut parts) {
            part.number = number;
            let name = part.name();
            if part.record.shard.count != count {
                problems.push(format!("{name} is not one of {count} shards"));
            }
            if part.record.version != version {
                problems.push(format!(
                    "{name} is from another version: {}, not {version}",
                    part.record.version
                ));
            } else if part.record.programs != programs {
                let [own, usual] = [part.record.programs, programs]
                    .map(|it| it.map_or("unknown".to_owned(), String::from));
                problems.push(format!("{name} tested other programs: digest {own}, not {usual}"));
            }
            if !part.record.is_finished {
                problems
                    .push(format!("{name} is unfinished; run its command again to continue it"));
            }
        }
        ShardSet { parts, problems }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::shards::ShardRecord;

    fn part(shard: &str, id: u64) -> Part {
        let mut record = ShardRecord::new("hunt", shard.parse().unwrap(), "plan".to_owned(), None);
        record.id = id;
        record.version = "1".to_owned();
        record.is_finished = true;
        Part { folder: format!("f{id}").into(), record, number: 0 }
    }

    fn problems(parts: Vec<Part>) -> Vec<String> {
        shard_sets(parts).into_iter().flat_map(|round| round.problems).collect()
    }

    #[test]
    fn every_shard_must_be_there_once_finished_and_of_one_version() {
        assert_eq!(problems(vec![part("2/2", 2), part("1/2", 1)]), [""; 0]);
        let mut parts = vec![
            part("1/5", 1),
            part("1/5", 2),
            part("3/5", 3),
            part("4/5", 4),
            part("5/5", 5),
            part("1/2", 6),
        ];
        parts[2].record.is_finished = false;
        parts[3].record.version = "2".to_owned();
        assert_eq!(
            problems(parts),
            [
                "shard 1/5 is repeated: f1, f2",
                "shard 2/5 is missing",
                "shard 1/2 (f6) is not one of 5 shards",
                "shard 3/5 (f3) is unfinished; run its command again to continue it",
                "shard 4/5 (f4) is from another version: 2, not 1",
            ]
        );
        let mut parts = vec![part("1/2", 1), part("2/2", 2)];
        parts[1].record.plan = "other".to_owned();
        assert!(problems(parts).iter().all(|problem| problem.contains("ran with different cases")));
    }

    #[test]
    fn work_without_a_new_shard_is_stale() {
        let of = |system: &str, id| {
            let mut part = part("1/1", id);
            part.record.system = system.to_owned();
            part
        };
        let stale = |merged: &[Part], new: &[Part]| {
            let shards = merged.iter().map(|part| part.record.clone()).collect();
            let current = without_merged_shards(
                [merged, new].concat(),
                &[Merged { shards, problems: Vec::new() }],
            );
            assert_eq!(current.parts.len(), new.len());
            current.stale.join("; ")
        };
        assert_eq!(stale(&[of("a", 1)], &[of("a", 2)]), "");
        assert_eq!(stale(&[of("", 1)], &[of("a", 2)]), "");
        assert!(stale(&[of("", 1)], &[]).starts_with("no shard has run since"));
        assert!(
            stale(&[of("a", 1), of("b", 2)], &[of("a", 3)]).starts_with("no shard of b has run")
        );
    }

    #[test]
    fn a_copy_is_named_and_counts_once() {
        let round = shard_sets(vec![part("1/1", 1), part("1/1", 1)]).remove(0);
        assert_eq!((round.parts.len(), round.problems.len()), (1, 1));
    }

    #[test]
    fn a_shard_of_a_complete_night_never_stands_in_for_a_missing_one() {
        let campaign = |parts: &[Part], problems: &[&str]| Merged {
            shards: parts.iter().map(|part| part.record.clone()).collect(),
            problems: problems.iter().map(ToString::to_string).collect(),
        };
        let kept = |parts: &[Part], campaign: Merged| {
            let found = without_merged_shards(parts.to_vec(), &[campaign]);
            found.parts.iter().map(|part| part.record.id).collect::<Vec<_>>()
        };
        let parts = [part("1/2", 1), part("2/2", 2), part("2/2", 3)];
        assert_eq!(kept(&parts, campaign(&parts[..2], &[])), [3]);
        assert_eq!(kept(&parts[..2], campaign(&parts[..2], &["c is not a folder"])), [1, 2]);
        assert_eq!(kept(&parts, campaign(&parts[..2], &["2/2 is from another version"])), [1, 3]);
    }
}
