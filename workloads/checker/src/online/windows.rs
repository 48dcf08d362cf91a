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

use history::{Event, Operation, Pairing, ProcessReuse};

use super::Violation;
use crate::linearizable::Unlimited;
use crate::model::Initial;
use crate::{Anomaly, AnomalyFilter, CheckOptions, CheckerInfo, Verdict, check_filtered};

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
}

/// Whether a property can be judged in windows: no anomaly may follow from what came before.
fn is_local(checker: &CheckerInfo, options: &CheckOptions) -> bool {
    const PROPERTIES: &[&str] = &[
        "bank-total",
        "bank-total-signed",
        "unique-ids",
        "parallel-snapshot-isolation",
        "mutual-exclusion",
        "fencing",
    ];
    const MODELS: &[&str] = &["list-append", "long-fork", "sequential", "comments"];
    match checker.models {
        // Otherwise each value from before the window would count as the initial one.
        ["rw-register"] => !matches!(options.initial, Some(Initial::Any)),
        // A key that a scan lacks may have been deleted by an operation from before the window.
        ["watch"] => checker.property != "revisions",
        [model] if MODELS.contains(model) => true,
        _ => PROPERTIES.contains(&checker.property),
    }
}

impl Windows {
    /// None if the property cannot be judged in windows.
    pub(super) fn new(checker: &'static CheckerInfo, options: CheckOptions) -> Option<Self> {
        is_local(checker, &options).then(|| Self {
            checker,
            options,
            // The write of a value may have been before the window.
            filter: AnomalyFilter { ignored: vec!["thin-air-read".to_owned()], only: Vec::new() },
            windows: [(); 2].map(|()| Pairing::new(ProcessReuse::Rename)),
            is_new: false,
            reported: BTreeSet::new(),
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
        let check =
            check_filtered(self.checker, &self.filter, operations, &self.options, &Unlimited);
        let Ok(check) = check else { return Vec::new() };
        if check.verdict != Verdict::Invalid {
            return Vec::new();
        }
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
