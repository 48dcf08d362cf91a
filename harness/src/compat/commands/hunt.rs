//! The released form of `hunt`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::run::World;
use crate::run::prepare::subject::DEFAULT_SYSTEM;
use crate::search::HuntSpec;
use crate::usage::duration;

/// Options of `hunt`.
#[derive(Debug, Args)]
pub struct HuntArgs {
    /// The system under test; see `list systems`
    #[arg(long, default_value = DEFAULT_SYSTEM, value_name = "NAME")]
    pub system: String,
    /// Time for the search
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Start no further runs after this many findings
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    pub findings: Option<u16>,
    /// Continue the search in this folder, with its system, its findings and all that it has learned
    #[arg(long = "continue", value_name = "FOLDER", conflicts_with_all = ["system", "seed", "bug", "out"])]
    pub continued: Option<PathBuf>,
    /// Duration of each run; 0s picks a random one from 9 to 30 s
    #[arg(long, default_value = "0s", value_parser = duration, value_name = "TIME")]
    pub time_limit: Duration,
    /// Use only real or only simulated runs [default: both, if the system works in simulation]
    #[arg(long, value_enum)]
    pub world: Option<World>,
    /// Number of runs at the same time; 0 for about one per core in each world
    #[arg(long = "jobs", alias = "side-by-side", value_name = "JOBS", default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=64))]
    pub side_by_side: u8,
    /// Seed of the search [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Plant a bug in the built-in store; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
}

/// Looks for violations until the time is up.
pub fn run(args: &HuntArgs) -> anyhow::Result<i32> {
    let spec = HuntSpec {
        system: args.system.clone(),
        budget: args.budget,
        findings: args.findings,
        continued: args.continued.clone(),
        time_limit: args.time_limit,
        world: args.world,
        jobs: args.side_by_side,
        seed: args.seed,
        bug: args.bug.clone(),
        out: args.out.clone(),
        ..HuntSpec::default()
    };
    Ok(crate::subcommands::hunt::run(&spec)?.exit_code())
}
