//! The options of a run, with their help.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use nemesis::plan::Program;
use platform::disk::DiskModel;
use platform::{FabricChoice, PlatformChoice};
use report::metrics::Limit;
use serde::{Deserialize, Serialize};
use systems::setup::SetupSpec;
use systems::{FsyncMode, ReadMode, StorageMode};
use tracer::halt::Halt;

use super::{Repeat, value};
use crate::run::spec::observation::Observation;
use crate::run::spec::search_path;
use crate::scenario::Step;
use crate::usage::{bytes, duration};

/// The time and the network in which a run happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum World {
    /// The time and network of this machine.
    Real,
    /// Deterministic simulation, which a seed repeats exactly.
    #[value(name = "simulated", alias = "sealed")]
    #[serde(alias = "simulated")]
    Sealed,
}

impl std::fmt::Display for World {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(match self {
            World::Real => "real",
            World::Sealed => "sealed",
        })
    }
}

/// The last fault of a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Ending {
    /// No final fault.
    #[default]
    None,
    /// All nodes are killed, and started again.
    Restart,
    /// All nodes lose their power, and are started again.
    PowerLoss,
}

/// The state of the disks when a run begins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum FirstStart {
    /// They are durable, as in a cluster that was set up long ago.
    #[default]
    Synced,
    /// A power loss takes those that the nodes have not synced.
    Unsynced,
}

/// The leaders under which the last operations run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum FinalReads {
    /// Only the leader at the end of the run.
    #[default]
    Once,
    /// Each node in turn; needs the admin command `transfer`.
    EachLeader,
}

/// The way in which a negative control breaks its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Breakage {
    /// All nodes are killed.
    Outage,
    /// All nodes are killed, and start again without their data.
    Loss,
}

/// Whether clients have spares.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum SpareClients {
    /// Where the workload and the other options allow them.
    #[default]
    Auto,
    /// Never.
    None,
}

/// The specification of a run, with a setter for each option of the command line.
///
/// Its serialised form is a map from the long names of options to their values; a missing option has
/// its default.
#[derive(Debug, Clone, PartialEq, Args)]
#[must_use]
pub struct RunSpec {
    /// Operations of the clients, or several at once as in `lease+watch`; see `list workloads`
    #[arg(long, default_value = "register")]
    pub workload: String,
    /// Faults, separated by commas; see `list faults`
    ///
    /// `all` picks as many kinds as fit into the run, `clock` is clock-jump,clock-drift, and `none`
    /// injects none. A fault may name its variant as in --step, such as `kill leader,loss 0.5%`.
    #[arg(long, default_value = "partition")]
    pub faults: String,
    /// Take faults and options from a scenario
    ///
    /// A file, or a name of `list scenarios`. It replaces --faults.
    #[arg(long, value_name = "FILE", conflicts_with = "faults")]
    pub scenario: Option<PathBuf>,
    /// System under test; see `list systems`
    #[arg(long, default_value = crate::run::spec::DEFAULT_SYSTEM)]
    pub system: String,
    /// Settings of the system; see `list systems NAME`
    ///
    /// NAME=VALUE, separated by commas.
    #[arg(long, value_name = "SETTINGS")]
    pub settings: Option<String>,
    /// Folder with the programs of another version of the system; for the store also a program
    /// [default: the installed ones, or BREAKWATER_PROGRAMS]
    #[arg(long, value_name = "FOLDER")]
    pub programs: Option<PathBuf>,
    /// Folder with the version in which nodes come back when a fault restarts them, or another
    /// image for nodes from an image; the store also takes a program or `built-in`
    #[arg(long, value_name = "FOLDER")]
    pub upgrade_to: Option<PathBuf>,
    /// The adapter file of your own system; see `init`
    ///
    /// A TOML file, or `python-example`; see docs/reference/adapter-file.md.
    #[arg(long, value_name = "FILE")]
    pub adapter: Option<PathBuf>,
    /// Real or simulated time and network
    ///
    /// `simulated` is deterministic simulation: the same seed gives the same history; see docs/concepts/simulation.md.
    #[arg(long, value_enum, default_value_t = World::Real)]
    pub world: World,
    /// Log every system call of a simulated run, with its data
    #[arg(skip)]
    pub full_log: bool,
    /// Show the real clock in one system call of a simulated run
    #[arg(skip)]
    pub leak_clock: bool,
    /// The time in nanoseconds at which a simulated run goes on without faults, and its seed from then on
    #[arg(skip)]
    pub branch: Vec<u64>,
    /// Number of nodes, 1 to 50
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=50))]
    pub nodes: u16,
    /// Network and processes of the nodes; see `doctor`
    #[arg(long, value_enum, default_value_t = PlatformChoice::Auto)]
    pub platform: PlatformChoice,
    /// Tool that drops packets on the platform `namespaces`
    #[arg(long, value_enum, default_value_t = FabricChoice::Nftables)]
    pub fabric: FabricChoice,
    /// Duration of the run
    ///
    /// Excludes startup, recovery and checking.
    #[arg(long, default_value = "60s", value_parser = duration, value_name = "TIME")]
    pub time_limit: Duration,
    /// Time from the start of one fault to the start of the next; 0s for as soon as the system has reacted
    #[arg(long, default_value = "0s", value_parser = duration, value_name = "TIME")]
    pub interval: Duration,
    /// Order and number of the faults
    #[arg(long = "fault-order", alias = "program", value_name = "ORDER", value_enum, default_value_t = Program::Mix)]
    pub program: Program,
    /// Maximum number of faults active at the same time; one with --keep-quorum
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=16))]
    pub faults_at_once: u8,
    /// Never leave fewer than a majority of the nodes connected and running
    #[arg(long)]
    pub keep_quorum: bool,
    /// Operations per second over all clients, 0.001 to 1000000; 0 for as many as the system answers
    ///
    /// With --adapter, the default is a rate of at most 250 that the system has served in a short probe.
    #[arg(long, default_value_t = 250.0, allow_negative_numbers = true)]
    pub rate: f64,
    /// Number of clients, up to 10000; 0 for as many as the workload needs, at least one for each node,
    /// and extra clients to replace those that hang
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=10_000))]
    pub concurrency: u16,
    /// Number of keys in use at the same time, 1 to 1000
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub keys: u16,
    /// Time after which the outcome of an unanswered operation counts as unknown
    #[arg(long, default_value = "2s", value_parser = duration, value_name = "TIME")]
    pub operation_timeout: Duration,
    /// Time within which the system must serve again and its replicas catch up, after a fault is healed
    #[arg(long, default_value = "30s", value_parser = duration, value_name = "TIME")]
    pub recovery_limit: Duration,
    /// Seed of the random choices [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Number of runs, with consecutive seeds
    ///
    /// The exit code is that of the worst.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub runs: u32,
    /// Consistency of reads
    #[arg(long, value_enum, default_value_t = ReadMode::Linearizable)]
    pub read_mode: ReadMode,
    /// Check the run against the guarantees of this read mode [default: the value of --read-mode]
    #[arg(long, value_enum)]
    pub judge_as: Option<ReadMode>,
    /// Check the run against this property instead, such as snapshot-isolation; see `list properties`
    #[arg(long, value_name = "NAME")]
    pub property: Option<String>,
    /// Storage of the nodes
    #[arg(long, value_enum, default_value_t = StorageMode::Rocksdb)]
    pub storage: StorageMode,
    /// Whether nodes sync their log
    #[arg(long, value_enum, default_value_t = FsyncMode::Always)]
    pub fsync: FsyncMode,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    /// Keep the nodes' data directories even if the run is valid
    #[arg(long)]
    pub keep_data: bool,
    /// Keep the nodes running after the last operation until Ctrl-C, for `exec`
    #[arg(long)]
    pub hold: bool,
    /// Number of Raft groups that share the keys
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub shards: u16,
    /// Number of log entries between two snapshots of a node; 0 for 300 in the store, and 10000 in other systems
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=1_000_000_000))]
    pub snapshot_entries: u64,
    /// How the store or etcd is set up and used: `plain`, `drawn` (random), or with parameters such as
    /// `sessions=60/200` fixed, where settings with several values differ between nodes and change
    /// at restarts
    #[arg(long, default_value = "plain", value_name = "SETUP")]
    pub setup: SetupSpec,
    /// Plant a bug in the built-in store; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// End the run at the first proved violation
    #[arg(long)]
    pub fail_fast: bool,
    /// Time limit for checking the history
    #[arg(long = "check-budget", alias = "check-time-budget", default_value = "60s", value_parser = duration, value_name = "TIME")]
    pub check_time_budget: Duration,
    /// Memory limit for checking the history
    #[arg(long, default_value = "2GiB", value_parser = bytes, value_name = "SIZE")]
    pub check_memory_budget: usize,
    /// Print results.json instead of the summary
    #[arg(long)]
    pub json: bool,
    /// Print nothing but errors
    #[arg(long)]
    pub quiet: bool,
    /// Time without operations before the final reads, in which an eventually consistent system can
    /// converge
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub settle: Option<Duration>,
    /// Leave this time at the start of the load out of latency, availability, throughput and costs
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub warm_up: Option<Duration>,
    /// What a power loss may do to changes that were not synced: `ext4` (the default) is like ext4
    /// with its default options, `posix` has all that POSIX allows
    #[arg(long, value_name = "MODEL")]
    pub disk_model: Option<DiskModel>,
    /// Whether the writes that the nodes made before the run began are durable
    #[arg(long, value_enum, default_value_t, value_name = "STATE")]
    pub first_start: FirstStart,
    /// Folders with programs, separated by colons. A simulated run searches them before the usual ones;
    /// by default they are those of your PATH with a program that the adapter file names
    #[arg(long, value_parser = search_path::parse, value_name = "FOLDERS")]
    pub search_path: Option<String>,
    /// A further fault, such as '3s for 1s: kill n2'; may be repeated
    ///
    /// In a simulated run it can wait for an event: '3s for 1s: kill one, after rename: *.snap'.
    #[arg(long = "step", value_name = "STEP")]
    pub steps: Vec<Step>,
    /// For each step that waits for an event, the time at which it fired in an earlier run, separated by
    /// commas. If the event never comes, the fault fires at another event near that time, and the run
    /// says so
    #[arg(long, value_name = "TIMES")]
    pub near: Option<String>,
    /// Let the cluster recover between faults, so that no later one can cure a stuck node
    ///
    /// Faults that overlap or are less than 500 ms apart form an episode; see docs/reference/faults.md.
    #[arg(long)]
    pub episodes: bool,
    /// Like --episodes, but postpone an episode until the cluster has recovered, instead of skipping it
    ///
    /// All later steps and the end of the run move by the same time.
    #[arg(long)]
    pub await_recovery: bool,
    /// With episodes, steps that are less than this time apart form one episode [default: 500ms]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub episode_gap: Option<Duration>,
    /// Draw the faults of a mixed run from the seed, for a system with this failover time
    ///
    /// Short storms, lagging nodes, crashes at events and maintenance follow each other, as far as --faults
    /// allows them; see docs/reference/faults.md.
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub mixed: Option<Duration>,
    /// Let each step last until the system has reacted, and begin when it has recovered
    ///
    /// A run without --interval sets this for its random faults; see docs/reference/faults.md.
    #[arg(long)]
    pub paced: bool,
    /// Whether extra clients take over from clients that hang
    #[arg(long, value_enum, default_value_t)]
    pub spares: SpareClients,
    /// End the load at this time, without changing anything before it
    #[arg(skip)]
    pub stop_at: Option<Duration>,
    /// End the run when a node panics or exits, without waiting for a recovery
    #[arg(long)]
    pub stop_at_crash: bool,
    /// Trace real nodes with ptrace, to get the stack of a crash that another run has shown
    ///
    /// Tracing can disturb the nodes, so the run is always unknown.
    #[arg(long)]
    pub crash_stacks: bool,

    /// Only measure the rate that the system serves, on keys that no other run uses
    #[arg(skip)]
    pub rate_probe: bool,

    /// End as a negative control: break the cluster, and expect the test to notice
    #[arg(skip)]
    pub control: Option<Breakage>,
    /// Checks that may stay unknown, separated by commas, such as cluster; the result names them
    #[arg(long, value_name = "NAMES", value_parser = crate::run::spec::waivers::parse_waivers)]
    pub waive: Option<String>,

    /// Write only `results.json` if the run is valid, because its files are deleted at once
    #[arg(skip)]
    pub is_disposable: bool,
    /// The source of the command that repeats the run.
    #[arg(skip)]
    pub repeat: Repeat,
    /// Whether neither the command line nor a file that it names gives the rate.
    #[arg(skip)]
    pub lacks_rate: bool,
    /// Whether a user's command line asks for this run, and not a command that may be repeating a recorded run.
    #[arg(skip)]
    pub is_from_user: bool,

    /// The recovery limit of a cluster that has no leader at --recovery-limit
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub election_limit: Option<Duration>,
    /// The time between two samples of the roles, for a system whose leaders change quickly
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub role_interval: Option<Duration>,
    /// End with a fault of all nodes, which reveals damage on disk that in-memory state has hidden
    #[arg(long, value_enum, default_value_t)]
    pub ending: Ending,
    /// The leaders under which the final reads run
    #[arg(long, value_enum, default_value_t, value_name = "LEADERS")]
    pub final_reads: FinalReads,
    /// Compare the replicas during the run too, before a snapshot can repair a difference
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub compare_every: Option<Duration>,
    /// Number of nodes, from the last one, whose clients only read
    #[arg(long, default_value_t = 0, value_name = "NUMBER")]
    pub read_only_nodes: u16,
    /// Operations that the clients leave out, separated by commas, such as cas
    #[arg(long, value_name = "NAMES")]
    pub without_operations: Option<String>,
    /// Optional operations that the clients run with every seed, such as compact; see `list workloads`
    #[arg(long, value_name = "NAMES")]
    pub with_operations: Option<String>,

    /// Use a random mix of operations, with random sizes
    #[arg(long)]
    pub vary_load: bool,
    /// Concentrate the load on the faults: little between them, and bursts as they begin and heal
    #[arg(long)]
    pub bursts: bool,
    /// A threshold for a metric, such as 'failover under 2s'; may be repeated
    ///
    /// A missed limit makes the run invalid. Further examples: 'quiet p99 under 50ms', 'write
    /// availability over 90%', 'recovery after kill under 5s'; see docs/reference/metrics.md.
    #[arg(long = "limit", value_parser = value::limit, value_name = "LIMIT")]
    pub limits: Vec<Limit>,
    /// The records that a simulated run makes, as `hunt`, `trace` and `why` ask for them
    #[arg(skip)]
    pub observe: Option<Observation>,
    /// The place at which a simulated run halts, as `debug` gives it
    #[arg(skip)]
    pub halt: Option<Halt>,
}
