//! The subcommand `replay`.

use platform::output;
use report::exit_code::Tally;

use crate::executor::child_runs::ChildRuns;
use crate::explain::replay::{ReplaySpec, replay};

/// Must be called while the process has one thread.
pub fn run(spec: &ReplaySpec) -> anyhow::Result<Tally> {
    spec.rerun.enter_world(&spec.run)?;
    replay(&ChildRuns::prepare()?, spec, output::result)
}
