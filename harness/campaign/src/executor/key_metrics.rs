//! The few metrics that summarise a run in a list of runs.

use report::metrics::{Latency, Metrics, Outage, Percentile, Scope};
use report::words;
use serde::{Deserialize, Serialize};

/// The main metrics of a run: availability, p99 latency, longest failover and longest recovery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct KeyMetrics {
    /// Number of operations that were scheduled.
    pub(crate) due: u64,
    /// Number of scheduled operations that were answered successfully.
    pub served: u64,
    /// The p99 latency of the successful operations, as in the report of a run. Earlier releases stored
    /// that of all scheduled operations, under the name `p99`.
    served_p99: Option<Latency>,
    pub(crate) failover: Option<Outage>,
    pub recovery: Option<Outage>,
}

impl KeyMetrics {
    /// The column headings for the values of [`KeyMetrics::texts`].
    pub const NAMES: [&str; 4] = ["served", "p99", "failover", "recovery"];

    pub fn of(metrics: &Metrics) -> KeyMetrics {
        let whole = metrics.row(&Scope::default());
        KeyMetrics {
            due: whole.map_or(0, |row| row.due),
            served: whole.map_or(0, |row| row.served),
            served_p99: whole.and_then(|row| row.served_latency.get(Percentile::P99)),
            failover: metrics.longest_failover(),
            recovery: metrics.longest_recovery(),
        }
    }

    /// Combines the metrics of two runs: adds the operation counts, and takes the worse of each
    /// duration.
    pub fn join(self, other: KeyMetrics) -> KeyMetrics {
        let longer =
            |both: [Option<Outage>; 2]| both.into_iter().flatten().max_by_key(|it| it.time);
        KeyMetrics {
            due: self.due + other.due,
            served: self.served + other.served,
            served_p99: self.served_p99.max(other.served_p99),
            failover: longer([self.failover, other.failover]),
            recovery: longer([self.recovery, other.recovery]),
        }
    }

    /// The metrics formatted for display, in the order of [`KeyMetrics::NAMES`]. `None` for a
    /// metric that was not measured.
    pub fn texts(self) -> [Option<String>; 4] {
        [
            (self.due > 0).then(|| words::format_percent(self.served, self.due)),
            self.served_p99.map(|latency| latency.to_string()),
            self.failover.map(|outage| outage.to_string()),
            self.recovery.map(|outage| outage.to_string()),
        ]
    }
}
