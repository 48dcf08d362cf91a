//! The subcommand `why`.

use platform::output;
use report::exit_code::Tally;

use crate::campaign::child_runs::ChildRuns;
use crate::explain::Progress;
use crate::explain::why::{WhySpec, why};

/// Must be called while the process has one thread.
pub(crate) fn run(spec: &WhySpec) -> anyhow::Result<Tally> {
    spec.rerun.enter_image(&spec.run)?;
    let explained = why(&ChildRuns::prepare()?, spec, Progress::Shown)?;
    output::result(&explained.summary);
    Ok(explained.tally)
}
