//! Gets the stack of a crash in a real run, by repeating the run with tracing.
//!
//! Tracing can disturb the nodes, so nothing but the stack of the same crash is taken from a repetition.

use std::path::Path;
use std::time::Instant;

use runner::failure::{Signature, Stack};
use runner::run::records::own_files;
use runner::run::{RunSpec, detection};

use crate::executor::child_runs::ChildRuns;
use crate::executor::jobs::{ends_by, expected_duration};
use crate::executor::pool::{Pool, Request};

/// Maximum number of repetitions. A real run need not crash every time.
const REPETITIONS_MAX: usize = 3;

/// Repeats the run in the folder `run` until it has the `crash` again. Only the first repetition may end after
/// `deadline`.
pub(crate) fn find(
    runs: &ChildRuns,
    run: &Path,
    crash: &Signature,
    deadline: Instant,
) -> anyhow::Result<Option<Stack>> {
    let spec = RunSpec::from_run(run)?.crash_stacks(true);
    let limit = 2 * (expected_duration(&spec) + spec.recovery_limit);
    let work = run.join("seeds");
    let mut stack = None;
    for _ in 0..REPETITIONS_MAX {
        let request = Request::of_steps(&spec, &work.join("traced"))?;
        let Some(traced) = Pool::new(runs, 1).one_within((), request, limit)? else { break };
        stack = traced.recorded.as_ref().and_then(|it| detection::stacks::find(it, crash));
        traced.remove();
        if stack.is_some() || !ends_by(&spec, false, deadline) {
            break;
        }
    }
    own_files::delete_recorded_files(&work)?;
    Ok(stack)
}
