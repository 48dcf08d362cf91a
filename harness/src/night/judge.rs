//! Collects the evidence of a night. It reads the files of runs, and starts no process.

use std::collections::BTreeSet;
use std::path::Path;

use report::assertions::Assertions;
use serde::{Deserialize, Serialize};

use super::acceptance::{self, Acceptance};
use super::controls::Controls;
use super::finding::{Finding, Id, JudgedRun};
use super::findings::Findings;
use super::goals::Goals;
use super::history::History;
use super::limits::DecidedLimits;
use super::portable;
use super::test_commands::TestCommands;
use super::trial::GeneratedCase;
use super::unjudged::Unjudged;
use super::untested::Untested;
use super::usual_lines::UsualLines;
use crate::acceptance::Accepted;
use crate::executor::run_record::RunRecord;
use crate::executor::shards::Part;
use crate::failure::{Evidence, FaultEffects, START, Signature, is_limit};
use crate::night::green::{Account, Ledger, Standing};
use crate::run::process::command_line;
use crate::run::records::recorded_images;
use crate::run::sealed_world::repetition;
use crate::run::{RunSpec, combined};

/// The reason why a run was made.
pub(crate) enum Purpose {
    /// A case of a suite, or a moment of `crash-points`. It needs a valid run as a whole.
    Case(FaultEffects),
    /// A run of a search. Each of its workloads needs a valid run.
    Drawn(Box<GeneratedCase>, FaultEffects),
    /// A run about a known failure, which counts only with another failure.
    FollowUp,
}

/// The fields have the names that `hunt.json` was released with.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Judge {
    /// Time of the night so far, in seconds.
    pub(crate) seconds: f64,
    /// Number of runs, of runs that could not be made, of unknown runs, and of valid runs.
    pub(crate) runs: u64,
    pub(crate) failed: u64,
    #[serde(default)]
    pub(crate) unknown: u64,
    #[serde(default)]
    pub(crate) valid: u64,
    /// Number of the further runs that repeated a finding, isolated its trigger or tried an entry.
    #[serde(default)]
    pub(crate) experiments: u64,
    /// The runs of each subject on the latest programs. Searches of earlier releases have no ledger.
    pub(crate) ledger: Option<Ledger>,
    pub(crate) findings: Findings,
    #[serde(default)]
    pub(super) unjudged: Unjudged,
    #[serde(default)]
    pub(crate) controls: Controls,
    #[serde(default)]
    pub(crate) acceptance: Acceptance,
    /// The calls that a sealed world has refused in valid runs.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) harmless_refusals: BTreeSet<String>,
    #[serde(default)]
    pub(super) goals: Goals,
    #[serde(default)]
    pub(super) limits: DecidedLimits,
    #[serde(default)]
    pub(crate) test_commands: TestCommands,
    /// Whether only the checks of the user judge the runs. Searches of earlier releases do not say so.
    #[serde(default)]
    pub(crate) has_own_load: bool,
    #[serde(default)]
    pub(crate) fails_unreached: bool,
    #[serde(default)]
    pub(crate) untested: Untested,
    #[serde(default)]
    pub(crate) history: History,
    #[serde(default)]
    pub(crate) usual_lines: UsualLines,
}

/// A run that has ended.
pub(super) struct Seen<'a> {
    pub(super) spec: &'a RunSpec,
    pub(super) record: &'a RunRecord,
    pub(super) evidence: &'a mut Evidence,
    /// Whether it was stopped because the budget was used up.
    pub(super) is_late: bool,
    /// The finding on which it is an experiment.
    pub(super) about: Option<Id>,
}

/// The effect of one run on the judge.
pub(crate) struct Taken {
    /// None for a follow-up.
    pub(crate) standing: Option<Standing>,
    /// A text for the terminal about new failures.
    pub(crate) news: String,
}

impl Judge {
    /// Takes a run of the night in `root`, and completes its evidence.
    pub(super) fn take(
        &mut self,
        root: &Path,
        accepted: &Accepted,
        purpose: &Purpose,
        Seen { spec, record, evidence, is_late, about }: Seen<'_>,
    ) -> Taken {
        let (case, faults) = match purpose {
            Purpose::Case(faults) => (Some(record.case.as_str()), *faults),
            Purpose::Drawn(_, faults) => (None, *faults),
            Purpose::FollowUp => (None, FaultEffects::Required),
        };
        evidence.inconclusive.retain(|gap| faults.require(&gap.check));
        if evidence.conditions.workloads.is_empty() {
            evidence
                .conditions
                .workloads
                .extend(combined::parts(&spec.workload).map(str::to_owned));
        }
        // The cluster has had the time that a busy machine took from it.
        if evidence.inconclusive.iter().any(|gap| gap.check == START) {
            evidence.failures.push(Signature::of_check(START));
        }
        let folder = record.folder.as_deref().unwrap_or_default();
        let mut found = Finding::from_run(&JudgedRun { root, folder, case, evidence }, accepted);
        if spec.scenario.as_ref().is_none_or(|scenario| !scenario.starts_with(root)) {
            found.iter_mut().for_each(|it| it.offer_command(portable::relative(&record.command)));
        }
        if record.repetition {
            self.experiments += 1;
            self.findings.add_repetition(case, record.seed, &evidence.failures);
        }
        if record.repetition || matches!(purpose, Purpose::FollowUp) {
            let known = || self.findings.0.iter().filter(|known| known.accepted.is_none());
            // A limit holds for its case, and not for a changed run.
            found.retain(|new| {
                new.accepted.is_none()
                    && (about.is_none() || !is_limit(&new.lead.check))
                    && !known().any(|known| known.occurrences.has(&new.lead))
            });
            let repeated =
                known().find(|it| record.repetition && it.seed == record.seed && it.counts());
            let about = about.or(repeated.map(|finding| finding.id));
            if let Some(finding) =
                about.and_then(|id| self.findings.get_mut(id)).filter(|it| it.counts())
            {
                // Wrong data must not hide on the page of a crash.
                let has_wrong_data = finding
                    .occurrences
                    .iter()
                    .any(|seen| seen.run.failures.iter().any(Signature::is_wrong_data));
                let others =
                    found.extract_if(.., |new| has_wrong_data || !new.lead.is_wrong_data());
                for new in others.filter(|new| new.lead.allows_experiments()) {
                    let name = format!("{} in an experiment", new.lead.in_any_workload());
                    finding.also.entry(name).or_insert_with(|| folder.to_owned());
                    finding.is_written = false;
                }
            }
            return Taken { standing: None, news: self.admit(root, found) };
        }
        let standing = self.count(case, record, evidence, &accepted.remaining(evidence), is_late);
        if standing == Standing::Valid {
            self.harmless_refusals.extend(repetition::refused_calls(&root.join(folder)));
        }
        if standing == Standing::Valid && evidence.failures.is_empty() {
            self.usual_lines.add_run(&root.join(folder));
        }
        self.count_checks(&root.join(folder));
        if let Purpose::Drawn(trial, _) = purpose {
            self.limits.add(&root.join(folder));
            found = found
                .into_iter()
                .map(|it| it.with_trial(GeneratedCase::clone(trial), &record.command))
                .collect();
        }
        Taken { standing: Some(standing), news: self.admit(root, found) }
    }

    /// Counts a run with these `remaining` failures, and returns its standing.
    pub(crate) fn count(
        &mut self,
        case: Option<&str>,
        record: &RunRecord,
        evidence: &Evidence,
        remaining: &[Signature],
        is_late: bool,
    ) -> Standing {
        let standing = Standing::of(evidence, remaining, None);
        let ledger = self.ledger.get_or_insert_default();
        // A run that the end of the budget cut short, and that then recovered, was no attempt.
        if !is_late || standing.miss().is_none() {
            ledger.add(case, evidence, remaining, &portable::relative(&record.command));
        }
        self.runs += 1;
        self.unjudged.add(&standing, evidence, record);
        match standing {
            Standing::Valid => self.valid += 1,
            Standing::Spoiled(_) => self.acceptance.lost_runs += 1,
            Standing::Missed(_) | Standing::Undecided(_) => self.unknown += 1,
            Standing::NotMade(_) | Standing::Refused(_) => self.failed += 1,
            Standing::Failed => {}
        }
        standing
    }

    /// Counts the test commands and the assertions of the run in this folder.
    pub(crate) fn count_checks(&mut self, run: &Path) {
        self.test_commands.add(run);
        self.goals.add(&Assertions::read(run));
    }

    /// Adds findings, and returns a text about what is new.
    pub(crate) fn admit(&mut self, root: &Path, found: Vec<Finding>) -> String {
        let mut news = String::new();
        for finding in found {
            let report = finding.folder.as_ref().map(|run| root.join(run).join("report.html"));
            let after = self.seconds.max(finding.after);
            if let Some(text) = self.findings.add(finding, after) {
                news += &text;
                news.extend(
                    report
                        .filter(|it| it.exists())
                        .map(|it| format!("  report  {}\n", it.display())),
                );
            }
        }
        self.findings.mark_suspects(&self.harmless_refusals);
        news
    }

    pub(crate) fn accounts(&self) -> impl Iterator<Item = (&String, &Account)> {
        self.ledger.iter().flat_map(|ledger| &ledger.0)
    }

    /// Applies exactly these entries to the failed runs of a night that is continued.
    pub(crate) fn accept_only(&mut self, accepted: &Accepted, root: &Path) {
        acceptance::withdraw(&mut self.findings, accepted);
        self.accept_too(accepted, root);
    }

    /// Applies further entries to the failed runs of the night in `root`, which may be valid runs then.
    pub(crate) fn accept_too(&mut self, accepted: &Accepted, root: &Path) {
        for seen in acceptance::strike(&mut self.findings, accepted, root) {
            // A failure that remains has a finding, which fails the night.
            self.ledger.iter_mut().for_each(|it| it.add(seen.case.as_deref(), &seen.run, &[], ""));
        }
        self.findings.mark_suspects(&self.harmless_refusals);
    }

    /// Prepares the judge of a shard for the merged night in this folder.
    pub(crate) fn move_to(&mut self, night: &Path, part: &Part, accepted: &Accepted) {
        self.accept_too(accepted, &part.folder);
        for finding in &mut self.findings.0 {
            finding.move_runs(&|run| part.merged_folder(run), &|command| {
                part.merged_command(command, night)
            });
        }
    }

    /// Adds another shard, which ran at the same time.
    pub(crate) fn join(&mut self, other: Judge) {
        self.seconds = self.seconds.max(other.seconds);
        self.runs += other.runs;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.valid += other.valid;
        self.experiments += other.experiments;
        other
            .ledger
            .into_iter()
            .for_each(|ledger| self.ledger.get_or_insert_default().join(ledger));
        self.unjudged.join(other.unjudged);
        self.controls.join(other.controls);
        self.acceptance.join(other.acceptance);
        self.harmless_refusals.extend(other.harmless_refusals);
        self.findings.join(other.findings);
        self.findings.0.sort_by(|one, other| one.after.total_cmp(&other.after));
        self.findings.mark_suspects(&self.harmless_refusals);
        self.goals.join(other.goals);
        self.limits.join(other.limits);
        self.test_commands.join(other.test_commands);
        self.has_own_load |= other.has_own_load;
        self.fails_unreached |= other.fails_unreached;
        self.untested.join(other.untested);
        self.history.join(other.history);
        self.usual_lines.join(other.usual_lines);
    }

    /// Gives the merged night the files of the runs of its findings.
    pub(crate) fn take_over_runs(&mut self, parts: &[Part], night: &Path) -> anyhow::Result<()> {
        for finding in &mut self.findings.0 {
            for (run, part) in
                finding.runs().into_iter().flat_map(|run| parts.iter().map(move |part| (run, part)))
            {
                part.import_run(run, night)?;
            }
            let run = finding.smallest().folder.as_ref().map(|run| night.join(run));
            if let Some(run) = run.filter(|run| {
                report::recorded_run::info(run)
                    .is_ok_and(|info| recorded_images::has_harness_image(&info))
            }) {
                finding.command = command_line::with_arguments(&[
                    "replay".to_owned(),
                    command_line::quoted(run.as_os_str()),
                ]);
            }
        }
        Ok(())
    }
}
