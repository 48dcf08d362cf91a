//! Compares the answers that `ctl status` got from its endpoints.

use std::collections::BTreeMap;

use proto::admin::GroupSize;
use proto::client::StatusResponse;

use super::CtlError;
use crate::cluster_id::ClusterId;
use crate::command::COMMAND_VERSION;

/// An endpoint that has answered.
pub(super) struct Endpoint<'a> {
    pub(super) address: &'a str,
    pub(super) status: &'a StatusResponse,
}

impl Endpoint<'_> {
    fn cluster_id(&self) -> ClusterId {
        self.status.cluster_id.as_deref().and_then(ClusterId::parse).unwrap_or_default()
    }

    fn describe(&self) -> String {
        let id = self.cluster_id();
        let id = if id.is_known() { format!(" ({id})") } else { String::new() };
        format!("{} to {:?}{id}", self.address, self.status.cluster)
    }
}

/// Fails if two endpoints differ in the name or the identity of their cluster.
pub(super) fn check_one_cluster(endpoints: &[Endpoint<'_>]) -> Result<(), CtlError> {
    for one in endpoints {
        let is_foreign = |other: &&Endpoint<'_>| {
            one.status.cluster != other.status.cluster
                || one.cluster_id().is_foreign_to(&other.cluster_id())
        };
        if let Some(other) = endpoints.iter().find(is_foreign) {
            return Err(CtlError::DifferentClusters {
                one: one.describe(),
                other: other.describe(),
            });
        }
    }
    Ok(())
}

/// Names nodes without a cluster, removed nodes, unfinished upgrades, and the groups with fewer voters than another group.
pub(super) fn warnings(endpoints: &[Endpoint<'_>]) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut sizes: BTreeMap<u32, GroupSize> = BTreeMap::new();
    for Endpoint { status, .. } in endpoints {
        if status.awaits_init {
            warnings.push(format!(
                "node {} has no cluster yet; `ctl status --init` founds a new one",
                status.node
            ));
        }
        if !status.removed_from.is_empty() {
            let groups = name_groups(&status.removed_from);
            warnings.push(format!("node {} was removed from {groups}", status.node));
        }
        if let Some(version) =
            status.command_version.filter(|version| *version < u64::from(COMMAND_VERSION))
        {
            warnings.push(format!(
                "node {} keeps to command version {version} until `finish-upgrade`",
                status.node
            ));
        }
        for (group, size) in &status.group_sizes {
            if sizes.get(group).is_none_or(|known| known.applied < size.applied) {
                sizes.insert(*group, *size);
            }
        }
    }
    let mut by_voters: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
    for (group, size) in sizes {
        by_voters.entry(size.voters).or_default().push(group);
    }
    if let Some((most, largest)) = by_voters.pop_last() {
        warnings.extend(by_voters.iter().map(|(voters, groups)| {
            format!(
                "the keys of {} have fewer copies than those of {}: {voters} instead of {most}; \
                 `ctl rebalance` spreads the replicas",
                name_groups(groups),
                name_groups(&largest)
            )
        }));
    }
    warnings
}

/// For example `group 1` or `groups 1, 2`.
pub(super) fn name_groups(groups: &[u32]) -> String {
    let numbers: Vec<String> = groups.iter().map(u32::to_string).collect();
    format!("{} {}", if groups.len() == 1 { "group" } else { "groups" }, numbers.join(", "))
}
