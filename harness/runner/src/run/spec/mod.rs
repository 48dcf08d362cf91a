//! A run as a value. [`RunSpec`] is the only form that the options of a run have in memory.
//!
//! ```text
//! adapter file, scenario, command line ── merge ──> RunSpec ─┬─ child ──> JSON for a child process
//!                                        setters ──────┘     └─ text ───> run.json, scenario.toml, commands
//! ```
//!
//! A new option is a field in `args.rs` and a row in `options.rs`.

mod args;
mod child;
mod merge;
pub mod observation;
mod options;
pub mod search_path;
mod text;
pub mod unusual;
mod value;
pub mod waivers;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use clap::{Args, CommandFactory, Parser};

pub use self::args::{Breakage, SpareClients};
pub use self::args::{Ending, FinalReads, FirstStart, RunSpec, World};
pub use self::child::{RUN_FROM_JSON, Repeat};
pub use self::merge::Given;
pub use self::value::limit;
use crate::scenario::{Scenario, Step};
use crate::usage::BadUsage;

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
    LazyLock::new(|| RunSpec::try_parse_from([""; 0]).expect("every option has a default"));

impl Default for RunSpec {
    fn default() -> RunSpec {
        DEFAULT.clone()
    }
}

impl RunSpec {
    /// A run of the system that this file describes, with the `[options]` of the file and the
    /// defaults of the command line.
    pub fn new(adapter: impl Into<PathBuf>) -> RunSpec {
        let mut given = Given::default();
        given.set_adapter(&adapter.into());
        given.merged().expect("only a scenario can make it fail").0
    }

    /// The run of a scenario with its options: a file, such as one that `shrink` wrote, or the name
    /// of a built-in one.
    pub fn from_scenario(scenario: impl AsRef<Path>) -> Result<RunSpec, BadUsage> {
        RunSpec::from_words([
            ["--scenario=".as_ref(), scenario.as_ref().as_os_str()].join(OsStr::new(""))
        ])
    }

    /// The run in this folder, with its faults as steps that can be changed.
    pub fn from_run(folder: &Path) -> Result<RunSpec, BadUsage> {
        let path = folder.join(crate::scenario::FILE);
        if !path.exists() {
            return Err(BadUsage(format!(
                "{} is missing\nhint: runs of earlier versions do not have this file; use the command in run.json",
                path.display()
            )));
        }
        RunSpec::with_steps_of(&read_scenario(&path)?)
    }

    /// The scenario with these options and steps. Only there do steps keep their seeds.
    pub fn to_scenario(&self, about: String) -> Scenario {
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
    pub fn with_options_from(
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
    pub fn waivers(&self) -> impl Iterator<Item = &str> {
        self.waive.iter().flat_map(|names| names.split(','))
    }

    /// The names in `--with-operations`.
    pub(crate) fn added_operations(&self) -> impl Iterator<Item = &str> {
        self.with_operations.iter().flat_map(|names| names.split(',')).map(str::trim)
    }

    /// The names in `--without-operations`.
    pub fn left_out_operations(&self) -> impl Iterator<Item = &str> {
        self.without_operations.iter().flat_map(|names| names.split(',')).map(str::trim)
    }

    /// Whether the run happens in a simulation.
    pub fn is_simulated(&self) -> bool {
        self.world == World::Sealed
    }
}

fn read_scenario(path: &Path) -> Result<Scenario, BadUsage> {
    Scenario::read(path).map_err(|error| BadUsage(error.to_string()))
}

/// A random seed that is short enough to type.
pub fn random_seed() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0) % 1_000_000_000
}

/// The default of `--system`, which `--adapter` replaces.
pub const DEFAULT_SYSTEM: &str = "store";
