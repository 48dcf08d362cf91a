//! The ways to reach a site, each with the evidence that it works.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runner::run::combined;
use runner::scenario::Step;
use serde::{Deserialize, Serialize};

use crate::outcome::GeneratedCase;
use crate::search::chain::faults::OUTAGES;

/// The kinds of fault that are commands of an operator.
pub(super) const COMMANDS: [&str; 4] = ["transfer", "snapshot", "membership", "command"];
const STARTS: [&str; 3] = ["kill", "power-loss", "restart"];
const BUSY_DELAY_MAX: Duration = Duration::from_millis(600);
/// After a fault that lasts no longer, a node only starts again and has missed little.
pub(super) const SHORT: Duration = Duration::from_millis(500);
/// Time of an episode besides the wait for its site, in seconds.
const OVERHEAD: f64 = 2.0;
/// A run in which the site stayed away outweighs so many in which it came.
const MISS_WEIGHT: f64 = 3.0;
/// Factors of the worth of a cause that needs a fault, that serves once in a run, or that gives no time.
const FAULT_FACTOR: f64 = 0.8;
const EARLY_FACTOR: f64 = 0.25;
const UNKNOWN_FACTOR: f64 = 0.05;

/// The faults that have led to a site, and the runs in which they did.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(in crate::search) struct Cause {
    /// Faults, with times from the first one's start; none for a site that comes by itself.
    pub(in crate::search) steps: Vec<Step>,
    /// The time after which the site has probably come.
    pub(in crate::search) delay: Duration,
    pub(in crate::search) timing: Timing,
    /// The options of the system, and the workloads, that all those runs had.
    pub(in crate::search) options: BTreeMap<String, String>,
    pub(super) workloads: BTreeSet<String>,
    /// Number of those runs, and of the windows for which it was repeated in vain.
    pub(super) hits: u32,
    pub(super) misses: u32,
}

/// When a site comes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(in crate::search) enum Timing {
    /// After the steps of its cause; without any, at a time that is not known.
    #[default]
    Caused,
    /// All through a run.
    Regular,
    /// Before the first fault, and perhaps only then. Its delay counts from the start of the load.
    Early,
}

impl Cause {
    /// A name that it shares with the causes that differ only in their times.
    pub(in crate::search) fn key(&self) -> String {
        let name = |step: &Step| {
            let length = if step.length <= SHORT { "short" } else { "long" };
            format!("{length} {} {}", step.fault, step.variant.as_deref().unwrap_or_default())
        };
        match self.timing {
            Timing::Regular => "regular".to_owned(),
            Timing::Early => "early".to_owned(),
            Timing::Caused => self.steps.iter().map(name).collect::<Vec<_>>().join("; "),
        }
    }

    /// A measure for the windows that it opens in a second.
    pub(super) fn worth(&self) -> f64 {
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

    /// The kind of its fault, if that is one command of an operator.
    pub(super) fn command(&self) -> Option<&str> {
        let [only] = &self.steps[..] else { return None };
        Some(only.fault.as_str()).filter(|kind| COMMANDS.contains(kind))
    }

    /// Whether it only keeps nodes away for a while, in which the others may take snapshots.
    pub(super) fn is_outage(&self) -> bool {
        let [first, rest @ ..] = &self.steps[..] else { return false };
        first.length > SHORT
            && OUTAGES.contains(&first.fault.as_str())
            && rest.iter().all(|step| step.fault == "snapshot")
    }

    /// Whether it has led to its site more than once, and more often than not.
    pub(super) fn is_reliable(&self) -> bool {
        self.hits + u32::from(self.timing == Timing::Regular) > self.misses + 1
    }

    /// Whether its site comes all the time.
    pub(super) fn is_busy(&self) -> bool {
        self.timing == Timing::Regular && self.delay <= BUSY_DELAY_MAX
    }

    /// Whether it starts a node again.
    pub(super) fn has_start(&self) -> bool {
        self.steps.iter().any(|step| STARTS.contains(&step.fault.as_str()))
    }

    /// Whether any crash has the same effect.
    pub(super) fn is_restart(&self) -> bool {
        let [only] = &self.steps[..] else { return false };
        only.length <= SHORT && matches!(only.fault.as_str(), "kill" | "power-loss")
    }

    /// Few sites depend on the workloads, so those count only after the site has stayed away.
    pub(in crate::search) fn needed_workloads(&self) -> impl Iterator<Item = &str> {
        self.workloads.iter().filter(|_| self.misses > 0).map(String::as_str)
    }

    pub(in crate::search) fn fits(
        &self,
        trial: &GeneratedCase,
        options: &BTreeMap<String, String>,
    ) -> bool {
        let has_part = |name: &str| combined::parts(&trial.spec.workload).any(|own| own == name);
        self.options.iter().all(|(name, value)| options.get(name) == Some(value))
            && self.needed_workloads().all(has_part)
    }

    /// Adds what other runs have seen of the same cause, without the counts.
    pub(super) fn merge(&mut self, other: Cause) {
        self.options.retain(|name, value| other.options.get(name) == Some(value));
        self.workloads.retain(|name| other.workloads.contains(name));
    }
}
