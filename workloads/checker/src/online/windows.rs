//! Judges transactions and the like in windows: the latest operations, again and again.
//!
//! ```text
//! events ──┬──────────── window ──────────┬──────────── window ──────────┬── ...
//!          └───── half ──┴──────────── window ──────────┴──────── ...
//! ```
//!
//! Windows overlap by half, so that all operations of an anomaly are in one of them if they are near
//! to each other. Where an anomaly can have operations that are far apart, windows do not prove that
//! there is none.

use std::collections::BTreeSet;
use std::hash::BuildHasher;

use history::plural::count;
use history::{Event, EventKind, Operation, Outcome, Pairing, ProcessReuse, Value};
use rustc_hash::{FxBuildHasher, FxHashSet};

use super::Violation;
use crate::linearizable::Unlimited;
use crate::model::Initial;
use crate::session::Guarantee;
use crate::{
    Anomaly, AnomalyFilter, CheckOptions, CheckerInfo, Verdict, check_filtered, final_anomalies,
};

/// The capacity of a watcher, in windows.
const WINDOWS: usize = 5;
/// Maximum number of violations that are remembered, so that each is reported once.
const REPORTED_MAX: usize = 100_000;
/// Maximum number of written values that are remembered.
const WRITTEN_MAX: usize = 1 << 20;

/// Judges the latest operations.
pub(super) struct Windows {
    checker: &'static CheckerInfo,
    options: CheckOptions,
    filter: AnomalyFilter,
    /// Number of operations in a window.
    size: usize,
    /// The older window comes first.
    windows: [Pairing; 2],
    /// Whether a completion came since the last check.
    is_new: bool,
    /// Whether a window was valid.
    has_evidence: bool,
    /// Whether an operation was complete in no window.
    has_missed: bool,
    /// Hashes of the latest keys with their written values.
    written: FxHashSet<u64>,
    /// Whether a value was written again. A window may then take a read for that of another write.
    pub(super) has_repeats: bool,
    reported: BTreeSet<(String, Vec<u64>)>,
    /// The first operation that the checker could not use.
    pub(super) obstacle: Option<String>,
}

/// Anomalies that an operation from before the window may explain: the write of a value, the send
/// of a message, or the subscription of a consumer.
const EXPLAINED_EARLIER: &[&str] = &[
    "thin-air-read",
    "unexpected-message",
    "polled-before-sent",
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
        .filter(|operation| !is_read(operation) && operation.outcome != Outcome::Fail)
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
    pub(super) fn new(
        checker: &'static CheckerInfo,
        options: CheckOptions,
        capacity: usize,
    ) -> Option<Self> {
        let mut filter = final_anomalies(checker).unwrap_or_default();
        filter.ignored.extend(EXPLAINED_EARLIER.iter().map(|&kind| kind.to_owned()));
        is_local(checker, &options).then(|| Self {
            checker,
            options,
            filter,
            size: window_size(capacity),
            has_evidence: false,
            has_missed: false,
            written: FxHashSet::default(),
            has_repeats: false,
            windows: [(); 2].map(|()| Pairing::new(ProcessReuse::Rename)),
            is_new: false,
            reported: BTreeSet::new(),
            obstacle: None,
        })
    }

    /// Fits the windows to the capacity of the watcher.
    pub(super) fn resize(&mut self, capacity: usize) {
        self.size = window_size(capacity);
    }

    /// The reason why windows without a violation do not prove that a stream is valid, if it has
    /// more than `capacity` operations.
    pub(super) fn left_out(&self, capacity: usize) -> Option<String> {
        let is_of_single_operations = match self.checker.models {
            ["bank"] => self.options.total.is_some(),
            models => models == ["sequential"],
        };
        if is_of_single_operations && !self.has_missed {
            return (!self.has_evidence).then(|| "no read showed anything to compare".to_owned());
        }
        Some(format!(
            "the stream is not checked as a whole beyond {} operations; left out are anomalies \
             whose operations are more than {} apart, and those that only the whole history \
             shows, such as lost values and values that nobody wrote",
            count(capacity as u64),
            count(self.size as u64 / 2)
        ))
    }

    /// Takes the next event. Returns the violations of a window that is complete.
    pub(super) fn push(&mut self, event: &Event) -> Vec<Violation> {
        if event.kind == EventKind::Invoke && self.writes_again(event) {
            self.has_repeats = true;
            self.obstacle.get_or_insert_with(|| {
                format!(
                    "event {} writes a value again, which the windowed check cannot handle",
                    event.index
                )
            });
        }
        let is_halfway = self.windows[0].operations().len() >= self.size / 2;
        // The invocation of a completion may have been before the window.
        self.has_missed |= self.windows[0].push(event).is_err();
        if is_halfway {
            let _ = self.windows[1].push(event);
        }
        self.is_new |= event.kind != EventKind::Invoke;
        if self.windows[0].operations().len() < self.size {
            return Vec::new();
        }
        let found = self.check_now();
        self.windows.swap(0, 1);
        self.windows[1] = Pairing::new(ProcessReuse::Rename);
        found
    }

    /// Whether an invocation repeats a value, where the checker tells writes by their values.
    fn writes_again(&mut self, event: &Event) -> bool {
        if self.written.len() >= WRITTEN_MAX {
            self.written.clear();
        }
        let mut is_old = |key, value| !self.written.insert(FxBuildHasher.hash_one((key, value)));
        if matches!(self.checker.models, ["list-append" | "rw-register" | "kafka"]) {
            let mut steps = event.value.as_list().unwrap_or_default().iter();
            return steps.any(|step| match step.as_list() {
                Some([f, key, value, ..]) => {
                    matches!(f.as_str(), Some("w" | "write" | "append" | "send"))
                        && is_old(Some(key), value)
                }
                _ => false,
            });
        }
        if event.f == "read" || !is_of_sessions(self.checker) {
            return false;
        }
        let value = match (event.f.as_str(), event.value.as_list()) {
            ("cas", Some([_, new])) => new,
            ("delete", _) => &Value::Null,
            _ => &event.value,
        };
        let is_initial = match &self.options.initial {
            Some(Initial::Value(initial)) => initial == value,
            Some(Initial::Any) | None => value.is_null(),
        };
        is_initial || is_old(event.key.as_ref(), value)
    }

    /// Judges the operations so far. Returns the new violations.
    pub(super) fn check_now(&mut self) -> Vec<Violation> {
        if !std::mem::take(&mut self.is_new) || self.has_repeats {
            return Vec::new();
        }
        let operations = self.windows[0].operations();
        let reduced = is_of_sessions(self.checker).then(|| without_earlier_values(operations));
        let judged = reduced.as_deref().unwrap_or(operations);
        let check =
            match check_filtered(self.checker, &self.filter, judged, &self.options, &Unlimited) {
                Ok(check) if check.verdict == Verdict::Invalid => check,
                Ok(check) => {
                    self.has_evidence |= check.verdict == Verdict::Valid;
                    return Vec::new();
                }
                Err(unsuitable) => {
                    self.obstacle.get_or_insert_with(|| unsuitable.to_string());
                    return Vec::new();
                }
            };
        unreported(&mut self.reported, check.anomalies, operations)
    }

    /// The violations of those anomalies in these operations that are new.
    pub(super) fn new_violations(
        &mut self,
        anomalies: Vec<Anomaly>,
        operations: &[Operation],
    ) -> Vec<Violation> {
        unreported(&mut self.reported, anomalies, operations)
    }

    /// Number of stored operations.
    pub(super) fn stored_count(&self) -> usize {
        self.windows.iter().map(|window| window.operations().len()).sum()
    }
}

fn window_size(capacity: usize) -> usize {
    (capacity / WINDOWS).max(2)
}

fn unreported(
    reported: &mut BTreeSet<(String, Vec<u64>)>,
    anomalies: Vec<Anomaly>,
    operations: &[Operation],
) -> Vec<Violation> {
    let mut found = Vec::new();
    for anomaly in anomalies {
        let mut members: Vec<u64> =
            anomaly.operations.iter().map(|operation| operation.invoke_index).collect();
        members.sort_unstable();
        if reported.len() >= REPORTED_MAX {
            reported.pop_first();
        }
        if reported.insert((anomaly.kind.clone(), members)) {
            found.push(Violation::of_anomaly(anomaly, operations));
        }
    }
    found
}
