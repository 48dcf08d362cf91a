//! The released JSON form of findings and of a campaign's totals.
//!
//! Releases up to da78e4e8 stored results instead of the outcomes of runs. This module converts such
//! files to a [`Campaign`] when they are read. `findings.json` is still written in the same form,
//! because CI scripts read it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use report::exit_code::{Exit, Tally};
use runner::failure::{Evidence, FaultsAndSettings, Signature, Trigger};
use runner::run::Run;
use runner::run::{World, detection};
use runner::scenario::{Rate, Symptom};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::acceptance::{self, EntryReport, Label};
use crate::evaluation::campaign::TICK;
use crate::evaluation::history::AbsentFailure;
use crate::evaluation::journal::ImportedTotals;
use crate::evaluation::{Campaign, CaseCounts, FailureAge, Request, RunCounts, Untested};
use crate::executor::controls::Control;
use crate::grouping::{self, FailureGroup, Finding, Occurrence};
use crate::outcome::assertions::AssertionCounts;
use crate::outcome::test_commands::{Executions, TestCommands};
use crate::outcome::{
    Explanation, FailureId, GeneratedCase, Observations, RunFailure, RunId, RunOutcome, RunPurpose,
    ShrinkStage, UsualLines,
};

/// A finding as `findings.json` has it. [`Finding`] and [`RunFailure`] describe the fields.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FindingJson {
    /// The signature of the primary failure. Empty up to release dbbe8669, which had only `symptom`.
    lead: Signature,
    #[serde(flatten)]
    symptom: Symptom,
    title: String,
    occurrences: Vec<OccurrenceJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    needs: Option<FaultsAndSettings>,
    untested: BTreeSet<String>,
    needs_posix: bool,
    is_tested: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    accepted: Option<Label>,
    refused: BTreeSet<String>,
    in_real_world: Rate,
    is_suspected: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<Rate>,
    also: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    shrunk: Option<Box<FindingJson>>,
    stage: ShrinkStage,
    after: f64,
    promise: String,
    summary: String,
    operations: Vec<String>,
    explanation: Vec<String>,
    command: String,
    further_plans: BTreeMap<String, String>,
    folder: Option<String>,
    pub seed: u64,
    #[serde(rename = "in_sealed_world")]
    in_simulation: bool,
    pub trial: Option<GeneratedCase>,
    times: u64,
    repeated: u32,
    confirmed: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    portable_command: Option<String>,
    age: FailureAge,
    #[serde(skip_serializing)]
    lacks_page: bool,
}

/// Runs of a finding that had equal evidence.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct OccurrenceJson {
    run: Evidence,
    #[serde(skip_serializing_if = "Option::is_none")]
    case: Option<String>,
    /// The failures of `run` that belong to the finding, the primary failure first.
    own: Vec<Signature>,
    times: u64,
    folder: Option<String>,
    cpu_seconds: Option<f64>,
}

/// The top level of a released `hunt.json`, or the object `judge` in a released `record.json`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct CampaignJson {
    seconds: f64,
    #[serde(flatten)]
    counts: RunCounts,
    /// The counts of each case. `None` up to release dbbe8669.
    ledger: Option<BTreeMap<String, CaseCounts>>,
    findings: Vec<FindingJson>,
    /// Failed runs that a search had not yet assigned to a finding when it was stopped.
    unfiled: Vec<FindingJson>,
    controls: Vec<Control>,
    acceptance: AcceptanceJson,
    harmless_refusals: BTreeSet<String>,
    goals: AssertionCounts,
    limits: BTreeMap<String, bool>,
    /// Release dbbe8669 stored a word for each command, and later releases stored counts.
    test_commands: BTreeMap<String, Value>,
    has_own_load: bool,
    fails_unreached: bool,
    untested: Untested,
    history: HistoryJson,
    usual_lines: UsualLines,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AcceptanceJson {
    entries: Vec<EntryReport>,
    lost_runs: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct HistoryJson {
    commit: Option<String>,
    mixed_commits: Vec<String>,
    absent: Vec<AbsentFailure>,
}

impl CampaignJson {
    pub(crate) fn is_empty(&self) -> bool {
        self.counts.runs == 0 && self.findings.is_empty()
    }

    /// Converts the results of the campaign in the folder `root`.
    pub(crate) fn into_campaign(mut self, root: &Path) -> serde_json::Result<Campaign> {
        self.findings.append(&mut self.unfiled);
        let cases = self.ledger.take().unwrap_or_else(|| self.cases_of_early_search());
        let executions = |stored: Value| match stored.as_str() {
            Some(word) => {
                let mut executions = Executions::default();
                (executions.succeeded, executions.killed) =
                    ((word == "succeeded").into(), (word == "begun").into());
                Ok(executions)
            }
            None => serde_json::from_value(stored),
        };
        let commands = self.test_commands.into_iter().map(|(name, it)| Ok((name, executions(it)?)));
        let observations = Observations {
            assertions: self.goals,
            test_commands: TestCommands(commands.collect::<serde_json::Result<_>>()?),
            checked_limits: self.limits,
            refused_calls: self.harmless_refusals,
            has_own_load: self.has_own_load,
            ..Observations::default()
        };
        let mut campaign = Campaign {
            request: Request {
                untested: self.untested,
                fails_unreached: self.fails_unreached,
                ..Request::default()
            },
            seconds: self.seconds,
            usual_lines: self.usual_lines,
            lacks_finding_pages: self.findings.iter().any(|finding| finding.lacks_page),
            ..Campaign::default()
        };
        campaign.history.commits =
            self.history.commit.into_iter().chain(self.history.mixed_commits).collect();
        campaign.history.absent = self.history.absent;
        let mut previous = 0.0_f64;
        for mut finding in self.findings {
            // Findings are numbered by their time, and the stored pages must keep their numbers.
            finding.after = finding.after.max(previous + TICK);
            previous = finding.after;
            finding.with_signature(root).add_to(&mut campaign);
        }
        campaign.seconds = campaign.seconds.max(previous + TICK);
        let journal = &mut campaign.journal;
        (journal.controls, journal.entry_reports) = (self.controls, self.acceptance.entries);

        let mut counts = self.counts;
        (counts.cases, counts.masked) = (cases, self.acceptance.lost_runs);
        // These runs are now in the journal, and would otherwise count twice.
        let follow_ups =
            journal.runs.iter().filter(|run| run.purpose.is_follow_up()).count() as u64;
        let scenarios: u64 =
            journal.entry_reports.iter().map(|report| u64::from(report.runs)).sum();
        counts.experiments = counts.experiments.saturating_sub(follow_ups + scenarios);
        journal.imported_totals.push(ImportedTotals {
            ended_after: campaign.seconds,
            counts,
            observations,
        });
        Ok(campaign)
    }

    /// The first releases counted only the runs of a whole search, and passed it if few enough were
    /// inconclusive. One case that stands for the whole search keeps that verdict.
    fn cases_of_early_search(&self) -> BTreeMap<String, CaseCounts> {
        let RunCounts { runs, errors, unknown, valid, .. } = self.counts;
        let has_failure = self.findings.iter().any(|finding| finding.accepted.is_none());
        if runs == 0 || has_failure || valid == 0 && !self.findings.is_empty() {
            return BTreeMap::new();
        }
        let mut tally = Tally::search();
        tally.add_many(Exit::Valid, runs.saturating_sub(errors + unknown));
        tally.add_many(Exit::Unknown, unknown);
        tally.add_many(Exit::HarnessFailure, errors);
        let mut case = CaseCounts::default();
        (case.runs, case.reason) = (runs, "too many runs had no verdict".to_owned());
        case.valid = (tally.exit() == Exit::Valid).into();
        case.harness_errors = if tally.exit() == Exit::HarnessFailure { runs } else { 0 };
        [("the search".to_owned(), case)].into()
    }
}

impl FindingJson {
    pub(crate) fn new(finding: &Finding, age: FailureAge) -> FindingJson {
        let Trigger { untested, .. } = finding.trigger.clone().unwrap_or_default();
        // The journal has all runs. Listing them here too would double the size of a long search.
        let with_files = finding.occurrences.iter().filter(|it| it.run.folder.is_some());
        let occurrences = with_files.map(|it| OccurrenceJson {
            run: it.run.evidence.clone(),
            case: it.run.case().map(str::to_owned),
            own: it.signatures().cloned().collect(),
            times: it.run.run_count(),
            folder: it.run.folder.clone(),
            cpu_seconds: it.run.cpu_seconds,
        });
        let also = finding
            .other_failures
            .iter()
            .filter_map(|(text, folder)| Some((text.clone(), folder.clone()?)));
        let plans = finding
            .further_plans()
            .map(|it| (it.run.command.clone(), it.primary().summary.clone()));
        FindingJson {
            occurrences: occurrences.collect(),
            needs: finding.required_faults_and_settings().cloned(),
            untested,
            needs_posix: finding.needs_posix(),
            is_tested: finding.explanation.are_experiments_done,
            accepted: finding.accepted_label().cloned(),
            refused: finding.refused_calls.clone(),
            in_real_world: finding.in_real_world,
            is_suspected: finding.is_suspected,
            rate: finding.explanation.rate,
            also: also.collect(),
            shrunk: finding
                .explanation
                .shrink_stage()
                .map(|_| Box::new(FindingJson::of_run(&finding.smallest))),
            stage: finding.explanation.stage,
            after: finding.found_after(),
            further_plans: plans.collect(),
            times: finding.run_count().max(1),
            repeated: finding.repetitions.runs,
            confirmed: finding.repetitions.failed,
            portable_command: Some(finding.smallest.run.portable_command.clone())
                .filter(|it| !it.is_empty()),
            age,
            ..FindingJson::of_run(&finding.example)
        }
    }

    /// The fields that describe a single run.
    fn of_run(occurrence: &Occurrence) -> FindingJson {
        let (run, failure) = (&occurrence.run, occurrence.primary().clone());
        let lead = failure.signature;
        let words = lead.name.as_ref().or(lead.message.as_ref()).filter(|words| !words.is_empty());
        let kind = words.map_or(lead.check.clone(), |words| format!("{}: {words}", lead.check));
        FindingJson {
            symptom: Symptom {
                kind,
                anomalies: lead.anomaly.iter().cloned().collect(),
                ..Symptom::default()
            },
            lead,
            title: failure.title,
            promise: failure.guarantee,
            summary: failure.summary,
            operations: failure.operations,
            explanation: failure.explanation,
            command: run.command.clone(),
            folder: run.folder.clone(),
            seed: run.seed,
            in_simulation: run.is_simulated,
            trial: run.generated.as_deref().cloned(),
            times: 1,
            ..FindingJson::default()
        }
    }

    /// Whether `accepted` suppresses the failures of the finding's first run.
    pub(crate) fn is_accepted_by(&self, accepted: &acceptance::Accepted) -> bool {
        let first = self.occurrences.first();
        first.is_some_and(|it| {
            it.own.iter().all(|failure| accepted.entry_for(failure, &it.run).is_some())
        })
    }

    /// Gives a finding of release dbbe8669 or earlier its signature, from the files of its run in the
    /// campaign's folder `root` if they still exist.
    pub(crate) fn with_signature(mut self, root: &Path) -> FindingJson {
        if !self.lead.check.is_empty() {
            return self;
        }
        let Some(folder) = self.folder.clone() else {
            return FindingJson { lead: Signature::of_check(&self.symptom.kind), ..self };
        };
        let forms = super::symptoms::signatures(&self.symptom, &self.title, &[]);
        let is_own = |seen: &Signature| {
            forms.iter().any(|form| {
                form.matches_failure(seen) || seen.is_wrong_data() && form.check == seen.check
            })
        };
        let run = Run::read(&root.join(&folder)).ok();
        let groups =
            grouping::group_failures(run.iter().flat_map(Run::failures).cloned().collect());
        let own =
            groups.iter().map(FailureGroup::signatures).find(|group| group.iter().any(is_own));
        self.lead = own.as_ref().unwrap_or(&forms).first().cloned().unwrap_or_default();
        // These releases partly guessed the trigger, and could shrink a run to another failure.
        self.needs = None;
        let shows_failure = |run: &String| {
            Run::read(&root.join(run))
                .is_ok_and(|it| it.find(&self.lead.in_any_workload()).is_some())
        };
        if shows_failure(&folder) {
            self.shrunk.take_if(|shrunk| !shrunk.folder.iter().any(shows_failure));
        }
        if let Some((own, run)) =
            own.zip(run.and_then(|it| detection::evidence::of_finished(&it).ok()))
        {
            self.occurrences = vec![OccurrenceJson {
                run,
                own,
                folder: Some(folder),
                ..OccurrenceJson::default()
            }];
        }
        self
    }

    /// Adds the outcomes and explanations from which `evaluate` computes this finding again.
    fn add_to(mut self, campaign: &mut Campaign) {
        let position = self
            .occurrences
            .iter()
            .position(|it| it.folder == self.folder && it.own.first() == Some(&self.lead));
        let of_example = match position.or((!self.occurrences.is_empty()).then_some(0)) {
            Some(position) => self.occurrences.remove(position),
            // The store's simulation stored no evidence, and neither did the first releases.
            None => OccurrenceJson { own: vec![self.lead.clone()], ..OccurrenceJson::default() },
        };
        let listed = self.occurrences.iter().map(|it| it.times).sum::<u64>()
            + self.further_plans.len() as u64;
        let times = self.times.saturating_sub(listed).max(1);
        let example = self.described(self.outcome(&OccurrenceJson { times, ..of_example }), &self);
        let example = RunOutcome { ended_after: self.after, ..example };
        let about = FailureId { run: example.id, index: 0 };
        let smaller = self.shrunk.as_ref().map(|shrunk| {
            let only_lead = OccurrenceJson {
                own: vec![self.lead.clone()],
                run: example.evidence.clone(),
                ..OccurrenceJson::default()
            };
            Arc::new(self.described(self.outcome(&only_lead), shrunk))
        });
        let explanation = Explanation {
            about,
            are_experiments_done: self.is_tested,
            trigger: self
                .needs
                .clone()
                .map(|needs| Trigger { needs, untested: self.untested.clone() }),
            needs_posix: self.needs_posix,
            smaller_run: smaller,
            stage: self.stage,
            rate: self.rate,
            imported_failures: self.also.clone(),
            ..Explanation::default()
        };

        let mut runs = Vec::from_iter(self.occurrences.iter().map(|it| self.outcome(it)));
        // The experiments that joined runs with another primary failure to this finding were not
        // stored. The same trigger for each of these failures keeps them together.
        let mut primaries = BTreeSet::from([&self.lead]);
        for run in runs.iter().filter(|run| self.needs.is_some() && !run.failures.is_empty()) {
            if primaries.insert(&run.failures[0].signature) {
                let about = FailureId { run: run.id, index: 0 };
                let trigger = explanation.trigger.clone();
                campaign.journal.explanations.push(Explanation {
                    about,
                    trigger,
                    ..Explanation::default()
                });
            }
        }
        runs.extend(self.further_plans.iter().map(|(command, summary)| RunOutcome {
            id: RunId::random(),
            purpose: RunPurpose::StoreSimulation,
            ended_after: self.after + TICK,
            command: command.clone(),
            failures: vec![RunFailure { summary: summary.clone(), ..example.failures[0].clone() }],
            ..RunOutcome::default()
        }));
        let repetition = RunPurpose::Repetition { of: example.id, stops_early: false };
        let repetitions = Rate { runs: self.repeated, failed: self.confirmed };
        for (purpose, rate) in
            [(repetition, repetitions), (RunPurpose::RealWorldCheck(about), self.in_real_world)]
        {
            runs.extend((0..rate.runs).map(|number| {
                let failures = Vec::from_iter((number < rate.failed).then(|| self.lead.clone()));
                let evidence = Evidence { failures, ..Evidence::default() };
                RunOutcome {
                    id: RunId::random(),
                    purpose: purpose.clone(),
                    evidence,
                    ..RunOutcome::default()
                }
            }));
        }
        self.accepted.iter().for_each(|label| campaign.accepted.add_placeholder(label));
        campaign.history.ages.push((about, self.age));
        campaign.journal.explanations.push(explanation);
        campaign.journal.runs.extend([example].into_iter().chain(runs).map(Arc::new));
    }

    /// The outcome of one of the finding's runs, without descriptive texts.
    fn outcome(&self, occurrence: &OccurrenceJson) -> RunOutcome {
        let failure = |signature: &Signature| RunFailure {
            guarantee: self.promise.clone(),
            refused_calls: self.refused.clone(),
            accepted_as: self.accepted.clone(),
            ..RunFailure::of(signature.clone())
        };
        RunOutcome {
            id: RunId::random(),
            purpose: RunPurpose::Imported {
                case: occurrence.case.clone(),
                times: occurrence.times,
            },
            // The example must remain the earliest run of its finding.
            ended_after: self.after + TICK,
            cpu_seconds: occurrence.cpu_seconds,
            evidence: occurrence.run.clone(),
            failures: occurrence.own.iter().map(failure).collect(),
            folder: occurrence.folder.clone(),
            ..RunOutcome::default()
        }
    }

    /// Adds the texts and commands of the run that `shown` describes to `run`.
    fn described(&self, mut run: RunOutcome, shown: &FindingJson) -> RunOutcome {
        let primary =
            run.failures.first().cloned().unwrap_or_else(|| RunFailure::of(self.lead.clone()));
        let primary = RunFailure {
            title: shown.title.clone(),
            summary: shown.summary.clone(),
            operations: shown.operations.clone(),
            explanation: shown.explanation.clone(),
            ..primary
        };
        run.failures.splice(..run.failures.len().min(1), [primary]);
        RunOutcome {
            seed: shown.seed,
            is_simulated: shown.in_simulation
                || shown.trial.as_ref().is_some_and(|it| it.is_in(World::Sealed)),
            folder: shown.folder.clone(),
            command: shown.command.clone(),
            portable_command: self.portable_command.clone().unwrap_or_default(),
            generated: shown.trial.clone().map(Box::new),
            ..run
        }
    }
}
