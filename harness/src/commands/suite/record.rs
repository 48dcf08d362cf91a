//! `record.json`: the progress of a suite. It is written after every run.

use std::collections::{BTreeMap, BTreeSet};

use report::coverage::CoverageCell;
use report::{exit_code, words};
use serde::{Deserialize, Serialize};
use workloads::checker::Verdict;

use crate::commands::shards::Merged;

/// Version of `record.json`.
pub(super) const FORMAT: u32 = 1;

/// A case: one cell of the matrix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Case {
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

impl Case {
    pub(crate) fn new(
        workload: &str,
        faults: &str,
        own: &[String],
        arguments: Vec<String>,
        seeds: u32,
    ) -> Case {
        let variant = own.join(" ");
        let id = [workload, faults, &variant].join(" ").trim_end().to_owned();
        Case {
            id,
            workload: workload.to_owned(),
            faults: faults.to_owned(),
            variant,
            arguments,
            seeds,
        }
    }

    /// The value of an option, by its long name.
    pub(crate) fn option(&self, name: &str) -> Option<&str> {
        let prefix = format!("--{name}=");
        self.arguments.iter().rev().find_map(|argument| argument.strip_prefix(&prefix))
    }

    /// The argument `--faults=...`; none if a scenario defines the faults.
    pub(crate) fn faults_argument(&self) -> Option<String> {
        self.option("scenario").is_none().then(|| format!("--faults={}", self.faults))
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
    pub(super) seed: u64,
    /// End time. None as long as the suite runs, or if it was stopped.
    pub(super) finished: Option<String>,
    pub(super) cases: Vec<Case>,
    pub(super) runs: Vec<RunRecord>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) skipped: Vec<Skipped>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) merged: Option<Merged>,
    /// The sum of the coverage of merged runs, which have none of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) coverage: Vec<CoverageCell>,
}

/// A case that the system of `--adapter` cannot have.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Skipped {
    /// [`Case::id`].
    pub(super) case: String,
    pub(super) reason: String,
}

impl std::fmt::Display for Skipped {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}: {}", self.case, self.reason)
    }
}

/// A run, or its repetition with the same inputs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct RunRecord {
    /// [`Case::id`].
    pub(crate) case: String,
    pub(crate) seed: u64,
    /// Whether it repeats an invalid run.
    pub(crate) repetition: bool,
    /// Start time, UTC, RFC 3339.
    pub(crate) started: String,
    /// Duration in seconds.
    pub(crate) seconds: f64,
    pub(crate) exit_code: i32,
    /// The folder of the run, relative to that of the suite. None without one.
    pub(crate) folder: Option<String>,
    /// The command that repeats the run.
    pub(crate) command: String,
    /// Summary of its report, or the reason why there is none.
    pub(crate) summary: String,
    /// Share of the time in which the system served.
    pub(crate) availability: Option<f64>,
    /// 99th percentile of the latency of the whole run, in nanoseconds.
    pub(crate) p99: Option<u64>,
    /// The longest time from a heal until every node had served again, in nanoseconds.
    pub(crate) recovery: Option<u64>,
    /// Number of client operations.
    pub(crate) operations: u64,
    /// Number of faults whose effect was confirmed.
    pub(crate) faults_installed: u64,
    /// Combinations of fault, operation and node.
    #[serde(default)]
    pub(crate) coverage: Vec<CoverageCell>,
    /// The kind of its first violation, as a search tells findings apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) violation: Option<String>,
}

/// A run that was not valid.
pub(super) struct Failure<'a> {
    pub(super) run: &'a RunRecord,
    /// The number of its repetitions that were invalid too, and of all of them.
    pub(super) repetitions: (usize, usize),
    /// In a merged night, the further runs with the same kind of violation.
    pub(super) alike: Vec<&'a RunRecord>,
}

impl RunRecord {
    /// Such as `invalid: register kill, seed 5`.
    pub(super) fn title(&self) -> String {
        format!("{}: {}, seed {}", ending(self.exit_code).1, self.case, self.seed)
    }
}

/// For each case, its worst run in the newest of these records that has a run of it.
pub(super) fn last_results(earlier: &[(String, Record)]) -> BTreeMap<&str, &RunRecord> {
    let mut results = BTreeMap::new();
    for (case, runs) in earlier.iter().rev().flat_map(|(_, record)| record.by_case()) {
        let worst = exit_code::worst(runs.iter().map(|run| run.exit_code));
        results.extend(runs.into_iter().find(|run| run.exit_code == worst).map(|run| (case, run)));
    }
    results
}

impl Record {
    /// The verdict and its word. A suite that has not finished is not valid yet.
    pub(super) fn ending(&self) -> (Verdict, &'static str) {
        match self.exit_code() {
            exit_code::VALID if self.finished.is_none() => (Verdict::Unknown, "not finished"),
            code => ending(code),
        }
    }

    /// The runs that were not valid, without repetitions; invalid ones first. A merged night has each kind
    /// of violation once.
    pub(super) fn failures(&self) -> Vec<Failure<'_>> {
        let mut repetitions: BTreeMap<(&str, u64), (usize, usize)> = BTreeMap::new();
        for run in self.runs.iter().filter(|run| run.repetition) {
            let (invalid, all) = repetitions.entry((&run.case, run.seed)).or_default();
            *invalid += usize::from(run.exit_code == exit_code::INVALID);
            *all += 1;
        }
        let mut failures: Vec<Failure<'_>> = Vec::new();
        let mut positions: BTreeMap<&str, usize> = BTreeMap::new();
        for run in
            self.runs.iter().filter(|run| !run.repetition && run.exit_code != exit_code::VALID)
        {
            let kind = run.violation.as_deref().filter(|_| self.merged.is_some());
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
        failures.sort_by_key(|failure| failure.run.exit_code != exit_code::INVALID);
        failures
    }

    /// Such as `3 runs: 1 valid, 2 invalid, 0 neither; 1 of 4 cases not run`.
    pub(super) fn totals(&self) -> String {
        let counts = self.counts().map(|count| count as u64);
        let runs = words::counted(counts.iter().sum::<u64>(), "run");
        let [valid, invalid, other] = counts.map(words::count);
        let mut text = format!("{runs}: {valid} valid, {invalid} invalid, {other} neither");
        if !self.skipped.is_empty() {
            text += &format!("; {} skipped", words::counted(self.skipped.len() as u64, "case"));
        }
        match self.not_run().len() {
            0 => text,
            count => format!("{text}; {count} of {} cases not run", self.cases.len()),
        }
    }

    /// The worst exit code; unknown without any run.
    pub(super) fn exit_code(&self) -> i32 {
        let code = if self.runs.is_empty() {
            exit_code::UNKNOWN
        } else {
            exit_code::worst(self.runs.iter().map(|run| run.exit_code))
        };
        Merged::exit_code(self.merged.as_ref(), code)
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
    pub(super) fn not_run(&self) -> Vec<&Case> {
        let made = BTreeSet::from_iter(self.runs.iter().map(|run| run.case.as_str()));
        self.cases.iter().filter(|case| !made.contains(case.id.as_str())).collect()
    }

    /// Number of valid, invalid and other runs, without repetitions.
    pub(super) fn counts(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for run in self.runs.iter().filter(|run| !run.repetition) {
            counts[match run.exit_code {
                exit_code::VALID => 0,
                exit_code::INVALID => 1,
                _ => 2,
            }] += 1;
        }
        counts
    }
}

/// An exit code as a verdict, and as a word.
pub(crate) fn ending(code: i32) -> (Verdict, &'static str) {
    match code {
        exit_code::VALID => (Verdict::Valid, "valid"),
        exit_code::INVALID => (Verdict::Invalid, "invalid"),
        exit_code::UNKNOWN => (Verdict::Unknown, "unknown"),
        exit_code::NOT_RECOVERED => (Verdict::Unknown, "did not recover"),
        exit_code::BAD_USAGE => (Verdict::Unknown, "bad usage"),
        exit_code::INTERRUPTED_TWICE => (Verdict::Unknown, "stopped"),
        _ => (Verdict::Unknown, "harness failure"),
    }
}

#[cfg(test)]
pub(super) mod fixtures {
    use super::*;

    pub(in crate::commands::suite) fn case(workload: &str, faults: &str) -> Case {
        Case::new(workload, faults, &[], Vec::new(), 1)
    }

    pub(in crate::commands::suite) fn run(case: &Case, seed: u64, exit_code: i32) -> RunRecord {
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
            availability: Some(0.97),
            p99: Some(40_000_000),
            recovery: Some(300_000_000),
            operations: 11_000,
            faults_installed: 6,
            coverage: Vec::new(),
            violation: None,
        }
    }

    pub(in crate::commands::suite) fn record(cases: Vec<Case>, runs: Vec<RunRecord>) -> Record {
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
    use super::fixtures::{case, record, run};
    use super::*;

    #[test]
    fn the_worst_run_counts_and_invalid_wins() {
        let kill = case("register", "kill");
        let runs = [0, 255, 1, 2].map(|code| run(&kill, code as u64, code));
        assert_eq!(record(vec![kill.clone()], runs.to_vec()).exit_code(), exit_code::INVALID);
        assert_eq!(record(vec![kill.clone()], Vec::new()).exit_code(), exit_code::UNKNOWN);
        let none = record(vec![kill], Vec::new());
        assert_eq!(none.not_run().len(), 1);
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
        assert_eq!(Vec::from_iter(failures), [(1, 1), (2, 0)]);
        assert_eq!(night.exit_code(), exit_code::INVALID);
        night.runs = vec![run(&kill, 1, 0)];
        assert_eq!(night.exit_code(), exit_code::UNKNOWN);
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
