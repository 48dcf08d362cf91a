//! The negative controls that precede a search: which workloads get them, and their results in words.

use std::path::Path;

use platform::output;
use report::words;
use serde::{Deserialize, Serialize};
use workloads::registry;
use workloads::workload::Workload;

use super::plan::Plan;
use super::preflight;
use crate::campaign::child_runs::ChildRuns;
use crate::campaign::controls::{self, Control, Observed};
use crate::run::{RunSpec, World};

/// The folder in that of the search with the logs of controls that failed.
const FOLDER: &str = "controls";
/// Most workloads that get controls. Each needs a cluster of its own.
const WORKLOADS_MAX: usize = 4;

/// The controls of the latest command that has searched, or those of all shards.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Controls(Vec<Control>);

impl Controls {
    /// Makes the controls, and says at once if one has failed. None if the user stopped the command.
    pub(super) fn make(
        runs: &ChildRuns,
        folder: &Path,
        plan: &Plan,
    ) -> anyhow::Result<Option<Controls>> {
        let description = &plan.space.description;
        if runs.is_stopped() || description.external.is_some() {
            return Ok(None);
        }
        let spec = |workload: &&Workload| {
            let trial = preflight::trial(plan, workload.name, plan.world.unwrap_or(World::Real));
            let mut spec = preflight::spec(plan, &trial).seed(1).out(folder);
            spec.bug = None;
            spec
        };
        let specs: Vec<RunSpec> = workloads(plan).iter().map(spec).collect();
        let made = Controls(controls::make(runs, &specs, &folder.join(FOLDER))?);
        if runs.is_stopped() {
            return Ok(None);
        }
        for failure in made.failures() {
            output::note(&format!("warning: this search cannot pass: {failure}"));
        }
        Ok(Some(made))
    }

    pub(super) fn join(&mut self, other: Controls) {
        for control in other.0 {
            match self.0.iter_mut().find(|known| known.workload == control.workload) {
                Some(known) if known.has_failed() => {}
                Some(known) => *known = control,
                None => self.0.push(control),
            }
        }
    }

    /// A line for each control that has failed, with its hint.
    pub(super) fn failures(&self) -> Vec<String> {
        let line = |control: &Control| {
            let hint = control.hint().map(|hint| format!("; hint: {hint}")).unwrap_or_default();
            let Control { workload, .. } = control;
            output::one_line(&format!("the control of {workload} was {}{hint}", control.sentence()))
        };
        self.0.iter().filter(|control| control.has_failed()).map(line).collect()
    }

    /// The lines for the terminal; empty if no control was made.
    pub(super) fn lines(&self) -> String {
        let failures = self.failures();
        if !failures.is_empty() {
            return format!("controls    {}\n", failures.join("\n            "));
        }
        let workloads: Vec<&str> = self.0.iter().map(|control| control.workload.as_str()).collect();
        if workloads.is_empty() {
            return String::new();
        }
        if self.0.iter().all(|control| matches!(control.observed, Observed::OfTemplate { .. })) {
            let lines = self.0.iter().map(|control| {
                output::one_line(&format!("{}: {}", control.workload, control.sentence()))
            });
            return format!("controls    {}\n", Vec::from_iter(lines).join("\n            "));
        }
        format!("controls    passed with {}\n", words::list(&workloads))
    }
}

/// The workloads whose code may be mistaken: the first one, those of the description, and for a
/// client program one of each interface.
fn workloads(plan: &Plan) -> Vec<&'static Workload> {
    let description = &plan.space.description;
    let offered = description.offered_workloads();
    let searched = plan.space.workloads.iter();
    let searched = searched.filter_map(|name| offered.iter().find(|known| known.name == *name));
    if description.has_own_load() {
        return searched.copied().collect();
    }
    let is_own = |workload: &Workload| registry::workload(workload.name).is_none();
    let mut built_in: Vec<&Workload> = Vec::new();
    let mut chosen = Vec::new();
    for &workload in searched {
        let has_same_code = |other: &&Workload| {
            description.protocol().is_some() || other.interface == workload.interface
        };
        if is_own(workload) {
            chosen.push(workload);
        } else if !built_in.iter().any(has_same_code) {
            built_in.push(workload);
        }
    }
    let further = built_in.split_off(built_in.len().min(1));
    built_in.into_iter().chain(chosen).chain(further).take(WORKLOADS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::controls::Observed;
    use crate::search::state::State;

    #[test]
    fn a_control_that_failed_in_one_shard_keeps_valid_runs_from_passing() {
        let of = |observed: &Observed| {
            Controls(vec![Control { workload: "set".to_owned(), observed: observed.clone() }])
        };
        let passed = Observed::Noticed { verdict: "invalid".to_owned() };
        let failed = Observed::NotMade { reason: "no start".to_owned() };
        for [first, second] in [[&passed, &failed], [&failed, &passed]] {
            let mut whole = of(first);
            whole.join(of(second));
            assert_eq!(whole.failures(), ["the control of set was not made: no start"]);
            let mut state = State::new("store".to_owned(), None, 1);
            state.ledger().add("set", &crate::findings::green::Standing::Valid);
            assert_eq!(state.tally().exit_code(), 0);
            state.controls = whole;
            assert_eq!(state.tally().exit_code(), 2);
        }
    }
}
