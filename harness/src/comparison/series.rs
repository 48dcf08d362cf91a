//! The samples of one figure, and the rule by which they have become worse. Pure.

use report::words;
use serde::{Deserialize, Serialize};

use super::rank_test;

/// The latency of an operation that was not served. It is greater than every time, and exact as a
/// number in JSON.
pub(crate) const NOT_SERVED: u64 = 1_000_000_000_000_000;
/// The unit of [`Kind::Unserved`].
pub(crate) const MILLION: u64 = 1_000_000;
/// A regression is worse by at least this factor.
pub(super) const FACTOR_MIN: f64 = 1.2;
/// A regression of availability is at least this share of all operations.
pub(super) const SHARE_MIN: f64 = 0.02;
/// The time between two status requests, which is the precision of a recovery. A real failover gets
/// the same allowance for a busy machine.
const OUTAGE_ALLOWANCE: u64 = 250_000_000;
/// The share by which the seed alone can move a median of one run. All samples of a run have the same
/// disks, and a restarted node of the store repeats its election timeouts, so no rank test sees this.
/// The medians of seven runs of the store were up to 48 % apart in failover.
const SEED_EFFECT: f64 = 0.7;
/// The slowest typical sync and the longest stall that a sealed world draws.
const SEALED_SYNC: u64 = 2_000_000;
const SEALED_STALL: u64 = 50_000_000;
/// The probability that the rank tests of a whole night report a change that is chance.
const FALSE_ALARMS: f64 = 0.01;
/// Fewest samples on each side from which anything is concluded.
pub(crate) const SAMPLES_MIN: usize = 3;

/// What the samples of a series measure. More is worse in all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    /// Nanoseconds.
    Failover,
    /// Nanoseconds.
    Recovery,
    /// Nanoseconds, or [`NOT_SERVED`].
    Latency,
    /// The same for p90 and p99.
    TailLatency,
    /// The same during a fault.
    FaultLatency,
    /// The operations that were not served, per million. People see the availability.
    Unserved,
}

impl Kind {
    pub(crate) fn text(self, value: u64) -> String {
        match self {
            Kind::Unserved => words::share(MILLION.saturating_sub(value), MILLION),
            _ if value >= NOT_SERVED => "not served".to_owned(),
            _ => words::duration(value),
        }
    }
}

/// The samples of one figure: one for each fault, or for each slice of quiet time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Series {
    pub(crate) kind: Kind,
    pub(crate) samples: Vec<u64>,
    /// Further samples that were cut short: the true time is at least this long.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lower_bounds: Vec<u64>,
}

/// The circumstances under which two series are compared.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Conditions {
    pub(crate) is_sealed: bool,
    /// Whether both sides had the same faults at the same times.
    pub(crate) has_same_plans: bool,
    /// The number of runs on the smaller side. None if both sides had the same seeds.
    pub(crate) runs_with_other_seeds: Option<usize>,
    /// The number of figures that are compared together.
    pub(crate) figures: usize,
}

impl Conditions {
    /// The seed draws the time of a sync, and an operation may wait for any number of syncs. So no margin
    /// covers its effect on the latency of a single run.
    pub(crate) fn seed_cause(self, kind: Kind) -> Option<&'static str> {
        (kind == Kind::Latency && self.runs_with_other_seeds == Some(1))
            .then_some("a single run with another seed has other disks")
    }
}

impl Series {
    pub(crate) fn new(kind: Kind, samples: Vec<u64>) -> Series {
        Series { kind, samples, lower_bounds: Vec::new() }
    }

    pub(crate) fn count(&self) -> usize {
        self.samples.len() + self.lower_bounds.len()
    }

    pub(crate) fn extend(&mut self, other: &Series) {
        self.samples.extend(&other.samples);
        self.lower_bounds.extend(&other.lower_bounds);
    }

    /// The least values that the samples can have, in ascending order.
    pub(crate) fn at_best(&self) -> Vec<u64> {
        self.sorted_with(self.lower_bounds.iter().copied())
    }

    fn at_worst(&self) -> Vec<u64> {
        self.sorted_with(self.lower_bounds.iter().map(|_| NOT_SERVED))
    }

    fn sorted_with(&self, further: impl Iterator<Item = u64>) -> Vec<u64> {
        let mut values = Vec::from_iter(self.samples.iter().copied().chain(further));
        values.sort_unstable();
        values
    }

    pub(crate) fn median(&self) -> u64 {
        median(&self.at_best())
    }

    /// Whether samples that were cut short make the median a lower bound.
    pub(crate) fn is_lower_bound(&self) -> bool {
        self.median() < median(&self.at_worst())
    }

    /// Such as `1.2 s`, `at least 6 s` or `99.5 %`.
    pub(crate) fn median_text(&self) -> String {
        let bound = if self.is_lower_bound() { "at least " } else { "" };
        format!("{bound}{}", self.kind.text(self.median()))
    }

    /// The probability that chance alone ranks these samples so far behind the baseline.
    pub(super) fn chance(&self, baseline: &Series) -> f64 {
        rank_test::chance(&baseline.at_worst(), &self.at_best())
    }

    /// Whether the median is worse by enough to matter, and chance does not explain it. Samples that
    /// were cut short count against that conclusion on both sides.
    pub(crate) fn is_worse_than(&self, baseline: &Series, conditions: Conditions) -> bool {
        let before = baseline.at_worst();
        let now = self.at_best();
        // Three faults are too few for a rank test, however slow they become.
        let has_doubled = conditions.has_same_plans
            && matches!(self.kind, Kind::Failover | Kind::Recovery)
            && now.first() > before.last()
            && median(&now) / 2 >= median(&before);
        before.len().min(now.len()) >= SAMPLES_MIN
            && median(&now) > baseline.tolerated(conditions)
            && (has_doubled || self.chance(baseline) * conditions.figures as f64 <= FALSE_ALARMS)
    }

    /// Whether these samples show that a regression from this baseline is over.
    pub(crate) fn is_back_at(&self, baseline: &Series, conditions: Conditions) -> bool {
        self.count() >= SAMPLES_MIN && median(&self.at_worst()) <= baseline.tolerated(conditions)
    }

    /// The greatest median that is no regression from this baseline.
    fn tolerated(&self, conditions: Conditions) -> u64 {
        // The effects of several seeds average out.
        let seed_weight =
            conditions.runs_with_other_seeds.map_or(0.0, |runs| 1.0 / (runs.max(1) as f64).sqrt());
        let by_seed = |time: u64| (time as f64 * seed_weight) as u64;
        let factor = FACTOR_MIN.max(1.0 + SEED_EFFECT * seed_weight);
        let allowance = match self.kind {
            Kind::Latency => by_seed(SEALED_SYNC),
            Kind::TailLatency => by_seed(SEALED_STALL),
            Kind::FaultLatency => by_seed(OUTAGE_ALLOWANCE),
            Kind::Failover if conditions.is_sealed => 0,
            Kind::Failover | Kind::Recovery => OUTAGE_ALLOWANCE,
            Kind::Unserved => (SHARE_MIN * MILLION as f64) as u64,
        };
        let usual = median(&self.at_worst());
        usual.saturating_add(allowance).max((usual as f64 * factor) as u64)
    }
}

/// The sample at the rank of p50.
fn median(sorted: &[u64]) -> u64 {
    sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use report::fixtures::MS;

    use super::*;

    const SCRIPTED: Conditions = Conditions {
        is_sealed: true,
        has_same_plans: true,
        runs_with_other_seeds: None,
        figures: 10,
    };

    fn failovers(ms: impl IntoIterator<Item = u64>) -> Series {
        Series::new(Kind::Failover, ms.into_iter().map(|ms| ms * MS).collect())
    }

    #[test]
    fn three_faults_are_enough_only_if_the_same_faults_take_twice_as_long() {
        let before = failovers([500, 600, 800]);
        let tripled = failovers([1_500, 1_900, 4_300]);
        assert!(tripled.is_worse_than(&before, SCRIPTED));
        assert!(!tripled.is_worse_than(&before, Conditions { has_same_plans: false, ..SCRIPTED }));
        assert!(!failovers([850, 900, 950]).is_worse_than(&before, SCRIPTED));
        assert!(!failovers([700, 1_900, 4_300]).is_worse_than(&before, SCRIPTED));
        assert!(!failovers([1_900, 4_300]).is_worse_than(&before, SCRIPTED));
    }

    #[test]
    fn a_change_must_be_large_enough_and_unlikely_among_all_figures() {
        let before = failovers(500..508);
        assert!(failovers(650..658).is_worse_than(&before, SCRIPTED));
        assert!(!failovers(550..558).is_worse_than(&before, SCRIPTED));
        assert!(
            !failovers(650..658).is_worse_than(&before, Conditions { figures: 500, ..SCRIPTED })
        );
        assert!(
            !failovers(650..658)
                .is_worse_than(&before, Conditions { is_sealed: false, ..SCRIPTED })
        );
    }

    #[test]
    fn few_runs_with_other_seeds_need_a_larger_change() {
        let with = |runs| Conditions { runs_with_other_seeds: Some(runs), ..SCRIPTED };
        let before = failovers(560..584);
        assert!(!failovers(830..854).is_worse_than(&before, with(1)));
        assert!(failovers(830..854).is_worse_than(&before, with(8)));
        let p90 = |ms| Series { kind: Kind::TailLatency, ..failovers([ms; 12]) };
        assert!(!p90(17).is_worse_than(&p90(3), with(1)));
        assert!(p90(17).is_worse_than(&p90(3), SCRIPTED));
    }

    #[test]
    fn a_lower_bound_can_prove_a_slowdown_but_never_speed() {
        let cut_at = |ms: u64| Series { lower_bounds: vec![ms * MS; 12], ..failovers([]) };
        let exact = failovers(500..512);
        assert!(cut_at(3_000).is_worse_than(&exact, SCRIPTED));
        assert!(!exact.is_worse_than(&cut_at(100), SCRIPTED));
        assert!(!cut_at(100).is_back_at(&exact, SCRIPTED));
        assert!(cut_at(100).median_text().starts_with("at least 100"));
    }
}
