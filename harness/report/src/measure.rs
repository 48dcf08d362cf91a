//! Counts and time series of a run, and the older fields `latency` and `availability` of
//! `results.json`, which programs still read. People are shown those of `figures`. Pure.

use std::collections::BTreeMap;

use record::{FaultOutcome, FaultRecord, refusal};
use workloads::history::EventKind;

use crate::figures;
use crate::latency::LatencyHistogram;
use crate::numbers::{
    Availability, AvailableShare, FaultCounts, FaultRecovery, FaultWindow, FunctionCounts,
    LatencyRow, LatencyScope, Series, ThroughputSeries,
};
use crate::operations::TimedOperation;

const SECOND: u64 = 1_000_000_000;
/// Most points of a series that can be told apart on a page.
const BUCKETS_MAX: u64 = 600;
/// Runs shorter than this get buckets of a fifth of a second.
const SHORT_RUN: u64 = 15 * SECOND;
/// Operation rate from which availability is measured in windows of a tenth of a second.
const FINE_RATE_PER_SECOND: u64 = 50;

pub fn function_counts(operations: &[TimedOperation<'_>]) -> Vec<FunctionCounts> {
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

pub fn fault_counts(faults: &[FaultRecord]) -> Vec<FaultCounts> {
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
            let start = fault.installed_time?;
            Some(FaultWindow {
                index: fault.index,
                kind: fault.kind.clone(),
                description: fault.description.clone(),
                outcome: fault.outcome,
                evidence: fault.evidence["summary"].as_str().unwrap_or_default().to_owned(),
                start,
                end: fault.healed_time.unwrap_or(end).max(start),
            })
        })
        .collect();
    windows.sort_by_key(|window| (window.start, window.index));
    windows
}

#[derive(Default)]
struct LatencyCounts {
    histogram: LatencyHistogram,
    failed: u64,
    censored: u64,
}

impl LatencyCounts {
    fn add(&mut self, operation: &TimedOperation<'_>) {
        match operation.latency() {
            Some(latency) => self.histogram.record(latency),
            None if operation.outcome() == EventKind::Fail => self.failed += 1,
            None => self.censored += 1,
        }
    }
}

/// One row for each scope and function with operations; all functions together come first.
pub fn latency_rows(operations: &[TimedOperation<'_>], windows: &[FaultWindow]) -> Vec<LatencyRow> {
    let kinds: BTreeMap<&str, Vec<&FaultWindow>> =
        windows.iter().fold(BTreeMap::new(), |mut kinds, window| {
            kinds.entry(window.kind.as_str()).or_insert_with(Vec::new).push(window);
            kinds
        });
    // Scopes by position: all, quiet, under any fault, then one for each kind.
    let mut gathered: BTreeMap<(usize, Option<&str>), LatencyCounts> = BTreeMap::new();
    let mut scopes = Vec::new();
    for operation in operations {
        scopes.clear();
        scopes.push(0);
        for (position, windows) in kinds.values().enumerate() {
            if windows.iter().any(|window| operation.overlaps(window)) {
                scopes.push(3 + position);
            }
        }
        scopes.push(if scopes.len() == 1 { 1 } else { 2 });
        for &scope in &scopes {
            for f in [None, Some(operation.invocation.f.as_str())] {
                gathered.entry((scope, f)).or_default().add(operation);
            }
        }
    }
    let kinds: Vec<&str> = kinds.into_keys().collect();
    gathered
        .into_iter()
        .map(|((scope, f), gathered)| LatencyRow {
            scope: match scope {
                0 => LatencyScope::All,
                1 => LatencyScope::Quiet,
                2 => LatencyScope::UnderFault,
                kind => LatencyScope::Fault(kinds[kind - 3].to_owned()),
            },
            f: f.map(str::to_owned),
            percentiles: gathered.histogram.percentiles(),
            failed: gathered.failed,
            censored: gathered.censored,
            histogram: gathered.histogram.encode(),
        })
        .collect()
}

/// A short period of time, and whether the system served in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServedWindow {
    /// Whether an operation succeeded in it.
    pub served: bool,
    /// Whether a fault was in force in it.
    pub under_fault: bool,
}

/// The windows of [`Availability`], by their start time.
pub fn served_windows(
    operations: &[TimedOperation<'_>],
    windows: &[FaultWindow],
    start: u64,
) -> Vec<(u64, ServedWindow)> {
    let length = main_phase_end(operations, start).saturating_sub(start);
    let window = window_length(operations, length);
    let successes = successes(operations);
    let mut next = 0;
    (0..length / window)
        .map(|position| {
            let from = start + position * window;
            let to = from + window;
            next += successes[next..].partition_point(|&time| time < from);
            let served = successes.get(next).is_some_and(|&time| time < to);
            let under_fault = windows.iter().any(|fault| fault.start < to && fault.end > from);
            (from, ServedWindow { served, under_fault })
        })
        .collect()
}

fn main_phase_end(operations: &[TimedOperation<'_>], start: u64) -> u64 {
    operations.iter().map(|operation| operation.invocation.time).max().unwrap_or(start)
}

fn window_length(operations: &[TimedOperation<'_>], length: u64) -> u64 {
    let fine = operations.len() as u64 * SECOND >= FINE_RATE_PER_SECOND * length.max(1);
    if fine { SECOND / 10 } else { SECOND }
}

/// The times at which operations were served, in ascending order.
fn successes(operations: &[TimedOperation<'_>]) -> Vec<u64> {
    let mut successes: Vec<u64> = operations
        .iter()
        .filter_map(|operation| operation.completion)
        .filter(|end| {
            end.kind == EventKind::Ok || end.error.as_deref().is_some_and(refusal::is_correct)
        })
        .map(|end| end.time)
        .collect();
    successes.sort_unstable();
    successes
}

pub fn availability(
    operations: &[TimedOperation<'_>],
    windows: &[FaultWindow],
    start: u64,
) -> Availability {
    let end = main_phase_end(operations, start);
    let window = window_length(operations, end.saturating_sub(start));
    let mut result = Availability { window, ..Availability::default() };
    for (_, window) in served_windows(operations, windows, start) {
        let part = if window.under_fault { &mut result.under_fault } else { &mut result.quiet };
        for share in [part, &mut result.overall] {
            share.windows += 1;
            share.available += u64::from(window.served);
        }
    }

    let mut last = start;
    for time in successes(operations).into_iter().chain([end]) {
        if time.saturating_sub(last) > result.longest_gap {
            result.longest_gap = time - last;
            result.longest_gap_start = last;
        }
        last = last.max(time);
    }
    result
}

/// The recovery time after each fault, as far as the operations alone show it.
pub fn fault_recoveries(
    operations: &[TimedOperation<'_>],
    windows: &[FaultWindow],
) -> Vec<FaultRecovery> {
    figures::of_windows(operations, windows).iter().map(FaultRecovery::of).collect()
}

pub fn series(operations: &[TimedOperation<'_>], start: u64, end: u64) -> Series {
    let last = operations.iter().filter_map(TimedOperation::end).max().unwrap_or(start);
    let length = end.max(last).saturating_sub(start).max(1);
    let bucket = match length {
        short if short < SHORT_RUN => SECOND / 5,
        long => long.div_ceil(BUCKETS_MAX * SECOND) * SECOND,
    };
    let buckets = length.div_ceil(bucket) as usize;
    let position = |time: u64| ((time.saturating_sub(start) / bucket) as usize).min(buckets - 1);

    let mut throughput: BTreeMap<&str, ThroughputSeries> = BTreeMap::new();
    let mut latencies: Vec<Vec<u64>> = vec![Vec::new(); buckets];
    for operation in operations {
        if let Some(latency) = operation.latency() {
            latencies[position(operation.start())].push(latency);
        }
        let Some(completion) = operation.completion else { continue };
        let f = operation.invocation.f.as_str();
        let of_f = throughput.entry(f).or_insert_with(|| ThroughputSeries {
            f: f.to_owned(),
            ok: vec![0; buckets],
            fail: vec![0; buckets],
            info: vec![0; buckets],
        });
        let counts = match completion.kind {
            EventKind::Ok => &mut of_f.ok,
            EventKind::Fail => &mut of_f.fail,
            EventKind::Info | EventKind::Invoke => &mut of_f.info,
        };
        counts[position(completion.time)] += 1;
    }
    for latencies in &mut latencies {
        latencies.sort_unstable();
    }
    let quantile = |percent: usize| {
        latencies
            .iter()
            .map(|sorted| sorted.get((sorted.len() * percent).div_ceil(100).max(1) - 1).copied())
            .collect()
    };
    Series {
        start,
        bucket,
        throughput: throughput.into_values().collect(),
        p50: quantile(50),
        p99: quantile(99),
    }
}

impl AvailableShare {
    /// Number of windows without a success.
    pub fn unavailable(&self) -> u64 {
        self.windows - self.available
    }
}
