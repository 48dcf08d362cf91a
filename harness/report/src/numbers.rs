//! The measurements in `results.json`. Times and latencies are in nanoseconds.

use record::FaultOutcome;
use serde::{Deserialize, Serialize};

use crate::figures::FaultFigures;
use crate::latency::LatencyPercentiles;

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
    /// Description of the fault.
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
    /// The time of [`FaultFigures::recovery`], which may be a lower bound.
    pub time: Option<u64>,
}

impl FaultRecovery {
    pub(crate) fn of(fault: &FaultFigures) -> FaultRecovery {
        FaultRecovery { index: fault.index, time: fault.recovery.map(|recovery| recovery.time) }
    }
}

/// The longest recovery time, after single faults or at the end, in ns.
pub fn longest_recovery(faults: &[FaultRecovery], end: &Recovery) -> Option<u64> {
    faults.iter().filter_map(|felt| felt.time).chain(end.time).max()
}

/// The operations of a latency row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LatencyScope {
    /// The whole run.
    All,
    /// Operations during which no fault was in force.
    Quiet,
    /// Operations during which some fault was in force.
    UnderFault,
    /// Operations during which a fault of this kind was in force.
    Fault(String),
}

/// Latency of one function in one scope. It counts from the scheduled start of an operation (in a
/// closed loop, from its invocation) to its completion, and so includes time spent waiting behind a
/// slow operation: no coordinated omission. Only `ok` operations have a latency; the others are
/// counted.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LatencyRow {
    /// The scope.
    pub scope: LatencyScope,
    /// The function; none for all functions together.
    pub f: Option<String>,
    /// The percentiles of the `ok` operations.
    pub percentiles: LatencyPercentiles,
    /// Number of operations that ended with `fail`; they are not in the histogram.
    pub failed: u64,
    /// Number of operations that ended with `info` or never. Their latency exceeds the time for
    /// which the client waited, so the true tail is longer than the histogram's by this many
    /// operations.
    pub censored: u64,
    /// The histogram (HdrHistogram V2, base64, nanoseconds).
    pub histogram: String,
}

/// Availability: the share of short windows with at least one success.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// Length of a window.
    pub window: u64,
    /// All windows from the first scheduled operation to the last invocation.
    pub overall: AvailableShare,
    /// Windows in which no fault was in force.
    pub quiet: AvailableShare,
    /// Windows in which a fault was in force.
    pub under_fault: AvailableShare,
    /// The longest time without a success.
    pub longest_gap: u64,
    /// Its start.
    pub longest_gap_start: u64,
}

/// Number of available windows, and of all windows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AvailableShare {
    /// Windows with at least one success.
    pub available: u64,
    /// All windows.
    pub windows: u64,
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

/// Throughput and latency over time. Bucket `i` begins at `start + i * bucket`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Series {
    /// When the first bucket begins.
    pub start: u64,
    /// Length of a bucket: a second, unless the run is very short or very long.
    pub bucket: u64,
    /// Completions per bucket, by function.
    pub throughput: Vec<ThroughputSeries>,
    /// Median latency of the `ok` operations whose scheduled start is in the bucket.
    pub p50: Vec<Option<u64>>,
    /// Their 99th percentile.
    pub p99: Vec<Option<u64>>,
}

/// Completions of one function per bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThroughputSeries {
    /// The function.
    pub f: String,
    /// Operations that took effect.
    pub ok: Vec<u64>,
    /// Operations that provably had no effect.
    pub fail: Vec<u64>,
    /// Operations that may have taken effect.
    pub info: Vec<u64>,
}
