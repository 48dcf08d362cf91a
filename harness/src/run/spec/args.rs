//! The first options of a run, which [`RunSpec`](super::RunSpec) has as its field `args`.
//!
//! Programs construct this struct, so it cannot grow. A new option is a field of `RunSpec`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use nemesis::plan::Program;
use platform::{FabricChoice, PlatformChoice};
use serde::{Deserialize, Serialize};
use systems::setup::SetupSpec;
use systems::{FsyncMode, ReadMode, SNAPSHOT_ENTRIES, StorageMode};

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

impl World {
    fn is_real(&self) -> bool {
        *self == World::Real
    }
}

impl std::fmt::Display for World {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(match self {
            World::Real => "real",
            World::Sealed => "sealed",
        })
    }
}

/// Options of a run.
#[derive(Debug, Clone, PartialEq, Args, Serialize)]
pub struct RunArgs {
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
    #[arg(long, default_value = crate::run::prepare::subject::DEFAULT_SYSTEM)]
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
    #[serde(skip_serializing_if = "Option::is_none")]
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
    #[serde(skip_serializing_if = "World::is_real")]
    pub world: World,
    /// Log every system call of a simulated run, with its data
    #[arg(long, hide = true)]
    #[serde(skip)]
    pub full_log: bool,
    /// Show the real clock in one system call of a simulated run
    #[arg(long, hide = true)]
    #[serde(skip)]
    pub leak_clock: bool,
    /// Branch a simulated run at this moment, and continue without faults; `why` uses it
    #[arg(long, hide = true, num_args = 2, value_names = ["NANOSECONDS", "SEED"])]
    #[serde(skip)]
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
    #[serde(serialize_with = "serialize_duration")]
    pub time_limit: Duration,
    /// Time from the start of one fault to the start of the next; 0s for as soon as the system has reacted
    #[arg(long, default_value = "0s", value_parser = duration, value_name = "TIME")]
    #[serde(serialize_with = "serialize_duration")]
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
    #[serde(serialize_with = "serialize_duration")]
    pub operation_timeout: Duration,
    /// Time within which the system must serve again and its replicas catch up, after a fault is healed
    #[arg(long, default_value = "30s", value_parser = duration, value_name = "TIME")]
    #[serde(serialize_with = "serialize_duration")]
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
    /// Number of log entries between two snapshots of a node
    #[arg(long, default_value_t = SNAPSHOT_ENTRIES, value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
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
    #[serde(serialize_with = "serialize_duration")]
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
}

fn serialize_duration<S: serde::Serializer>(
    duration: &Duration,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&humantime::format_duration(*duration))
}
