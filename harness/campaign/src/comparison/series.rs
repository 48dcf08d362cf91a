//! The samples of one metric. Pure.

use report::metrics::Cost;
use report::words;
use serde::{Deserialize, Serialize};

use super::rank_test;

/// The latency of an operation that was not served. It is greater than every time, and exact as a
/// number in JSON.
pub(crate) const NOT_SERVED: u64 = 1_000_000_000_000_000;
/// The unit of [`Kind::Unserved`].
pub(crate) const MILLION: u64 = 1_000_000;

/// Minimum number of samples on each side for a rank test.
pub(crate) const SAMPLES_MIN: usize = 3;

/// The quantity that the samples of a series measure. For every kind, a higher sample is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Nanoseconds.
    Failover,
    /// Nanoseconds.
    Recovery,
    /// Nanoseconds, or [`NOT_SERVED`].
    Latency,
    /// A p90 or p99 latency, in the unit of `Latency`.
    TailLatency,
    /// The latency during a fault, in the unit of `Latency`.
    FaultLatency,
    /// The operations that were not served, per million. Displayed as availability.
    Unserved,
    /// A high latency percentile of a whole run, in the unit of `Latency`. This kind and the following kinds have one
    /// sample for each run.
    RunTail,
    /// Nanoseconds between two served operations. Displayed as throughput.
    Pace,
    /// Nanoseconds for each operation.
    Cpu,
    /// Bytes.
    Memory,
    Files,
    Threads,
    /// Bytes.
    Data,
    /// Syncs or messages for a million operations.
    IoCount,
    /// Bytes for each operation.
    IoBytes,
}

impl Kind {
    pub(super) fn of(cost: Cost) -> Kind {
        match cost {
            Cost::Throughput => Kind::Pace,
            Cost::Cpu => Kind::Cpu,
            Cost::Memory => Kind::Memory,
            Cost::Files => Kind::Files,
            Cost::Threads => Kind::Threads,
            Cost::Data => Kind::Data,
            Cost::Syncs | Cost::Messages => Kind::IoCount,
            Cost::Written | Cost::Sent => Kind::IoBytes,
        }
    }

    pub(crate) fn is_of_whole_run(self) -> bool {
        self >= Kind::RunTail
    }

    /// Converts the value of a cost metric to a sample.
    pub(super) fn sample(self, value: f64) -> u64 {
        let sample = match self {
            Kind::Pace => 1e9 / value,
            Kind::IoCount => value * MILLION as f64,
            _ => value,
        };
        (sample.round() as u64).min(NOT_SERVED)
    }

    /// Converts a sample to the number that is displayed.
    pub fn value(self, sample: u64) -> f64 {
        match self {
            Kind::Unserved => 1.0 - sample as f64 / MILLION as f64,
            Kind::Pace => 1e9 / sample.max(1) as f64,
            Kind::IoCount => sample as f64 / MILLION as f64,
            _ => sample as f64,
        }
    }

    pub fn text(self, sample: u64) -> String {
        match Cost::ALL.into_iter().find(|cost| Kind::of(*cost) == self) {
            Some(cost) => cost.text(self.value(sample)),
            None if self == Kind::Unserved => {
                words::format_percent(MILLION.saturating_sub(sample), MILLION)
            }
            None if sample >= NOT_SERVED => "not served".to_owned(),
            None => words::duration(sample),
        }
    }
}

/// The samples of one metric: one for each fault, for each slice of quiet time, or for each run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Series {
    pub kind: Kind,
    pub samples: Vec<u64>,
    /// Further samples that were cut short: the true time is at least this long.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lower_bounds: Vec<u64>,
    /// A worse value that a sample could have had by chance alone; see `CaseMetrics::add_tails`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) by_chance: Option<u64>,
}

impl Series {
    pub fn new(kind: Kind, samples: Vec<u64>) -> Series {
        Series { kind, samples, lower_bounds: Vec::new(), by_chance: None }
    }

    pub fn count(&self) -> usize {
        self.samples.len() + self.lower_bounds.len()
    }

    /// Whether the series has enough samples for any conclusion.
    pub fn is_measured(&self) -> bool {
        self.count() >= if self.kind.is_of_whole_run() { 1 } else { SAMPLES_MIN }
    }

    pub fn extend(&mut self, other: &Series) {
        self.samples.extend(&other.samples);
        self.lower_bounds.extend(&other.lower_bounds);
        self.by_chance = self.by_chance.max(other.by_chance);
    }

    /// The least values that the samples can have, in ascending order.
    pub(crate) fn at_best(&self) -> Vec<u64> {
        self.sorted_with(self.lower_bounds.iter().copied())
    }

    pub(super) fn at_worst(&self) -> Vec<u64> {
        self.sorted_with(self.lower_bounds.iter().map(|_| NOT_SERVED))
    }

    fn sorted_with(&self, further: impl Iterator<Item = u64>) -> Vec<u64> {
        let mut values = Vec::from_iter(self.samples.iter().copied().chain(further));
        values.sort_unstable();
        values
    }

    pub fn median(&self) -> u64 {
        median(&self.at_best())
    }

    /// Whether samples that were cut short make the median a lower bound.
    pub(crate) fn is_lower_bound(&self) -> bool {
        self.median() < median(&self.at_worst())
    }

    /// The median as text, such as `1.2 s`, `at least 6 s` or `99.5 %`.
    pub(crate) fn median_text(&self) -> String {
        let bound = if self.is_lower_bound() { "at least " } else { "" };
        format!("{bound}{}", self.kind.text(self.median()))
    }

    /// The probability that chance alone ranks these samples so far behind the baseline.
    pub(super) fn p_value(&self, baseline: &Series) -> f64 {
        rank_test::chance(&baseline.at_worst(), &self.at_best())
    }
}

/// The sample at the rank of p50.
pub(super) fn median(sorted: &[u64]) -> u64 {
    sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}
