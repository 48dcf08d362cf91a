//! A run that ended because a node spun. Its world could not go on, so the harness inside has not
//! written its last files.

use std::path::Path;
use std::time::Duration;

use nemesis::FaultClass;
use nix::errno::Errno;
use platform::{NodeId, output};
use record::FaultRecord;
use report::results::RunFacts;
use report::{files, log_lines, node_log, recorded_run};
use sealed::{Ended, Spin};
use systems::LogRules;

use crate::failure::{Failure, SPIN, Signature, sentences};
use crate::run::RunSpec;
use crate::run::logs::crashes;
use crate::run::logs::expected_errors::Expected;
use crate::run::prepare::subject::Subject;

/// Completes the files of the run, so that it can be judged.
///
/// # Errors
/// Fails if the node spun before the first operation, where it says nothing about faults.
pub(super) fn record(folder: &Path, spin: &Spin, ended: &Ended) -> anyhow::Result<()> {
    let summary = format!("n{} spins in {}", spin.node, output::one_line(&spin.program));
    let reason = "it computes without end, so no other thread can run. A loop that counts while it \
                  waits for another thread does that only in a sealed world";
    let has_begun = folder.join("history.jsonl").metadata().is_ok_and(|history| history.len() > 0);
    anyhow::ensure!(
        has_begun,
        "{summary} before the first operation: {reason}\nhint: use --world real"
    );

    record_hang(folder, Some(NodeId(spin.node)), format!("{summary}: {reason}"), ended.virtual_time)
}

/// Completes the files of a run whose world was aborted at the virtual time `end`, because of the hang
/// that the sentence describes. `node` is the node that spun, if the tracer could name one.
pub(crate) fn record_hang(
    folder: &Path,
    node: Option<NodeId>,
    sentence: String,
    end: Duration,
) -> anyhow::Result<()> {
    let end = u64::try_from(end.as_nanos()).unwrap_or(u64::MAX);
    // A panic often ends one thread and leaves the others in a busy loop, so the logs may have the cause.
    let crashes = logged_defects(folder).unwrap_or_else(|error| {
        output::note(&format!(
            "warning: cannot look for crashes in the logs of a hung run: {error}"
        ));
        Vec::new()
    });
    let facts = RunFacts { end, node_findings: sentences(&crashes), ..RunFacts::default() };
    files::write_json(&folder.join("facts.json"), &facts)?;
    let hang = Failure::new(Signature::of_check(SPIN), node, sentence);
    files::write_json(&folder.join(recorded_run::NODE_CHECKS), &[&hang.check])?;
    crashes::write_of_nodes(folder, &[crashes, vec![hang]].concat())?;
    super::outside::rename_paths(folder)
}

fn logged_defects(folder: &Path) -> anyhow::Result<Vec<Failure>> {
    let spec = RunSpec::from_run(folder)?;
    let subject = Subject::resolve(&spec.system, spec.adapter.as_deref(), folder)?;
    let (faults, rules) = (recorded_run::faults(folder)?, subject.description.log_rules());
    let nodes = (1..=recorded_run::info(folder)?.nodes).map(NodeId);
    Ok(nodes.flat_map(|node| defects_in_log(folder, node, &faults, rules)).collect())
}

/// The lines in the log of `node` that are a failure under any fault, such as a panic. Only the aborted
/// harness knew where in the log a fault excuses errors and fatal lines, so these lines are ignored.
fn defects_in_log(
    folder: &Path,
    node: NodeId,
    faults: &[FaultRecord],
    rules: &LogRules,
) -> Vec<Failure> {
    let log = folder.join(format!("nodes/{node}/log"));
    let offsets = Vec::from_iter(log_lines::all(&log).map(|line| line.offset));
    let arrival = node_log::arrival_times(folder, node);
    let mut expected =
        Expected { end_from: Some(0), errors_outside: Some(0..0), ..Expected::default() };
    let own = faults.iter().filter(|fault| fault.targets.contains(&node));
    for (class, began) in own.filter_map(|it| FaultClass::of(&it.kind).zip(it.installed_time)) {
        let lines = offsets.partition_point(|it| arrival(*it).is_some_and(|it| it <= began));
        let offset = offsets.get(lines).copied().unwrap_or(u64::MAX);
        if class.and_milder().any(|class| class == FaultClass::Restart) {
            expected.process_starts.push(offset);
        }
        if [FaultClass::DiskFull, FaultClass::DiskError].contains(&class) {
            expected.after_disk_faults.push(offset..u64::MAX);
            expected.disk_errors = vec![Errno::ENOSPC, Errno::EIO];
        }
    }
    expected.process_starts.sort_unstable();
    crashes::in_log(node, &log, &expected, rules)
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
            let found = defects_in_log(folder.path(), node, &[fault], &LogRules::default());
            Vec::from_iter(found.iter().map(|it| it.is_first_of_last_process))
        };
        assert_eq!([explains("kill", 10), explains("pause", 30)], [[true], [true]]);
        assert_eq!(explains("kill", 30), [false]);
        assert!(explains("disk-error", 10).is_empty());
    }
}
