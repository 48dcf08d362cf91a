//! The subcommand `why`.

use campaign::executor::child_runs::ChildRuns;
use campaign::explain::Verbosity;
use campaign::explain::why::{WhySpec, why};
use report::exit_code::Tally;
use runner::run::process::relative_paths;

/// Must be called while the process has one thread.
pub fn run(spec: &WhySpec) -> anyhow::Result<Tally> {
    spec.rerun.enter_world(&spec.run)?;
    let explained = why(&ChildRuns::prepare()?, spec, Verbosity::Shown)?;
    relative_paths::print(&explained.summary);
    Ok(explained.tally)
}
