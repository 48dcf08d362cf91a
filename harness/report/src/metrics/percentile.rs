//! Percentiles of operations of which some were not served.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::words;

const MILLION: u64 = 1_000_000;

/// The latency at a percentile. `NotServed` is greater than every time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub enum Latency {
    /// The operation at this rank was served, in this number of nanoseconds.
    Served(u64),
    /// The operation at this rank was dropped, timed out or was rejected.
    NotServed,
}

/// A number, or the string `not-served`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Stored {
    NotServed,
    #[serde(untagged)]
    Time(u64),
}

impl From<Stored> for Latency {
    fn from(stored: Stored) -> Latency {
        match stored {
            Stored::Time(time) => Latency::Served(time),
            Stored::NotServed => Latency::NotServed,
        }
    }
}

impl From<Latency> for Stored {
    fn from(latency: Latency) -> Stored {
        latency.time().map_or(Stored::NotServed, Stored::Time)
    }
}

impl Latency {
    /// The time, if the operation was served.
    pub fn time(self) -> Option<u64> {
        match self {
            Latency::Served(time) => Some(time),
            Latency::NotServed => None,
        }
    }
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.time().map_or_else(|| "not served".to_owned(), words::duration))
    }
}

/// A percentile of latencies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Percentile {
    per_million: u64,
}

impl Percentile {
    /// The median.
    pub const P50: Percentile = Percentile { per_million: 500_000 };
    /// Nine of ten operations are at most this slow.
    pub const P90: Percentile = Percentile { per_million: 900_000 };
    /// 99 of 100 operations are at most this slow.
    pub const P99: Percentile = Percentile { per_million: 990_000 };
    pub(crate) const P99_9: Percentile = Percentile { per_million: 999_000 };
    pub(crate) const MAX: Percentile = Percentile { per_million: 1_000_000 };
    /// The percentiles that runs report, in ascending order.
    pub const ALL: [Percentile; 5] = [Self::P50, Self::P90, Self::P99, Self::P99_9, Self::MAX];

    /// The minimum number of operations for which this percentile is reported.
    pub(crate) fn samples_min(self) -> u64 {
        match MILLION - self.per_million {
            0 => 1,
            beyond => MILLION.div_ceil(beyond).max(10),
        }
    }

    /// Parses `max`, or a name such as `p95` or `p99.99`.
    pub(crate) fn named(name: &str) -> Option<Percentile> {
        let percent: f64 =
            if name == "max" { 100.0 } else { name.strip_prefix('p')?.parse().ok()? };
        let per_million = (percent * 1e4).round() as u64;
        (1..=MILLION).contains(&per_million).then_some(Percentile { per_million })
    }

    /// The rank of this percentile among `count` operations, from 1. `None` if they are too few.
    pub fn rank(self, count: u64) -> Option<u64> {
        (count >= self.samples_min())
            .then(|| count.saturating_mul(self.per_million).div_ceil(MILLION))
    }

    /// The value of this percentile among `due` scheduled operations, of which those with the ascending latencies
    /// `served` were served. `None` if they are too few.
    pub fn of(self, served: &[u64], due: u64) -> Option<Latency> {
        let at_rank = served.get(self.rank(due)? as usize - 1);
        Some(at_rank.copied().map_or(Latency::NotServed, Latency::Served))
    }
}

impl fmt::Display for Percentile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.per_million {
            MILLION => f.write_str("max"),
            share => write!(f, "p{}", share as f64 / 1e4),
        }
    }
}

/// The value of each [`Percentile`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Percentiles {
    p50: Option<Latency>,
    p90: Option<Latency>,
    p99: Option<Latency>,
    p99_9: Option<Latency>,
    max: Option<Latency>,
}

impl Percentiles {
    /// See [`Percentile::of`].
    pub(super) fn of(served: &[u64], due: u64) -> Percentiles {
        let [p50, p90, p99, p99_9, max] = Percentile::ALL.map(|it| it.of(served, due));
        Percentiles { p50, p90, p99, p99_9, max }
    }

    /// None if the operations were too few for this percentile.
    pub fn get(&self, percentile: Percentile) -> Option<Latency> {
        let position = Percentile::ALL.iter().position(|other| *other == percentile)?;
        [self.p50, self.p90, self.p99, self.p99_9, self.max][position]
    }
}
