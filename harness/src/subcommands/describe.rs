//! The subcommand `describe`: prints the description of a built-in system.

use platform::output;
use report::exit_code::Tally;
use systems::{SYSTEMS, description_text};

use crate::usage::unknown;

/// Options of `describe`.
#[derive(Debug, clap::Args)]
pub(crate) struct DescribeArgs {
    /// The system; see `list systems`
    system: String,
}

pub(crate) fn run(DescribeArgs { system }: &DescribeArgs) -> anyhow::Result<Tally> {
    let Some(text) = description_text(system) else {
        let names = SYSTEMS.iter().map(|entry| entry.name);
        let described = names.filter(|name| description_text(name).is_some());
        return Err(unknown("built-in system", system, described).into());
    };
    output::result(text);
    Ok(Tally::done())
}
