//! Two programs that ran in turns on one machine. The two runs of a pair meet about the same load, so
//! the pairs decide the figures that depend on the machine. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::case_figures::CaseFigures;
use super::rule::Conditions;
use super::series::Series;

/// So many pairs prove a regression if each is beyond the margin.
pub(crate) const PAIRS_MIN: usize = 5;
/// So many pairs prove a regression if most are beyond the margin, and all but one are worse.
pub(crate) const PAIRS_MAX: usize = 10;
/// The part of the margin from which a pair counts as worse.
const WORSE: f64 = 0.25;

/// By figure.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Turns(pub(crate) BTreeMap<String, Pairs>);

/// Each side has the median of each run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Pairs {
    pub(crate) baseline: Series,
    pub(crate) now: Series,
    /// How much worse each pair is, in margins.
    excesses: Vec<f64>,
}

impl Turns {
    /// Adds one run of each program.
    pub(crate) fn add(&mut self, baseline: &CaseFigures, now: &CaseFigures) {
        // Another seed is one more cause of chance between the runs of a pair.
        let conditions = Conditions {
            is_in_turns: true,
            runs_with_other_seeds: None,
            ..Conditions::between(baseline, now, 1)
        };
        for (figure, series) in &now.series {
            let kind = series.kind;
            let before = baseline
                .series
                .get(figure)
                .filter(|it| !it.is_lower_bound() && conditions.other_cause(kind).is_none());
            let Some(usual) = before.map(Series::median) else { continue };
            let empty = || Series::new(kind, Vec::new());
            let pairs = self.0.entry(figure.clone()).or_insert_with(|| Pairs {
                baseline: empty(),
                now: empty(),
                excesses: Vec::new(),
            });
            pairs.baseline.samples.push(usual);
            pairs.now.samples.push(series.median());
            let margin = (conditions.tolerated(kind, usual) - usual).max(1);
            pairs.excesses.push(series.median().saturating_sub(usual) as f64 / margin as f64);
        }
    }

    /// Whether a figure has regressed; none if all runs together must decide. They know more about a
    /// figure that does not depend on the machine.
    pub(crate) fn decide(&self, figure: &str, conditions: Conditions) -> Option<bool> {
        let pairs = self.0.get(figure)?;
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
    /// None while it needs more pairs.
    pub(crate) fn is_worse(&self) -> Option<bool> {
        let pairs = self.excesses.len();
        let planned = pairs.max(PAIRS_MAX);
        let within = |part: f64| self.excesses.iter().filter(|excess| **excess <= part).count();
        if within(WORSE) * PAIRS_MAX > planned || within(1.0) * 2 >= planned {
            return Some(false);
        }
        (pairs == planned || pairs >= PAIRS_MIN && within(1.0) == 0).then_some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comparison::series::Kind;

    /// The machine becomes slower from pair to pair.
    fn is_worse(percents: &[u64]) -> Option<bool> {
        let run = |cpu| CaseFigures {
            series: [("cpu".to_owned(), Series::new(Kind::Cpu, vec![cpu]))].into(),
            ..CaseFigures::default()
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
        assert_eq!(is_worse(&[130, 90, 130, 110, 130, 130, 130, 115, 130, 130]), Some(true));
        assert_eq!(is_worse(&[300, 101, 98]), Some(false));
        assert_eq!(is_worse(&[115; 5]), Some(false));
    }
}
