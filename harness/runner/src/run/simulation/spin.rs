//! A run that ended because a node spun. Its simulation could not go on, so the harness inside has not written its last
//! files.

use std::path::Path;
use std::time::Duration;

use platform::{NodeId, output};
use report::results::RunFacts;
use report::{files, recorded_run};
use tracer::{Ended, Spin};

use crate::failure::{Failure, SPIN, Signature, sentences};
use crate::run::logs::crashes;
use crate::run::records::cut_off;

/// Completes the files of the run, so that it can be judged.
///
/// # Errors
/// Fails if the node spun before the first operation, where it says nothing about faults.
pub(super) fn record(folder: &Path, spin: &Spin, ended: &Ended) -> anyhow::Result<()> {
    let summary = format!("n{} spins in {}", spin.node, output::one_line(&spin.program));
    let reason = "it computes without end, so no other thread can run. A loop that counts while it \
                  waits for another thread does that only in a simulated run";
    let has_begun = folder.join("history.jsonl").metadata().is_ok_and(|history| history.len() > 0);
    anyhow::ensure!(
        has_begun,
        "{summary} before the first operation: {reason}\nhint: use --world real"
    );

    record_hang(folder, Some(NodeId(spin.node)), format!("{summary}: {reason}"), ended.virtual_time)
}

/// Completes the files of a run whose simulation was aborted at the virtual time `end`, because of the hang that the
/// sentence describes. `node` is the node that spun, if the tracer could name one.
pub fn record_hang(
    folder: &Path,
    node: Option<NodeId>,
    sentence: String,
    end: Duration,
) -> anyhow::Result<()> {
    let end = u64::try_from(end.as_nanos()).unwrap_or(u64::MAX);
    // A panic often ends one thread and leaves the others in a busy loop, so the logs may have the cause.
    let crashes = cut_off::find_failures(folder).unwrap_or_else(|error| {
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
