//! Counts the operations and faults of a run, and finds the times in which faults were in force. Pure.

use std::collections::BTreeMap;

use record::{FaultOutcome, FaultRecord};
use workloads::history::EventKind;

use crate::numbers::{FaultCounts, FaultWindow, FunctionCounts};
use crate::operations::TimedOperation;

pub(crate) fn function_counts(operations: &[TimedOperation<'_>]) -> Vec<FunctionCounts> {
    let mut by_function: BTreeMap<&str, FunctionCounts> = BTreeMap::new();
    for operation in operations {
        let f = operation.invocation.f.as_str();
        let counts = by_function
            .entry(f)
            .or_insert_with(|| FunctionCounts { f: f.to_owned(), ..FunctionCounts::default() });
        counts.invoked += 1;
        match operation.outcome() {
            EventKind::Ok => counts.ok += 1,
            EventKind::Fail => counts.fail += 1,
            EventKind::Info | EventKind::Invoke => counts.info += 1,
        }
    }
    by_function.into_values().collect()
}

pub(crate) fn fault_counts(faults: &[FaultRecord]) -> Vec<FaultCounts> {
    let mut by_kind: BTreeMap<&str, FaultCounts> = BTreeMap::new();
    for fault in faults {
        let counts = by_kind
            .entry(&fault.kind)
            .or_insert_with(|| FaultCounts { kind: fault.kind.clone(), ..FaultCounts::default() });
        match fault.outcome {
            FaultOutcome::Installed => counts.installed += 1,
            FaultOutcome::Skipped => counts.skipped += 1,
            FaultOutcome::Indeterminate => counts.indeterminate += 1,
        }
    }
    by_kind.into_values().collect()
}

/// The times in which faults were, or may have been, in force. Skipped faults are left out.
pub fn fault_windows(faults: &[FaultRecord], end: u64) -> Vec<FaultWindow> {
    let mut windows: Vec<FaultWindow> = faults
        .iter()
        .filter(|fault| fault.outcome != FaultOutcome::Skipped)
        .filter_map(|fault| {
            let start = fault.in_force()?.start;
            Some(FaultWindow {
                index: fault.index,
                kind: fault.kind.clone(),
                description: fault.description.clone(),
                outcome: fault.outcome,
                evidence: fault.evidence_summary().unwrap_or_default().to_owned(),
                start,
                end: fault.healed_time.unwrap_or(end).max(start),
            })
        })
        .collect();
    windows.sort_by_key(|window| (window.start, window.index));
    windows
}
