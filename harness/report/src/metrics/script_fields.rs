//! The fields `latency`, `availability` and `series` of `results.json`: the metrics as plain numbers, for
//! scripts. Breakwater never reads them. As in `latency.hlog`, an operation that was not served counts as
//! one hour.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{Measurement, Operations, Outcome, Phase, ScheduledOperation, Scope};
use crate::latency::{HIGHEST_NS, LatencyHistogram, LatencyPercentiles};

const SECOND: u64 = 1_000_000_000;
const BUCKETS_MAX: u64 = 600;
/// Runs shorter than this get buckets of a fifth of a second.
const SHORT_RUN: u64 = 15 * SECOND;

#[derive(Serialize)]
pub(crate) struct ScriptFields<'a> {
    latency: Vec<LatencyRow<'a>>,
    availability: Availability,
    series: Series<'a>,
}

#[derive(Serialize)]
struct LatencyRow<'a> {
    scope: &'a Phase,
    /// None for all functions together.
    f: Option<&'a str>,
    percentiles: LatencyPercentiles,
    /// Number of operations that were not served and had no effect.
    failed: u64,
    /// Number of operations that were not served and may have taken effect.
    censored: u64,
    histogram: String,
}

#[derive(Serialize)]
struct Availability {
    /// The mean time between two scheduled operations.
    window: u64,
    overall: Share,
    quiet: Share,
    under_fault: Share,
    /// The write outage. None in a run without writes.
    longest_gap: Option<u64>,
    longest_gap_start: Option<u64>,
}

#[derive(Default, Serialize)]
struct Share {
    /// Number of served operations.
    available: u64,
    /// Number of scheduled operations.
    windows: u64,
}

/// Bucket `i` begins at `start + i * bucket`.
#[derive(Serialize)]
struct Series<'a> {
    start: u64,
    bucket: u64,
    throughput: Vec<Completions<'a>>,
    /// The median latency of the operations that were scheduled in each bucket.
    p50: Vec<Option<u64>>,
    p99: Vec<Option<u64>>,
}

/// The completions of one function in each bucket.
#[derive(Serialize)]
struct Completions<'a> {
    f: &'a str,
    ok: Vec<u64>,
    fail: Vec<u64>,
    info: Vec<u64>,
}

impl<'a> ScriptFields<'a> {
    pub(crate) fn new(measurement: &'a Measurement<'_>) -> ScriptFields<'a> {
        let metrics = &measurement.metrics;
        let scopes =
            BTreeSet::from_iter(metrics.rows.iter().map(|row| match &row.scope.operations {
                Operations::Function { f, .. } => (&row.scope.phase, Some(f.as_str())),
                _ => (&row.scope.phase, None),
            }));
        let share = |phase| {
            let row = metrics.row(&Scope::new(phase, Operations::All));
            row.map_or_else(Share::default, |row| Share { available: row.served, windows: row.due })
        };
        let start = measurement.recording.facts.workload_start.max(measurement.warm_up);
        let length = metrics.load_end.saturating_sub(start).max(1);
        ScriptFields {
            latency: scopes.into_iter().map(|(it, f)| latency_row(measurement, it, f)).collect(),
            availability: Availability {
                window: length / share(Phase::All).windows.max(1),
                overall: share(Phase::All),
                quiet: share(Phase::Quiet),
                under_fault: share(Phase::UnderFault),
                longest_gap: metrics.write_outage.map(|outage| outage.time),
                longest_gap_start: metrics.write_outage.map(|outage| outage.start),
            },
            series: series(&measurement.operations, start, length),
        }
    }
}

/// The latencies of these operations.
fn histogram<'a>(
    operations: impl IntoIterator<Item = &'a ScheduledOperation<'a>>,
) -> LatencyHistogram {
    let mut histogram = LatencyHistogram::new();
    for operation in operations {
        histogram.record_many(operation.latency().unwrap_or(HIGHEST_NS), operation.count);
    }
    histogram
}

fn latency_row<'a>(
    measurement: &Measurement<'_>,
    phase: &'a Phase,
    f: Option<&'a str>,
) -> LatencyRow<'a> {
    let scope = Scope::new(phase.clone(), Operations::All);
    let all = Vec::from_iter(measurement.in_scope(&scope).filter(|it| f.is_none_or(|f| f == it.f)));
    let count =
        |outcome| all.iter().filter(|it| it.outcome == outcome).map(|it| it.count).sum::<u64>();
    let histogram = histogram(all.iter().copied());
    LatencyRow {
        scope: phase,
        f,
        percentiles: histogram.percentiles(),
        failed: count(Outcome::Failed) + count(Outcome::Dropped),
        censored: count(Outcome::Unknown),
        histogram: histogram.encode(),
    }
}

fn series<'a>(operations: &[ScheduledOperation<'a>], start: u64, length: u64) -> Series<'a> {
    let bucket = if length < SHORT_RUN {
        SECOND / 5
    } else {
        length.div_ceil(BUCKETS_MAX * SECOND) * SECOND
    };
    let buckets = length.div_ceil(bucket) as usize;
    let position = |time: u64| ((time.saturating_sub(start) / bucket) as usize).min(buckets - 1);
    let (mut p50, mut p99) = (vec![None; buckets], vec![None; buckets]);
    for part in operations.chunk_by(|a, b| position(a.due) == position(b.due)) {
        let (at, histogram) = (position(part[0].due), histogram(part));
        (p50[at], p99[at]) = (histogram.quantile(0.5), histogram.quantile(0.99));
    }
    let mut throughput = BTreeMap::new();
    for &ScheduledOperation { f, outcome, end, .. } in operations {
        let completions = throughput.entry(f).or_insert_with(|| {
            let [ok, fail, info] = std::array::from_fn(|_| vec![0; buckets]);
            Completions { f, ok, fail, info }
        });
        match outcome {
            Outcome::Ok => completions.ok[position(end)] += 1,
            Outcome::Refused | Outcome::Failed => completions.fail[position(end)] += 1,
            Outcome::Unknown => completions.info[position(end)] += 1,
            Outcome::Dropped => {}
        }
    }
    Series { start, bucket, throughput: throughput.into_values().collect(), p50, p99 }
}
