//! The subcommand `crash-points`.

use campaign::crash_points::{CrashPointsSpec, crash_points};
use campaign::executor::child_runs::ChildRuns;
use report::exit_code::Tally;
use runner::run::process::relative_paths;

/// Must be called while the process has one thread.
pub fn run(spec: &CrashPointsSpec) -> anyhow::Result<Tally> {
    spec.rerun.enter_world(&spec.run)?;
    let crashed = crash_points(&ChildRuns::prepare()?, spec)?;
    relative_paths::print(&crashed.summary);
    Ok(crashed.tally)
}
