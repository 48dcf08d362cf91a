//! The options of a search.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use runner::run::World;
use runner::run::spec::DEFAULT_SYSTEM;
use runner::usage::{duration, with_defaults};
use serde::{Deserialize, Serialize};

use super::plan::Technique;
use super::scope::Scope;
use crate::acceptance::AcceptedFile;
use crate::evaluation::Waivers;
use crate::executor::shards::ShardArgs;

/// The specification of a search: the options of `hunt`.
#[derive(Debug, Clone, Args, Serialize, Deserialize)]
#[command(group = clap::ArgGroup::new("part").args(["shard"]).conflicts_with("continued"))]
#[non_exhaustive]
pub struct HuntSpec {
    /// The system under test; see `list systems`
    #[arg(long, default_value = DEFAULT_SYSTEM, value_name = "NAME")]
    pub system: String,
    /// Time for the search
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Start no further runs after so many findings
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    pub findings: Option<u16>,
    /// Continue the search in this folder, with its system, its findings and all that it has learned
    #[arg(long = "continue", value_name = "FOLDER", conflicts_with_all = ["system", "seed", "bug", "out"])]
    pub continued: Option<PathBuf>,
    /// Duration of each run, without its waits for recoveries; with 0s it depends on the system
    #[arg(long, default_value = "0s", value_parser = duration, value_name = "TIME")]
    pub time_limit: Duration,
    /// Use only real or only simulated runs [default: both, if the system works under simulation]
    #[arg(long, value_enum)]
    pub world: Option<World>,
    /// Number of runs at the same time; 0 for as many as fit on the cores
    #[arg(long = "jobs", value_name = "JOBS", default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=64))]
    pub jobs: u8,
    /// Seed of the search [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Plant a defect in the store; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
    /// Adapter file (TOML) for your system; see docs/reference/adapter-file.md
    #[arg(long, value_name = "FILE")]
    pub adapter: Option<PathBuf>,
    /// Settings that all runs have, NAME=VALUE separated by commas; the other settings are random
    #[arg(long, value_name = "SETTINGS", conflicts_with = "continued")]
    pub settings: Option<String>,
    #[command(flatten)]
    #[serde(default)]
    pub scope: Scope,
    /// Start with all that the latest search of this system in --out has learned, if there is one,
    /// and try its findings first; they count only if they occur again
    #[arg(long, conflicts_with_all = ["continued", "seed"])]
    pub from_latest: bool,
    /// End the faults of runs this long after the budget, and let the runs finish [default: 30s]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub grace: Option<Duration>,
    /// Time after the search for shrinking its findings and gathering their causes [default: a
    /// quarter of the budget, at least 1m]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    pub explain_budget: Option<Duration>,
    /// Fail for each `sometimes`, `reachable` or `always` assertion that no run reaches, as Antithesis does
    #[arg(long)]
    #[serde(default)]
    pub fail_unreached: bool,
    #[command(flatten)]
    #[serde(default)]
    pub accepted: AcceptedFile,
    #[command(flatten)]
    #[serde(default)]
    pub waivers: Waivers,
    /// The same as --without windows
    #[arg(long, hide = true)]
    pub(crate) unguided: bool,
    /// Leave out these parts of the search; for its benchmark
    #[arg(long, hide = true, value_enum, value_delimiter = ',')]
    #[serde(default)]
    pub without: Vec<Technique>,
    /// End the search after so much CPU time, and make no controls; for its benchmark
    #[arg(long, hide = true, value_parser = duration)]
    #[serde(default)]
    pub(crate) cpu_budget: Option<Duration>,
    #[command(flatten)]
    #[serde(skip)]
    pub shard: ShardArgs,
}

impl Default for HuntSpec {
    fn default() -> HuntSpec {
        with_defaults(&[])
    }
}

impl HuntSpec {
    /// A search of the system that this file describes, with the defaults of the command line.
    pub fn new(adapter: impl Into<PathBuf>) -> HuntSpec {
        HuntSpec { adapter: Some(adapter.into()), ..HuntSpec::default() }
    }

    /// Adds a name to `--waive`.
    #[must_use]
    pub fn waive(mut self, name: &str) -> HuntSpec {
        self.waivers.waive.push(name.to_owned());
        self
    }

    /// Sets `--accepted`.
    #[must_use]
    pub fn accepted(self, file: impl Into<PathBuf>) -> HuntSpec {
        HuntSpec { accepted: AcceptedFile { path: Some(file.into()) }, ..self }
    }
}
