//! Damage to the files of a node's state, for systems that name them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use platform::NodeId;
use platform::disk::{Damage, Disk};
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use systems::AdminAction;

use super::corrupt_file::describe_reaction;
use super::lost_copy::{START_TIMEOUT, kill, start};
use super::roster::Memberships;
use crate::context::{FaultContext, Observation};

/// The flipped bits of one fault.
#[derive(Default)]
pub(super) struct Flips(BTreeMap<NodeId, Flip>);

struct Flip {
    disk: Arc<Disk>,
    damage: Damage,
}

impl Flips {
    /// Flips a bit in a file of a killed node that matches the first pattern for which it has one.
    pub(super) fn flip_file_bit(
        &mut self,
        context: &FaultContext<'_>,
        node: NodeId,
        patterns: &[&str],
        rng: &mut ChaCha8Rng,
    ) -> Result<(), String> {
        let disk = context.control.disk(node)?;
        let files = state_files(context, node)?;
        let file = patterns.iter().find_map(|pattern| {
            let matching: Vec<_> = files.iter().filter(|file| matches(pattern, file)).collect();
            matching.choose(rng).copied()
        });
        let file = file.ok_or_else(|| format!("{node} has no state file"))?;
        let damage = disk.flip_bit(file, rng).map_err(|error| format!("{node}: {error}"))?;
        context.control.excuse_damage(node);
        self.0.insert(node, Flip { disk, damage });
        Ok(())
    }

    /// The damaged nodes.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.0.keys().copied().collect()
    }

    /// Waits for the reactions of the damaged nodes, which were started, and describes them.
    pub(super) fn observe_reactions(
        &self,
        context: &FaultContext<'_>,
        problems: &[String],
    ) -> Observation {
        let deadline = Instant::now() + START_TIMEOUT;
        let mut evidence = BTreeMap::new();
        let mut sentences = Vec::new();
        for (&node, Flip { damage, .. }) in &self.0 {
            let reaction = describe_reaction(node, context, deadline);
            let file = damage.file.display();
            sentences.push(format!("{node}: {file} damaged at byte {}, {reaction}", damage.offset));
            evidence.insert(node.to_string(), json!({ "damage": damage, "reaction": reaction }));
        }
        let evidence = json!(evidence);
        if problems.is_empty() {
            Observation::Confirmed { evidence, summary: sentences.join("; ") }
        } else {
            Observation::Unconfirmed { reason: problems.join("; "), evidence }
        }
    }

    /// Restarts the damaged nodes with their flipped bits restored, where the files still exist. Returns the errors.
    pub(super) fn put_right(&mut self, context: &FaultContext<'_>) -> Vec<String> {
        let nodes = self.nodes();
        let mut problems = kill(&nodes, context);
        for (node, Flip { disk, damage }) in std::mem::take(&mut self.0) {
            problems.extend(disk.repair(&damage).err().map(|error| format!("{node}: {error}")));
            context.control.excuse_errors(node, false);
        }
        problems.extend(start(&nodes, context));
        problems
    }
}

/// The files in the folder of a node's state, with its snapshots.
pub(super) fn state_files(
    context: &FaultContext<'_>,
    node: NodeId,
) -> Result<Vec<PathBuf>, String> {
    let first = context.control.state_files().first();
    let folder = first.and_then(|pattern| pattern.split('/').next()).unwrap_or_default();
    let files = context.control.disk(node)?.files();
    let mut files = files.map_err(|error| format!("{node}: {error}"))?;
    files.retain(|file| file.starts_with(folder));
    Ok(files)
}

/// Lets a node compact its logs, so that they cannot replace its states.
pub(super) fn take_snapshots(
    context: &FaultContext<'_>,
    node: NodeId,
    roster: &Memberships,
) -> Result<(), String> {
    let take = |group| context.control.administer(group, AdminAction::Snapshot { node }).map(drop);
    roster.groups().try_for_each(take).map_err(|error| error.to_string())
}

fn matches(pattern: &str, file: &Path) -> bool {
    let fits = |(pattern, name): (&str, &std::ffi::OsStr)| {
        let name = name.to_string_lossy();
        match pattern.split_once('*') {
            Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
            None => name == pattern,
        }
    };
    pattern.split('/').count() == file.iter().count() && pattern.split('/').zip(file).all(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_a_part_of_one_name() {
        let fits = |file| matches("state/*/*.sst", Path::new(file));
        assert!(fits("state/0/12.sst"));
        assert!(!fits("state/0/1/12.sst") && !fits("state/0/LOG") && !fits("log/0/12.sst"));
    }
}
