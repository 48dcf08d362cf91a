//! [`Evidence`]: the summary of a run from which results are computed. The summary is stored, so it
//! outlives the files of the run.

use std::collections::BTreeSet;
use std::fmt;

use nemesis::FaultClass;
use report::exit_code::Exit;
use serde::{Deserialize, Serialize};

use super::{Failure, FaultsAndSettings, IMPOSSIBLE_RESULT, NOT_LINEARIZABLE, Signature};

/// The checks that are inconclusive if a fault had no effect, or overlapped with no operation.
const FAULT_CHECKS: [&str; 2] = ["faults", "exercised-under-fault"];

/// What one run showed about the system under test. A run with neither `failures` nor
/// `inconclusive` checks is valid.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    pub conditions: RunConditions,
    pub failures: Vec<Signature>,

    /// The failures that happened before some class of fault began, which therefore cannot be their
    /// cause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub early: Vec<EarlyFailure>,
    /// Each failure that only followed from crashes of the run, with those crashes; see
    /// [`Failure::caused_by`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<(Signature, Vec<Signature>)>,
    #[serde(rename = "gaps")]
    pub inconclusive: Vec<InconclusiveCheck>,
}

/// A failure that had already happened before some class of fault of its run began. For example, a
/// stale read during a partition is early if the run later had a power loss.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EarlyFailure {
    pub failure: Signature,
    /// The fault classes that had begun by the time of `failure`. Only these can have caused it.
    pub faults: BTreeSet<FaultClass>,
}

/// The system, faults, settings and workloads that a run really had, as opposed to those planned.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct RunConditions {
    /// The name of the system under test, as given in its adapter file.
    pub system: String,
    /// The number of nodes. `None` in the searches of earlier releases, which did not record it.
    pub nodes: Option<u16>,
    /// The classes of the faults that were injected, and all settings of the system.
    pub had: FaultsAndSettings,
    /// The kinds of the faults that were injected, such as `partition` or `kill`.
    pub faults: BTreeSet<String>,
    pub workloads: BTreeSet<String>,
    /// The functions (`f`) of the operations in the history, such as `cas`.
    pub operations: BTreeSet<String>,
}

/// A check that gave neither "valid" nor "invalid", so that its run does not show the system to be
/// correct.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InconclusiveCheck {
    pub kind: InconclusiveKind,
    pub check: String,
    /// The workload that was checked. `None` if the check concerns all workloads of the run.
    pub workload: Option<String>,
    pub reason: String,
}

/// Why a check was inconclusive, which decides whether another run can replace this run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InconclusiveKind {
    /// The run did not test what it should, for example because a fault had no effect. A successful
    /// retry replaces the run.
    #[serde(rename = "missed")]
    NothingTested,
    /// The run may contain a failure that no check could decide, for example because a checker ran
    /// out of time. A retry cannot replace the run.
    Undecided,
}

/// Whether a run only counts as valid if its faults are confirmed to have had an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultEffects {
    /// Each fault must have taken effect while operations were running.
    Required,
    /// Faults without an effect are fine: the caller drops faults on purpose, or does not depend on
    /// them.
    Optional,
}

impl FaultEffects {
    /// Whether a run can only be valid if the check named `check` is conclusive.
    pub fn requires_check(self, check: &str) -> bool {
        self == FaultEffects::Required || !FAULT_CHECKS.contains(&check)
    }
}

impl Evidence {
    /// Whether the machine's disk was too full during the run, which may hide a real failure.
    pub fn was_disk_too_full(&self) -> bool {
        self.inconclusive.iter().any(|it| it.check == report::checklist::DISK_SPACE)
    }

    /// Whether the run may contain a failure that no check could decide, so that no other run can replace it.
    pub fn is_undecided(&self) -> bool {
        self.inconclusive.iter().any(|it| it.kind == InconclusiveKind::Undecided)
    }

    pub(crate) fn set_failures(&mut self, failures: &[Failure]) {
        self.failures = failures.iter().map(|it| it.signature.clone()).collect();
        let caused = failures.iter().filter(|it| !it.caused_by.is_empty());
        self.consequences = caused.map(|it| (it.signature.clone(), it.caused_by.clone())).collect();
    }

    /// The crashes from which `failure` followed. Empty if it stands on its own.
    pub fn causes_of(&self, failure: &Signature) -> &[Signature] {
        self.consequences.iter().find(|(it, _)| it == failure).map_or(&[], |(_, causes)| causes)
    }

    /// The exit status that the run gets on its own, if none of its failures is accepted.
    pub fn exit(&self) -> Exit {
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

    /// The settings of the run, and the fault classes that had begun before each of `failures` and
    /// so can have caused them all.
    ///
    /// An impossible result may look like a stale read at first, so it is dated to the first stale read
    /// of its workload.
    pub fn had_before(&self, failures: &[Signature]) -> FaultsAndSettings {
        let mut had = self.conditions.had.clone();
        let unspecific =
            failures.iter().filter(|it| it.has_anomaly(&[NOT_LINEARIZABLE, IMPOSSIBLE_RESULT]));
        let stale_reads = Vec::from_iter(unspecific.filter_map(Signature::as_stale_read));
        let is_given = |early: &&EarlyFailure| {
            failures.iter().chain(&stale_reads).any(|own| own.matches_failure(&early.failure))
        };
        for early in self.early.iter().filter(is_given) {
            had.faults.retain(|class| early.faults.contains(class));
        }
        had
    }

    /// The failures of the run that could mask other failures (see [`Signature::may_mask_others`]).
    /// An unspecific failure is left out if another check of the same workload reports specific
    /// anomalies.
    pub fn masking_failures(&self) -> impl Iterator<Item = &Signature> {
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

/// Formats the result of the run in a few words, such as `invalid by linearizable`.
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
    /// Creates an inconclusive check that concerns all workloads of the run.
    pub fn new(kind: InconclusiveKind, check: &str, reason: String) -> InconclusiveCheck {
        InconclusiveCheck { kind, check: check.to_owned(), workload: None, reason }
    }
}

impl Evidence {
    /// For tests: a run of `register` on the system `db`. `had` lists kinds of fault and settings,
    /// and `failures` are parsed by [`Signature::example`].
    pub fn example(had: &[&str], failures: &[&str]) -> Evidence {
        let conditions = RunConditions {
            system: "db".to_owned(),
            had: FaultsAndSettings::example(had),
            faults: had
                .iter()
                .filter(|it| FaultClass::of(it).is_some())
                .map(ToString::to_string)
                .collect(),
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
