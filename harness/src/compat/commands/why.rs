//! The released form of `why`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::executor::child_runs::ChildRuns;
use crate::explain::Verbosity;
use crate::explain::why::{WhySpec, why};
use crate::usage::duration;

/// Options of `why`.
#[derive(Debug, Args)]
pub struct WhyArgs {
    /// The folder of an invalid simulated run
    pub run: PathBuf,
    /// Number of futures of a moment that must be invalid before the violation counts as certain
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub futures: u32,
    /// Time after which no further run is started; the result is then less precise
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
}

/// Finds the moment, and prints the events around it.
pub fn run(args: &WhyArgs) -> anyhow::Result<i32> {
    let spec = WhySpec { futures: args.futures, budget: args.budget, ..WhySpec::new(&args.run) };
    let explained =
        why(&ChildRuns::prepare()?, &spec, Verbosity::Shown).map_err(crate::cli::unreadable_run)?;
    platform::output::result(&explained.summary);
    Ok(explained.exit_code)
}
