//! The subcommand `crash-points`.

use report::exit_code::Tally;

use crate::crash_points::{CrashPointsSpec, crash_points};
use crate::executor::child_runs::ChildRuns;
use crate::run::process::relative_paths;

/// Must be called while the process has one thread.
pub(crate) fn run(spec: &CrashPointsSpec) -> anyhow::Result<Tally> {
    spec.rerun.enter_world(&spec.run)?;
    let crashed = crash_points(&ChildRuns::prepare()?, spec)?;
    relative_paths::print(&crashed.summary);
    Ok(crashed.tally)
}
