//! The ways to reach an injection point, each with the evidence that it works.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runner::run::combined;
use runner::scenario::Step;
use serde::{Deserialize, Serialize};

use crate::outcome::GeneratedCase;
use crate::search::chain::faults::OUTAGES;

/// The kinds of fault that are admin commands.
pub(super) const COMMANDS: [&str; 4] = ["transfer", "snapshot", "membership", "command"];
const STARTS: [&str; 3] = ["kill", "power-loss", "restart"];
const BUSY_DELAY_MAX: Duration = Duration::from_millis(600);
/// Maximum length of a crash that counts as a plain restart, because the node has missed little.
pub(super) const SHORT: Duration = Duration::from_millis(500);
/// The time that an episode takes besides the wait for its injection point, in seconds.
const OVERHEAD: f64 = 2.0;
/// One run in which the injection point was not reached outweighs this many runs in which it was.
const MISS_WEIGHT: f64 = 3.0;
/// Factors for the score of a cause that needs a fault, and (below) that works once per run, or has no known timing.
const FAULT_FACTOR: f64 = 0.8;
const EARLY_FACTOR: f64 = 0.25;
const UNKNOWN_FACTOR: f64 = 0.05;

/// The faults that have led to an injection point, and the conditions of the runs in which they did.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(in crate::search) struct Cause {
    /// The faults, with times relative to the first one. Empty for an injection point that is reached without a fault.
    pub(in crate::search) steps: Vec<Step>,
    /// The time after which the injection point has probably been reached.
    pub(in crate::search) delay: Duration,
    pub(in crate::search) timing: Timing,
    /// The system options, and (below) the workloads, that all runs with this cause had in common.
    pub(in crate::search) options: BTreeMap<String, String>,
    pub(super) workloads: BTreeSet<String>,
    /// Number of runs in which the cause led to its point, and (below) of attempts in which it did not.
    pub(super) hits: u32,
    pub(super) misses: u32,
}

/// The time in a run at which an injection point is reached.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::search) enum Timing {
    /// After the steps of its cause. If the cause has no steps, the time is unknown.
    #[default]
    Caused,
    /// All through a run.
    Regular,
    /// Before the first fault, and perhaps only then. Its delay counts from the start of the load.
    Early,
}

impl Cause {
    /// A key that is equal for causes which differ only in their times.
    pub(in crate::search) fn key(&self) -> String {
        let name = |step: &Step| {
            let length = if step.length <= SHORT { "short" } else { "long" };
            format!("{length} {} {}", step.kind(), step.fault.variant().unwrap_or_default())
        };
        match self.timing {
            Timing::Regular => "regular".to_owned(),
            Timing::Early => "early".to_owned(),
            Timing::Caused => self.steps.iter().map(name).collect::<Vec<_>>().join("; "),
        }
    }

    /// A score for how often per second this cause lets a fault hit its injection point.
    pub(super) fn hit_rate_score(&self) -> f64 {
        let hits = f64::from(self.hits);
        let chance = hits / (hits + 1.0 + MISS_WEIGHT * f64::from(self.misses));
        let factor = match self.timing {
            Timing::Regular => 1.0,
            Timing::Early => EARLY_FACTOR,
            Timing::Caused if self.steps.is_empty() => UNKNOWN_FACTOR,
            Timing::Caused if self.is_outage() => FAULT_FACTOR,
            Timing::Caused => FAULT_FACTOR / (self.steps.len() as f64).powi(2),
        };
        chance * factor / (self.delay.as_secs_f64() + OVERHEAD)
    }

    /// The kind of the cause's fault, if the cause is a single admin command.
    pub(super) fn admin_command_kind(&self) -> Option<&str> {
        let [only] = &self.steps[..] else { return None };
        Some(only.kind()).filter(|kind| COMMANDS.contains(kind))
    }

    /// Whether the cause only makes nodes unavailable for a while, in which the others may take snapshots.
    pub(super) fn is_outage(&self) -> bool {
        let [first, rest @ ..] = &self.steps[..] else { return false };
        first.length > SHORT
            && OUTAGES.contains(&first.kind())
            && rest.iter().all(|step| step.kind() == "snapshot")
    }

    /// Whether the cause has led to its injection point more than once, and more often than not.
    pub(super) fn is_reliable(&self) -> bool {
        self.hits + u32::from(self.timing == Timing::Regular) > self.misses + 1
    }

    /// Whether the injection point is reached all the time.
    pub(super) fn is_busy(&self) -> bool {
        self.timing == Timing::Regular && self.delay <= BUSY_DELAY_MAX
    }

    /// Whether the cause restarts a node.
    pub(super) fn has_start(&self) -> bool {
        self.steps.iter().any(|step| STARTS.contains(&step.kind()))
    }

    /// Whether the cause is a single short crash, which any other crash could replace.
    pub(super) fn is_restart(&self) -> bool {
        let [only] = &self.steps[..] else { return false };
        only.length <= SHORT && matches!(only.kind(), "kill" | "power-loss")
    }

    /// The workloads that the cause needs. Few injection points depend on them, so they count only after a miss.
    pub(in crate::search) fn needed_workloads(&self) -> impl Iterator<Item = &str> {
        self.workloads.iter().filter(|_| self.misses > 0).map(String::as_str)
    }

    pub(in crate::search) fn fits(
        &self,
        trial: &GeneratedCase,
        options: &BTreeMap<String, String>,
    ) -> bool {
        let has_part =
            |name: &str| combined::workload_names(&trial.spec.workload).any(|own| own == name);
        self.options.iter().all(|(name, value)| options.get(name) == Some(value))
            && self.needed_workloads().all(has_part)
    }

    /// Adds what other runs have seen of the same cause, without the counts.
    pub(super) fn merge(&mut self, other: Cause) {
        self.options.retain(|name, value| other.options.get(name) == Some(value));
        self.workloads.retain(|name| other.workloads.contains(name));
    }
}
