//! Does for a run that was cut off, for example by SIGKILL, what a complete run does when it stops its nodes.

use std::path::Path;

use platform::NodeId;
use report::files;
use report::recorded_run::{self, NODE_CHECKS, RecordedRun};
use workloads::checker::Verdict;

use super::{Run, stored};
use crate::failure::{Failure, sentences};
use crate::run::logs::agreement_logs::LogsOfRun;
use crate::run::logs::{crashes, node_failures, node_logs};
use crate::run::prepare::subject::Subject;
use crate::run::records::disk_space;

/// Reads the run in `folder`. If the run was cut off, judges its nodes first, and writes their failures.
pub fn complete_cut_off(folder: &Path) -> anyhow::Result<Run> {
    let run = Run::read(folder)?;
    if run.has_ended() {
        return Ok(run);
    }
    if !folder.join(crashes::OF_NODES).exists() {
        let failures = judge_nodes(&run)?;
        if disk_space::was_refused_space(folder, &run.faults) {
            std::fs::File::create(folder.join(recorded_run::DISK_WAS_TOO_FULL))?;
        }
        crashes::write_of_nodes(folder, &failures)?;
    }
    let Ok(mut recorded) = RecordedRun::complete(folder, run.info.clone(), run.faults.clone())
    else {
        return Ok(run);
    };
    recorded.facts.node_findings = sentences(run.node_failures());
    Ok(run.with_recorded(recorded))
}

/// The crashes of the nodes. Also writes the agreement rules that the logs violate to [`NODE_CHECKS`].
pub(in crate::run) fn judge_nodes(run: &Run) -> anyhow::Result<Vec<Failure>> {
    let (folder, faults) = (run.folder(), &run.faults[..]);
    // A run writes its scenario before it starts a node.
    if !folder.join(crate::scenario::FILE).exists() {
        return Ok(Vec::new());
    }
    let spec = run.spec()?;
    let subject = Subject::resolve(&spec.system, spec.adapter.as_deref(), folder)?;
    let rules = subject.adapter_file.log_rules();
    let nodes = Vec::from_iter((1..=run.info.nodes).map(NodeId));
    let (journal, mut failures) = match run.journal() {
        [] => stored::journal_of_cut_off(run, &nodes),
        journal => (journal.to_vec(), Vec::new()),
    };
    for &node in &nodes {
        let log = node_logs::path(folder, node);
        failures.extend(node_failures::judge(node, &journal, faults, &log, rules));
    }
    let mut checks =
        LogsOfRun { folder, nodes: &nodes, journal: &journal, faults, now: 0 }.check(rules);
    checks.retain(|check| check.verdict == Verdict::Invalid);
    if !checks.is_empty() {
        files::write_json(&folder.join(NODE_CHECKS), &checks)?;
    }
    Ok(failures)
}
