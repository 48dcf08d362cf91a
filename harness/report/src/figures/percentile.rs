//! Percentiles of operations of which some were not served.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::words;

/// The latency at a percentile. `NotServed` is greater than every time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
#[non_exhaustive]
pub enum Latency {
    /// The operation at this rank was served in so many nanoseconds.
    Served(u64),
    /// The operation at this rank was dropped, timed out or was turned away.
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

/// A percentile that runs report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Percentile {
    per_mille: u64,
    name: &'static str,
    samples_min: u64,
}

impl Percentile {
    /// The median.
    pub const P50: Percentile = Percentile { per_mille: 500, name: "p50", samples_min: 10 };
    /// Nine of ten operations are at most this slow.
    pub const P90: Percentile = Percentile { per_mille: 900, name: "p90", samples_min: 10 };
    /// 99 of 100 operations are at most this slow.
    pub const P99: Percentile = Percentile { per_mille: 990, name: "p99", samples_min: 100 };
    pub(crate) const P99_9: Percentile =
        Percentile { per_mille: 999, name: "p99.9", samples_min: 1_000 };
    pub(crate) const MAX: Percentile = Percentile { per_mille: 1_000, name: "max", samples_min: 1 };
    /// All percentiles, in ascending order.
    pub const ALL: [Percentile; 5] = [Self::P50, Self::P90, Self::P99, Self::P99_9, Self::MAX];

    /// The least number of operations from which this percentile is given.
    pub(crate) fn samples_min(self) -> u64 {
        self.samples_min
    }

    /// Its rank among so many operations, from 1. None if they are too few.
    pub fn rank(self, count: u64) -> Option<u64> {
        (count >= self.samples_min).then(|| count.saturating_mul(self.per_mille).div_ceil(1_000))
    }

    /// Its value among `due` operations, of which those with the ascending latencies `served` were
    /// served. None if they are too few.
    pub fn of(self, served: &[u64], due: u64) -> Option<Latency> {
        let at_rank = served.get(self.rank(due)? as usize - 1);
        Some(at_rank.copied().map_or(Latency::NotServed, Latency::Served))
    }
}

impl fmt::Display for Percentile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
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
