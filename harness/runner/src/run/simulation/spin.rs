//! A run that ended because a node spun. Its simulation could not go on, so the harness inside has not written its last
//! files.

use std::path::Path;
use std::time::Duration;

use platform::{NodeId, output};
use report::results::RunFacts;
use report::{files, recorded_run};
use tracer::{Ended, Spin};

use crate::failure::{Failure, Kind, SPIN, Signature, Span, sentences};
use crate::run::logs::crashes;
use crate::run::recorded::{self, Run};

/// Completes the files of the run, so that it can be judged.
///
/// # Errors
/// Fails if the node spun before the first operation, where it says nothing about faults.
pub(super) fn record(
    folder: &Path,
    spin: &Spin,
    ended: &Ended,
    began: Option<Duration>,
) -> anyhow::Result<()> {
    let summary = format!("n{} spins in {}", spin.node, place(spin));
    // A thread that loops from the start of its node on may be meant to poll.
    let is_endless = spin.is_endless && began.is_some_and(|began| began <= spin.since);
    let reason = match is_endless {
        true => "the loop makes no system call, and went on while all other threads could run",
        false => {
            "the simulation can hardly advance. A loop that waits for another thread may end sooner in a real run"
        }
    };
    anyhow::ensure!(
        recorded::has_load(folder),
        "{summary} before the first operation: {reason}\nhint: use --world real"
    );
    let sentence = format!("{summary}: {reason}");
    let of_run = |time: Duration| nanoseconds(time.saturating_sub(began.unwrap_or_default()));
    let hang = Failure {
        kind: Kind::Spin { stack: Some(spin.stack.clone()), is_endless },
        span: Span::Exact(of_run(spin.since)..of_run(ended.virtual_time)),
        ..Failure::new(Signature::of_check(SPIN), Some(NodeId(spin.node)), sentence)
    };
    let facts = RunFacts {
        end: of_run(ended.virtual_time),
        began_at: began.map(|began| tracer::WALL_START + nanoseconds(began)),
        ..RunFacts::default()
    };
    complete_files(folder, hang, facts)
}

/// The function and the program of a loop, such as `db::Log::read of server`.
pub(super) fn place(spin: &Spin) -> String {
    let function = spin.stack.function.as_ref().map(|function| format!("{function} of "));
    function.unwrap_or_default() + &output::one_line(&spin.program)
}

/// Completes the files of a run whose simulation was aborted at the virtual time `end`, because of the hang that the
/// sentence describes, and for which the tracer has named no node.
pub fn record_hang(folder: &Path, sentence: String, end: Duration) -> anyhow::Result<()> {
    let hang = Failure::new(Signature::of_check(SPIN), None, sentence);
    complete_files(folder, hang, RunFacts { end: nanoseconds(end), ..RunFacts::default() })
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn complete_files(folder: &Path, hang: Failure, facts: RunFacts) -> anyhow::Result<()> {
    // A panic often ends one thread and leaves the others in a busy loop, so the logs may have the cause.
    let judged = Run::read(folder).map_err(Into::into).and_then(|run| recorded::judge_nodes(&run));
    let crashes = judged.unwrap_or_else(|error| {
        output::note(&format!(
            "warning: cannot look for crashes in the logs of a hung run: {error}"
        ));
        Vec::new()
    });
    let facts = RunFacts { node_findings: sentences(&crashes), ..facts };
    files::write_json(&folder.join("facts.json"), &facts)?;
    files::write_json(&folder.join(recorded_run::NODE_CHECKS), &[&hang.check])?;
    crashes::write_of_nodes(folder, &[crashes, vec![hang]].concat())?;
    super::outside::rename_paths(folder)
}
