//! The subcommands. Each returns the tally of its work.

use check::usage::BadUsage;
use report::exit_code::Tally;

use crate::command::write_simulation;
use crate::model_check::{Limits, ModelCheckCommand, write_model_check};
use crate::setup::NODES;
use crate::worlds::{ModelCheckArgs, SimulateArgs, parse_bug};
use crate::{Checks, PARAMETERS, SimulateCommand};

pub use crate::search::explore;

/// Simulates the clusters of all seeds.
pub fn simulate(args: SimulateArgs) -> anyhow::Result<Tally> {
    let setup = match args.nodes {
        Some(nodes) => args.setup.with(&NODES, nodes),
        None => args.setup,
    };
    setup.check(PARAMETERS).map_err(|error| BadUsage(error.to_string()))?;
    let command = SimulateCommand {
        bug: parse_bug(args.bug.as_deref())?,
        seeds: args.seeds,
        setup,
        threads: threads(),
        checks: if args.history_only { Checks::History } else { Checks::All },
        trace: args.trace,
    };
    Ok(write_simulation(&command, &mut std::io::stdout().lock())?)
}

/// Explores all interleavings of a small cluster.
pub fn model_check(args: &ModelCheckArgs) -> anyhow::Result<Tally> {
    let command = ModelCheckCommand {
        limits: Limits {
            depth: args.depth,
            states: args.states,
            time: args.time_limit,
            threads: threads(),
        },
        bug: parse_bug(args.bug.as_deref())?,
    };
    Ok(write_model_check(&command, &mut std::io::stdout().lock())?)
}

fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
