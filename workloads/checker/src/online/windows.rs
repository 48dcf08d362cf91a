//! Judges transactions and the like in windows: the latest operations, again and again.
//!
//! ```text
//! events ──┬──────────── window ──────────┬──────────── window ──────────┬── ...
//!          └───── half ──┴──────────── window ──────────┴──────── ...
//! ```
//!
//! Windows overlap by half, so that all operations of an anomaly are in one of them if they are near
//! to each other.

use std::collections::BTreeSet;

use history::{Event, Operation, Outcome, Pairing, ProcessReuse, Value};
use rustc_hash::FxHashSet;

use super::Violation;
use crate::linearizable::Unlimited;
use crate::model::Initial;
use crate::session::Guarantee;
use crate::{
    Anomaly, AnomalyFilter, CheckOptions, CheckerInfo, Verdict, check_filtered, final_anomalies,
};

/// Number of operations in a window.
const WINDOW: usize = 20_000;
/// Most violations that are remembered, so that each is reported once.
const REPORTED_MAX: usize = 100_000;

/// Judges the latest operations.
pub(super) struct Windows {
    checker: &'static CheckerInfo,
    options: CheckOptions,
    filter: AnomalyFilter,
    /// The older window comes first.
    windows: [Pairing; 2],
    /// Whether a completion came since the last check.
    is_new: bool,
    reported: BTreeSet<(String, Vec<u64>)>,
    /// The first operation that the checker could not use.
    pub(super) obstacle: Option<String>,
}

/// Anomalies that an operation from before the window may explain: the write of a value, the send
/// of a message, or the subscription of a consumer.
const EXPLAINED_EARLIER: &[&str] = &[
    "thin-air-read",
    "unexpected-message",
    "poll-skip",
    "int-poll-skip",
    "nonmonotonic-poll",
    "int-nonmonotonic-poll",
];

/// Whether a property can be judged in windows: no other anomaly may follow from earlier operations.
fn is_local(checker: &CheckerInfo, options: &CheckOptions) -> bool {
    const PROPERTIES: &[&str] = &[
        "bank-total",
        "bank-total-signed",
        "unique-ids",
        "parallel-snapshot-isolation",
        "mutual-exclusion",
        "fencing",
        "monotonic",
        "monotonic-per-process",
        "kafka",
    ];
    const MODELS: &[&str] = &["list-append", "long-fork", "sequential", "comments"];
    match checker.models {
        // Otherwise each value from before the window would count as the initial one.
        ["rw-register"] => !matches!(options.initial, Some(Initial::Any)),
        // A key that a scan lacks may have been deleted by an operation from before the window.
        ["watch"] => checker.property != "revisions",
        [model] if MODELS.contains(model) => true,
        _ => PROPERTIES.contains(&checker.property) || is_of_sessions(checker),
    }
}

fn is_of_sessions(checker: &CheckerInfo) -> bool {
    Guarantee::ALL.iter().any(|guarantee| guarantee.name() == checker.property)
}

/// The operations on registers, without those that saw a value from before the window. The check of
/// a session guarantee would end at the first of them.
fn without_earlier_values(operations: &[Operation]) -> Vec<Operation> {
    let of_cas = |operation: &'_ Operation, part: usize| {
        operation.invoked.as_list().and_then(|pair| pair.get(part)).cloned()
    };
    let is_read = |operation: &Operation| operation.f == "read";
    let written: FxHashSet<_> = operations
        .iter()
        .filter(|it| !is_read(it))
        .filter_map(|it| {
            let value = if it.f == "cas" { of_cas(it, 1)? } else { it.invoked.clone() };
            Some((&it.key, value))
        })
        .collect();
    let is_earlier = |key, value: Value| !value.is_null() && !written.contains(&(key, value));
    let mut kept = operations.to_vec();
    for (kept, operation) in kept.iter_mut().zip(operations) {
        if is_read(operation) && is_earlier(&operation.key, operation.result.clone()) {
            kept.outcome = Outcome::Fail;
        } else if operation.f == "cas"
            && let (Some(expected), Some(new)) = (of_cas(operation, 0), of_cas(operation, 1))
            && is_earlier(&operation.key, expected)
        {
            (kept.f, kept.invoked) = ("write".into(), new);
        }
    }
    kept
}

impl Windows {
    /// None if the property cannot be judged in windows.
    pub(super) fn new(checker: &'static CheckerInfo, options: CheckOptions) -> Option<Self> {
        let mut filter = final_anomalies(checker).unwrap_or_default();
        filter.ignored.extend(EXPLAINED_EARLIER.iter().map(|&kind| kind.to_owned()));
        is_local(checker, &options).then(|| Self {
            checker,
            options,
            filter,
            windows: [(); 2].map(|()| Pairing::new(ProcessReuse::Rename)),
            is_new: false,
            reported: BTreeSet::new(),
            obstacle: None,
        })
    }

    /// Takes the next event. Returns the violations of a window that is complete.
    pub(super) fn push(&mut self, event: &Event) -> Vec<Violation> {
        let is_halfway = self.windows[0].operations().len() >= WINDOW / 2;
        for window in &mut self.windows[..=usize::from(is_halfway)] {
            // The invocation of a completion may have been before the window.
            let _ = window.push(event);
        }
        self.is_new |= event.kind != history::EventKind::Invoke;
        if self.windows[0].operations().len() < WINDOW {
            return Vec::new();
        }
        let found = self.probe();
        self.windows.swap(0, 1);
        self.windows[1] = Pairing::new(ProcessReuse::Rename);
        found
    }

    /// Judges the operations so far. Returns the new violations.
    pub(super) fn probe(&mut self) -> Vec<Violation> {
        if !std::mem::take(&mut self.is_new) {
            return Vec::new();
        }
        let operations = self.windows[0].operations();
        let reduced = is_of_sessions(self.checker).then(|| without_earlier_values(operations));
        let judged = reduced.as_deref().unwrap_or(operations);
        let check =
            match check_filtered(self.checker, &self.filter, judged, &self.options, &Unlimited) {
                Ok(check) if check.verdict == Verdict::Invalid => check,
                Ok(_) => return Vec::new(),
                Err(unsuitable) => {
                    self.obstacle.get_or_insert_with(|| unsuitable.to_string());
                    return Vec::new();
                }
            };
        let mut found = Vec::new();
        for anomaly in check.anomalies {
            let mut members: Vec<u64> =
                anomaly.operations.iter().map(|operation| operation.invoke_index).collect();
            members.sort_unstable();
            if self.reported.len() >= REPORTED_MAX {
                self.reported.pop_first();
            }
            if self.reported.insert((anomaly.kind.clone(), members)) {
                found.push(violation(anomaly, operations));
            }
        }
        found
    }

    /// Number of stored operations.
    pub(super) fn held(&self) -> usize {
        self.windows.iter().map(|window| window.operations().len()).sum()
    }
}

fn violation(anomaly: Anomaly, operations: &[Operation]) -> Violation {
    let last = anomaly.operations.iter().map(|it| it.invoke_index).max().unwrap_or(0);
    let last = operations.iter().find(|operation| operation.invoke_index == last);
    let mut explanation = anomaly.explanation;
    let told = anomaly.operations.iter().map(|it| format!("{}: {}", it.label, it.text));
    explanation.insert(0, told.collect::<Vec<_>>().join("; "));
    Violation {
        key: anomaly.key,
        index: last.and_then(|it| it.complete_index).unwrap_or(0),
        time: last.and_then(|it| it.complete_time).unwrap_or(0),
        explanation,
    }
}
