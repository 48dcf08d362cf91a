//! Appends outcomes to the journal of a running campaign, and keeps an evaluation of it up to date.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use runner::run::Run;

use crate::evaluation::{Campaign, CampaignFacts, CiJob, Evaluation, RunStatus};
use crate::executor::node_data::{self, RUNS_WITH_NODE_DATA};
use crate::grouping::{Finding, Occurrence};
use crate::outcome::{Explanation, RunOutcome, RunPurpose};
use crate::render::live_findings;

/// Number of runs with the same failure that keep their files.
pub const KEPT_RUNS: usize = 3;
/// Maximum number of runs with the same failure that keep their files because they had fewer faults.
const KEPT_MILDER_RUNS_MAX: usize = 20;
/// Up to this number of runs, the journal is evaluated after every run.
const SHORT_JOURNAL: usize = 500;
/// A longer journal is evaluated again only after this multiple of the time that the last evaluation
/// took. Otherwise the total time for evaluations would grow with the square of the number of runs.
const EVALUATION_PAUSE_FACTOR: u32 = 50;

/// The only writer of a running campaign's journal.
pub(super) struct Recorder {
    /// The campaign's folder.
    pub(super) root: PathBuf,
    pub(super) campaign: Campaign,
    pub(super) evaluation: Evaluation,
    /// The time from which `evaluation` should be computed again. `None` while it is up to date.
    outdated_from: Option<Instant>,
    next_evaluation: Instant,
    /// The failures of all runs that have kept their files.
    kept: Vec<Occurrence>,
    /// Number of inconclusive runs that have kept their node data.
    inconclusive_with_data: usize,
    /// The time up to which [`Campaign::seconds`] was counted. `None` before the first test.
    pub(super) clock: Option<Instant>,
    /// The text about new findings that is to be printed once they are saved.
    pub(super) news: String,
}

impl Recorder {
    pub(super) fn new(root: &Path, mut campaign: Campaign) -> Recorder {
        campaign.job = CiJob::current(root);
        campaign.journal.ran_out_of_disk = false;
        let with_files = campaign.journal.runs.iter().filter(|run| run.folder.is_some());
        Recorder {
            root: root.to_owned(),
            kept: with_files.flat_map(|run| Occurrence::all_of(run, &campaign.accepted)).collect(),
            evaluation: campaign.evaluate(&CampaignFacts::default()),
            campaign,
            outdated_from: None,
            next_evaluation: Instant::now(),
            inconclusive_with_data: 0,
            clock: None,
            news: String::new(),
        }
    }

    /// Appends a run to the journal. The returned outcome has a folder only if the files are worth keeping.
    pub(super) fn record(
        &mut self,
        mut outcome: RunOutcome,
        run: Option<&Run>,
    ) -> (Arc<RunOutcome>, RunStatus) {
        if let Some(counted) = &mut self.clock {
            self.campaign.seconds +=
                std::mem::replace(counted, Instant::now()).elapsed().as_secs_f64();
        }
        outcome.ended_after = self.campaign.seconds;
        let mut outcome = Arc::new(outcome);
        let occurrences = Occurrence::all_of(&outcome, &self.campaign.accepted);
        let status = RunStatus::of_run(&outcome.evidence, &occurrences);
        let is_test = matches!(outcome.purpose, RunPurpose::Case(_) | RunPurpose::Generated);
        if let Some(run) = run
            && is_test
            && status == RunStatus::Valid
            && occurrences.is_empty()
        {
            self.campaign.usual_lines.add_run(run);
        }

        let shows_something_new = occurrences.iter().any(|it| self.shows_something_new(it));
        let needs_reading =
            is_test && (status.is_error() || matches!(status, RunStatus::Undecided(_)));
        if shows_something_new || needs_reading {
            self.kept.extend(occurrences);
        } else {
            drop(occurrences);
            forget_files(Arc::make_mut(&mut outcome));
        }
        self.campaign.journal.runs.push(outcome.clone());
        self.outdated_from = Some(self.next_evaluation);
        // A suite repeats every failed run, but only the repetitions of an example change a finding.
        let is_further_repetition = matches!(outcome.purpose, RunPurpose::Repetition { of, .. }
            if self.evaluation.findings.iter().all(|it| it.example.run.id != of));
        if shows_something_new
            || outcome.purpose.is_follow_up() && !is_further_repetition
            || self.campaign.journal.runs.len() <= SHORT_JOURNAL
        {
            self.evaluate();
        } else {
            self.evaluate_if_due();
        }
        (outcome, status)
    }

    /// Whether few runs with files have a failure of `new`, or all of them had more faults. A run with
    /// fewer faults may turn out to have another cause, and then needs files for its own finding.
    fn shows_something_new(&self, new: &Occurrence) -> bool {
        new.signatures().enumerate().any(|(position, failure)| {
            let has_failure = |it: &&Occurrence| {
                let own = it.signatures().take(if position == 0 { 1 } else { usize::MAX });
                it.accepted == new.accepted
                    && it.run.evidence.conditions.system == new.run.evidence.conditions.system
                    && { own }.any(|own| own.resembles(failure))
            };
            let kept = Vec::from_iter(self.kept.iter().filter(has_failure));
            if position > 0 || new.run.purpose.is_follow_up() {
                return kept.is_empty();
            }
            let had = new.possible_causes();
            let is_milder = kept.iter().all(|it| !had.meet_faults(&it.possible_causes().faults));
            // A simulated run is the better example, because it repeats exactly.
            let is_first_simulated =
                new.run.is_simulated && kept.iter().all(|it| !it.run.is_simulated);
            kept.len() < KEPT_RUNS
                || is_first_simulated
                || is_milder && kept.len() < KEPT_MILDER_RUNS_MAX
        })
    }

    /// Whether the run that was just recorded should keep its node data: it is among the first runs of a
    /// finding, or among the first inconclusive runs.
    pub(super) fn keeps_node_data(&mut self, outcome: &RunOutcome, status: &RunStatus) -> bool {
        if outcome.failures.is_empty() {
            self.inconclusive_with_data += usize::from(*status != RunStatus::Valid);
            return self.inconclusive_with_data <= RUNS_WITH_NODE_DATA;
        }
        let Some(own) = outcome.folder.as_deref() else { return false };
        let has_data = |run: &&&str| !node_data::folders(&self.root.join(run)).is_empty();
        let mut runs_of_findings = self.evaluation.findings.iter().map(Finding::folders);
        runs_of_findings.any(|runs| {
            runs.contains(own) && runs.iter().filter(has_data).count() <= RUNS_WITH_NODE_DATA
        })
    }

    /// Appends `explanation`, which takes the place of all earlier explanations of its failure.
    pub(super) fn record_explanation(&mut self, explanation: Explanation) {
        let explanations = &mut self.campaign.journal.explanations;
        let earlier = explanations.iter().filter(|it| it.about == explanation.about);
        let revision = earlier.map(|it| it.revision + 1).max().unwrap_or(0);
        explanations.push(Explanation { revision, ..explanation });
        self.evaluate();
    }

    /// Whether the journal refers to a run in `folder`, which is relative to the campaign's folder.
    pub(super) fn needs_files_in(&self, folder: &str) -> bool {
        let smallest = self.evaluation.findings.iter().map(|finding| &finding.smallest);
        self.kept
            .iter()
            .chain(smallest)
            .flat_map(|it| &it.run.folder)
            .any(|run| Path::new(run).starts_with(folder))
    }

    pub(super) fn evaluate_if_due(&mut self) {
        if self.outdated_from.is_some_and(|time| time <= Instant::now()) {
            self.evaluate();
        }
    }

    /// Brings `evaluation` up to date, and describes the findings that have changed in `news`.
    pub(super) fn evaluate(&mut self) {
        let began = Instant::now();
        let before = std::mem::replace(
            &mut self.evaluation,
            self.campaign.evaluate(&CampaignFacts::default()),
        );
        self.news += &live_findings::describe_changes(
            &before.findings,
            &self.evaluation.findings,
            &self.root,
        );
        self.outdated_from = None;
        self.next_evaluation = Instant::now() + began.elapsed() * EVALUATION_PAUSE_FACTOR;
    }
}

/// Removes the parts of an outcome that only a page needs. The failures and their titles stay.
fn forget_files(outcome: &mut RunOutcome) {
    if outcome.folder.take().is_some() && !outcome.failures.is_empty() {
        // The local command may name a scenario file in the run's folder.
        outcome.command.clear();
        outcome.generated = None;
    }
    for failure in &mut outcome.failures {
        (failure.operations, failure.explanation) = (Vec::new(), Vec::new());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evaluation::tests::{LOST, LOW, outcome};

    #[test]
    fn only_the_first_runs_and_runs_with_something_new_keep_their_files() {
        let mut recorder = Recorder::new("/nowhere".as_ref(), Campaign::default());
        let mut keeps = |fault, failures| {
            recorder.record(outcome("a", &[fault], failures), None).0.folder.is_some()
        };
        assert_eq!([(); 4].map(|()| keeps("kill", &[LOST])), [true, true, true, false]);
        assert!(keeps("kill", &[LOST, LOW]) && !keeps("kill", &[LOST, LOW]));
        assert!(keeps("pause", &[LOST]) && keeps("kill", &[LOW]) && !keeps("kill", &[]));
        assert_eq!(
            Vec::from_iter(recorder.evaluation.findings.iter().map(|it| it.run_count())),
            [7, 1]
        );
    }
}
