//! Decides under which finding a failed run belongs, as far as the experiments so far allow.

use std::path::{Path, PathBuf};

use platform::output;
use report::recorded_run;

use super::{Case, Triage};
use crate::campaign::folder::RUNS;
use crate::explain::accepted::Entry;
use crate::explain::isolate::{IfUnknown, Known, Specimen};
use crate::explain::sighting::repeating;
use crate::run::process::command_line;
use crate::scenario::FaultClass;
use crate::scenario::Needs;
use crate::search::finding::{Finding, Id, Stage};
use crate::search::findings::Novelty;
use crate::search::state::State;
use crate::search::status;
use crate::search::steering::Steering;

/// The violations that are left to file, and whether the folder of their run is needed already.
pub(super) struct Filed {
    pub(super) others: Vec<Finding>,
    pub(super) is_needed: bool,
}

impl Triage {
    /// Takes the violations of a run. Returns whether its folder is needed.
    pub(in crate::search) fn admit(
        &mut self,
        state: &mut State,
        steering: &mut Steering,
        found: Vec<Finding>,
    ) -> bool {
        let mut is_needed = false;
        for mut found in found {
            if found.trial().is_some_and(|trial| !trial.spec.steps.is_empty()) {
                // The steps would fill the screen.
                let scenario = self.run_of(&found).join(crate::scenario::FILE);
                let scenario = command_line::quoted(scenario.as_os_str());
                found.command = command_line::with_arguments(&[format!("--scenario {scenario}")]);
            }
            let related: Vec<&Finding> =
                state.findings.0.iter().filter(|known| known.is_related(&found.symptom)).collect();
            let is_first = related.is_empty() && self.accepted.known(&found.symptom).is_empty();
            // It would count no more than the suspect does.
            let suspect = related
                .iter()
                .find(|known| known.is_suspected && known.refused.is_subset(&found.refused));
            found.needs = suspect.and_then(|suspect| suspect.needs.clone());
            if is_first || suspect.is_some() || !found.can_be_varied() {
                is_needed |= self.file(state, steering, found, 0);
            } else {
                state.unfiled.push(found);
                is_needed = true;
            }
        }
        is_needed
    }

    /// Files the violations of an entry's own scenario that it covers, and returns the others. If that
    /// has no fault beyond the entry's needs, experiments could leave out nothing else.
    pub(super) fn file_retried(
        &mut self,
        state: &mut State,
        steering: &mut Steering,
        position: usize,
        found: Vec<Finding>,
    ) -> Filed {
        let Entry { finding: identity, scenario, .. } = &self.accepted.entries[position];
        let needs = identity.needs.clone().filter(|needs| {
            scenario.steps.iter().all(|step| needs.faults.contains(&FaultClass::of(&step.fault)))
        });
        let (own, others): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|found| needs.is_some() && identity.covers(&found.symptom));
        let mut is_needed = false;
        for mut found in own {
            found.needs.clone_from(&needs);
            is_needed |= self.file(state, steering, found, 0);
        }
        Filed { others, is_needed }
    }

    /// Adds a violation to the findings, and prints what is new. Returns whether its folder is needed.
    fn file(
        &mut self,
        state: &mut State,
        steering: &mut Steering,
        mut found: Finding,
        experiments: usize,
    ) -> bool {
        let entry = self.entry_of(&found);
        found.accepted = entry.map(Entry::label);
        let mut further = std::mem::take(&mut found.further);
        further.retain(|other| {
            entry.is_some_and(|entry| !entry.finding.covers_beside(&found.symptom, &other.symptom))
        });
        if entry.is_some() {
            state.acceptance.lost_runs += (experiments + found.trial().iter().count()) as u64;
        }
        let is_known = entry.is_some()
            || state.findings.0.iter().any(|known| known.is_related(&found.symptom));
        if let Some(trial) = found.trial().filter(|_| is_known) {
            steering.add_loss(trial, found.needs.as_ref(), experiments);
        }
        let report = self.run_of(&found).join("report.html");
        let novelty = state.findings.add(found, state.seconds);
        state.findings.mark_suspects(&state.harmless_refusals);
        if let Novelty::Finding(text) | Novelty::Symptom(text) = &novelty {
            print(&format!("{text}  report  {}\n", report.display()));
        }
        self.admit(state, steering, further) || novelty != Novelty::None
    }

    /// Whether an entry covers a finding of an earlier search.
    pub(in crate::search) fn accepts(&self, finding: &Finding) -> bool {
        self.entry_of(finding).is_some()
    }

    fn entry_of(&self, finding: &Finding) -> Option<&Entry> {
        // The system's own words do not excuse a run whose experiments are missing.
        let is_tested = finding.needs.is_some() || !finding.can_be_varied();
        let symptoms = std::slice::from_ref(&finding.symptom);
        self.accepted.entry(symptoms, finding.needs.as_ref()).filter(|_| is_tested)
    }

    fn run_of(&self, finding: &Finding) -> PathBuf {
        self.root.join(finding.folder.as_deref().unwrap_or_default())
    }

    /// The findings under which this one may be filed; none while it waits for the needs of another.
    pub(super) fn known(&self, state: &State, finding: &Finding) -> Option<Vec<Known>> {
        let symptom = &finding.symptom;
        let is_candidate = |other: &&Finding| {
            other.id != finding.id && other.accepted.is_none() && other.is_related(symptom)
        };
        let known = |other: &Finding| {
            let has_damage = other.forms().any(|form| form.damage >= symptom.damage);
            Some(Known { needs: other.needs.clone()?, has_damage })
        };
        let filed = || state.findings.0.iter().filter(is_candidate);
        if let Some(own) = &finding.needs {
            return Some(
                filed().filter_map(known).filter(|other| is_more(own, &other.needs)).collect(),
            );
        }
        let mut all = self.accepted.known(symptom);
        let is_unfiled = state.findings.number(finding.id).is_none();
        let is_open = |other: &Finding| {
            other.needs.is_none() && self.cases.iter().any(|case| case.id == other.id)
        };
        if is_unfiled && all.is_empty() && filed().any(is_open) {
            return None;
        }
        all.extend(
            filed().chain(state.inherited_findings().iter().filter(is_candidate)).filter_map(known),
        );
        Some(all)
    }

    /// Opens the cases that are due, and closes those whose experiments are complete.
    pub(in crate::search) fn advance(&mut self, state: &mut State, steering: &mut Steering) {
        state.findings.mark_suspects(&state.harmless_refusals);
        loop {
            self.cases.retain(|case| state.filed_or_not().any(|finding| finding.id == case.id));
            let is_due = |finding: &&Finding| {
                finding.needs.is_none() && finding.accepted.is_none() && finding.can_be_varied()
            };
            state.filed_or_not().filter(is_due).for_each(|finding| self.open(finding));
            let decided = self.cases.iter().enumerate().find_map(|(position, case)| {
                let finding = state.filed_or_not().find(|finding| finding.id == case.id)?;
                let known = self.known(state, finding).filter(|_| !self.is_testing(case.id))?;
                Some((position, case.specimen.needs(&known).ok()?))
            });
            let Some((position, needs)) = decided else { return };
            let case = self.cases.remove(position);
            let kept = needs.and_then(|needs| self.close(state, steering, &case, needs));
            for run in case.specimen.failed_runs().filter(|run| Some(*run) != kept.as_deref()) {
                self.remove_unless_used(state, run);
            }
        }
    }

    /// Begins the experiments on the run of a finding. One that has needs keeps them, unless they
    /// turn out to be those of another.
    fn open(&mut self, finding: &Finding) {
        let id = finding.id;
        if self.unreadable.contains(&id) || self.cases.iter().any(|case| case.id == id) {
            return;
        }
        let run = self.run_of(finding);
        let results = recorded_run::results(&run).ok();
        let sighting = results.and_then(|results| repeating(&finding.symptom, &run, &results));
        match sighting.and_then(|sighting| Specimen::new(&run, &sighting, &self.baseline).ok()) {
            Some(mut specimen) => {
                if finding.needs.is_some() {
                    specimen.if_unknown = IfUnknown::GiveUp;
                }
                self.cases.push(Case { id, specimen });
            }
            None => self.unreadable.push(id),
        }
    }

    /// Files a case that has these needs. Returns the folder of its run if that is kept as an example.
    fn close(
        &mut self,
        state: &mut State,
        steering: &mut Steering,
        case: &Case,
        needs: Needs,
    ) -> Option<PathBuf> {
        let smallest = case.specimen.smallest_run(&needs);

        let mut kept = None;
        if let Some(position) = state.unfiled.iter().position(|finding| finding.id == case.id) {
            let mut found = state.unfiled.remove(position);
            found.needs = Some(needs);
            found.accepted = self.entry_of(&found).map(Entry::label);
            if state.findings.0.iter().all(|known| !known.is_same(&found)) {
                self.reduce(&mut found, smallest);
            }
            let run = self.run_of(&found);
            kept = self.file(state, steering, found, case.specimen.runs()).then_some(run);
        } else {
            let finding = state
                .findings
                .get_mut(case.id)
                .filter(|finding| finding.needs.as_ref() != Some(&needs))?;
            let words = needs.to_string();
            let has_fewer = finding.needs.replace(needs).is_some();
            finding.is_written = false;
            if finding.progress().is_none() || has_fewer {
                self.reduce(finding, smallest);
            }
            state.acceptance.add(&self.accepted, &mut state.findings);
            let number = state.findings.number(case.id).unwrap_or_default();
            print(
                &state
                    .findings
                    .reunite(case.id)
                    .unwrap_or(format!("\nfinding {number} needs {words}\n")),
            );
        }
        self.question_greater_needs(state, case.id);
        kept
    }

    fn reduce(&self, finding: &mut Finding, smallest: Option<&Path>) {
        smallest.into_iter().for_each(|run| finding.set_smallest(&self.root, run, Stage::Reduced));
    }

    /// A finding that needs more than this one may have got that by chance, so its run is compared too.
    fn question_greater_needs(&mut self, state: &State, id: Id) {
        let all = || state.findings.0.iter().filter(|finding| finding.accepted.is_none());
        let Some(new) = all().find(|finding| finding.id == id) else { return };
        let needs_more = |other: &&Finding| {
            let both = other.needs.as_ref().zip(new.needs.as_ref());
            new.is_related(&other.symptom) && both.is_some_and(|(more, less)| is_more(more, less))
        };
        all().filter(needs_more).for_each(|other| self.open(other));
    }

    /// Removes the folder of a run with its output, unless a finding or an experiment has it.
    fn remove_unless_used(&self, state: &State, run: &Path) {
        let slot = |run: &Path| {
            let runs = self.root.join(RUNS).canonicalize().ok()?;
            Some(runs.join(run.canonicalize().ok()?.strip_prefix(&runs).ok()?.iter().next()?))
        };
        let Some(own) = slot(run) else { return };
        let named = state.filed_or_not().flat_map(Finding::runs).map(|run| self.root.join(run));
        let tested =
            self.cases.iter().flat_map(|case| case.specimen.failed_runs()).map(Path::to_owned);
        if named.chain(tested).all(|other| slot(&other).as_ref() != Some(&own)) {
            // The user may delete a folder that is left.
            let _ = std::fs::remove_dir_all(own);
        }
    }

    /// Files the runs that are left without their experiments. None of them is accepted.
    pub(in crate::search) fn give_up(&mut self, state: &mut State, steering: &mut Steering) {
        while let Some(found) = state.unfiled.pop() {
            if !self.accepted.known(&found.symptom).is_empty() {
                print(&format!(
                    "\nno time was left to test whether this is accepted: {}\n",
                    output::one_line(found.title())
                ));
            }
            self.file(state, steering, found, 0);
        }
        for case in std::mem::take(&mut self.cases) {
            case.specimen.failed_runs().for_each(|run| self.remove_unless_used(state, run));
        }
    }
}

fn is_more(needs: &Needs, other: &Needs) -> bool {
    needs != other && needs.include(other)
}

fn print(text: &str) {
    status::clear();
    output::result(text);
}
