//! Compares two builds by interleaved A/B runs on one machine. The two runs of a pair see about the same background
//! load, so the pairs decide the metrics that depend on the machine. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::case_metrics::CaseMetrics;
use super::rule::Conditions;
use super::series::Series;

/// Minimum number of pairs to prove a regression. Below: the minimum to rule one out, and the maximum per suite run.
pub(crate) const PAIRS_MIN: usize = 5;
const CLEARING_MIN: usize = 3;
pub(crate) const PAIRS_MAX: usize = 20;
/// The z-scores that prove a regression and that rule it out: p-values of 0.05 % and 2 %.
const PROVING: f64 = 3.3;
const CLEARING: f64 = 2.0;
/// The z-score from which a slowdown stays undecided after the last pair: a p-value of 0.5 %.
const SUSPECTING: f64 = 2.6;
/// A pair's change is clamped to this many times the tolerated margin, so that one machine stall decides nothing.
const EXCESS_MAX: f64 = 5.0;

/// The results of interleaved A/B runs, by the name of the metric.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Turns(pub(crate) BTreeMap<String, Pairs>);

/// One metric over pairs of interleaved runs. Each series has one sample per run: the median of that run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Pairs {
    pub(crate) baseline: Series,
    pub now: Series,
    /// How much worse the new run of each pair was, as a multiple of the tolerated margin; negative if it was better.
    excesses: Vec<f64>,
}

impl Turns {
    /// Adds a pair of runs: one of the baseline and one of the new build.
    pub(crate) fn add(&mut self, baseline: &CaseMetrics, now: &CaseMetrics) {
        // Another seed is one more cause of chance between the runs of a pair.
        let conditions = Conditions {
            is_in_turns: true,
            runs_with_other_seeds: None,
            ..Conditions::between(baseline, now, 1)
        };
        for (metric, series) in &now.series {
            let kind = series.kind;
            let before = baseline
                .series
                .get(metric)
                .filter(|it| !it.is_lower_bound() && conditions.other_cause(kind).is_none());
            let Some(usual) = before.map(Series::median) else { continue };
            let empty = || Series::new(kind, Vec::new());
            let pairs = self.0.entry(metric.clone()).or_insert_with(|| Pairs {
                baseline: empty(),
                now: empty(),
                excesses: Vec::new(),
            });
            pairs.baseline.samples.push(usual);
            pairs.now.samples.push(series.median());
            let better = usual.min(series.median());
            let margin = (conditions.max_tolerated_value(kind, better) - better).max(1);
            let excess = (series.median() as f64 - usual as f64) / margin as f64;
            pairs.excesses.push(excess.clamp(-EXCESS_MAX, EXCESS_MAX));
        }
    }

    /// Whether a metric has regressed. `None` leaves the decision to the samples of all runs, which say more about a
    /// metric that does not depend on the machine.
    pub(crate) fn has_regressed(&self, metric: &str, conditions: Conditions) -> Option<bool> {
        let pairs = self.0.get(metric)?;
        pairs
            .is_worse()
            .filter(|is_worse| *is_worse || conditions.depends_on_machine(pairs.now.kind))
    }

    /// Whether further pairs would change nothing.
    pub(crate) fn is_decided(&self) -> bool {
        self.0.values().all(|pairs| pairs.is_worse().is_some())
    }
}

impl Pairs {
    /// The baseline and the new value of the pair with the median change. The medians of the two sides
    /// may be from times with different loads.
    pub(crate) fn median_pair(&self) -> [Series; 2] {
        let mut order = Vec::from_iter(0..self.excesses.len());
        order.sort_by(|a, b| self.excesses[*a].total_cmp(&self.excesses[*b]));
        let middle = order.get(order.len() / 2);
        [&self.baseline, &self.now].map(|side| {
            Series::new(
                side.kind,
                Vec::from_iter(middle.and_then(|it| side.samples.get(*it).copied())),
            )
        })
    }

    /// Whether all [`PAIRS_MAX`] pairs together suggest a regression, and do not prove it.
    pub(crate) fn stays_undecided(&self) -> bool {
        self.excesses.len() >= PAIRS_MAX && self.is_worse().is_none()
    }

    /// Whether the metric has regressed. `None` while more pairs are needed, or if it [stays
    /// undecided](Pairs::stays_undecided). Further pairs for other metrics do not change a decision.
    pub(crate) fn is_worse(&self) -> Option<bool> {
        let pairs = self.excesses.len();
        (CLEARING_MIN..=pairs).find_map(|count| t_test(&self.excesses[..count], PROVING)).or_else(
            || {
                let is_suspect = t_test(&self.excesses, SUSPECTING) == Some(true);
                (pairs >= PAIRS_MAX && !is_suspect).then_some(false)
            },
        )
    }
}

/// True if the mean is beyond the margin, and above zero with a z-score of at least `proving`. False if the
/// mean is surely within the margin.
fn t_test(excesses: &[f64], proving: f64) -> Option<bool> {
    let count = excesses.len() as f64;
    let mean = excesses.iter().sum::<f64>() / count;
    let squares: f64 = excesses.iter().map(|excess| (excess - mean).powi(2)).sum();
    // A lower bound of the z-score that has the same chance as Student's t (Wallace 1959).
    let z = |distance: f64| ((count - 1.5) * (count * distance.powi(2) / squares).ln_1p()).sqrt();
    if mean > 1.0 {
        (excesses.len() >= PAIRS_MIN && z(mean) >= proving).then_some(true)
    } else {
        (z(1.0 - mean) >= CLEARING).then_some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comparison::series::Kind;

    /// Decides on pairs with these changes, on a machine that becomes slower from pair to pair.
    fn is_worse(percents: &[u64]) -> Option<bool> {
        let run = |cpu| CaseMetrics {
            series: [("cpu".to_owned(), Series::new(Kind::Cpu, vec![cpu]))].into(),
            ..CaseMetrics::default()
        };
        let mut turns = Turns::default();
        (1..)
            .zip(percents)
            .for_each(|(load, percent)| turns.add(&run(100 * load), &run(percent * load)));
        turns.0["cpu"].is_worse()
    }

    #[test]
    fn pairs_decide_whatever_the_machine_does() {
        assert_eq!(is_worse(&[130; 4]), None);
        assert_eq!(is_worse(&[130; 5]), Some(true));
        let noisy = [132, 192, 148, 95, 100];
        assert_eq!(is_worse(&noisy), None);
        assert_eq!(is_worse(&noisy.repeat(4)), Some(true));
        assert_eq!(is_worse(&[300, 40, 101, 98].repeat(5)), Some(false));
        assert_eq!(is_worse(&[103, 101, 98]), Some(false));
        assert_eq!(is_worse(&[115; 5]), Some(false));
        assert_eq!(
            is_worse(&[180, 88, 90, 165].repeat(5)),
            None,
            "too noisy to prove, too slow to pass"
        );
    }
}
