//! The released form of `findings`.

use std::path::PathBuf;

use clap::Args;

use crate::run::World;
pub use crate::subcommands::published_findings::TableError;
use crate::subcommands::published_findings::{self, FindingsSpec};

/// Options of `findings`.
#[derive(Debug, Args)]
pub struct FindingsArgs {
    /// Only this row, or the rows of this system; may be given several times
    #[arg(long, value_name = "NAME")]
    pub only: Vec<String>,
    /// Number of runs of each row [default: until the anomaly is seen]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub runs: Option<u32>,
    /// Seed from which all others are derived [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Real or simulated runs; in simulation the same seed gives the same findings
    #[arg(long, value_enum, default_value = "real")]
    pub world: World,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    /// List the rows, with the reason for those that cannot run here
    #[arg(long)]
    pub list: bool,
}

/// Reproduces the published findings, and writes their page.
pub fn run(args: &FindingsArgs) -> anyhow::Result<i32> {
    let spec = FindingsSpec {
        only: args.only.clone(),
        runs: args.runs,
        seed: args.seed,
        world: args.world,
        out: args.out.clone(),
        list: args.list,
        adapter: None,
    };
    Ok(published_findings::run(&spec)?.exit_code())
}
