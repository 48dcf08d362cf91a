//! The subcommand `hunt`.

use platform::output;
use report::exit_code::Tally;

use crate::search::{self, HuntSpec};

/// Must be called while the process has one thread.
pub(crate) fn run(spec: &HuntSpec) -> anyhow::Result<Tally> {
    let hunted = search::hunt(spec)?;
    output::result(&hunted.summary);
    Ok(hunted.tally)
}
