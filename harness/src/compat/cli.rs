//! The command line of the first releases, which programs parse and match. The harness does not.

use std::ffi::OsString;
use std::path::PathBuf;

use check::args::{CheckArgs, ConvertArgs, VerifyArgs, WatchArgs};
use clap::{Parser, Subcommand};

use super::commands::{
    bench, compare, crash_points, findings, hunt, partial, replay, sealed_check, serve, shrink,
    suite, why,
};
pub use crate::run::spec::{RunArgs, World};
pub use crate::subcommands::list::Table;

/// Runs a replicated store, injects faults, records every operation and judges the history.
///
/// Without a command it makes a run, as `run` does. Exit codes: 0 valid, 1 invalid, 2 unknown,
/// 3 not recovered in time, 254 bad usage, 255 harness failure, 130 stopped twice.
#[derive(Debug, Parser)]
#[command(
    name = "harness",
    version,
    max_term_width = 100,
    args_conflicts_with_subcommands = true,
    args_override_self = true
)]
pub struct Cli {
    /// The subcommand; none for a run.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Options of a run.
    #[command(flatten)]
    pub run: RunArgs,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Judge a recorded history; needs no cluster
    Check(Box<CheckArgs>),
    /// Judge a history while it is being written
    ///
    /// Prints each violation once.
    Watch(Box<WatchArgs>),
    /// Convert a history to another format
    Convert(ConvertArgs),
    /// Verify the evidence of `check --evidence` with independent code
    Verify(VerifyArgs),
    /// Judge a recorded run again and rewrite its report
    Report {
        /// The run's folder.
        run: PathBuf,
    },
    /// Compare the latency, throughput and availability of runs
    ///
    /// Takes two runs or two folders of runs, and compares their recovery too.
    Compare(compare::CompareArgs),
    /// Show all runs in a browser, on this machine only
    Serve(serve::ServeArgs),
    /// Repeat a run with the same inputs, and print the differences
    Replay(replay::ReplayArgs),
    /// Find the smallest scenario with which a run still fails
    Shrink(shrink::ShrinkArgs),
    /// Find the moment after which a violation could not be avoided
    ///
    /// Takes an invalid run in a sealed world.
    Why(why::WhyArgs),
    /// Crash a sealed run at every moment that matters for durability
    ///
    /// Reports the crashes that lose data.
    CrashPoints(crash_points::CrashPointsArgs),
    /// Run a command that can reach the nodes of a running run; see --hold
    ///
    /// `server` stands for the store's own command line, as in `exec results/... -- server ctl
    /// status`.
    Exec {
        /// The run's folder.
        run: PathBuf,
        /// The command and its arguments.
        #[arg(last = true, required = true, value_name = "COMMAND")]
        command: Vec<OsString>,
    },
    /// List workloads, faults, systems, models, scenarios and more
    List {
        /// The table to list.
        #[arg(value_enum)]
        table: Table,
        /// One row, in full: `list faults kill`.
        name: Option<String>,
    },
    /// Test this machine, or each part of the description of a system
    ///
    /// Without --adapter and --system: tests what this machine allows, and prints how to enable what
    /// is missing. With one of them: tries each part of the description on a small cluster, and
    /// exits with 1 if one fails.
    Doctor,
    /// Make many runs, and write one page about all of them
    Suite(suite::SuiteArgs),
    /// Reproduce known anomalies of other databases, each with a control run; see docs/reference/systems.md
    Findings(findings::FindingsArgs),
    /// Search for violations with random workloads, faults and settings
    Hunt(hunt::HuntArgs),
    /// Compare systems under partial partitions, which leave a quorum that Raft may not find
    Partial(partial::PartialArgs),
    /// Check that pairs of runs with the same seed are the same in a sealed world; see docs/concepts/simulation.md
    SealedCheck(sealed_check::SealedCheckArgs),
    /// Measure the speed of the store, alone or against etcd
    Bench(Box<bench::BenchArgs>),
    /// Simulate the store's replicas on virtual time; a seed always gives the same trace
    #[cfg(feature = "simulation")]
    Simulate(crate::worlds::SimulateArgs),
    /// Search simulated clusters of the store for a violation, guided by the states that they reach
    #[cfg(feature = "simulation")]
    Explore(crate::simulation::ExploreArgs),
    /// Explore all interleavings of a small cluster of replicas, up to a bound
    #[cfg(feature = "simulation")]
    ModelCheck(crate::worlds::ModelCheckArgs),
    /// Be a node of the store
    #[cfg(feature = "store")]
    #[command(hide = true)]
    Node(Box<server::cli::ServeArgs>),
    /// Be a node of the small store on OmniPaxos
    #[cfg(feature = "store")]
    #[command(hide = true)]
    OmnipaxosNode(omnipaxos_store::NodeArgs),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn every_released_option_is_still_one_of_the_harness() {
        let current = crate::cli::command();
        Cli::command().debug_assert();
        for released in Cli::command().get_subcommands() {
            let own = current.find_subcommand(released.get_name()).unwrap();
            for option in released.get_arguments() {
                let is_it = |other: &clap::Arg| {
                    other.get_long() == option.get_long()
                        && other.get_default_values() == option.get_default_values()
                };
                assert!(
                    own.get_arguments().any(is_it),
                    "{} {}",
                    released.get_name(),
                    option.get_id()
                );
            }
        }
    }
}
