//! The inputs of a search.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use nemesis::FaultClass;
use nemesis::spec::Target;
use runner::run::prepare::subject::Subject;
use runner::run::{RunSpec, World};
use runner::scenario::Step;
use serde::{Deserialize, Serialize};

use super::places::Places;
use super::space::Space;
use super::trial::INTERVAL_MIN;
use crate::outcome::GeneratedCase;

/// Minimum length of a run that has time for the longest interval between faults that a search picks.
const SHORT_RUN: Duration = Duration::from_secs(14);

/// A part of the search that a benchmark can leave out, to see what it adds.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Technique {
    /// Several workloads in a run, with a random load
    Workloads,
    /// More than one episode in a run
    Episodes,
    /// Windows at the sites of earlier runs
    Windows,
    /// Episodes that keep a cluster between leaders
    Storms,
    /// In storms: crashes right after a promise
    Restarts,
    /// In storms: five nodes
    FiveNodes,
    /// In storms: many clients, whose writes pile up at a leader that is cut off
    Backlog,
}

/// The options that all runs of a search have. They override the randomly chosen options.
#[derive(Default)]
pub(super) struct Common {
    /// The system; none for the default one.
    pub(super) subject: Option<Subject>,
    pub(super) bug: Option<String>,
    pub(super) time_limit: Option<Duration>,
    pub(super) without_operations: Option<String>,
    pub(super) programs: Option<PathBuf>,
    pub(super) upgrade_to: Option<PathBuf>,
    /// Whether a run ends at its first crash. A run must go on after an accepted crash, or that
    /// crash would hide the rest of the run.
    pub(super) stops_at_crash: bool,
}

impl Common {
    /// The complete options for a run of this test case, without the seed.
    pub(super) fn run(&self, trial: &GeneratedCase) -> RunSpec {
        let mut spec =
            self.subject.iter().fold(trial.spec.clone(), |spec, subject| subject.applied_to(spec));
        spec.bug.clone_from(&self.bug);
        // Only the final reads show what a crash of all nodes has lost.
        let crashes_all = |step: &Step| {
            step.fault.target == Target::Role("all".to_owned())
                && step.class() >= Some(FaultClass::Restart)
        };
        spec.stop_at_crash = self.stops_at_crash && !spec.steps.iter().any(crashes_all);
        spec.programs.clone_from(&self.programs);
        // Only a fault restarts a node.
        spec.upgrade_to = self.upgrade_to.clone().filter(|_| !trial.kinds().is_empty());
        if let Some(names) = &self.without_operations {
            let all = BTreeSet::from_iter(names.split(',').chain(spec.left_out_operations()));
            spec.without_operations = Some(Vec::from_iter(all).join(","));
        }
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
    /// The execution mode of all runs. `None` allows both real and simulated runs.
    pub(super) world: Option<World>,
    pub(super) places: Places,
    pub(super) common: Common,
    pub(super) without: Vec<Technique>,
}

impl Plan {
    pub(super) fn has(&self, technique: Technique) -> bool {
        !self.without.contains(&technique)
    }

    /// Whether the store's replicas are to be searched in-process, beside the runs.
    pub(super) fn should_explore_replicas(&self) -> bool {
        self.space.adapter_file.is_store()
            && !self.space.is_narrowed
            && self.world != Some(World::Sealed)
    }
}
