//! The subcommand `why`.

use report::exit_code::Tally;

use crate::executor::child_runs::ChildRuns;
use crate::explain::Verbosity;
use crate::explain::why::{WhySpec, why};
use runner::run::process::relative_paths;

/// Must be called while the process has one thread.
pub fn run(spec: &WhySpec) -> anyhow::Result<Tally> {
    spec.rerun.enter_world(&spec.run)?;
    let explained = why(&ChildRuns::prepare()?, spec, Verbosity::Shown)?;
    relative_paths::print(&explained.summary);
    Ok(explained.tally)
}
