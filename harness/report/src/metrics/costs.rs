//! Throughput, and the resources that the nodes use for it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use resources::{Sample, Used};

use super::{Measurement, ScheduledOperation};
use crate::words;

/// The file of a run with its costs. `results.json` lacks them, because no seed repeats a CPU time.
pub(crate) const FILE: &str = "costs.json";
/// Minimum number of operations for a cost per operation. With fewer, those at the edges of the period distort it.
const OPERATIONS_MIN: usize = 20;

/// A metric with one value for a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cost {
    /// Served operations per second.
    Throughput,
    /// CPU nanoseconds of all nodes for each served operation.
    Cpu,
    /// The peak memory of any node, in bytes.
    Memory,
    /// The peak number of open files of any node.
    Files,
    /// The peak number of threads of any node.
    Threads,
    /// The peak size of any node's data directory, in bytes.
    Data,
    /// The syncs of all nodes for each served write.
    Syncs,
    /// The bytes that all nodes write to files for each served write.
    Written,
    /// The messages of all nodes for each served operation.
    Messages,
    /// The bytes that all nodes send for each served operation.
    Sent,
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cost::Throughput => "throughput",
            Cost::Cpu => "CPU per operation",
            Cost::Memory => "memory",
            Cost::Files => "open files",
            Cost::Threads => "threads",
            Cost::Data => "data size",
            Cost::Syncs => "syncs per write",
            Cost::Written => "bytes written per write",
            Cost::Messages => "messages per operation",
            Cost::Sent => "bytes sent per operation",
        })
    }
}

impl Cost {
    /// All costs, in the order of a report.
    pub const ALL: [Cost; 10] = [
        Cost::Throughput,
        Cost::Cpu,
        Cost::Memory,
        Cost::Files,
        Cost::Threads,
        Cost::Data,
        Cost::Syncs,
        Cost::Written,
        Cost::Messages,
        Cost::Sent,
    ];

    /// Whether this cost is the highest value of any node, and not a ratio.
    pub fn is_peak(self) -> bool {
        matches!(self, Cost::Memory | Cost::Files | Cost::Threads | Cost::Data)
    }

    /// A value with its unit.
    pub fn text(self, value: f64) -> String {
        let whole = value.round() as u64;
        match self {
            Cost::Throughput if value < 100.0 => format!("{value:.1}/s"),
            Cost::Throughput => format!("{}/s", words::count(whole)),
            Cost::Cpu => words::duration(whole),
            Cost::Memory | Cost::Data | Cost::Written | Cost::Sent => words::format_bytes(value),
            Cost::Files | Cost::Threads => words::count(whole),
            Cost::Syncs | Cost::Messages => {
                let text = format!("{value:.2}");
                text.trim_suffix('0').to_owned()
            }
        }
    }

    /// The number in a node's sample from which this cost is computed.
    pub(crate) fn reading(self, used: &Used) -> Option<u64> {
        Some(match self {
            Cost::Throughput => return None,
            Cost::Cpu => used.cpu,
            Cost::Memory => used.memory,
            Cost::Files => used.files,
            Cost::Threads => used.threads,
            Cost::Data => used.data,
            Cost::Syncs => used.io?.syncs,
            Cost::Written => used.io?.written,
            Cost::Messages => used.io?.messages,
            Cost::Sent => used.io?.sent,
        })
    }
}

/// The time in which a cost is measured. It begins after the warm-up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Period {
    /// The whole load.
    Load,
    /// The times without a fault or a recovery.
    Quiet,
}

/// The served operations in the order of their ends, whether other metrics count them or not.
#[derive(Debug)]
pub(super) struct Served(Vec<Answer>);

#[derive(Debug)]
struct Answer {
    due: u64,
    end: u64,
    is_write: bool,
}

impl Served {
    pub(super) fn new<'a, 'b: 'a>(
        operations: impl Iterator<Item = &'a ScheduledOperation<'b>>,
    ) -> Served {
        let served = operations.filter(|it| it.outcome.is_served());
        let mut answers = Vec::from_iter(served.map(|it| Answer {
            due: it.due,
            end: it.end,
            is_write: it.is_write,
        }));
        answers.sort_unstable_by_key(|it| it.end);
        Served(answers)
    }

    fn count(&self, span: &Range<u64>, is_wanted: impl Fn(&Answer) -> bool) -> usize {
        let before = |time: u64| self.0.partition_point(|it| it.end < time);
        self.0[before(span.start)..before(span.end)].iter().filter(|it| is_wanted(it)).count()
    }
}

impl Measurement<'_> {
    /// The value of a cost, or the reason why the run has none.
    pub fn cost(&self, cost: Cost, period: Period) -> Result<f64, &'static str> {
        const TOO_SHORT: &str =
            "the measured period is too short, or too few such operations succeeded";
        let spans = self.spans(period);
        if cost == Cost::Throughput {
            // The backlog of a fault is no throughput of the quiet time after it.
            let served: usize =
                spans.iter().map(|span| self.served.count(span, |it| it.due >= span.start)).sum();
            let time: u64 = spans.iter().map(|span| span.end - span.start).sum();
            return (time > 0).then(|| served as f64 * 1e9 / time as f64).ok_or(TOO_SHORT);
        }
        let first = self.samples.iter().flat_map(|it| it.nodes.values()).next();
        cost.reading(first.ok_or("the run did not record the resource usage of its nodes")?)
            .ok_or("only simulated runs measure it")?;
        let readings = |sample: &Sample| {
            Vec::from_iter(sample.nodes.values().filter_map(|it| cost.reading(it)))
        };
        let before = |time: u64| self.samples.partition_point(|it| it.time < time);
        // The sample that is due at the end of the load is taken a moment later.
        let end = |span: &Range<u64>| {
            if span.end == self.metrics.load_end {
                resources::next_sample(span.end)
            } else {
                span.end
            }
        };
        let parts = spans.iter().map(|span| &self.samples[before(span.start)..before(end(span))]);
        if cost.is_peak() {
            return parts
                .flatten()
                .flat_map(readings)
                .max()
                .map(|peak| peak as f64)
                .ok_or(TOO_SHORT);
        }
        let is_per_write = matches!(cost, Cost::Syncs | Cost::Written);
        let total = |sample: &Sample| readings(sample).iter().sum::<u64>();
        let mut used = 0;
        let mut served = 0;
        for (first, last) in parts.filter_map(|part| part.first().zip(part.last())) {
            used += total(last).saturating_sub(total(first));
            served +=
                self.served.count(&(first.time..last.time), |it| it.is_write || !is_per_write);
        }
        (served >= OPERATIONS_MIN).then(|| used as f64 / served as f64).ok_or(TOO_SHORT)
    }

    /// The content of [`FILE`]: each cost that was measured, by its name in a limit.
    pub(crate) fn costs(&self) -> BTreeMap<String, f64> {
        let of_period = |(prefix, period): (&'static str, Period)| {
            Cost::ALL.into_iter().filter_map(move |cost| {
                Some((format!("{prefix}{cost}"), self.cost(cost, period).ok()?))
            })
        };
        [("", Period::Load), ("quiet ", Period::Quiet)].into_iter().flat_map(of_period).collect()
    }

    fn spans(&self, period: Period) -> Vec<Range<u64>> {
        let end = self.metrics.load_end;
        let mut spans = Vec::new();
        let mut start = self.warm_up.max(self.recording.facts.workload_start);
        for fault in self.metrics.faults.iter().filter(|_| period == Period::Quiet) {
            spans.push(start..fault.start.min(end));
            start = start.max(fault.end).max(fault.recovery.map_or(0, |it| it.start + it.time));
        }
        spans.push(start..end);
        spans.retain(|span| !span.is_empty());
        spans
    }
}
