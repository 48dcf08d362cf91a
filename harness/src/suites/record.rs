//! `record.json`: the progress of a suite. It is written after every run.

use std::collections::{BTreeMap, BTreeSet};

use report::coverage::CoverageCell;
use report::exit_code::{Exit, Tally};
use report::words;
use serde::{Deserialize, Serialize};

use super::regressions::Changes;
use crate::campaign::run_record::RunRecord;
use crate::campaign::shards::Merged;
use crate::comparison::case_figures::CaseFigures;
use crate::comparison::series::{Kind, SAMPLES_MIN};
use crate::findings::expected::EntryReport;

/// Version of `record.json`.
pub(super) const FORMAT: u32 = 1;

/// A case, as nights store it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CaseRecord {
    /// Unique name in the suite, which stays the same between its runs.
    pub(crate) id: String,
    pub(crate) workload: String,
    /// As on the command line.
    pub(crate) faults: String,
    /// Distinguishes it from other cases with the same workload and faults.
    pub(crate) variant: String,
    /// All further arguments of a run.
    pub(crate) arguments: Vec<String>,
    /// Number of runs in a round, each with its own seed.
    pub(crate) seeds: u32,
}

impl CaseRecord {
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
        }
    }

    /// Whether the suite's file gives it this option.
    pub(super) fn has_option(&self, name: &str) -> bool {
        let prefix = format!("--{name}=");
        self.arguments.iter().any(|argument| argument.starts_with(&prefix))
    }
}

/// The record of a suite.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Record {
    /// [`FORMAT`].
    pub(super) format: u32,
    pub(super) suite: String,
    pub(super) about: String,
    /// Start time, UTC, RFC 3339.
    pub(super) started: String,
    /// Harness version and git commit.
    pub(super) version: String,
    /// The git commit of the working directory, which is usually that of the tested system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) commit: Option<String>,
    pub(super) seed: u64,
    /// End time. None as long as the suite runs, or if it was stopped.
    pub(super) finished: Option<String>,
    pub(super) cases: Vec<CaseRecord>,
    pub(super) runs: Vec<RunRecord>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) skipped: Vec<Skipped>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) merged: Option<Merged>,
    /// The sum of the coverage of merged runs, which have none of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) coverage: Vec<CoverageCell>,
    /// By [`CaseRecord::id`]. Empty in the records of earlier releases.
    #[serde(default)]
    pub(super) figures: BTreeMap<String, CaseFigures>,
    #[serde(default)]
    pub(super) changes: Changes,
    /// The case and the seed of the run whose report the night keeps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) sample_report: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) entries: Vec<EntryReport>,
}

/// A case that the system of `--adapter`, or this machine, cannot have.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Skipped {
    /// [`CaseRecord::id`].
    pub(super) case: String,
    pub(super) reason: String,
}

impl std::fmt::Display for Skipped {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.case, self.reason)
    }
}

/// A run that was not valid.
pub(super) struct Failure<'a> {
    pub(super) run: &'a RunRecord,
    /// The number of its repetitions that were invalid too, and of all of them.
    pub(super) repetitions: (usize, usize),
    /// In a merged night, the further runs with the same kind of violation.
    pub(super) alike: Vec<&'a RunRecord>,
}

/// The record of a night, with the name of its folder.
pub(super) struct NightRecord {
    pub(super) name: String,
    pub(super) record: Record,
}

/// For each case, its worst run in the newest of these records that has a run of it.
pub(super) fn last_results(earlier: &[NightRecord]) -> BTreeMap<&str, &RunRecord> {
    let mut results = BTreeMap::new();
    for (case, mut runs) in earlier.iter().rev().flat_map(|night| night.record.by_case()) {
        runs = super::verdict::without_misses(runs);
        let worst = runs.iter().map(|run| run.exit()).collect::<Tally>().exit();
        results.extend(runs.into_iter().find(|run| run.exit() == worst).map(|run| (case, run)));
    }
    results
}

impl Record {
    /// Its result in a few words. A pass says how many cases the budget has left to it.
    pub(super) fn headline(&self) -> String {
        let exit = self.tally_of_runs().exit();
        let mut parts = Vec::new();
        if exit != Exit::Valid || !self.changes.fails() {
            parts.push(self.word().to_owned());
        }
        if !self.changes.regressions.is_empty() {
            parts.push(words::counted(self.changes.regressions.len() as u64, "regression"));
        }
        if exit == Exit::Valid && !self.not_run().is_empty() {
            parts.push(self.cases_run());
        }
        parts.join(", ")
    }

    pub(super) fn word(&self) -> &'static str {
        match self.tally_of_runs().exit() {
            Exit::Valid if self.changes.fails() => "regression",
            Exit::Unknown if self.finished.is_none() => "not finished",
            exit => exit.word(),
        }
    }

    /// Such as `2 of 3 cases ran`.
    pub(super) fn cases_run(&self) -> String {
        let cases = words::counted(self.cases.len() as u64, "case");
        format!("{} of {cases} ran", self.cases.len() - self.not_run().len())
    }

    /// The runs that keep it from being green; invalid runs first. A merged night has each kind
    /// of violation once.
    pub(super) fn failures(&self) -> Vec<Failure<'_>> {
        let mut repetitions: BTreeMap<(&str, u64), (usize, usize)> = BTreeMap::new();
        for run in self.runs.iter().filter(|run| run.repetition) {
            let (invalid, all) = repetitions.entry((&run.case, run.seed)).or_default();
            *invalid += usize::from(run.exit() == Exit::Invalid);
            *all += 1;
        }
        let mut failures: Vec<Failure<'_>> = Vec::new();
        let mut positions: BTreeMap<&str, usize> = BTreeMap::new();
        let counts = self.counts_against();
        let mut listed = BTreeSet::new();
        // A repetition is listed if its first run is not, as when that run had only accepted failures.
        for run in self
            .runs
            .iter()
            .filter(|run| counts(run) && (listed.insert((&run.case, run.seed)) || !run.repetition))
        {
            let kind = run
                .violation
                .as_deref()
                .filter(|_| self.merged.is_some() && run.remaining.len() <= 1);
            let first = kind.map(|kind| *positions.entry(kind).or_insert(failures.len()));
            match first.and_then(|position| failures.get_mut(position)) {
                Some(first) => first.alike.push(run),
                None => {
                    let repetitions = repetitions
                        .get(&(run.case.as_str(), run.seed))
                        .copied()
                        .unwrap_or_default();
                    failures.push(Failure { run, repetitions, alike: Vec::new() });
                }
            }
        }
        failures.sort_by_key(|failure| failure.run.exit() != Exit::Invalid);
        failures
    }

    /// Such as `3 runs: 1 valid, 2 invalid, 0 neither; 1 of 4 cases not run`.
    pub(super) fn totals(&self) -> String {
        let counts = self.counts().map(|count| count as u64);
        let accepted: usize = self.accepted().values().sum();
        let runs = words::counted(counts.iter().sum::<u64>() + accepted as u64, "run");
        let [valid, invalid, other] = counts.map(words::count);
        let mut text = format!("{runs}: {valid} valid, {invalid} invalid, {other} neither");
        if accepted > 0 {
            text += &format!(", {accepted} accepted");
        }
        if !self.skipped.is_empty() {
            text += &format!("; {} skipped", words::counted(self.skipped.len() as u64, "case"));
        }
        match self.not_run().len() {
            0 => text,
            count => format!("{text}; {count} of {} cases not run", self.cases.len()),
        }
    }

    /// Counts its runs, and its regressions if they fail it.
    pub(super) fn tally(&self) -> Tally {
        let mut tally = self.tally_of_runs();
        tally.extend(self.changes.fails().then_some(Exit::Invalid));
        tally
    }

    /// The name of the night with its commits.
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
            for (figure, series) in self.figures.get(&case.id).into_iter().flat_map(|it| &it.series)
            {
                let times = series.at_best();
                if series.kind == Kind::Failover && times.len() >= SAMPLES_MIN {
                    lines.push(format!(
                        "{}: {figure}: median {} of {} faults, from {} to {}{}",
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

    fn not_accepted(&self) -> impl Iterator<Item = &RunRecord> {
        self.runs.iter().filter(|run| run.accepted.is_none())
    }

    /// The accepted findings that occurred, each with its number of runs without repetitions.
    pub(super) fn accepted(&self) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        let first_runs = self.runs.iter().filter(|run| !run.repetition);
        first_runs
            .filter_map(|run| run.accepted.as_deref())
            .for_each(|label| *counts.entry(label).or_default() += 1);
        counts
    }

    /// A line for each entry.
    pub(super) fn accepted_lines(&self) -> Vec<String> {
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        for run in self.runs.iter().filter(|run| !run.repetition) {
            let labels = BTreeSet::from_iter(run.struck_by.iter().chain(&run.accepted));
            labels.into_iter().for_each(|label| *counts.entry(label.clone()).or_default() += 1);
        }
        let line = |entry: &EntryReport| {
            format!(
                "{}: {}",
                entry.label,
                entry.words(counts.remove(&entry.label.to_string()).unwrap_or(0))
            )
        };
        let mut lines = Vec::from_iter(self.entries.iter().map(line));
        lines.extend(
            counts.into_iter().map(|(label, runs)| {
                format!("{label}: occurred in {}", words::counted(runs, "run"))
            }),
        );
        lines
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
    pub(super) fn counts(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for run in self.not_accepted().filter(|run| !run.repetition) {
            counts[match run.exit() {
                Exit::Valid => 0,
                Exit::Invalid => 1,
                _ => 2,
            }] += 1;
        }
        counts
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
            repetition: false,
            started: "2026-11-22T02:00:00Z".to_owned(),
            seconds: 70.0,
            exit_code,
            folder: Some(format!("runs/{seed}")),
            command: format!("harness --seed {seed}"),
            summary: "every key has a legal order".to_owned(),
            figures: None,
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
        Record {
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
        }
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
            record(vec![kill.clone()], runs.to_vec()).tally().exit_code(),
            exit_code::INVALID
        );
        assert_eq!(record(vec![kill.clone()], Vec::new()).tally().exit_code(), exit_code::UNKNOWN);
        let none = record(vec![kill], Vec::new());
        assert_eq!(none.not_run().len(), 1);
    }

    #[test]
    fn a_pass_needs_an_end_and_says_how_many_cases_ran() {
        let cases = vec![case("register", "kill"), case("set", "kill")];
        let night = record(cases.clone(), vec![run(&cases[0], 1, 0)]);
        assert_eq!((night.tally().exit_code(), &*night.headline()), (0, "valid, 1 of 2 cases ran"));
        let stopped = Record { finished: None, ..night };
        assert_eq!((stopped.tally().exit_code(), &*stopped.headline()), (2, "not finished"));
    }

    #[test]
    fn a_merged_night_has_each_kind_of_violation_once_and_is_not_valid_while_incomplete() {
        let kill = case("register", "kill");
        let with = |seed, kind: &str| RunRecord {
            violation: Some(kind.to_owned()),
            ..run(&kill, seed, 1)
        };
        let mut night =
            record(vec![kill.clone()], vec![with(1, "crash"), with(2, "set"), with(3, "crash")]);
        assert_eq!(night.failures().len(), 3);
        night.merged =
            Some(Merged { problems: vec!["shard 2/2 is missing".to_owned()], ..Merged::default() });
        let failures =
            night.failures().into_iter().map(|failure| (failure.run.seed, failure.alike.len()));
        assert_eq!(failures.collect::<Vec<_>>(), [(1, 1), (2, 0)]);
        assert_eq!(night.tally().exit_code(), exit_code::INVALID);
        night.runs = vec![run(&kill, 1, 0)];
        assert_eq!(night.tally().exit_code(), exit_code::UNKNOWN);
    }

    #[test]
    fn repetitions_are_counted_with_their_first_run() {
        let kill = case("register", "kill");
        let first = run(&kill, 5, exit_code::INVALID);
        let again = |code| RunRecord { repetition: true, ..run(&kill, 5, code) };
        let other = RunRecord { repetition: true, ..run(&kill, 6, exit_code::INVALID) };
        let record = record(vec![kill.clone()], vec![first.clone(), again(1), again(0), other]);
        assert_eq!(record.failures()[0].repetitions, (1, 2));
        assert_eq!(record.counts(), [0, 1, 0]);
    }
}
