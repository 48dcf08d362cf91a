//! Keeps a search away from runs that would end in an accepted finding. Pure.
//!
//! It avoids them only while they cost too much. Other defects may need the same faults.

use std::collections::{BTreeMap, BTreeSet};

use super::trial::Trial;
use crate::explain::accepted::Accepted;
use crate::scenario::Step;

/// The share of the runs that accepted findings may cost.
const TOLERATED: f64 = 0.08;
/// Shares of the runs that avoid them: while they cost more than that, and otherwise.
const AVOIDING_IF_COSTLY: f64 = 0.95;
const AVOIDING: f64 = 0.3;
/// The risk of a choice that no run has had, unless the scenario of an entry has it.
const PRIOR_RISK: f64 = 0.05;

/// The runs so far, and those that ended in an accepted finding.
#[derive(Debug, Clone, Copy, Default)]
struct Losses {
    runs: f64,
    lost: f64,
}

impl Losses {
    fn risk(self) -> f64 {
        (self.lost + PRIOR_RISK) / (self.runs + 1.0)
    }
}

/// The losses with each workload and each kind of fault.
#[derive(Debug, Default)]
pub(super) struct Steering {
    /// By the name of a workload, of a kind of fault, or by that and ` at an event`.
    choices: BTreeMap<String, Losses>,
    /// With the experiments on the lost runs.
    all: Losses,
}

impl Steering {
    /// Begins as if the scenario of each entry had been a run.
    pub(super) fn new(accepted: &Accepted) -> Steering {
        let mut steering = Steering::default();
        for entry in &accepted.entries {
            let steps = entry.scenario.steps.iter().map(step_choice);
            for choice in steps.chain(entry.scenario.options.get("workload")) {
                steering.choices.insert(choice, Losses { runs: 1.0, lost: 1.0 });
            }
        }
        steering
    }

    pub(super) fn add_run(&mut self, trial: &Trial) {
        self.all.runs += 1.0;
        self.change(trial, |losses| losses.runs += 1.0);
    }

    /// Counts a run as lost, and the experiments that showed that.
    pub(super) fn add_loss(&mut self, trial: &Trial, experiments: usize) {
        self.all.runs += experiments as f64;
        self.all.lost += 1.0 + experiments as f64;
        self.change(trial, |losses| losses.lost += 1.0);
    }

    fn change(&mut self, trial: &Trial, change: impl Fn(&mut Losses)) {
        for choice in fault_choices(trial).into_iter().chain([trial.spec.workload.clone()]) {
            change(self.choices.entry(choice).or_default());
        }
    }

    /// The chance with which the next run should avoid accepted findings; none if there are none.
    pub(super) fn avoiding(&self) -> Option<f64> {
        let is_costly = self.all.lost > TOLERATED * self.all.runs;
        let has_losses = self.choices.values().any(|losses| losses.lost > 0.0);
        has_losses.then_some(if is_costly { AVOIDING_IF_COSTLY } else { AVOIDING })
    }

    /// A measure from 0 to 1 for the chance that this trial is lost.
    pub(super) fn risk(&self, trial: &Trial) -> f64 {
        let risk = |choice: &String| self.choices.get(choice).copied().unwrap_or_default().risk();
        let of_faults = fault_choices(trial).iter().map(risk).fold(PRIOR_RISK, f64::max);
        (of_faults * risk(&trial.spec.workload)).sqrt().min(1.0)
    }
}

fn step_choice(step: &Step) -> String {
    format!("{}{}", step.fault, if step.is_at_event() { " at an event" } else { "" })
}

fn fault_choices(trial: &Trial) -> BTreeSet<String> {
    let timed = trial.faults().into_iter().map(str::to_owned);
    timed.chain(trial.spec.steps.iter().map(step_choice)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunSpec;

    #[test]
    fn choices_that_were_lost_are_avoided_while_that_costs_too_much() {
        let trial =
            |workload, faults| Trial::new(RunSpec::default().workload(workload).faults(faults));
        let mut steering = Steering::new(&Accepted::default());
        let lost = trial("watch", "kill");
        steering.add_run(&lost);
        assert_eq!(steering.avoiding(), None);
        steering.add_loss(&lost, 1);
        assert_eq!(steering.avoiding(), Some(AVOIDING_IF_COSTLY));
        let risks =
            [lost, trial("set", "kill"), trial("set", "pause")].map(|trial| steering.risk(&trial));
        assert!(risks[0] > risks[1] && risks[1] > risks[2], "{risks:?}");
        (0..30).for_each(|_| steering.add_run(&trial("set", "pause")));
        assert_eq!(steering.avoiding(), Some(AVOIDING));
    }
}
