//! Finds the failures of nodes in a run that was cut off, for example by SIGKILL, from its files alone.
//!
//! A complete run examines its nodes when it stops them, and knows from its memory which parts of a log a
//! fault excuses. A real run keeps that knowledge in [`NOTES`] while it runs. For a simulated run, whose
//! system calls must stay the same, the parts are estimated from its faults.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use nemesis::FaultClass;
use nix::errno::Errno;
use platform::NodeId;
use record::FaultRecord;
use report::recorded_run::{self, NODE_CHECKS, RecordedRun};
use report::{files, log_lines, node_log};
use serde::{Deserialize, Serialize};
use systems::LogRules;
use workloads::checker::Verdict;

use crate::failure::{Failure, sentences};
use crate::run::RunSpec;
use crate::run::logs::agreement::{self, NodeLog};
use crate::run::logs::crashes;
use crate::run::logs::expected_errors::Expected;
use crate::run::prepare::subject::Subject;
use crate::run::records::disk_space;

/// The file with the [`NodeNotes`] of each node, by its number. A complete run deletes it.
pub(in crate::run) const NOTES: &str = "node-notes.json";

/// The facts about a node that the running harness knows and the node's log lacks.
#[derive(Default, Serialize, Deserialize)]
pub(in crate::run) struct NodeNotes {
    pub(in crate::run) expected: Expected,
    /// Whether the node has lost its data, so that its terms may have begun anew.
    pub(in crate::run) was_wiped: bool,
    /// The failure of a node that has made an ordinary exit by itself.
    pub(in crate::run) exit: Option<Failure>,
    /// The node's processes that have died of a crash signal.
    #[serde(default)]
    pub(in crate::run) crashes: Vec<Failure>,
}

/// Reads the run in `folder`. If the run was cut off, its facts get the failures of its nodes.
pub fn read(folder: &Path) -> Result<RecordedRun, anyhow::Error> {
    let failures = (!folder.join("facts.json").exists() && folder.join("run.json").exists())
        .then(|| examine_nodes(folder));
    let mut run = RecordedRun::read(folder)?;
    if let Some(failures) = failures {
        run.facts.node_findings = sentences(&failures?);
    }
    Ok(run)
}

/// Writes the files with the failures of the nodes, unless the run has done so, and returns the failures.
pub fn examine_nodes(folder: &Path) -> anyhow::Result<Vec<Failure>> {
    let stored = fs::read(folder.join(crashes::OF_NODES)).unwrap_or_default();
    if let Ok(failures) = serde_json::from_slice(&stored) {
        return Ok(failures);
    }
    let failures = find_failures(folder)?;
    if disk_space::was_refused_space(folder) {
        fs::File::create(folder.join(recorded_run::DISK_WAS_TOO_FULL))?;
    }
    crashes::write_of_nodes(folder, &failures)?;
    Ok(failures)
}

/// The crashes of the nodes. Also writes the agreement rules that the logs violate to [`NODE_CHECKS`].
pub(in crate::run) fn find_failures(folder: &Path) -> anyhow::Result<Vec<Failure>> {
    // A run writes both files before it starts a node.
    if !folder.join(crate::scenario::FILE).exists() {
        return Ok(Vec::new());
    }
    let spec = RunSpec::from_run(folder)?;
    let subject = Subject::resolve(&spec.system, spec.adapter.as_deref(), folder)?;
    let rules = subject.adapter_file.log_rules();
    let faults = recorded_run::faults(folder).unwrap_or_default();
    let notes = fs::read(folder.join(NOTES)).unwrap_or_default();
    let mut notes: BTreeMap<u16, NodeNotes> = serde_json::from_slice(&notes).unwrap_or_default();
    let (mut failures, mut logs) = (Vec::new(), Vec::new());
    for node in (1..=recorded_run::info(folder)?.nodes).map(NodeId) {
        let Some(NodeNotes { mut expected, was_wiped, exit, crashes: mut ends }) =
            notes.remove(&node.0)
        else {
            failures.extend(crashes_in_log(folder, node, &faults, rules));
            continue;
        };
        // A fault that is still in force might have excused the exit when it was healed.
        let is_in_force = |it: &FaultRecord| it.targets.contains(&node) && it.healed_time.is_none();
        let has_failing_disk = expected.after_disk_faults.iter().any(|it| it.end == u64::MAX);
        ends.extend(exit.filter(|_| !has_failing_disk && !faults.iter().any(is_in_force)));
        // The last process might still have made the ordinary exit that excuses its fatal lines.
        expected.gave_up.push(expected.process_starts.last().copied().unwrap_or(0)..u64::MAX);
        expected.disk_errors = DISK_ERRORS.into();
        if !rules.never_has_errors() {
            expected.errors_outside.get_or_insert(0..0);
        }
        let path = folder.join(format!("nodes/{node}/log"));
        failures.extend(crashes::of_node(node, &path, ends, &expected, rules));
        let arrival = node_log::arrival_times(folder, node);
        logs.extend((!was_wiped).then(|| NodeLog {
            node,
            path,
            process_starts: expected.process_starts,
            time_at: Box::new(move |offset| arrival(offset).unwrap_or_default()),
            wipes: Vec::new(),
        }));
    }
    let checks = rules.agreement_rules().iter().map(|(name, it)| agreement::check(name, it, &logs));
    let violated = Vec::from_iter(checks.filter(|check| check.verdict == Verdict::Invalid));
    if !violated.is_empty() {
        files::write_json(&folder.join(NODE_CHECKS), &violated)?;
    }
    Ok(failures)
}

/// The errors that a disk fault may have injected.
const DISK_ERRORS: [Errno; 2] = [Errno::ENOSPC, Errno::EIO];

/// The crashes in the log of `node`. Only the aborted harness knew where in the log a fault excuses
/// errors, and which processes gave up on their disks, so those lines are ignored.
fn crashes_in_log(
    folder: &Path,
    node: NodeId,
    faults: &[FaultRecord],
    rules: &LogRules,
) -> Vec<Failure> {
    let log = folder.join(format!("nodes/{node}/log"));
    let offsets = Vec::from_iter(log_lines::all(&log).map(|line| line.offset));
    let arrival = node_log::arrival_times(folder, node);
    let mut expected = Expected { errors_outside: Some(0..0), ..Expected::default() };
    let damages =
        |it: &FaultRecord| FaultClass::of(&it.kind).is_some_and(FaultClass::may_damage_files);
    // The times of lines are too rough to tell whether a repair came just before such a fault.
    expected.first_damage = faults.iter().any(damages).then_some(0);
    let own = faults.iter().filter(|fault| fault.targets.contains(&node));
    for (class, began) in own.filter_map(|it| FaultClass::of(&it.kind).zip(it.installed_time)) {
        let lines = offsets.partition_point(|it| arrival(*it).is_some_and(|it| it <= began));
        let offset = offsets.get(lines).copied().unwrap_or(u64::MAX);
        if class.and_milder().any(|class| class == FaultClass::Restart) {
            expected.process_starts.push(offset);
        }
        if [FaultClass::DiskFull, FaultClass::DiskError].contains(&class) {
            expected.disk_errors = DISK_ERRORS.into();
        }
        if [FaultClass::DiskFull, FaultClass::DiskError, FaultClass::DamagedFile].contains(&class) {
            expected.after_disk_faults.push(offset..u64::MAX);
            expected.gave_up.push(offset..u64::MAX);
        }
    }
    expected.process_starts.sort_unstable();
    crashes::of_node(node, &log, Vec::new(), &expected, rules)
}

#[cfg(test)]
mod tests {
    use record::FaultOutcome;
    use report::fixtures;

    use super::*;

    #[test]
    fn a_panic_explains_a_hang_unless_a_restart_followed_or_the_disk_excuses_it() {
        let (folder, node) = (tempfile::tempdir().unwrap(), NodeId(1));
        let log = "serving\nthread 'a' panicked at a.rs:1:1:\nsync: EIO\nFATAL no peer\n";
        std::fs::create_dir_all(folder.path().join("nodes/n1")).unwrap();
        std::fs::write(folder.path().join("nodes/n1/log"), log).unwrap();
        let arrivals = [(0, 8), (20, log.len() as u64)].map(|(time, length)| {
            serde_json::to_string(&node_log::Arrival::new(node, time, length)).unwrap() + "\n"
        });
        std::fs::write(folder.path().join(node_log::ARRIVALS), arrivals.concat()).unwrap();
        let explains = |kind: &str, time| {
            let mut fault = fixtures::fault(kind, FaultOutcome::Installed);
            (fault.targets, fault.installed_time) = (vec![node], Some(time));
            let found = crashes_in_log(folder.path(), node, &[fault], &LogRules::default());
            Vec::from_iter(found.iter().map(|it| it.is_first_of_last_process))
        };
        assert_eq!([explains("kill", 10), explains("pause", 30)], [[true, false]; 2]);
        assert_eq!(explains("kill", 30), [false; 2]);
        assert!(explains("disk-error", 10).is_empty());
    }
}
