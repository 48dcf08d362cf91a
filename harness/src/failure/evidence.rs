//! Everything that a run says about its system, in a form that outlives the files of the run.

use std::collections::BTreeSet;
use std::fmt;

use nemesis::FaultClass;
use report::exit_code::Exit;
use serde::{Deserialize, Serialize};

use super::{FaultsAndSettings, Signature};

/// The checks that are unknown if a fault did not act, or met no operation.
const FAULT_CHECKS: [&str; 2] = ["faults", "exercised-under-fault"];

/// A run without failures and gaps is valid.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Evidence {
    pub(crate) conditions: RunConditions,
    pub(crate) failures: Vec<Signature>,

    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) early: Vec<EarlyFailure>,
    #[serde(rename = "gaps")]
    pub(crate) inconclusive: Vec<InconclusiveCheck>,
}

/// A failure that was proved before some class of fault began.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct EarlyFailure {
    pub(crate) failure: Signature,
    /// The classes that had begun by then.
    pub(crate) faults: BTreeSet<FaultClass>,
}

/// The things that happened in a run, whatever was planned.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RunConditions {
    /// The name of the system in its description.
    pub(crate) system: String,
    /// The number of nodes; none in the searches of earlier releases.
    pub(crate) nodes: Option<u16>,
    /// The classes of the faults that began, and all settings.
    pub(crate) had: FaultsAndSettings,
    /// The kinds of those faults.
    pub(crate) faults: BTreeSet<String>,
    pub(crate) workloads: BTreeSet<String>,
    /// The functions of its operations, such as `cas`.
    pub(crate) operations: BTreeSet<String>,
}

/// A reason why a run does not show that its system is correct.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct InconclusiveCheck {
    pub(crate) kind: InconclusiveKind,
    pub(crate) check: String,
    /// None if it concerns all workloads of the run.
    pub(crate) workload: Option<String>,
    pub(crate) reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum InconclusiveKind {
    /// Breakwater's attempt missed, as when a fault did not act. Another run makes up for it.
    #[serde(rename = "missed")]
    NothingTested,
    /// The run may have a failure that no check could decide. No other run makes up for it.
    Undecided,
}

/// Whether a run needs evidence about its faults to be valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultEffects {
    /// Each must have acted on operations.
    Required,
    /// The caller leaves faults out on purpose, or does not depend on their effect.
    Optional,
}

impl FaultEffects {
    /// Whether a run is only valid if this check is.
    pub(crate) fn require(self, check: &str) -> bool {
        self == FaultEffects::Required || !FAULT_CHECKS.contains(&check)
    }
}

impl Evidence {
    /// The result of the run by itself, if no failure is accepted.
    pub(crate) fn exit(&self) -> Exit {
        match self.violations().next() {
            Some(_) => Exit::Invalid,
            None if !self.failures.is_empty() => Exit::NotRecovered,
            None if !self.inconclusive.is_empty() => Exit::Unknown,
            None => Exit::Valid,
        }
    }

    fn violations(&self) -> impl Iterator<Item = &Signature> {
        self.failures.iter().filter(|failure| failure.check != super::RECOVERY)
    }

    /// The settings of the run, and the faults that can have a part in each of these failures. A loss
    /// looks like a stale read at first, so it counts from the first stale read of its workload.
    pub(crate) fn had_before(&self, failures: &[Signature]) -> FaultsAndSettings {
        let mut had = self.conditions.had.clone();
        let stale_reads = Vec::from_iter(failures.iter().filter_map(Signature::as_stale_read));
        let is_given = |early: &&EarlyFailure| {
            failures.iter().chain(&stale_reads).any(|own| own.names(&early.failure))
        };
        for early in self.early.iter().filter(is_given) {
            had.faults.retain(|class| early.faults.contains(class));
        }
        had
    }

    /// The failures behind which other failures could hide. A check that fails as a whole hides little if
    /// another check of its workload names each anomaly.
    pub(crate) fn masking_failures(&self) -> impl Iterator<Item = &Signature> {
        self.failures.iter().filter(|failure| {
            let names_it = |other: &Signature| {
                other.workload.is_some()
                    && other.workload == failure.workload
                    && other.check != failure.check
                    && !other.may_mask_others()
            };
            failure.may_mask_others() && !self.failures.iter().any(names_it)
        })
    }
}

/// The result of the run in a few words, such as `invalid by linearizable`.
impl fmt::Display for Evidence {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let checks = BTreeSet::from_iter(self.violations().map(|failure| failure.check.as_str()));
        match self.inconclusive.first() {
            _ if !checks.is_empty() => {
                write!(formatter, "invalid by {}", Vec::from_iter(checks).join(", "))
            }
            _ if !self.failures.is_empty() => write!(formatter, "not serving again"),
            Some(gap) => write!(
                formatter,
                "undecided ({}: {})",
                gap.check,
                platform::output::one_line(&gap.reason)
            ),
            None => write!(formatter, "valid"),
        }
    }
}

impl InconclusiveCheck {
    /// A gap of the whole run.
    pub(crate) fn new(kind: InconclusiveKind, check: &str, reason: String) -> InconclusiveCheck {
        InconclusiveCheck { kind, check: check.to_owned(), workload: None, reason }
    }
}

#[cfg(test)]
impl Evidence {
    /// A run of `register` on the system `db`, with these kinds of fault and settings.
    pub(crate) fn example(had: &[&str], failures: &[&str]) -> Evidence {
        let conditions = RunConditions {
            system: "db".to_owned(),
            had: FaultsAndSettings::example(had),
            workloads: ["register".to_owned()].into(),
            ..RunConditions::default()
        };
        Evidence {
            conditions,
            failures: failures.iter().copied().map(Signature::example).collect(),
            ..Evidence::default()
        }
    }
}
