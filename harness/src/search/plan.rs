//! The inputs of a search, and the division of its places between the worlds.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::space::Space;
use super::trial::{INTERVAL_MIN, Trial};
use crate::run::prepare::subject::Subject;
use crate::run::{RunSpec, World};

/// Shorter runs have no time for the longest interval between faults that is drawn.
const SHORT_RUN: Duration = Duration::from_secs(14);

/// A part of the search that a benchmark can leave out, to see what it adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Technique {
    /// Several workloads in a run, with a random load
    Workloads,
    /// Chains of episodes, and so their windows
    Episodes,
    /// Windows at the sites of earlier runs
    Windows,
}

/// The options that all runs have. They replace drawn ones.
#[derive(Default)]
pub(super) struct Common {
    /// The system; none for the default one.
    pub(super) subject: Option<Subject>,
    pub(super) bug: Option<String>,
    pub(super) time_limit: Option<Duration>,
    pub(super) without_operations: Option<String>,
}

impl Common {
    /// The whole run of a trial, without its seed.
    pub(super) fn run(&self, trial: &Trial) -> RunSpec {
        let mut spec =
            self.subject.iter().fold(trial.spec.clone(), |spec, subject| subject.applied_to(spec));
        spec.bug.clone_from(&self.bug);
        spec.without_operations =
            self.without_operations.clone().or(spec.without_operations.take());
        match self.time_limit {
            Some(limit) if limit < SHORT_RUN => spec.time_limit(limit, INTERVAL_MIN),
            Some(limit) => spec.duration(limit),
            None => spec,
        }
    }
}

/// The inputs of a search.
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) space: Space,
    /// The world of all runs; none for both.
    pub(super) world: Option<World>,
    /// Number of concurrent runs.
    pub(super) jobs: usize,
    pub(super) common: Common,
    pub(super) without: Vec<Technique>,
}

impl Plan {
    pub(super) fn has(&self, technique: Technique) -> bool {
        !self.without.contains(&technique)
    }

    /// Whether simulated clusters are searched beside the runs.
    pub(super) fn simulates(&self) -> bool {
        cfg!(feature = "simulation")
            && self.space.description.hunt().simulation
            && self.world != Some(World::Sealed)
    }

    /// Number of runs at a time for so many cores.
    pub(super) fn jobs_on(&self, cores: usize) -> usize {
        match self.world {
            // Its runs would meet in one cluster.
            _ if self.space.description.external.is_some() => 1,
            Some(_) => cores,
            // A real run of the store needs less than half of a core, and the sweep takes two places.
            None if self.simulates() => 2 * cores + 1,
            None => 2 * cores,
        }
    }

    /// Number of real runs at a time. A sealed run keeps a core busy, and a real one mostly waits, so
    /// each world gets half of the places. The simulation takes the core of one sealed run.
    pub(super) fn real_places(&self) -> usize {
        let places = self.jobs;
        match self.world {
            Some(World::Real) => places,
            Some(World::Sealed) => 0,
            None if self.simulates() => (places.div_ceil(2) + 1).min(places - 1),
            None => places / 2,
        }
    }

    /// Of every three places for real runs, two belong to the sweep until it ends.
    pub(super) fn sweep_places(&self) -> usize {
        self.real_places() / 3 * 2
    }
}
