//! The subcommands: their help, their options, and the function of each.

use ::report::recorded_run::ReadRunError;
use campaign::crash_points::CrashPointsSpec;
use campaign::explain::replay::ReplaySpec;
use campaign::explain::shrink::ShrinkSpec;
use campaign::explain::why::WhySpec;
use campaign::suites::night::SuiteSpec;
use check::args::{CheckArgs, ConvertArgs, VerifyArgs, WatchArgs};
use commands::{
    accept, bench, compare, confirm, crash_points, debug, describe, doctor, exec, export, hunt,
    init, list, manual, merge, partial, prune, published_findings, replay, report, run,
    sealed_check, serve, shrink, site, suite, trace, why,
};
use runner::run::RunSpec;
use runner::usage::bad_usage;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Subcommand {
    /// Check a recorded history; needs no cluster
    Check(Box<CheckArgs>),
    /// Check a history while it is being written
    ///
    /// Prints each violation once.
    Watch(Box<WatchArgs>),
    /// Convert a history to another format
    Convert(ConvertArgs),
    /// Verify the evidence of `check --evidence` with independent code
    Verify(VerifyArgs),
    /// Check a recorded run again and rewrite its report
    Report(report::ReportArgs),
    /// Compare the latency, throughput and availability of runs
    ///
    /// Takes two runs, folders of runs or suite runs, and compares their failover and recovery too.
    Compare(compare::CompareSpec),
    /// Show all results in a browser, on this machine only
    Serve(serve::ServeArgs),
    /// Repeat a run with the same inputs, and print the differences
    Replay(ReplaySpec),
    /// Find the smallest scenario with which a run still fails
    Shrink(ShrinkSpec),
    /// Find the moment after which a violation could not be avoided
    ///
    /// Takes an invalid simulated run.
    Why(WhySpec),
    /// Record a finding as a known bug, so that it no longer fails CI
    ///
    /// `hunt`, `suite` and `merge` read accepted-findings.toml, and exit with 0 if they find nothing else.
    Accept(accept::AcceptArgs),
    /// Test whether a finding is fixed, with enough runs to rule out luck
    ///
    /// Exits with 0 if it is fixed, with 1 if it is still there, and with 125 if the programs cannot be
    /// tested, as `git bisect run` expects.
    Confirm(confirm::ConfirmArgs),
    /// Crash a simulated run at every moment that matters for durability
    ///
    /// Reports the crashes that lose data.
    CrashPoints(CrashPointsSpec),
    /// Run a command inside the network of a running test; see `run --hold`
    ///
    /// `server` stands for the store's own command line, as in `exec results/... -- server ctl
    /// status`.
    Exec(exec::ExecArgs),
    /// List workloads, faults, systems, models, scenarios and more
    List(list::ListArgs),
    /// Test this machine, or each part of an adapter file
    ///
    /// Without --adapter and --system: tests what this machine allows, and prints how to enable what is
    /// missing. With one of them: tries each part of the adapter file on a small cluster, and exits with
    /// 1 if one fails.
    Doctor(doctor::DoctorArgs),
    /// Run a fixed list of tests, and write one page about all of them
    Suite(SuiteSpec),
    /// Reproduce known bugs and anomalies of etcd, Redis and other databases
    ///
    /// Each has a control run; see docs/reference/systems.md. `findings` is an alias.
    #[command(name = "known-anomalies", alias = "findings")]
    Findings(published_findings::FindingsSpec),
    /// Search for bugs with random workloads, faults and settings
    Hunt(Box<hunt::HuntArgs>),
    /// Compare the availability of systems under partial network partitions
    Partial(partial::PartialSpec),
    /// Check that your system is deterministic in simulation (--world simulated)
    ///
    /// Compares pairs of runs with the same seed; see docs/concepts/simulation.md
    SealedCheck(sealed_check::SealedCheckArgs),
    /// Measure the speed of the built-in store, alone or against etcd
    Bench(Box<bench::BenchArgs>),
    /// Simulate the built-in store's replicas in one process, from a seed
    #[cfg(feature = "simulation")]
    Simulate(replica_test::worlds::SimulateArgs),
    /// Search simulations of the built-in store for bugs, guided by coverage
    #[cfg(feature = "simulation")]
    Explore(replica_test::ExploreArgs),
    /// Try all interleavings of a small cluster of the built-in store, up to a bound
    #[cfg(feature = "simulation")]
    ModelCheck(replica_test::worlds::ModelCheckArgs),
    /// Run as a node of the built-in store
    #[cfg(feature = "store")]
    #[command(hide = true)]
    Node(Box<server::cli::ServeArgs>),
    /// Run as a node of the small store on OmniPaxos
    #[cfg(feature = "store")]
    #[command(hide = true)]
    OmnipaxosNode(omnipaxos_store::NodeArgs),
    /// Merge the results of a suite or a search that ran on several machines
    ///
    /// Writes one page, one JUnit file and one exit code for the results of `--shard I/N`. A shard that
    /// is missing, unfinished, repeated or of another version prevents exit code 0.
    Merge(merge::MergeArgs),
    /// Export the results of suites and searches as a static web site of limited size
    Site(site::SiteArgs),
    /// Copy the results that are safe to share
    ///
    /// Copies reports, histories, scenarios and printed logs.
    /// Packet captures, system calls, the nodes' data and copies of this machine's files may contain
    /// secrets, and are copied only with --include. Your own files among the results are never copied.
    /// `merge`, `site` and `replay` work on the copy.
    Export(export::ExportArgs),
    /// Remove old results of suites and searches
    Prune(prune::PruneArgs),
    /// Repeat a simulated run up to a time or a function, and open gdb there
    Debug(debug::DebugArgs),
    /// Replay a simulated run, and add diagrams and a pcap file to its report
    Trace(trace::TraceArgs),
    /// Write an adapter file, a client and a small server to start from
    Init(init::InitArgs),
    /// Print the adapter file of a built-in system, to copy and change
    Describe(describe::DescribeArgs),
    /// Print the script that completes commands in a shell
    ///
    /// For bash, save the script as a file, and load it with `source FILE`
    Completions(manual::CompletionsArgs),
    /// Write the man pages
    Man(manual::ManArgs),
    // `help::lay_out_run` has its help.
    Run(Box<RunSpec>),
}

impl Subcommand {
    /// Whether this process is a node. Its panics are its own, and no failure of the harness.
    pub(super) fn is_node(&self) -> bool {
        #[cfg(feature = "store")]
        return matches!(self, Subcommand::Node(_) | Subcommand::OmnipaxosNode(_));
        #[cfg(not(feature = "store"))]
        false
    }

    /// Performs the command if its argument is a finding of the in-process search.
    #[cfg(feature = "simulation")]
    fn perform_on_plan(&self) -> Option<anyhow::Result<::report::exit_code::Tally>> {
        use crate::store::plans::KeptPlan;
        let usual = &campaign::acceptance::AcceptedFile::default();
        Some(match self {
            Subcommand::Replay(spec) => {
                KeptPlan::find(&spec.run, usual)?.and_then(|it| it.replay(spec))
            }
            Subcommand::Shrink(spec) => {
                KeptPlan::find(&spec.run, usual)?.and_then(|it| it.shrink(spec))
            }
            Subcommand::Accept(args) => {
                KeptPlan::find(&args.finding, &args.file)?.and_then(|it| it.accept(args))
            }
            Subcommand::Confirm(args) => {
                KeptPlan::find(&args.finding, &args.accepted)?.and_then(|it| it.confirm(args))
            }
            _ => return None,
        })
    }

    /// Returns the exit code of the process.
    pub(super) fn perform(self) -> anyhow::Result<i32> {
        #[cfg(feature = "simulation")]
        if let Some(tally) = self.perform_on_plan() {
            return Ok(tally?.exit_code());
        }
        let tally = match self {
            Subcommand::Run(spec) => run::run(*spec),
            Subcommand::Hunt(spec) => hunt::run(&spec.into_spec()),
            Subcommand::Suite(spec) => suite::run(&spec),
            Subcommand::Findings(spec) => published_findings::run(&spec),
            Subcommand::Partial(spec) => partial::run(&spec),
            Subcommand::SealedCheck(args) => sealed_check::run(&args),
            Subcommand::Bench(args) => bench::run(*args),
            Subcommand::Doctor(args) => doctor::run(&args),

            Subcommand::Replay(spec) => replay::run(&spec).map_err(unreadable_run),
            Subcommand::Shrink(spec) => shrink::run(&spec).map_err(unreadable_run),
            Subcommand::Why(spec) => why::run(&spec).map_err(unreadable_run),
            Subcommand::Accept(args) => accept::run(&args).map_err(unreadable_run),
            Subcommand::Confirm(args) => confirm::run(&args).map_err(unreadable_run),
            Subcommand::CrashPoints(spec) => crash_points::run(&spec).map_err(unreadable_run),
            Subcommand::Trace(args) => trace::run(&args).map_err(unreadable_run),
            Subcommand::Debug(args) => debug::run(&args).map_err(unreadable_run),

            Subcommand::Merge(args) => merge::run(&args),
            Subcommand::Site(args) => site::run(&args),
            Subcommand::Export(args) => export::run(&args),
            Subcommand::Prune(args) => prune::run(&args),
            Subcommand::Serve(args) => serve::run(args),
            Subcommand::Report(args) => report::run(&args).map_err(bad_usage),
            Subcommand::Compare(args) => compare::run(&args).map_err(bad_usage),

            Subcommand::Check(args) => {
                check::commands::check(&args, &runner::host::version()).map_err(bad_usage)
            }
            Subcommand::Watch(args) => check::commands::watch(&args).map_err(bad_usage),
            Subcommand::Convert(args) => check::commands::convert(&args).map_err(bad_usage),
            Subcommand::Verify(args) => check::commands::verify(&args).map_err(bad_usage),

            #[cfg(feature = "simulation")]
            Subcommand::Simulate(args) => replica_test::commands::simulate(args),
            #[cfg(feature = "simulation")]
            Subcommand::ModelCheck(args) => {
                replica_test::commands::model_check(&args).map_err(bad_usage)
            }
            #[cfg(feature = "simulation")]
            Subcommand::Explore(args) => replica_test::commands::explore(&args),

            Subcommand::Init(args) => init::run(&args),
            #[cfg(feature = "simulation")]
            Subcommand::List(args) => list::run(&args, crate::store::rows()),
            #[cfg(not(feature = "simulation"))]
            Subcommand::List(args) => list::run(&args, list::StoreRows::default()),
            Subcommand::Describe(args) => describe::run(&args),
            Subcommand::Completions(args) => Ok(manual::completions(&args, super::command())),
            Subcommand::Man(args) => manual::man_pages(&args, super::command()),

            // These end as the program that they run or are.
            Subcommand::Exec(args) => {
                return Ok(exec::run(&args, cfg!(feature = "store")).map_err(bad_usage)?.0);
            }
            #[cfg(feature = "store")]
            Subcommand::Node(args) => server::exit(crate::store::run_node(*args)),
            #[cfg(feature = "store")]
            Subcommand::OmnipaxosNode(args) => server::exit(omnipaxos_store::run(&args)),
        };
        Ok(tally?.exit_code())
    }
}

/// Turns the error about an unreadable run into a usage error, because the run's folder is an argument.
pub(crate) fn unreadable_run(error: anyhow::Error) -> anyhow::Error {
    if error.is::<ReadRunError>() { bad_usage(error) } else { error }
}
