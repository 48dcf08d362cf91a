//! Latency and availability for each scope, and errors by reason.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::due::without_numbers;
use super::phases::Situation;
use super::{Outcome, Percentiles, ScheduledOperation};
use crate::latency::LatencyHistogram;
use crate::words;

/// Maximum number of reasons that are listed. The others are added up for each outcome.
const REASONS_MAX: usize = 40;
/// Longest reason, in characters.
const REASON_LENGTH_MAX: usize = 200;

/// A part of the time of a run. `Quiet`, `UnderFault` and `Recovery` add up to `All`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The whole load.
    #[default]
    All,
    /// No fault is active, and the system has recovered.
    Quiet,
    /// Any fault is active.
    UnderFault,
    /// A fault of this kind is active.
    Fault(String),
    /// From a heal until the system has recovered and the client has worked off its backlog.
    Recovery,
}

/// A part of the clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientGroup {
    /// All clients.
    #[default]
    All,
    /// The clients of the nodes that the fault hit.
    Hit,
    /// The clients of the other nodes.
    Others,
    /// The clients that could be served: all of them in quiet times, and otherwise the clients of a
    /// healthy majority.
    Majority,
}

/// A part of the operations.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Operations {
    /// All operations.
    #[default]
    All,
    /// The operations that only read.
    Reads,
    /// All other operations.
    Writes,
    /// The operations with one function.
    Function {
        /// The name of the workload, in a run with several. None stands for every workload.
        workload: Option<String>,
        /// The function, such as `cas`.
        f: String,
    },
}

impl Operations {
    pub(super) fn includes(&self, operation: &ScheduledOperation<'_>) -> bool {
        match self {
            Operations::All => true,
            Operations::Reads => !operation.is_write,
            Operations::Writes => operation.is_write,
            Operations::Function { workload, f } => {
                operation.f == f
                    && (workload.is_none() || operation.workload == workload.as_deref())
            }
        }
    }
}

/// The operations of one row. The default is the whole run.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Scope {
    /// The part of the time.
    pub phase: Phase,
    /// The clients. They are told apart under faults and in recovery, but not for single functions.
    pub clients: ClientGroup,
    /// The operations.
    pub operations: Operations,
}

impl Scope {
    /// These operations of all clients in a phase.
    pub fn new(phase: Phase, operations: Operations) -> Scope {
        Scope { phase, clients: ClientGroup::All, operations }
    }
}

impl Phase {
    /// The name in summaries and reports. `Display` gives the name in limits and comparisons.
    pub(crate) fn label(&self) -> String {
        if *self == Phase::Quiet { "without faults".to_owned() } else { self.to_string() }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Phase::All => f.write_str("whole run"),
            Phase::Quiet => f.write_str("quiet"),
            Phase::UnderFault => f.write_str("during faults"),
            Phase::Fault(kind) => write!(f, "during {kind}"),
            Phase::Recovery => f.write_str("during recovery"),
        }
    }
}

impl fmt::Display for Operations {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operations::All => out.write_str("all operations"),
            Operations::Reads => out.write_str("reads"),
            Operations::Writes => out.write_str("writes"),
            Operations::Function { workload: None, f } => out.write_str(f),
            Operations::Function { workload: Some(workload), f } => write!(out, "{workload}: {f}"),
        }
    }
}

/// Latency and availability of one scope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The operations of this row.
    #[serde(flatten)]
    pub scope: Scope,
    /// The number of operations that were scheduled.
    pub due: u64,
    /// The number of scheduled operations that were served.
    pub served: u64,
    /// The latency of all scheduled operations.
    pub latency: Percentiles,
    /// The latency of the served operations alone.
    pub served_latency: Percentiles,
    /// The served operations as an encoded [`LatencyHistogram`], in the rows with all operations of
    /// all clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub histogram: Option<String>,
}

impl Row {
    /// The share of the scheduled operations that were served, from 0 to 1.
    pub fn availability(&self) -> f64 {
        self.served as f64 / self.due.max(1) as f64
    }
}

#[derive(Default)]
struct Samples {
    due: u64,
    /// The latencies of the served operations, in ascending order.
    served: Vec<u64>,
}

/// Operations that are equal in these fields belong to the same rows.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Cell<'a> {
    situation: usize,
    is_write: bool,
    f: &'a str,
    workload: Option<&'a str>,
}

/// `dropped_sometime` operations have no recorded time, and so count for the whole run only.
pub(super) fn rows(
    operations: &[ScheduledOperation<'_>],
    situations: &[Situation],
    dropped_sometime: u64,
) -> Vec<Row> {
    let mut by_latency = Vec::from_iter(operations);
    by_latency.sort_unstable_by_key(|operation| operation.waited);
    let mut samples: Vec<Samples> = Vec::new();
    let mut positions: BTreeMap<Scope, usize> = BTreeMap::new();
    let mut cells: BTreeMap<Cell<'_>, Vec<usize>> = BTreeMap::new();
    for operation in by_latency {
        let ScheduledOperation { situation, is_write, f, workload, count, .. } = *operation;
        let rows = cells.entry(Cell { situation, is_write, f, workload }).or_insert_with(|| {
            let position = |scope: Scope| {
                *positions.entry(scope).or_insert_with(|| {
                    samples.push(Samples::default());
                    samples.len() - 1
                })
            };
            scopes(operation, &situations[situation]).into_iter().map(position).collect()
        });
        let latency = operation.latency();
        for &row in rows.iter() {
            samples[row].due += count;
            if let Some(latency) = latency {
                samples[row].served.push(latency);
            }
        }
    }
    if let Some(&whole) = positions.get(&Scope::default()) {
        samples[whole].due += dropped_sometime;
    }
    positions.into_iter().map(|(scope, position)| row(scope, &samples[position])).collect()
}

fn scopes(operation: &ScheduledOperation<'_>, situation: &Situation) -> Vec<Scope> {
    let class = if operation.is_write { Operations::Writes } else { Operations::Reads };
    let workload = operation.workload.map(str::to_owned);
    let function = Operations::Function { workload, f: operation.f.to_owned() };
    let mut scopes = Vec::new();
    for scope in situation.scopes() {
        if scope.clients == ClientGroup::All {
            scopes.push(Scope { operations: function.clone(), ..scope.clone() });
        }
        scopes.push(Scope { operations: class.clone(), ..scope.clone() });
        scopes.push(scope);
    }
    scopes
}

fn row(scope: Scope, Samples { due, served }: &Samples) -> Row {
    let is_total = scope.clients == ClientGroup::All && scope.operations == Operations::All;
    let histogram = is_total.then(|| {
        let mut histogram = LatencyHistogram::new();
        served.iter().for_each(|latency| histogram.record(*latency));
        histogram.encode_compressed()
    });
    Row {
        scope,
        due: *due,
        served: served.len() as u64,
        latency: Percentiles::of(served, *due),
        served_latency: Percentiles::of(served, served.len() as u64),
        histogram,
    }
}

/// The operations that ended for one reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorCount {
    /// The outcome of these operations.
    pub outcome: Outcome,
    /// The error of these operations, with `#` for each number in which their errors differ.
    pub reason: String,
    /// The number of these operations.
    pub count: u64,
}

/// `one` with `#` for each number that is different in `other`. Both have the same text between their numbers.
fn common_form(one: &str, other: &str) -> String {
    let is_text = |sign: char| !sign.is_ascii_digit() && sign != '#';
    let pairs = one
        .split_inclusive(is_text)
        .zip(other.split_inclusive(is_text).chain(std::iter::repeat("")));
    let common = pairs.map(|(one, other)| match one == other {
        true => one.to_owned(),
        false => format!("#{}", one.trim_start_matches(|sign| !is_text(sign))),
    });
    common.collect()
}

pub(super) fn errors(operations: &[ScheduledOperation<'_>]) -> Vec<ErrorCount> {
    let mut counts: BTreeMap<Outcome, BTreeMap<String, ErrorCount>> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.outcome != Outcome::Ok) {
        let ScheduledOperation { outcome, error, count, .. } = *operation;
        let pattern = without_numbers(error.unwrap_or_default());
        let entry = counts.entry(outcome).or_default().entry(pattern).or_insert_with(|| {
            let reason = error.unwrap_or(match outcome {
                Outcome::Dropped => {
                    "earlier operations of its client had been unanswered for a second"
                }
                _ => "no reason was given",
            });
            ErrorCount { outcome, reason: reason.to_owned(), count: 0 }
        });
        entry.count += count;
        if let Some(error) = error.filter(|error| *error != entry.reason) {
            entry.reason = common_form(&entry.reason, error);
        }
    }
    let mut errors = Vec::from_iter(counts.into_values().flat_map(BTreeMap::into_values));
    errors.iter_mut().for_each(|it| it.reason = words::shorten(&it.reason, REASON_LENGTH_MAX));
    errors.sort_by_key(|error| Reverse(error.count));
    let mut others: BTreeMap<Outcome, u64> = BTreeMap::new();
    for rare in errors.split_off(REASONS_MAX.min(errors.len())) {
        *others.entry(rare.outcome).or_default() += rare.count;
    }
    for (outcome, count) in others {
        errors.push(ErrorCount { outcome, reason: "other reasons".to_owned(), count });
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_several_nodes_are_not_filed_under_one_address() {
        let errors = ["10.0.0.1:7000 is down", "10.0.0.12:7000 is down", "10.0.0.3:7000 is down"];
        let common = errors.iter().fold(errors[0].to_owned(), |all, next| common_form(&all, next));
        assert_eq!(common, "10.0.0.#:7000 is down");
        assert_eq!(common_form("term 7", "term 18"), "term #");
    }
}
