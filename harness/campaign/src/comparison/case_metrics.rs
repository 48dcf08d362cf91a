//! The metrics that a suite run stores for each case. They remain after the files of the runs are deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::latency::LatencyHistogram;
use report::metrics::{Cost, Percentile, Period, Phase, Scope};
use report::metrics::{FaultMetrics, Measurement, Operations, Outage, ScheduledOperation};
use report::recorded_run::RecordedRun;
use runner::run::Run;
use serde::{Deserialize, Serialize};
use systems::seed::stream_seed;

use super::inputs::{self, Inputs};
use super::series::{Kind, MILLION, NOT_SERVED, Series};

/// The fault-free operations of a run are split into this many slices. Each slice gives one sample.
const SLICES: usize = 12;
/// A percentile of a whole run is recorded only if at least this many operations lie above it.
const TAIL_MIN: u64 = 3;

/// The metrics of all runs of one case in one suite run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct CaseMetrics {
    pub(crate) inputs: Inputs,
    pub seeds: BTreeSet<u64>,
    /// A hash of the planned faults of each run.
    pub(crate) plans: BTreeSet<u64>,
    /// The latency histograms by phase. Only records of earlier releases have phases other than the whole run.
    pub histograms: BTreeMap<String, Distribution>,
    /// The samples of each metric, by its name, such as `failover after kill of the leader`.
    pub series: BTreeMap<String, Series>,
}

/// The latencies of the operations of one phase.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Distribution {
    pub(crate) due: u64,
    /// The served operations, as an encoded [`LatencyHistogram`].
    histogram: String,
}

impl Distribution {
    pub fn served_latencies(&self) -> Option<LatencyHistogram> {
        LatencyHistogram::decode(&self.histogram).ok()
    }

    fn add(&mut self, other: &Distribution) {
        let Some(mut sum) = other.served_latencies() else { return };
        self.served_latencies().iter().for_each(|earlier| sum.merge(earlier));
        self.due += other.due;
        self.histogram = sum.encode_compressed();
    }
}

impl CaseMetrics {
    pub fn of(run: &Run) -> anyhow::Result<CaseMetrics> {
        let (folder, run) = (run.folder(), run.recorded()?);
        Ok(CaseMetrics::of_run(folder, run, &Measurement::of_run(folder, run)))
    }

    pub(super) fn of_run(
        folder: &Path,
        run: &RecordedRun,
        measurement: &Measurement<'_>,
    ) -> CaseMetrics {
        let mut own = CaseMetrics::default();
        let plan = inputs::planned_faults(folder).unwrap_or_default();
        own.seeds.insert(run.info.seed);
        own.inputs.add(&inputs::of_run(&run.info, &plan));
        own.plans.insert(stream_seed(0, &plan.join("\n")));
        if let Some(row) = measurement.metrics.row(&Scope::default()) {
            let histogram = row.histogram.clone().unwrap_or_default();
            own.histograms.insert(Phase::All.to_string(), Distribution { due: row.due, histogram });
        }
        own.add_quiet_time(measurement);
        own.add_tails(measurement);
        own.add_costs(measurement);
        for fault in &measurement.metrics.faults {
            own.add_fault(fault, &measurement.operations);
        }
        own
    }

    /// Adds the metrics of one run.
    pub fn add(&mut self, run: &CaseMetrics) {
        // A simulated run with the same seed repeats its samples, which are then no further evidence.
        if self.inputs.is_simulated() && !self.seeds.is_disjoint(&run.seeds) {
            return;
        }
        self.seeds.extend(&run.seeds);
        self.plans.extend(&run.plans);
        self.inputs.add(&run.inputs.of_only_run());
        for (phase, distribution) in &run.histograms {
            self.histograms.entry(phase.clone()).or_default().add(distribution);
        }
        for (name, series) in &run.series {
            self.series(name.clone(), series.kind).extend(series);
        }
    }

    /// See `Conditions::runs_with_other_seeds`.
    pub(crate) fn runs_with_other_seeds(&self, baseline: &BTreeSet<u64>) -> Option<usize> {
        (self.seeds != *baseline).then_some(self.seeds.len().min(baseline.len()))
    }

    fn add_quiet_time(&mut self, measurement: &Measurement<'_>) {
        let quiet = |operations| {
            let scope = Scope::new(Phase::Quiet, operations);
            Vec::from_iter(measurement.in_scope(&scope))
        };
        // The median of a mix of fast reads and slow writes would jump between the two.
        for (class, operations) in [("read", Operations::Reads), ("write", Operations::Writes)] {
            for slice in slices(&quiet(operations), Percentile::P50) {
                self.add_latency(
                    format!("quiet {class} latency p50"),
                    Kind::Latency,
                    Percentile::P50,
                    slice,
                );
                self.add_availability(format!("quiet {class} availability"), slice);
            }
        }
        let all = quiet(Operations::All);
        for slice in slices(&all, Percentile::P50) {
            self.add_availability("quiet availability".to_owned(), slice);
        }
        for percentile in [Percentile::P90, Percentile::P99] {
            for slice in slices(&all, percentile) {
                self.add_latency(
                    format!("quiet latency {percentile}"),
                    Kind::TailLatency,
                    percentile,
                    slice,
                );
            }
        }
    }

    /// Adds the high latency percentiles of the whole run. The median over slices would hide a stall in a few slices.
    fn add_tails(&mut self, measurement: &Measurement<'_>) {
        let scope = Scope::new(Phase::Quiet, Operations::All);
        let quiet = Vec::from_iter(measurement.in_scope(&scope));
        let due: u64 = quiet.iter().map(|it| it.count).sum();
        let mut served = Vec::from_iter(quiet.iter().filter_map(|it| it.latency()));
        served.sort_unstable();
        let at_rank = |rank: u64| served.get(rank as usize - 1).copied().unwrap_or(NOT_SERVED);
        for percentile in Percentile::ALL.into_iter().filter(|it| *it > Percentile::P50) {
            let Some(rank) = percentile.rank(due).filter(|rank| due - rank >= TAIL_MIN) else {
                continue;
            };
            let series =
                self.series(format!("quiet latency {percentile} of a whole run"), Kind::RunTail);
            series.samples.push(at_rank(rank));
            // Slow operations come in bursts, so another run may have three times as many.
            series.by_chance = Some(at_rank(due - (due - rank) / 3));
        }
    }

    fn add_costs(&mut self, measurement: &Measurement<'_>) {
        for cost in Cost::ALL {
            // Under faults, a cost per operation would mostly measure the availability.
            let (name, period) = match cost.is_peak() || measurement.metrics.faults.is_empty() {
                true => (cost.to_string(), Period::Load),
                false => (format!("quiet {cost}"), Period::Quiet),
            };
            if let Ok(value) = measurement.cost(cost, period) {
                let kind = Kind::of(cost);
                self.series(name, kind).samples.push(kind.sample(value));
            }
        }
    }

    fn add_fault(&mut self, fault: &FaultMetrics, operations: &[ScheduledOperation<'_>]) {
        let is_of_leader = fault.leader.is_some_and(|leader| fault.targets == [leader]);
        let name = format!("{}{}", fault.kind, if is_of_leader { " of the leader" } else { "" });
        self.add_outage(format!("failover after {name}"), Kind::Failover, fault.failover);
        self.add_outage(format!("recovery after {name}"), Kind::Recovery, fault.recovery);
        let later = &operations[operations.partition_point(|it| it.due < fault.start)..];
        let during = Vec::from_iter(later.iter().take_while(|it| it.due < fault.end));
        self.add_availability(format!("availability during {name}"), &during);
        self.add_latency(
            format!("latency p50 during {name}"),
            Kind::FaultLatency,
            Percentile::P50,
            &during,
        );
    }

    fn series(&mut self, name: String, kind: Kind) -> &mut Series {
        self.series.entry(name).or_insert_with(|| Series::new(kind, Vec::new()))
    }

    fn add_outage(&mut self, name: String, kind: Kind, outage: Option<Outage>) {
        match outage {
            Some(cut) if cut.is_lower_bound() => {
                self.series(name, kind).lower_bounds.push(cut.time)
            }
            Some(outage) => self.series(name, kind).samples.push(outage.time),
            None => {}
        }
    }

    fn add_latency(
        &mut self,
        name: String,
        kind: Kind,
        percentile: Percentile,
        slice: &[&ScheduledOperation<'_>],
    ) {
        let mut served = Vec::from_iter(slice.iter().filter_map(|it| it.latency()));
        served.sort_unstable();
        if let Some(latency) = percentile.of(&served, slice.iter().map(|it| it.count).sum()) {
            self.series(name, kind).samples.push(latency.time().map_or(NOT_SERVED, rounded));
        }
    }

    fn add_availability(&mut self, name: String, slice: &[&ScheduledOperation<'_>]) {
        let due: u64 = slice.iter().map(|it| it.count).sum();
        let served = slice.iter().filter(|it| it.outcome.is_served()).count() as u64;
        if let Some(share) = (served * MILLION).checked_div(due) {
            self.series(name, Kind::Unserved).samples.push(MILLION - share);
        }
    }
}

/// Up to [`SLICES`] consecutive parts of equal size, each with enough operations for the percentile.
fn slices<T>(operations: &[T], percentile: Percentile) -> impl Iterator<Item = &[T]> {
    let all = operations.len();
    let count = (1..=SLICES).rfind(|count| percentile.rank((all / count) as u64).is_some());
    let count = count.unwrap_or_default();
    (0..count).map(move |slice| &operations[slice * all / count..(slice + 1) * all / count])
}

/// Keeps three digits. The other digits are noise, and would take a sixth of a compressed record.
fn rounded(time: u64) -> u64 {
    let unit = 10_u64.pow(time.max(1).ilog10().saturating_sub(2));
    (time + unit / 2) / unit * unit
}

#[cfg(test)]
mod tests {
    use report::fixtures::{self, MS, Op};
    use report::results::RunInfo;
    use workloads::history::EventKind;

    use super::*;

    /// A run with 1,200 reads of 2 ms, of which every twentieth is rejected.
    fn simulated_run(seed: u64) -> RecordedRun {
        let read = |number: u64| {
            let outcome = if number.is_multiple_of(20) { EventKind::Fail } else { EventKind::Ok };
            Op { process: 0, f: "read", start: 4 * number, latency: 2, outcome }
        };
        RecordedRun {
            info: RunInfo { world: "sealed".to_owned(), seed, ..fixtures::run(&[]) },
            events: fixtures::history(&Vec::from_iter((0..1_200).map(read))),
            truncated: None,
            facts: fixtures::facts(),
            faults: Vec::new(),
        }
    }

    #[test]
    fn each_distinct_run_adds_its_slices_and_its_histogram() {
        let folder = tempfile::tempdir().unwrap();
        let mut case = CaseMetrics::default();
        for run in [1, 2, 1].map(simulated_run) {
            case.add(&CaseMetrics::of_run(
                folder.path(),
                &run,
                &Measurement::of_run(folder.path(), &run),
            ));
        }
        assert_eq!(case.series["quiet read latency p50"].samples, [2 * MS; 24]);
        assert_eq!(case.series["quiet latency p99"].median_text(), "not served");
        assert_eq!(case.series["quiet read availability"].median_text(), "95.0 %");
        let all = &case.histograms[&Phase::All.to_string()];
        assert_eq!((all.due, all.served_latencies().unwrap().count()), (2_400, 2_280));
    }
}
