//! A run that ended because a node spun. Its world could not go on, so the harness inside has not
//! written its last files.

use std::path::Path;
use std::time::Duration;

use platform::output;
use report::results::RunFacts;
use report::{files, recorded_run};
use sealed::{Ended, Spin};
use workloads::checker::{Check, Verdict};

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

    record_hang(folder, format!("{summary}: {reason}"), ended.virtual_time)
}

/// Completes the files of a run whose world was aborted at the virtual time `end`, because of the hang
/// that the sentence describes.
pub(crate) fn record_hang(folder: &Path, sentence: String, end: Duration) -> anyhow::Result<()> {
    let end = u64::try_from(end.as_nanos()).unwrap_or(u64::MAX);
    let facts = RunFacts { end, ..RunFacts::default() };
    files::write_json(&folder.join("facts.json"), &facts)?;
    let check = Check::new(crate::failure::SPIN, Verdict::Invalid, sentence);
    Ok(files::write_json(&folder.join(recorded_run::NODE_CHECKS), &[check])?)
}
