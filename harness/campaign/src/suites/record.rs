//! `record.json`: the progress of a suite. It is written again as runs end.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use report::coverage::CoverageCell;
use report::exit_code::Exit;
use report::words;
use runner::failure::{Evidence, Signature};
use serde::{Deserialize, Serialize};

use super::last_good::{self, CaseAbRuns};
use super::lines::{Aims, UnreachedLines};
use super::regressions::Changes;
use crate::acceptance::EntryReport;
use crate::comparison::case_metrics::CaseMetrics;
use crate::comparison::series::{Kind, SAMPLES_MIN};
use crate::evaluation::{Campaign, CampaignFacts, Evaluation, ItemKind, Note};
use crate::executor::run_record::RunRecord;
use crate::executor::shards::Merged;
use crate::grouping::Occurrence;
use crate::render::markdown::JobSummary;

/// Version of `record.json`.
pub(super) const FORMAT: u32 = 1;

/// A case in the form in which suite runs store it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CaseRecord {
    /// Unique name in the suite, which stays the same between its runs.
    pub id: String,
    pub workload: String,
    /// The faults, as on the command line.
    pub faults: String,
    /// Distinguishes the case from other cases with the same workload and faults.
    pub variant: String,
    /// All further arguments of a run.
    pub arguments: Vec<String>,
    /// Number of runs in a round, each with its own seed.
    pub seeds: u32,
    /// A digest of the options and steps of its runs, with those of its scenario and adapter file. Empty before version 0.5.0.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub digest: String,
}

/// The options that say where files are.
const PLACES: [&str; 3] = ["adapter", "scenario", "out"];
/// The options that change the tested program.
const OF_PROGRAM: [&str; 4] = ["bug", "programs", "search-path", "upgrade-to"];

/// Whether this field of a run's recorded options helps to define the test.
pub(super) fn is_defining(field: &str) -> bool {
    !PLACES.iter().chain(&OF_PROGRAM).any(|name| *name == field.replace('_', "-"))
}

fn sets_any(argument: &str, options: &[&str]) -> bool {
    let setting = argument.strip_prefix("--").and_then(|it| it.split_once('='));
    setting.is_some_and(|(name, _)| options.contains(&name))
}

impl CaseRecord {
    /// The arguments without those that only say where files are.
    pub(super) fn portable_arguments(&self) -> impl Iterator<Item = &String> {
        self.arguments.iter().filter(|it| !sets_any(it, &PLACES))
    }

    /// The arguments that define the test.
    pub(super) fn defining_arguments(&self) -> impl Iterator<Item = &String> {
        self.portable_arguments().filter(|it| !sets_any(it, &OF_PROGRAM))
    }

    pub(crate) fn new(
        workload: &str,
        faults: &str,
        own: &[String],
        arguments: Vec<String>,
        seeds: u32,
    ) -> CaseRecord {
        let variant = own.join(" ");
        let id = [workload, faults, &variant].join(" ").trim_end().to_owned();
        CaseRecord {
            id,
            workload: workload.to_owned(),
            faults: faults.to_owned(),
            variant,
            arguments,
            seeds,
            digest: String::new(),
        }
    }

    pub(super) fn is_fault_free(&self) -> bool {
        self.faults == "none" && !self.has_option("step") && !self.has_option("scenario")
    }

    /// Whether the suite's file gives the case this option.
    pub(super) fn has_option(&self, name: &str) -> bool {
        let prefix = format!("--{name}=");
        self.arguments.iter().any(|argument| argument.starts_with(&prefix))
    }
}

/// The record of a suite.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The version of the file; see [`FORMAT`].
    pub(super) format: u32,
    pub(super) suite: String,
    pub(super) about: String,
    /// Start time, UTC, RFC 3339.
    pub(super) started: String,
    /// Harness version and git commit.
    pub(super) version: String,
    /// The git commit of the working directory, which is usually that of the tested system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<String>,
    pub(super) seed: u64,
    /// End time. None as long as the suite runs, or if it was stopped.
    pub(super) finished: Option<String>,
    pub(super) cases: Vec<CaseRecord>,
    pub(crate) runs: Vec<RunRecord>,
    /// Number of clusters that the in-process search has simulated.
    #[serde(default)]
    pub(super) explored: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lines: Option<UnreachedLines>,
    #[serde(default, skip_serializing_if = "Aims::is_empty")]
    pub(super) aims: Aims,
    /// The lines of this suite run alone, if `lines` has those of the last week.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) own_lines: Option<UnreachedLines>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) skipped: Vec<Skipped>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) merged: Option<Merged>,
    /// The sum of the coverage of merged runs, which have none of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) coverage: Vec<CoverageCell>,
    /// The metrics of each case, by [`CaseRecord::id`]. Empty in the records of earlier releases.
    #[serde(default)]
    #[serde(rename = "figures")]
    pub(super) metrics: BTreeMap<String, CaseMetrics>,
    /// With `--last-good`, the interleaved A/B runs of each case, by [`CaseRecord::id`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) turns: BTreeMap<String, CaseAbRuns>,
    /// The cases that ran on a machine on which the last good version was clearly slower than usual too.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) slowed_by_machine: BTreeSet<String>,
    #[serde(default)]
    pub(super) changes: Changes,
    /// Whether later suite runs may use this suite run's commit with `--last-good`. `.ci/nightly` reads this field.
    #[serde(default)]
    pub(super) can_be_last_good: bool,
    /// The case and the seed of the run whose report is kept as a sample.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) sample_report: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) entries: Vec<EntryReport>,
    /// The outcomes of all runs. While the suite runs, this is a copy that the driver updates at each save.
    #[serde(default)]
    pub(crate) campaign: Campaign,
}

/// A case that the system of `--adapter`, or this machine, does not support.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Skipped {
    /// The [`CaseRecord::id`] of the case.
    pub(super) case: String,
    pub(super) reason: String,
}

impl std::fmt::Display for Skipped {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.case, self.reason)
    }
}

/// The record of a suite run, with the name of its folder.
pub(super) struct SuiteRunRecord {
    pub(super) name: String,
    pub(super) record: Record,
}

impl Record {
    /// Stores `campaign`, and copies its `evaluation` to the released fields of the record.
    pub(super) fn set_campaign(&mut self, campaign: Campaign, evaluation: &Evaluation) {
        self.entries = EntryReport::without_duplicates(&campaign.journal.entry_reports);
        mark_accepted(&mut self.runs, &evaluation.suppressed);
        self.campaign = campaign;
    }

    pub(super) fn evaluate(&self) -> Evaluation {
        let mut evaluation = self.campaign.evaluate(&CampaignFacts {
            is_finished: self.finished.is_some(),
            shard_problems: self.merged.iter().flat_map(|merged| merged.problems.clone()).collect(),
            comparisons: self
                .changes
                .items(self)
                .chain(last_good::failed_comparison_items(self))
                .collect(),
            ineffective_faults: BTreeMap::new(),
            clusters: self.explored,
            cases_not_run: self.not_run().iter().map(|it| it.id.clone()).collect(),
        });
        evaluation.items.sort_by_key(|item| (item.kind == ItemKind::Past, !item.is_failing()));
        evaluation.notes.extend([
            last_good::metrics_note(self),
            Note::new("failover", "Failover", self.failover_lines()),
            Note::new(
                "uncertain",
                "Changes that may have another cause",
                self.changes.uncertain.clone(),
            ),
            Note::new(
                "not run",
                "Cases that did not run",
                self.not_run().iter().map(|it| it.id.clone()).collect(),
            ),
            Note::new("skipped", "Skipped", self.skipped.iter().map(ToString::to_string).collect()),
        ]);
        // A case that has not run might have reached the lines.
        let lines =
            self.lines.as_ref().filter(|it| it.has_all_lines() || self.not_run().is_empty());
        evaluation.notes.extend(lines.map(UnreachedLines::note));
        evaluation
    }

    /// Adds what `other` runs have told about the store's lines.
    pub(super) fn add_lines(&mut self, mut other: UnreachedLines) {
        self.lines.iter().for_each(|own| other.join(own));
        self.lines = Some(other);
    }

    /// The result in a few words, with the number of cases that ran if the budget has left some out.
    pub(super) fn headline(&self, evaluation: &Evaluation) -> String {
        let have_runs_passed =
            evaluation.failing_items().all(|it| matches!(it.kind, ItemKind::Regression(_)));
        let mut parts = Vec::new();
        if !have_runs_passed || !self.changes.should_fail_suite() {
            parts.push(evaluation.verdict_word().to_owned());
        }
        if !self.changes.regressions.is_empty() {
            parts.push(words::format_count(self.changes.regressions.len() as u64, "regression"));
        }
        if !self.changes.undecided.is_empty() {
            parts.push(words::format_count(
                self.changes.undecided.len() as u64,
                "undecided slowdown",
            ));
        }
        if !self.not_run().is_empty() {
            parts.push(self.cases_run());
        }
        parts.extend(self.lacks_baseline().then(|| "no baseline".to_owned()));
        parts.join(", ")
    }

    /// Whether the suite run has metrics, but no baseline for any of them.
    pub(super) fn lacks_baseline(&self) -> bool {
        self.finished.is_some()
            && !self.metrics.is_empty()
            && self.changes.compared == 0
            && !self.changes.options.new_baseline
    }

    /// `summary.md` of the suite run in this folder.
    pub(super) fn summary(&self, evaluation: &Evaluation, folder: &Path) -> JobSummary {
        let title = format!("Suite {}: {}", self.suite, self.headline(evaluation));
        let metrics = words::format_count(self.changes.compared as u64, "metric");
        let Record { version, seed, .. } = self;
        let totals = format!(
            "{}. {metrics} had a baseline. Breakwater {version}, suite seed {seed}.",
            self.totals_text()
        );
        evaluation.markdown(&title, &totals, folder)
    }

    /// Such as `2 of 3 cases ran`.
    pub(super) fn cases_run(&self) -> String {
        let cases = words::format_count(self.cases.len() as u64, "case");
        format!("{} of {cases} ran", self.cases.len() - self.not_run().len())
    }

    /// Such as `3 runs: 1 valid, 2 invalid, 0 neither; 1 of 4 cases not run`.
    pub(super) fn totals_text(&self) -> String {
        let counts = self.verdict_counts().map(|count| count as u64);
        let accepted = self.accepted_run_count();
        let runs = words::format_count(counts.iter().sum::<u64>() + accepted as u64, "run");
        let [valid, invalid, other] = counts.map(words::count);
        let mut text = format!("{runs}: {valid} valid, {invalid} invalid, {other} neither");
        if accepted > 0 {
            text += &format!(", {accepted} accepted");
        }
        if let aimed @ 1.. = self.aims.ended_count() {
            text += &format!(
                "; {} with aimed crashes",
                words::format_count(aimed as u64, "further run")
            );
        }
        if self.explored > 0 {
            text += &format!(
                "; {} in process",
                words::format_count(self.explored, "simulated cluster")
            );
        }
        if !self.skipped.is_empty() {
            text +=
                &format!("; {} skipped", words::format_count(self.skipped.len() as u64, "case"));
        }
        match self.not_run().len() {
            0 => text,
            count => format!("{text}; {count} of {} cases not run", self.cases.len()),
        }
    }

    /// The name of the suite run, with its commits.
    pub(super) fn label(&self, name: &str) -> String {
        match &self.commit {
            Some(commit) => format!("{name} (commit {commit}, Breakwater {})", self.version),
            None => format!("{name} (Breakwater {})", self.version),
        }
    }

    /// A line for each failover that a scenario has measured several times.
    pub(super) fn failover_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for case in self.cases.iter().filter(|case| case.has_option("scenario")) {
            for (metric, series) in self.metrics.get(&case.id).into_iter().flat_map(|it| &it.series)
            {
                let times = series.at_best();
                if series.kind == Kind::Failover && times.len() >= SAMPLES_MIN {
                    lines.push(format!(
                        "{}: {metric}: median {} of {} faults, from {} to {}{}",
                        case.id,
                        series.median_text(),
                        times.len(),
                        words::duration(times[0]),
                        if series.lower_bounds.is_empty() { "" } else { "at least " },
                        words::duration(times[times.len() - 1]),
                    ));
                }
            }
        }
        lines
    }

    /// The runs that all totals are about. A repetition has the inputs of another run, and is counted apart.
    pub(super) fn without_repetitions(&self) -> impl Iterator<Item = &RunRecord> + Clone {
        self.runs.iter().filter(|run| !run.repetition)
    }

    /// The number of runs with only accepted failures, without repetitions.
    pub(super) fn accepted_run_count(&self) -> usize {
        self.without_repetitions().filter(|run| run.accepted.is_some()).count()
    }

    /// The runs of each case that has any.
    pub(super) fn by_case(&self) -> BTreeMap<&str, Vec<&RunRecord>> {
        let mut cases: BTreeMap<&str, Vec<&RunRecord>> = BTreeMap::new();
        self.runs.iter().for_each(|run| cases.entry(&run.case).or_default().push(run));
        cases
    }

    pub(super) fn runs_of<'a>(&'a self, case: &'a str) -> impl Iterator<Item = &'a RunRecord> {
        self.runs.iter().filter(move |run| run.case == case)
    }

    /// Cases without a run.
    pub(super) fn not_run(&self) -> Vec<&CaseRecord> {
        let made: BTreeSet<&str> = self.runs.iter().map(|run| run.case.as_str()).collect();
        self.cases.iter().filter(|case| !made.contains(case.id.as_str())).collect()
    }

    /// Number of valid, invalid and other runs, without repetitions and accepted ones.
    pub(super) fn verdict_counts(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for run in self.without_repetitions().filter(|run| run.accepted.is_none()) {
            counts[match run.exit() {
                Exit::Valid => 0,
                Exit::Invalid => 1,
                _ => 2,
            }] += 1;
        }
        counts
    }
}

/// Shows in the record of each run which of its failures are among the accepted `occurrences`.
pub(super) fn mark_accepted(runs: &mut [RunRecord], occurrences: &[Occurrence]) {
    let mut labels: BTreeMap<(&Evidence, &Signature), String> = BTreeMap::new();
    for occurrence in occurrences.iter().filter(|it| it.accepted.is_some()) {
        let label = occurrence.accepted.iter().map(ToString::to_string).collect::<String>();
        labels.extend(
            occurrence.signatures().map(|it| ((&occurrence.run.evidence, it), label.clone())),
        );
    }
    for run in runs {
        // The first releases stored no evidence, and their runs keep what they were stored with.
        let Some(evidence) = &run.evidence else { continue };
        let label = |failure| labels.get(&(evidence, failure));
        run.remaining =
            evidence.failures.iter().filter(|it| label(it).is_none()).cloned().collect();
        run.struck_by = Vec::from_iter(BTreeSet::from_iter(
            evidence.failures.iter().filter_map(label).cloned(),
        ));
        run.violation = run.remaining.first().map(ToString::to_string);
        run.accepted = run.struck_by.first().filter(|_| run.remaining.is_empty()).cloned();
    }
}

#[cfg(test)]
pub(super) mod fixtures {
    use super::*;

    pub(in crate::suites) fn case(workload: &str, faults: &str) -> CaseRecord {
        CaseRecord::new(workload, faults, &[], Vec::new(), 1)
    }

    pub(in crate::suites) fn run(case: &CaseRecord, seed: u64, exit_code: i32) -> RunRecord {
        RunRecord {
            case: case.id.clone(),
            seed,
            slot: String::new(),
            repetition: false,
            started: "2026-11-22T02:00:00Z".to_owned(),
            seconds: 70.0,
            exit_code,
            folder: Some(format!("runs/{seed}")),
            command: format!("harness --seed {seed}"),
            portable_command: None,
            summary: "every key has a legal order".to_owned(),
            metrics: None,
            availability: Some(0.97),
            p99: Some(40_000_000),
            recovery: Some(300_000_000),
            operations: 11_000,
            faults_installed: 6,
            coverage: Vec::new(),
            violation: None,
            accepted: None,
            evidence: None,
            remaining: Vec::new(),
            struck_by: Vec::new(),
        }
    }

    pub(in crate::suites) fn record(cases: Vec<CaseRecord>, runs: Vec<RunRecord>) -> Record {
        let mut record = Record {
            format: FORMAT,
            suite: "nightly".to_owned(),
            about: "What a night is for.".to_owned(),
            started: "2026-11-22T02:00:00Z".to_owned(),
            version: "0.0.0".to_owned(),
            seed: 7,
            finished: Some("2026-11-22T03:00:00Z".to_owned()),
            cases,
            runs,
            ..Record::default()
        };
        record.campaign =
            crate::stored::suite_run::campaign_of_runs(&record, Path::new("/nowhere"));
        record
    }
}

#[cfg(test)]
mod tests {
    use report::exit_code;

    use super::fixtures::{case, record, run};
    use super::*;

    #[test]
    fn the_worst_run_counts_and_invalid_wins() {
        let kill = case("register", "kill");
        let runs = [0, 255, 1, 2].map(|code| run(&kill, code as u64, code));
        assert_eq!(
            record(vec![kill.clone()], runs.to_vec()).evaluate().tally().exit_code(),
            exit_code::INVALID
        );
        assert_eq!(
            record(vec![kill.clone()], Vec::new()).evaluate().tally().exit_code(),
            exit_code::UNKNOWN
        );
        let none = record(vec![kill], Vec::new());
        assert_eq!(none.not_run().len(), 1);
    }

    #[test]
    fn a_pass_needs_an_end_and_says_how_many_cases_ran() {
        let cases = vec![case("register", "kill"), case("set", "kill")];
        let mut night = record(cases.clone(), vec![run(&cases[0], 1, 0)]);
        assert_eq!(night.evaluate().tally().exit_code(), 2);
        night.campaign.request.untested.waived.insert("budget".to_owned());
        assert_eq!(
            (night.evaluate().tally().exit_code(), &*night.headline(&night.evaluate())),
            (0, "valid, 1 of 2 cases ran")
        );
        let stopped = Record { finished: None, ..night };
        assert_eq!(
            (stopped.evaluate().tally().exit_code(), &*stopped.headline(&stopped.evaluate())),
            (2, "not finished, 1 of 2 cases ran")
        );
    }

    #[test]
    fn a_stored_night_has_each_kind_of_violation_once_and_is_not_valid_while_incomplete() {
        let kill = case("register", "kill");
        let with = |seed, kind: &str| RunRecord {
            violation: Some(kind.to_owned()),
            ..run(&kill, seed, 1)
        };
        let mut night =
            record(vec![kill.clone()], vec![with(1, "crash"), with(2, "set"), with(3, "crash")]);
        assert_eq!(
            Vec::from_iter(night.evaluate().items.iter().map(|item| item.runs.runs)),
            [2, 1]
        );
        night.merged =
            Some(Merged { problems: vec!["shard 2/2 is missing".to_owned()], ..Merged::default() });
        assert_eq!(night.evaluate().tally().exit_code(), exit_code::INVALID);
        night.campaign = record(vec![kill.clone()], vec![run(&kill, 1, 0)]).campaign;
        assert_eq!(night.evaluate().tally().exit_code(), exit_code::UNKNOWN);
    }

    #[test]
    fn repetitions_are_counted_with_their_first_run() {
        let kill = case("register", "kill");
        let first = run(&kill, 5, exit_code::INVALID);
        let again = |code| RunRecord { repetition: true, ..run(&kill, 5, code) };
        let other = RunRecord { repetition: true, ..run(&kill, 6, exit_code::INVALID) };
        let record = record(vec![kill.clone()], vec![first.clone(), again(1), again(0), other]);
        assert_eq!(record.evaluate().items.len(), 1);
        assert_eq!(record.verdict_counts(), [0, 1, 0]);
    }
}
