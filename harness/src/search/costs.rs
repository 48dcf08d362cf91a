//! The time that sealed runs take with each choice. Twice the runs find more than larger ones.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::merge::join_maps;
use super::trial::Trial;
use crate::run::World;

/// Number of average runs that each choice begins with, so that one slow run decides nothing.
const PRIOR_RUNS: f64 = 3.0;

/// For each choice, the number of runs with it, and the sum of their seconds.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Costs(BTreeMap<String, (f64, f64)>);

impl Costs {
    /// Counts a run, unless it is real or has triggered faults.
    pub(super) fn add(&mut self, trial: &Trial, seconds: f64) {
        if trial.is_in(World::Sealed) && trial.spec.steps.is_empty() {
            for choice in trial.choices() {
                let (runs, sum) = self.0.entry(choice).or_default();
                *runs += 1.0;
                *sum += seconds;
            }
        }
    }

    /// Keeps the measurement with more runs for each choice.
    pub(super) fn join(&mut self, other: Costs) {
        join_maps(&mut self.0, other.0, |(runs, sum), (other_runs, other_sum)| {
            if other_runs > *runs {
                *runs = other_runs;
                *sum = other_sum;
            }
        });
    }

    /// The expected time of a trial, as a multiple of the average.
    pub(super) fn factor(&self, trial: &Trial) -> f64 {
        let all = self
            .0
            .get("--world=sealed")
            .filter(|(_, sum)| *sum > 0.0 && trial.is_in(World::Sealed));
        let Some(average) = all.map(|(runs, sum)| sum / runs) else { return 1.0 };
        let choices = trial.choices();
        let known = choices.iter().filter_map(|choice| self.0.get(choice));
        known.map(|(runs, sum)| (sum / average + PRIOR_RUNS) / (runs + PRIOR_RUNS)).product()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_with_slow_runs_makes_a_trial_expensive() {
        let with =
            |nodes| Trial::new(crate::run::RunSpec::default().world(World::Sealed).nodes(nodes));
        let mut costs = Costs::default();
        for _ in 0..9 {
            costs.add(&with(3), 1.0);
            costs.add(&with(9), 3.0);
        }
        assert_eq!([3, 9, 7].map(|nodes| costs.factor(&with(nodes))), [0.625, 1.375, 1.0]);
    }
}
