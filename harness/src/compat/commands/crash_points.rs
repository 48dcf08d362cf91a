//! The released form of `crash-points`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::crash_points::CrashPointsSpec;
pub use crate::crash_points::{CrashKind, Crashing};
use crate::executor::child_runs::ChildRuns;
use crate::explain::rerun::RerunOptions;
use crate::usage::duration;

/// Options of `crash-points`.
#[derive(Debug, Args)]
pub struct CrashPointsArgs {
    /// The folder of a short run in a simulated run; it must be valid, and keeps its own faults
    pub run: PathBuf,
    /// The crash
    #[arg(long, value_enum, default_value_t = CrashKind::PowerLoss)]
    pub crash: CrashKind,
    /// The nodes that crash
    #[arg(long = "scope", alias = "nodes", value_name = "SCOPE", value_enum, default_value_t = Crashing::All)]
    pub nodes: Crashing,
    /// Time limit; the moments that are tried first are spread over the run
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Number of findings after which the search ends
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub findings: u32,
}

/// Tries the moments of a run.
pub fn crash_points(args: &CrashPointsArgs) -> anyhow::Result<i32> {
    let spec = CrashPointsSpec {
        run: args.run.clone(),
        crash: args.crash,
        scope: args.nodes,
        budget: args.budget,
        findings: args.findings,
        rerun: RerunOptions::default(),
        accepted: Default::default(),
        waivers: Default::default(),
    };
    let crashed = crate::crash_points::crash_points(&ChildRuns::prepare()?, &spec)?;
    platform::output::result(&crashed.summary);
    Ok(crashed.tally.exit_code())
}
