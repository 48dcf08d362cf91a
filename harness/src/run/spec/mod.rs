//! A run as a value. [`RunSpec`] is the only form that the options of a run have in memory.
//!
//! ```text
//! command line, scenario, suite ── clap ──> RunSpec ── text ──> run.json, scenario.toml, a child
//!                               setters ──────┘
//! ```
//!
//! A new option is a field here and a row in `options.rs`.

pub(crate) mod adapter_options;
mod args;
mod options;
mod text;
mod value;

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use clap::{Args, CommandFactory, Parser, ValueEnum};
use platform::disk::DiskModel;
use report::figures::Limit;
use sealed::halt::Halt;

pub use self::args::{RunArgs, World};
pub(crate) use self::value::limit;
use super::sealed_world::{Observation, search_path};
use crate::scenario::{Scenario, Step};
use crate::usage::{BadUsage, duration};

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
pub(crate) enum Breakage {
    /// All nodes are killed.
    Outage,
    /// All nodes are killed, and start again without their data.
    Loss,
}

/// Whether clients have spares.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum SpareClients {
    /// Where the workload and the other options allow them.
    #[default]
    Auto,
    /// Never, as in the runs of release 801ad8fc and earlier.
    None,
}

/// The specification of a run, with a setter for each option of the command line.
///
/// Its serialised form is a map from the long names of options to their values; a missing option has
/// its default.
#[derive(Debug, Clone, PartialEq, Args)]
#[must_use]
pub struct RunSpec {
    #[doc(hidden)]
    #[command(flatten)]
    pub args: RunArgs,
    /// Time without operations before the final reads, in which an eventually consistent system can
    /// converge
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub settle: Option<Duration>,
    /// Leave this time at the start of the load out of latency, availability, throughput and costs
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub(crate) warm_up: Option<Duration>,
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
    /// Let each step last until the system has reacted, and begin when it has recovered
    ///
    /// A run without --interval sets this for its random faults; see docs/reference/faults.md.
    #[arg(long, hide = true)]
    pub(crate) paced: bool,
    /// Whether extra clients take over from clients that hang
    #[arg(long, hide = true, value_enum, default_value_t)]
    pub(crate) spares: SpareClients,
    /// End the load at this time, without changing anything before it
    #[arg(long, hide = true, value_parser = crate::usage::duration)]
    pub(crate) stop_at: Option<Duration>,
    /// End the run when a node panics or exits, without waiting for a recovery
    #[arg(long, hide = true)]
    pub(crate) stop_at_crash: bool,

    /// Only measure the rate that the system serves, on keys that no other run uses
    #[arg(long, hide = true)]
    pub(crate) rate_probe: bool,

    /// End as a negative control: break the cluster, and expect the test to notice
    #[arg(long, hide = true, value_enum)]
    pub(crate) control: Option<Breakage>,
    /// Checks that may stay unknown, separated by commas, such as cluster; the result names them
    #[arg(long, value_name = "NAMES", value_parser = super::prepare::checklist::parse_waivers)]
    pub waive: Option<String>,

    /// Whether neither the command line nor a file that it names gives the rate.
    #[arg(skip)]
    pub(crate) lacks_rate: bool,

    /// The recovery limit of a cluster that has no leader at --recovery-limit
    #[arg(long, hide = true, value_parser = crate::usage::duration)]
    pub(crate) election_limit: Option<Duration>,
    /// The time between two samples of the roles, for a system whose leaders change quickly
    #[arg(long, hide = true, value_parser = crate::usage::duration)]
    pub(crate) role_interval: Option<Duration>,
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
    /// Repeat a simulated run of an earlier release: leave out newer work, whose system calls would move
    /// all times
    #[arg(long, hide = true)]
    pub(crate) earlier_release: bool,
    /// The records that a simulated run makes, as `hunt`, `trace` and `why` ask for them
    #[arg(long, hide = true, value_parser = |text: &str| serde_json::from_str::<Observation>(text))]
    pub(crate) observe: Option<Observation>,
    /// The place at which a simulated run halts, as `debug` gives it
    #[arg(long, hide = true, value_parser = |text: &str| serde_json::from_str::<Halt>(text))]
    pub(crate) halt: Option<Halt>,
}

/// All options read as fields of the specification, whichever struct holds them.
impl Deref for RunSpec {
    type Target = RunArgs;

    fn deref(&self) -> &RunArgs {
        &self.args
    }
}

impl DerefMut for RunSpec {
    fn deref_mut(&mut self) -> &mut RunArgs {
        &mut self.args
    }
}

// Not derived, because these settings would reach every command that includes the options.
impl CommandFactory for RunSpec {
    fn command() -> clap::Command {
        RunSpec::augment_args(bare_command())
    }

    fn command_for_update() -> clap::Command {
        RunSpec::augment_args_for_update(bare_command())
    }
}

impl Parser for RunSpec {}

fn bare_command() -> clap::Command {
    clap::Command::new("run").no_binary_name(true).args_override_self(true)
}

static DEFAULT: LazyLock<RunSpec> =
    LazyLock::new(|| RunSpec::from_arguments(&[]).expect("every option has a default"));

impl Default for RunSpec {
    fn default() -> RunSpec {
        DEFAULT.clone()
    }
}

impl RunSpec {
    /// A run of the system that this file describes, with the `[options]` of the file and the
    /// defaults of the command line.
    pub fn new(adapter: impl Into<PathBuf>) -> RunSpec {
        let adapter = adapter.into();
        let options = adapter_options::arguments(&adapter);
        RunSpec::from_arguments(&options).unwrap_or_default().adapter(adapter)
    }

    /// The run of a scenario with its options: a file, such as one that `shrink` wrote, or the name
    /// of a built-in one.
    pub fn from_scenario(scenario: impl AsRef<Path>) -> Result<RunSpec, BadUsage> {
        let path = scenario.as_ref();
        Ok(RunSpec::with_options_of(&read_scenario(path)?)?.scenario(path))
    }

    /// The run in this folder, with its faults as steps that can be changed.
    pub(crate) fn from_run(folder: &Path) -> Result<RunSpec, BadUsage> {
        let path = folder.join(crate::scenario::FILE);
        if !path.exists() {
            return Err(BadUsage(format!(
                "{} is missing\nhint: runs of earlier versions do not have this file; use the command in run.json",
                path.display()
            )));
        }
        RunSpec::with_steps_of(&read_scenario(&path)?)
    }

    /// The run of a scenario, with its faults as steps that can be changed.
    pub(crate) fn with_steps_of(scenario: &Scenario) -> Result<RunSpec, BadUsage> {
        Ok(RunSpec::with_options_of(scenario)?.faults("none").steps(scenario.steps.clone()))
    }

    fn with_options_of(scenario: &Scenario) -> Result<RunSpec, BadUsage> {
        let arguments = scenario.options.arguments();
        let arguments = arguments
            .map_err(|name| BadUsage(format!("a scenario cannot have the option {name}")))?;
        RunSpec::from_arguments(&arguments.into_iter().map(Into::into).collect::<Vec<_>>())
    }

    /// The scenario with these options and steps. Only there do steps keep their seeds.
    pub(crate) fn to_scenario(&self, about: String) -> Scenario {
        let mut options = crate::scenario::of_run(&self.recorded(), 0);
        match self.seed {
            Some(seed) => options.set("seed", seed.to_string()),
            None => options.unset("seed"),
        }
        Scenario::new(about, options, self.steps.clone())
    }

    /// Sets the duration of the run, and the time from one fault to the next.
    pub fn time_limit(self, time_limit: Duration, interval: Duration) -> RunSpec {
        self.duration(time_limit).interval(interval)
    }

    /// Adds a fault at a given time.
    pub fn step(mut self, step: Step) -> RunSpec {
        self.steps.push(step);
        self
    }

    /// Copies the options with these `names` from `other`.
    pub(crate) fn with_options_from(
        mut self,
        other: &RunSpec,
        names: &[&str],
    ) -> Result<RunSpec, BadUsage> {
        for (name, value) in names.iter().filter_map(|name| Some((name, other.text(name)?))) {
            self.set_from_text(name, &value)?;
        }
        Ok(self)
    }

    /// The names in `--waive`.
    pub(crate) fn waivers(&self) -> impl Iterator<Item = &str> {
        self.waive.iter().flat_map(|names| names.split(','))
    }

    /// The names in `--with-operations`.
    pub(crate) fn added_operations(&self) -> impl Iterator<Item = &str> {
        self.with_operations.iter().flat_map(|names| names.split(',')).map(str::trim)
    }

    /// The names in `--without-operations`.
    pub(crate) fn left_out_operations(&self) -> impl Iterator<Item = &str> {
        self.without_operations.iter().flat_map(|names| names.split(',')).map(str::trim)
    }

    /// Whether the run happens in a sealed world.
    pub(crate) fn is_sealed(&self) -> bool {
        self.world == World::Sealed
    }
}

fn read_scenario(path: &Path) -> Result<Scenario, BadUsage> {
    Scenario::read(path).map_err(|error| BadUsage(error.to_string()))
}
