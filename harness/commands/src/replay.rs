//! The subcommand `replay`.

use campaign::executor::child_runs::ChildRuns;
use campaign::explain::replay::{ReplaySpec, replay};
use platform::output;
use report::exit_code::Tally;

/// Must be called while the process has one thread.
pub fn run(spec: &ReplaySpec) -> anyhow::Result<Tally> {
    spec.rerun.enter_world(&spec.run)?;
    replay(&ChildRuns::prepare()?, spec, output::result)
}
