//! The measures: functions of the data and of how often each part was drawn.

use std::collections::BTreeSet;

use report::figures::{FaultFigures, Operations, Outage};
use report::numbers::LatencyScope;

use super::bootstrap::Weights;
use super::sample::{Block, Group, Sample};
use super::series::{Kind, NOT_SERVED};

/// Fewest operations beyond a quantile; with fewer it is noise.
const BEYOND_MIN: f64 = 5.0;

/// A measure of a group of runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Measure {
    /// Operations that took effect per second.
    Throughput,
    /// Share of the due operations that were not served.
    Unanswered,
    /// A quantile of latency in thousandths, in a scope.
    Latency(LatencyScope, u16),
    /// Share of the due operations that were served, in a scope.
    Availability(LatencyScope),
    /// The same for the reads or the writes of the whole run.
    AvailabilityOf(Operations),
    /// The longest time without a successful write, as the mean over runs.
    LongestGap,
    /// Mean failover after one kind of fault.
    Failover(String),
    /// Mean recovery after one kind of fault, or after all.
    Recovery(Option<String>),
}

/// Unit of a number, with the direction that is better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// Nanoseconds; less is better.
    Nanoseconds,
    /// Operations per second; more is better.
    PerSecond,
    /// Share of the operations that were served, from 0 to 1; more is better.
    Served,
    /// Share of the operations that were lost, from 0 to 1; less is better.
    Lost,
    /// Bytes; less is better.
    Bytes,
    /// A number of things; less is better.
    Count,
}

impl Unit {
    pub(super) fn of(kind: Kind) -> Unit {
        match kind {
            Kind::Unserved => Unit::Served,
            Kind::Pace => Unit::PerSecond,
            Kind::Memory | Kind::Data | Kind::IoBytes => Unit::Bytes,
            Kind::Files | Kind::Threads | Kind::IoCount => Unit::Count,
            _ => Unit::Nanoseconds,
        }
    }

    pub(super) fn more_is_better(self) -> bool {
        match self {
            Unit::PerSecond | Unit::Served => true,
            Unit::Nanoseconds | Unit::Lost | Unit::Bytes | Unit::Count => false,
        }
    }

    /// Whether this is a share. Shares are compared by their difference, everything else by its
    /// ratio.
    pub(super) fn is_share(self) -> bool {
        match self {
            Unit::Served | Unit::Lost => true,
            Unit::Nanoseconds | Unit::PerSecond | Unit::Bytes | Unit::Count => false,
        }
    }

    /// Formats a value for people.
    pub(super) fn text(self, value: f64) -> String {
        match self {
            Unit::Nanoseconds => Kind::Latency.text(value.max(0.0) as u64),
            Unit::Bytes => report::words::size(value),
            Unit::Count => ((value * 100.0).round() / 100.0).to_string(),
            Unit::PerSecond => format!("{value:.1}/s"),
            Unit::Served | Unit::Lost => format!("{:.2} %", value * 100.0),
        }
    }
}

impl Measure {
    pub(super) fn unit(&self) -> Unit {
        match self {
            Measure::Throughput => Unit::PerSecond,
            Measure::Unanswered => Unit::Lost,
            Measure::Availability(_) | Measure::AvailabilityOf(_) => Unit::Served,
            Measure::Latency(..)
            | Measure::LongestGap
            | Measure::Failover(_)
            | Measure::Recovery(_) => Unit::Nanoseconds,
        }
    }

    /// `latency p99, no fault`
    pub(super) fn name(&self) -> String {
        match self {
            Measure::Throughput => "throughput".to_owned(),
            Measure::Unanswered => "operations without an answer".to_owned(),
            Measure::Latency(scope, thousandths) => {
                let percent = f64::from(*thousandths) / 10.0;
                format!("latency p{percent}, {}", scope_words(scope))
            }
            Measure::Availability(scope) => format!("availability, {}", scope_words(scope)),
            Measure::AvailabilityOf(class) => format!("availability, {class}"),
            Measure::Failover(kind) => format!("failover after {kind}"),
            Measure::LongestGap => "longest time without a success".to_owned(),
            Measure::Recovery(None) => "recovery after a fault".to_owned(),
            Measure::Recovery(Some(kind)) => format!("recovery after {kind}"),
        }
    }

    /// The outages of a run whose mean this measure is. None for a measure of blocks.
    fn outages(&self, run: &Sample) -> Option<Vec<Outage>> {
        let of_faults = |kind: Option<&String>, figure: fn(&FaultFigures) -> Option<Outage>| {
            let faults = run.faults.iter().filter(|it| kind.is_none_or(|kind| *kind == it.kind));
            Some(faults.filter_map(figure).collect())
        };
        match self {
            Measure::LongestGap => Some(Vec::from_iter(run.write_outage)),
            Measure::Failover(kind) => of_faults(Some(kind), |fault| fault.failover),
            Measure::Recovery(kind) => of_faults(kind.as_ref(), |fault| fault.recovery),
            _ => None,
        }
    }

    /// Whether one of the outages was cut short, so that their true mean may be any longer time.
    pub(super) fn is_lower_bound(&self, group: &Group) -> bool {
        group
            .runs
            .iter()
            .filter_map(|run| self.outages(run))
            .flatten()
            .any(|it| it.is_lower_bound())
    }

    /// Whether the outages of `longer` exceed those of `shorter` only by time in which no operation
    /// waited, such as the random pause between two writes.
    pub(super) fn differs_by_idle_time(&self, longer: &Group, shorter: &Group) -> bool {
        let mean = |group: &Group, time: fn(&Outage) -> u64| {
            let all =
                Vec::from_iter(group.runs.iter().filter_map(|run| self.outages(run)).flatten());
            all.iter().map(time).sum::<u64>().checked_div(all.len() as u64)
        };
        let proven = mean(longer, |outage| outage.at_least);
        proven.is_some() && proven <= mean(shorter, |outage| outage.time)
    }

    /// Whether this is a share of the operations of all phases.
    pub(super) fn is_share_of_whole_run(&self) -> bool {
        matches!(
            self,
            Measure::Unanswered
                | Measure::Availability(LatencyScope::All)
                | Measure::AvailabilityOf(_)
        )
    }

    /// Number of units of each run that can be drawn.
    pub(super) fn units(&self, group: &Group) -> Vec<usize> {
        let of_run = |run: &Sample| self.outages(run).map_or(run.blocks.len(), |all| all.len());
        group.runs.iter().map(of_run).collect()
    }

    /// All measures for which one of the groups has data.
    pub(super) fn with_data(groups: [&Group; 2]) -> BTreeSet<Measure> {
        let mut measures =
            BTreeSet::from([Measure::Throughput, Measure::Unanswered, Measure::LongestGap]);
        for run in groups.iter().flat_map(|group| &group.runs) {
            for block in &run.blocks {
                for scope in block.latencies.keys() {
                    measures.extend(
                        [500, 900, 990, 999]
                            .map(|thousandths| Measure::Latency(scope.clone(), thousandths)),
                    );
                }
                measures.extend(block.served.keys().cloned().map(Measure::Availability));
                measures.extend(block.served_by_class.keys().cloned().map(Measure::AvailabilityOf));
            }
            let with_writes = run.faults.iter().filter(|fault| fault.failover.is_some());
            measures.extend(with_writes.map(|fault| Measure::Failover(fault.kind.clone())));
            if !run.recoveries.is_empty() {
                measures.insert(Measure::Recovery(None));
            }
            let kinds = run.recoveries.iter().map(|(kind, _)| Some(kind.clone()));
            measures.extend(kinds.map(Measure::Recovery));
        }
        // If there is only one kind of fault, the row for any fault would repeat its numbers.
        let kinds: BTreeSet<&String> = measures
            .iter()
            .filter_map(|measure| match measure {
                Measure::Latency(LatencyScope::Fault(kind), _) => Some(kind),
                _ => None,
            })
            .collect();
        let single = kinds.len() == 1;
        measures.retain(|measure| match measure {
            Measure::Latency(LatencyScope::UnderFault, _)
            | Measure::Availability(LatencyScope::Fault(_))
            | Measure::Recovery(None) => !single,
            _ => true,
        });
        measures
    }
}

pub(super) fn scope_words(scope: &LatencyScope) -> String {
    match scope {
        LatencyScope::All => "whole run".to_owned(),
        LatencyScope::Quiet => "no fault".to_owned(),
        LatencyScope::UnderFault => "any fault".to_owned(),
        LatencyScope::Fault(kind) => format!("under {kind}"),
    }
}

/// A latency with the positions of its run and its block. Sorts by the latency first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BlockLatency {
    latency: u64,
    run: u32,
    block: u32,
}

/// The data of a measure, prepared for many repetitions.
pub(super) enum Prepared {
    /// Numerator and denominator for each unit of each run.
    Ratio(Vec<Vec<(f64, f64)>>),
    /// Latencies in ascending order, each with its run and block.
    Quantile {
        /// The quantile, from 0 to 1.
        share: f64,
        sorted: Vec<BlockLatency>,
        /// The number of served operations and of due operations in each block of each run.
        counts: Vec<Vec<(u64, u64)>>,
    },
}

impl Prepared {
    pub(super) fn new(measure: &Measure, group: &Group) -> Prepared {
        let of_blocks = |pair: &dyn Fn(&Block) -> (f64, f64)| {
            let of_run = |run: &Sample| run.blocks.iter().map(pair).collect();
            Prepared::Ratio(group.runs.iter().map(of_run).collect())
        };
        match measure {
            Measure::Throughput => of_blocks(&|block| (block.ok as f64, block.length as f64 / 1e9)),
            Measure::Unanswered => of_blocks(&|block| {
                let (served, due) =
                    block.served.get(&LatencyScope::All).copied().unwrap_or_default();
                (due.saturating_sub(served) as f64, due as f64)
            }),
            Measure::AvailabilityOf(class) => of_blocks(&|block| {
                let (served, due) = block.served_by_class.get(class).copied().unwrap_or_default();
                (served as f64, due as f64)
            }),
            Measure::Availability(scope) => of_blocks(&|block| {
                let (served, all) = block.served.get(scope).copied().unwrap_or_default();
                (served as f64, all as f64)
            }),
            Measure::LongestGap | Measure::Failover(_) | Measure::Recovery(_) => {
                let of_run = |run: &Sample| {
                    let outages = measure.outages(run).into_iter().flatten();
                    outages.map(|outage| (outage.time as f64, 1.0)).collect()
                };
                Prepared::Ratio(group.runs.iter().map(of_run).collect())
            }
            Measure::Latency(scope, thousandths) => {
                let share = f64::from(*thousandths) / 1000.0;
                let count = |block: &Block| block.served.get(scope).copied().unwrap_or_default();
                let of_run = |run: &Sample| run.blocks.iter().map(count).collect();
                let counts = group.runs.iter().map(of_run).collect();
                Prepared::Quantile { share, sorted: sorted(group, scope), counts }
            }
        }
    }

    /// Number of steps of one computation.
    pub(super) fn cost(&self) -> usize {
        match self {
            Prepared::Ratio(units) => units.iter().map(Vec::len).sum(),
            Prepared::Quantile { sorted, .. } => sorted.len(),
        }
    }

    /// Computes the measure for these weights. None if no matching data was drawn, or too little.
    pub(super) fn value(&self, weights: &Weights) -> Option<f64> {
        match self {
            Prepared::Ratio(units) => {
                let mut above = 0.0;
                let mut below = 0.0;
                for (units, weights) in units.iter().zip(weights) {
                    for (&(numerator, denominator), &times) in units.iter().zip(weights) {
                        above += numerator * f64::from(times);
                        below += denominator * f64::from(times);
                    }
                }
                (below > 0.0).then(|| above / below)
            }
            Prepared::Quantile { share, sorted, counts } => {
                let times = |sample: &BlockLatency| {
                    u64::from(weights[sample.run as usize][sample.block as usize])
                };
                let mut served = 0;
                let mut total = 0;
                for (&(served_here, due), &times) in
                    counts.iter().flatten().zip(weights.iter().flatten())
                {
                    served += served_here * u64::from(times);
                    total += due * u64::from(times);
                }
                if (total as f64) * (1.0 - share) < BEYOND_MIN {
                    return None;
                }
                let wanted = (total as f64 * share).ceil() as u64;
                if wanted > served {
                    return Some(NOT_SERVED as f64);
                }
                let mut passed = 0;
                // From the top, which is near for the quantiles of the tail.
                sorted.iter().rev().find_map(|sample| {
                    passed += times(sample);
                    (passed > served - wanted).then_some(sample.latency as f64)
                })
            }
        }
    }
}

fn sorted(group: &Group, scope: &LatencyScope) -> Vec<BlockLatency> {
    let mut sorted = Vec::new();
    for (run, sample) in (0..).zip(&group.runs) {
        for (position, block) in (0..).zip(&sample.blocks) {
            let latencies = block.latencies.get(scope).into_iter().flatten();
            sorted.extend(latencies.map(|&latency| BlockLatency { latency, run, block: position }));
        }
    }
    sorted.sort_unstable();
    sorted
}
