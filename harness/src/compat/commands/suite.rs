//! The released form of `suite`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

pub use crate::suites::definition::DefinitionError;
use crate::suites::night::SuiteSpec;
use crate::usage::duration;

/// Options of `suite`.
#[derive(Debug, Args)]
pub struct SuiteArgs {
    /// `smoke`, `nightly`, or a TOML file
    #[arg(required_unless_present = "list")]
    pub suite: Option<String>,
    /// Continue with further seeds for this time [default: every case once]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub budget: Option<Duration>,
    /// Number of concurrent runs; 0 for about one per core
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=64))]
    pub jobs: u16,
    /// Seed from which all others are derived [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Start a new suite, even if the last one was stopped
    #[arg(long)]
    pub fresh: bool,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    /// List the runs without making them
    #[arg(long)]
    pub list: bool,
}

/// Makes the runs of a suite, and writes its page.
pub fn run(args: &SuiteArgs) -> anyhow::Result<i32> {
    let spec = SuiteSpec {
        suite: args.suite.clone(),
        budget: args.budget,
        jobs: args.jobs,
        seed: args.seed,
        fresh: args.fresh,
        out: args.out.clone(),
        list: args.list,
        ..SuiteSpec::default()
    };
    // Programs know a faulty file by the type of this error.
    args.suite.as_deref().map(crate::suites::definition::load).transpose()?;
    Ok(crate::subcommands::suite::run(&spec)?.exit_code())
}
