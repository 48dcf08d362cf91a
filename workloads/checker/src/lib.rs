//! Checkers: pure functions that judge histories. Each returns a [`Check`] with evidence.
//!
//! ```text
//! linearizable   is there a legal order?     exercised   did each kind of operation ever succeed?
//! bank, counter, set_full, kafka, ...        does what was read agree with what was done?
//! sequential     ... of each process only?   session     does a process see its own order?
//! staleness      ... if reads may be old?    online      linearizable, event by event
//! ```
//!
//! [`CHECKERS`] is the table of all checkers, by model and property. [`model`] has the sequential
//! specifications of the objects. [`evidence`] proves verdicts, and shares no code with the
//! checkers.
//!
//! Sorts use `sort_by_cached_key`, whose code all sorts with one type of key share. `sort_by_key`
//! compiles a whole sort for each closure and each model, which would be a fifth of this crate.

#![warn(missing_docs)]

mod anomaly_filter;
mod anomaly_kinds;
pub mod availability;
mod bank;
mod bounds;
mod counter;
pub mod evidence;
mod exercised;
mod findings;
pub mod isolation;
mod kafka;
pub mod kinds;
pub mod linearizable;
mod lock;
mod long_fork;
mod lookalike;
pub mod model;
mod monotonic;
pub mod online;
mod order;
mod process_order;
mod refusals;
mod regular;
#[cfg(test)]
pub(crate) mod script;
mod sequential;
mod session;
mod set_full;
mod staleness;
mod table;
#[cfg(test)]
mod tests;
mod total_queue;
pub mod transitions;
mod unique_ids;
mod vacuous;
mod watch;

pub use anomaly_filter::{AnomalyFilter, check_filtered};
pub use anomaly_kinds::anomaly_kinds;
pub use exercised::{check_exercised, commonest_error};
pub use findings::label;
pub use lock::check_expiry;
pub use lookalike::explain_lookalikes;
pub use session::Guarantee;
pub use table::{
    CHECKERS, CheckFn, CheckOptions, CheckerInfo, Method, checker, final_anomalies, ignores_times,
};
pub use vacuous::{ModelKind, doubt_vacuous};

use history::Value;
use serde::{Deserialize, Serialize};

/// The verdict of a check. The verdict of a run is the worst of its checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The expected property holds, with a witness.
    Valid,
    /// The check is inconclusive: a budget was exhausted, or the run tested too little.
    Unknown,
    /// The expected property is violated, with a counterexample.
    Invalid,
}

/// Why a check does without evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Omission {
    /// The check never got its turn, or had nothing to look at.
    NotChecked,
    /// The check may stay unknown, and does not decide the verdict.
    Waived,
}

/// The result of a checker.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Check {
    /// The checker, such as `linearizable`.
    pub name: String,
    /// The workload that was checked, in a run with several. None for a check of the whole run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    /// The verdict.
    pub verdict: Verdict,
    /// A summary in one sentence.
    pub summary: String,
    /// Reason for an unknown verdict: the exhausted budget (and its key), or the operations that
    /// never succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// For a violation without a counterexample, such as an outage: its time, in nanoseconds of the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub span: Option<std::ops::Range<u64>>,
    /// Set if an unknown verdict is not the result of a check that looked for evidence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omission: Option<Omission>,
    /// Number of judged keys, by verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<PartitionCounts>,
    /// Sets of operations that no order explains, smallest first; empty unless invalid.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub counterexamples: Vec<Counterexample>,
    /// The named anomalies, such as a lost write or a cycle of transactions. The first of each kind is the
    /// example of that kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
    /// The check whose anomalies name this violation: this check, or another of its workload that has
    /// found the same wrong data. None in the result of a checker whose anomalies were not told apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub named_in: Option<String>,
    /// The weakest consistency models that are violated, such as `snapshot-isolation`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub broken: Vec<String>,
    /// Measurements, such as the number of lost elements.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub measurements: Vec<Measurement>,
    /// Orders that explain the history, if requested by [`CheckOptions::witness`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub witness: Vec<Witness>,
}

impl Check {
    /// The operations of the first anomaly, or else of the first counterexample.
    pub fn example_operations(&self) -> &[CounterexampleOperation] {
        let of_anomaly = self.anomalies.first().map(|anomaly| &anomaly.operations[..]);
        let of_example = self.counterexamples.first().map(|example| &example.operations[..]);
        of_anomaly.or(of_example).unwrap_or_default()
    }

    /// Whether the anomalies of another check name the violation that this check has found.
    pub fn is_named_elsewhere(&self) -> bool {
        self.named_in.as_ref().is_some_and(|check| *check != self.name)
    }

    /// The counterexample with the operations of `anomaly`, which also has the longest valid order.
    pub fn counterexample_of(&self, anomaly: &Anomaly) -> Option<&Counterexample> {
        let labelled = |all: &[CounterexampleOperation]| {
            Vec::from_iter(all.iter().map(|it| (it.label.clone(), it.invoke_index)))
        };
        self.counterexamples
            .iter()
            .find(|it| labelled(&it.operations) == labelled(&anomaly.operations))
    }

    /// A `sentence` of this check for readers, after the name of the workload if the check has one.
    pub fn with_workload(&self, sentence: &str) -> String {
        match &self.workload {
            Some(workload) => format!("workload {workload}: {sentence}"),
            None => sentence.to_owned(),
        }
    }

    /// A check with only a name, a verdict and a summary.
    pub fn new(name: &str, verdict: Verdict, summary: String) -> Check {
        Check {
            name: name.to_owned(),
            workload: None,
            verdict,
            summary,
            reason: None,
            span: None,
            omission: None,
            partitions: None,
            counterexamples: Vec::new(),
            anomalies: Vec::new(),
            named_in: None,
            broken: Vec::new(),
            measurements: Vec::new(),
            witness: Vec::new(),
        }
    }
}

/// An order of operations that explains their results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    /// The object of these operations. None if the history has only one object, or if the order
    /// contains the operations on all objects, such as a serialization of transactions.
    pub key: Option<Value>,
    /// Indices of the invocations: every acknowledged operation once, and those with an unknown
    /// outcome only if they took effect.
    pub order: Vec<u64>,
}

/// A measurement of a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Measurement {
    /// Its name with the unit, such as `lost elements`.
    pub name: String,
    /// Its value.
    pub value: Value,
}

/// An anomaly in a history, with the operations that show it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Anomaly {
    /// Its name in the literature, such as `G-single-realtime` or `lost-update`, or a description
    /// with hyphens, such as `lost-element`.
    pub kind: String,
    /// The key, if it concerns one.
    pub key: Option<Value>,
    /// The operations that show it; for a cycle in its order.
    pub operations: Vec<CounterexampleOperation>,
    /// The edges of a cycle, in its order; empty for other anomalies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<DependencyEdge>,
    /// Positions of the operations that contradict the others, if these can be told apart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wrong: Vec<usize>,
    /// Explanation in short sentences, for a reader who knows only the operations.
    pub explanation: Vec<String>,
}

impl Anomaly {
    /// When the anomaly first showed: the end of the earliest wrong operation, or else of all operations.
    pub fn moment(&self) -> Option<u64> {
        let wrong = self.wrong.iter().filter_map(|position| self.operations.get(*position));
        let end = || CounterexampleOperation::span(&self.operations).map(|(_, end)| end);
        wrong.filter_map(|it| it.complete_time).min().or_else(end)
    }
}

/// The reason why one operation comes before another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DependencyEdge {
    /// Position of the first one in `Anomaly::operations`.
    pub from: usize,
    /// Position of the second one.
    pub to: usize,
    /// `ww`, `wr`, `rw`, `realtime`, `process`, or another kind that the checker documents.
    pub kind: String,
    /// Explanation, such as `B read 3 from x, which A wrote`.
    pub reason: String,
}

/// Number of judged objects, by verdict.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionCounts {
    /// Valid keys, each with a verified witness order.
    pub valid: usize,
    /// Keys on which a budget was exhausted.
    pub unknown: usize,
    /// Keys with a counterexample.
    pub invalid: usize,
}

/// A smallest set of operations that no order explains.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Counterexample {
    /// The key, if the history has keys.
    pub key: Option<Value>,
    /// The operations, by invocation time. Without any one of them, and those that may depend on
    /// it, the others can be explained (unless a budget ended the minimisation early).
    pub operations: Vec<CounterexampleOperation>,
    /// The longest valid order, as positions in `operations`.
    pub longest_prefix: Vec<PrefixStep>,
    /// The operations (positions in `operations`) that cannot follow the longest valid order, with
    /// the reasons.
    pub stuck: Vec<StuckOperation>,
    /// Explanation in short numbered steps, for a reader who knows only registers.
    pub explanation: Vec<String>,
}

/// An operation of a counterexample.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CounterexampleOperation {
    /// Its name in the explanation, such as `A`.
    pub label: String,
    /// The process that invoked it.
    pub process: u64,
    /// The node that it was sent to.
    pub node: Option<String>,
    /// The function.
    pub f: String,
    /// Its text, such as `write 7`, `read -> 3`, `cas 3 -> 7 (unknown outcome)`; or `cas 3 -> 7
    /// (unknown outcome; taken as write 7)` if the replaced value does not matter.
    pub text: String,
    /// `ok` or `info`.
    pub outcome: history::EventKind,
    /// Index of the invocation in the history.
    pub invoke_index: u64,
    /// Time of the invocation, in nanoseconds since the run began.
    pub invoke_time: u64,
    /// Time of the completion, in nanoseconds since the run began. None if it never certainly
    /// completed.
    pub complete_time: Option<u64>,
}

impl CounterexampleOperation {
    /// Times of the invocation and, if known, of the completion, in ns.
    pub fn times(&self) -> impl Iterator<Item = u64> + use<> {
        [Some(self.invoke_time), self.complete_time].into_iter().flatten()
    }

    /// From the first invocation to the last known time, at least a nanosecond. None without
    /// operations.
    pub fn span(operations: &[Self]) -> Option<(u64, u64)> {
        let times = || operations.iter().flat_map(Self::times);
        let (from, to) = (times().min()?, times().max()?);
        Some((from, to.max(from + 1)))
    }
}

/// A step of a valid order.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PrefixStep {
    /// Position in `Counterexample::operations`.
    pub operation: usize,
    /// The state after it, such as `3` or `nothing`.
    pub state: String,
}

/// The reason why an operation cannot come next.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StuckOperation {
    /// Position in `Counterexample::operations`.
    pub operation: usize,
    /// The reason, for example `it read 3, but the register holds 7`.
    pub why: String,
}

/// The resource limits of a check. Checked often, so it must be cheap.
pub trait Budget: Sync {
    /// The name of the exhausted limit, such as `time budget of 60 s`. None if there is none.
    /// `bytes` is the memory that the checker uses.
    fn exhausted(&self, bytes: usize) -> Option<String>;
}
