//! Keeps a search away from runs that would end in a known finding, or be spoiled. Pure.
//!
//! It avoids them only while they cost too much. Other defects may need the same faults.

use std::collections::{BTreeMap, BTreeSet};

use nemesis::FaultClass;

use super::trial::Trial;
use crate::failure::Needs;
use crate::run::combined;
use crate::scenario::Step;

/// The share of the runs that known findings may cost.
const TOLERATED: f64 = 0.08;
/// Shares of the runs that avoid them: while they cost more than that, and otherwise.
const AVOIDING_IF_COSTLY: f64 = 0.95;
const AVOIDING: f64 = 0.3;

/// The part of the risk of a workload that it is assumed to have with a setting that it never had.
const UNTRIED: f64 = 0.5;

/// The runs so far, and those that ended in a known finding.
#[derive(Debug, Clone, Copy, Default)]
struct Losses {
    runs: f64,
    lost: f64,
}

impl Losses {
    fn risk(self) -> f64 {
        self.lost / (self.runs + 1.0)
    }
}

/// The losses with each workload and each kind of fault.
#[derive(Debug, Default)]
pub(super) struct Steering {
    /// By the name of a workload, of a kind of fault, by that and ` at an event`, or by a workload with a
    /// setting.
    choices: BTreeMap<String, Losses>,
    all: Losses,
}

impl Steering {
    pub(super) fn add_run(&mut self, trial: &Trial) {
        self.all.runs += 1.0;

        for choice in choices(trial, None).into_iter().chain(all_with_settings(trial)) {
            self.choices.entry(choice).or_default().runs += 1.0;
        }
    }

    /// Counts a run as lost to a finding with these needs.
    pub(super) fn add_loss(&mut self, trial: &Trial, needs: Option<&Needs>) {
        self.all.lost += 1.0;
        for choice in choices(trial, needs).into_iter().chain(all_with_settings(trial)) {
            self.choices.entry(choice).or_default().lost += 1.0;
        }
    }

    /// The chance with which the next run should avoid known findings; none if there are none.
    pub(super) fn avoiding(&self) -> Option<f64> {
        let is_costly = self.all.lost > TOLERATED * self.all.runs;
        let has_losses = self.choices.values().any(|losses| losses.lost > 0.0);
        has_losses.then_some(if is_costly { AVOIDING_IF_COSTLY } else { AVOIDING })
    }

    /// Whether known findings take most runs, whichever are chosen.
    pub(super) fn loses_most_runs(&self) -> bool {
        self.all.risk() > 0.5
    }

    /// A measure for the chance that this trial is lost. A choice with many losses outweighs several
    /// that were only in the same runs. A workload is as safe as its safest setting makes it.
    pub(super) fn risk(&self, trial: &Trial) -> f64 {
        let risk = |choice: &String| self.choices.get(choice).map(|losses| losses.risk());
        let least = |choice: String| {
            let alone = risk(&choice).unwrap_or(0.0);
            let with =
                with_settings(trial, &choice).map(|pair| risk(&pair).unwrap_or(alone * UNTRIED));
            with.fold(alone, f64::min)
        };
        choices(trial, None).into_iter().map(|choice| least(choice).powi(2)).sum()
    }
}

/// A workload of this trial with each of its settings; nothing for another choice.
fn with_settings<'a>(trial: &'a Trial, workload: &'a str) -> impl Iterator<Item = String> {
    let is_workload = combined::parts(&trial.spec.workload).any(|own| own == workload);
    let settings =
        trial.spec.settings.iter().filter(move |_| is_workload).flat_map(|all| all.split(','));
    settings.map(move |setting| format!("{workload} with {setting}"))
}

fn all_with_settings(trial: &Trial) -> impl Iterator<Item = String> {
    combined::parts(&trial.spec.workload).flat_map(|workload| with_settings(trial, workload))
}

fn step_choice(step: &Step) -> String {
    format!("{}{}", step.fault, if step.is_at_event() { " at an event" } else { "" })
}

/// The workloads of a trial, and those of its faults that a finding with these needs may depend on.
fn choices(trial: &Trial, needs: Option<&Needs>) -> BTreeSet<String> {
    let is_needed = |kind: &str| {
        let mut classes = FaultClass::of(kind).into_iter().flat_map(FaultClass::and_milder);
        needs.is_none_or(|needs| classes.any(|class| needs.faults.contains(&class)))
    };
    let drawn = trial.faults().into_iter().filter(|kind| is_needed(kind));
    let steps = trial.spec.steps.iter().filter(|step| is_needed(&step.fault)).map(step_choice);
    drawn.chain(combined::parts(&trial.spec.workload)).map(str::to_owned).chain(steps).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunSpec;

    #[test]
    fn choices_that_were_lost_are_avoided_while_that_costs_too_much() {
        let trial =
            |workload, faults| Trial::new(RunSpec::default().workload(workload).faults(faults));
        let mut steering = Steering::default();
        let lost = trial("watch", "kill");
        steering.add_run(&lost);
        assert_eq!(steering.avoiding(), None);
        steering.add_loss(&lost, None);
        assert_eq!(steering.avoiding(), Some(AVOIDING_IF_COSTLY));
        let risks =
            [lost, trial("set", "kill"), trial("set", "pause")].map(|trial| steering.risk(&trial));
        assert!(risks[0] > risks[1] && risks[1] > risks[2], "{risks:?}");
        (0..30).for_each(|_| steering.add_run(&trial("set", "pause")));
        assert_eq!(steering.avoiding(), Some(AVOIDING));
    }

    #[test]
    fn a_workload_is_not_avoided_with_a_setting_that_spares_it() {
        let trial = |settings: &str| {
            let mut spec = RunSpec::default().workload("watch").faults("none");
            spec.settings = Some(settings.to_owned());
            Trial::new(spec)
        };
        let mut steering = Steering::default();
        for settings in
            ["a=1,progress=on", "a=2,progress=on", "a=1,progress=off", "a=2,progress=off"]
        {
            steering.add_run(&trial(settings));
            if settings.ends_with("on") {
                steering.add_loss(&trial(settings), Some(&Needs::default()));
            }
        }
        let [on, off] =
            ["a=1,progress=on", "a=1,progress=off"].map(|all| steering.risk(&trial(all)));
        assert!(on > off, "{on} {off}");
    }
}
