//! The measures: functions of the data and of how often each part was drawn.

use std::collections::BTreeSet;

use report::numbers::LatencyScope;
use report::words;

use super::bootstrap::Weights;
use super::sample::{Block, Group, Sample};

/// Fewest operations beyond a quantile; with fewer it is noise.
const BEYOND_MIN: f64 = 5.0;

/// A measure of a group of runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Measure {
    /// Operations that took effect per second.
    Throughput,
    /// Share of operations without a known outcome.
    Unanswered,
    /// A quantile of latency in thousandths, in a scope.
    Latency(LatencyScope, u16),
    /// Share of windows with a success, in a scope.
    Availability(LatencyScope),
    /// The longest time without a success, as the mean over runs.
    LongestGap,
    /// Mean time from the heal of a fault until all nodes served again; for one kind of fault, or
    /// for all.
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
    /// Share of the time in which the system served, from 0 to 1; more is better.
    Served,
    /// Share of the operations that were lost, from 0 to 1; less is better.
    Lost,
}

impl Unit {
    pub(super) fn more_is_better(self) -> bool {
        match self {
            Unit::PerSecond | Unit::Served => true,
            Unit::Nanoseconds | Unit::Lost => false,
        }
    }

    /// Whether this is a share. Shares are compared by their difference, everything else by its
    /// ratio.
    pub(super) fn is_share(self) -> bool {
        match self {
            Unit::Served | Unit::Lost => true,
            Unit::Nanoseconds | Unit::PerSecond => false,
        }
    }

    /// Formats a value for people.
    pub(super) fn text(self, value: f64) -> String {
        match self {
            Unit::Nanoseconds => words::duration(value.max(0.0) as u64),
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
            Measure::Availability(_) => Unit::Served,
            Measure::Latency(..) | Measure::LongestGap | Measure::Recovery(_) => Unit::Nanoseconds,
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
            Measure::LongestGap => "longest time without a success".to_owned(),
            Measure::Recovery(None) => "recovery after a fault".to_owned(),
            Measure::Recovery(Some(kind)) => format!("recovery after {kind}"),
        }
    }

    /// Number of units of each run that can be drawn.
    pub(super) fn units(&self, group: &Group) -> Vec<usize> {
        let of_run = |run: &Sample| match self {
            Measure::Throughput
            | Measure::Unanswered
            | Measure::Latency(..)
            | Measure::Availability(_) => run.blocks.len(),
            Measure::LongestGap => 1,
            Measure::Recovery(_) => run.recoveries.len(),
        };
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
            }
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
            Measure::Latency(LatencyScope::UnderFault, _) | Measure::Recovery(None) => !single,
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
        /// The number of latencies in each block of each run.
        counts: Vec<Vec<u64>>,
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
            Measure::Unanswered => of_blocks(&|block| (block.info as f64, block.invoked as f64)),
            Measure::Availability(scope) => of_blocks(&|block| {
                let (served, all) = block.served.get(scope).copied().unwrap_or_default();
                (served as f64, all as f64)
            }),
            Measure::LongestGap => Prepared::Ratio(
                group.runs.iter().map(|run| vec![(run.longest_gap as f64, 1.0)]).collect(),
            ),
            Measure::Recovery(wanted) => {
                let of_run = |run: &Sample| {
                    let of_fault = |(kind, time): &(String, u64)| {
                        if wanted.as_ref().is_none_or(|wanted| wanted == kind) {
                            (*time as f64, 1.0)
                        } else {
                            (0.0, 0.0)
                        }
                    };
                    run.recoveries.iter().map(of_fault).collect()
                };
                Prepared::Ratio(group.runs.iter().map(of_run).collect())
            }
            Measure::Latency(scope, thousandths) => {
                let share = f64::from(*thousandths) / 1000.0;
                let count = |block: &Block| block.latencies.get(scope).map_or(0, Vec::len) as u64;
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
                let of_run = |(counts, weights): (&Vec<u64>, &Vec<u32>)| -> u64 {
                    counts.iter().zip(weights).map(|(count, &times)| count * u64::from(times)).sum()
                };
                let total: u64 = counts.iter().zip(weights).map(of_run).sum();
                if (total as f64) * (1.0 - share) < BEYOND_MIN {
                    return None;
                }
                let wanted = (total as f64 * share).ceil() as u64;
                let mut passed = 0;
                // From the top, which is near for the quantiles of the tail.
                sorted.iter().rev().find_map(|sample| {
                    passed += times(sample);
                    (passed > total - wanted).then_some(sample.latency as f64)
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
