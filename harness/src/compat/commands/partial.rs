//! The released form of `partial`.

use std::path::PathBuf;

use clap::Args;

use crate::subcommands::partial::{self, PartialSpec};

/// Options of `partial`.
#[derive(Debug, Args)]
pub struct PartialArgs {
    /// Systems to compare, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        default_value = systems::COMPARED,
        value_name = "NAME"
    )]
    pub systems: Vec<String>,
    /// Number of runs of each system in each scenario
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub runs: u32,
    /// Seed from which all others are derived [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
}

/// Makes all runs, and writes their table.
pub fn run(args: &PartialArgs) -> anyhow::Result<i32> {
    let spec = PartialSpec {
        systems: args.systems.clone(),
        runs: args.runs,
        seed: args.seed,
        out: args.out.clone(),
        adapter: Vec::new(),
    };
    Ok(partial::run(&spec)?.exit_code())
}
