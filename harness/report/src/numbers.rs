//! The measurements in `results.json`. Times are in nanoseconds.

use record::FaultOutcome;
use serde::{Deserialize, Serialize};

use crate::metrics::FaultMetrics;

/// Outcomes of the operations of one function.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionCounts {
    /// The function, such as `read`.
    pub f: String,
    /// Invocations; always `ok + fail + info`.
    pub invoked: u64,
    /// Operations that took effect.
    pub ok: u64,
    /// Operations that provably had no effect.
    pub fail: u64,
    /// Operations that may have taken effect, including those that never completed.
    pub info: u64,
}

/// Outcomes of the faults of one kind.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCounts {
    /// `partition`, `kill`, ...
    pub kind: String,
    /// Faults whose effect was confirmed.
    pub installed: u64,
    /// Faults that were not attempted.
    pub skipped: u64,
    /// Faults that were attempted, but whose effect or end was not confirmed.
    pub indeterminate: u64,
}

/// The time in which a fault was in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultWindow {
    /// Its position in the schedule.
    pub index: u64,
    /// `partition`, `kill`, ...
    pub kind: String,
    /// A description of the fault.
    pub description: String,
    /// Its outcome: installed or indeterminate.
    pub outcome: FaultOutcome,
    /// Observations of the probes, in words.
    #[serde(default)]
    pub evidence: String,
    /// Start of its effect.
    pub start: u64,
    /// End of its effect; the end of the run if it was never healed.
    pub end: u64,
}

/// The recovery time after one fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecovery {
    /// The fault's position in the schedule.
    pub index: u64,
    /// The time of [`FaultMetrics::recovery`], which may be a lower bound.
    pub time: Option<u64>,
}

impl FaultRecovery {
    pub(crate) fn of(fault: &FaultMetrics) -> FaultRecovery {
        FaultRecovery { index: fault.index, time: fault.recovery.map(|recovery| recovery.time) }
    }
}

/// Recovery after the last heal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The outcome.
    pub outcome: RecoveryOutcome,
    /// Time from the last heal until the system had recovered.
    pub time: Option<u64>,
    /// The limit for this time.
    pub limit: u64,
    /// The outcome in a sentence.
    pub summary: String,
}

/// Whether the system served again after the last heal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecoveryOutcome {
    /// Yes, within the limit.
    Recovered,
    /// No, or too late: exit code 3, unless another one takes precedence.
    NotRecovered,
    /// Unknown: no fault had to be healed, or the run ended before.
    NotMeasured,
}
