//! Reads two groups of runs from their folders, and compares them by the rule for regressions.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use report::exit_code;
use report::metrics::{Measurement, Metrics, Operations, Outcome, Phase, Scope};
use report::recorded_run::RecordedRun;
use report::terminal::verdict_word;
use runner::host::PROCESSOR;
use runner::run::Run;
use runner::run::records::find_runs::find_runs;
use workloads::checker::Verdict;

use super::case_metrics::CaseMetrics;
use super::difference::{self, Comparison, Difference, MAY_SERVE_LESS, Row, RunGroup};
use super::inputs::Inputs;
use super::nights::rows_of_case;
use super::series::{Kind, MILLION, Series};
use super::turns::Turns;

/// One side of a comparison.
#[derive(Debug)]
pub struct Group {
    name: String,
    runs: Vec<MeasuredRun>,
}

/// The reason why a group of runs cannot be compared.
#[derive(Debug, thiserror::Error)]
pub enum GroupError {
    #[error(
        "no run found in {0}\n\
         hint: give the folder of a run (results/latest), or one that holds runs \
         (results/register-kill)"
    )]
    Empty(String),
    #[error(transparent)]
    Read(#[from] anyhow::Error),
}

/// What a comparison needs to know about one run.
#[derive(Debug)]
struct MeasuredRun {
    name: String,
    /// The time of its start, in RFC 3339.
    started: String,
    /// None if the run was not checked.
    verdict: Option<Verdict>,
    /// Number of operations that were sent.
    operations: u64,
    metrics: Metrics,
    samples: CaseMetrics,
}

impl MeasuredRun {
    fn read(folder: &Path) -> anyhow::Result<MeasuredRun> {
        let run = Run::read(folder)?;
        // The verdict of a run in which the harness failed says nothing about the system.
        let verdict = run
            .results
            .as_ref()
            .filter(|results| results.exit_code != exit_code::HARNESS_FAILURE)
            .map(|results| results.verdict);
        Ok(MeasuredRun::new(folder, run.recorded()?, verdict))
    }

    fn new(folder: &Path, run: &RecordedRun, verdict: Option<Verdict>) -> MeasuredRun {
        let measurement = Measurement::of_run(folder, run);
        let sent = measurement.operations.iter().filter(|it| it.outcome != Outcome::Dropped);
        MeasuredRun {
            name: run.info.run.clone(),
            started: run.info.started.clone(),
            verdict,
            operations: sent.count() as u64,
            samples: CaseMetrics::of_run(folder, run, &measurement),
            metrics: measurement.metrics,
        }
    }
}

impl Group {
    /// Reads the run in `folder`, or all runs below it.
    pub fn read(folder: &Path) -> Result<Group, GroupError> {
        Group::of(folder.display().to_string(), &[folder.to_owned()])
    }

    /// Reads the runs in these folders.
    pub fn of(name: String, folders: &[PathBuf]) -> Result<Group, GroupError> {
        let folders = folders.iter().flat_map(|folder| find_runs(folder));
        let runs: Vec<_> = folders.map(|it| MeasuredRun::read(&it)).collect::<Result<_, _>>()?;
        if runs.is_empty() { Err(GroupError::Empty(name)) } else { Ok(Group { name, runs }) }
    }

    fn summary(&self) -> RunGroup {
        let mut summary = RunGroup { name: self.name.clone(), ..RunGroup::default() };
        for run in &self.runs {
            let verdict = run.verdict.map_or("not checked", verdict_word).to_lowercase();
            *summary.verdicts.entry(verdict).or_default() += 1;
            summary.runs.push(run.name.clone());
            summary.operations += run.operations;
            summary.notes.extend(run.metrics.notes.iter().cloned());
        }
        summary
    }

    fn samples(&self) -> CaseMetrics {
        let mut all = CaseMetrics::default();
        self.runs.iter().for_each(|run| all.add(&run.samples));
        all
    }

    /// The inputs of all runs. Unlike [`Group::samples`], this includes simulated runs that repeat a seed.
    fn inputs(&self) -> Inputs {
        let mut all = Inputs::default();
        self.runs.iter().for_each(|run| all.add(&run.samples.inputs.of_only_run()));
        all
    }

    /// The workloads and faults of the runs, such as `register-partition`.
    fn cases(&self) -> BTreeSet<String> {
        self.runs.iter().filter_map(|run| Some(run.name.split_once('/')?.0.to_owned())).collect()
    }

    /// The availability over all runs together, as one sample. None if no such operation was scheduled.
    fn availability(&self, operations: &Operations) -> Option<Series> {
        let scope = Scope::new(Phase::All, operations.clone());
        let rows = self.runs.iter().filter_map(|run| run.metrics.row(&scope));
        let (served, due) = rows.fold((0, 0), |sum, row| (sum.0 + row.served, sum.1 + row.due));
        Some(Series::new(Kind::Unserved, vec![MILLION - (served * MILLION).checked_div(due)?]))
    }

    fn by_start(&self) -> Vec<&MeasuredRun> {
        let mut runs = Vec::from_iter(&self.runs);
        runs.sort_by_key(|run| &run.started);
        runs
    }
}

/// Compares B to A.
pub fn compare_groups(a: &Group, b: &Group) -> Comparison {
    let in_b = b.samples();
    let mut rows = rows_of_case(&a.samples(), &in_b, &turns(a, b), in_b.series.len());
    rows.extend(lost_availability(a, b));
    difference::withhold_praise_if_less_served(&mut rows);
    let unlike = a.inputs().changes_to(&b.inputs()).iter().map(ToString::to_string).collect();
    let uncompared = a.cases().symmetric_difference(&b.cases()).cloned().collect();
    Comparison::new(a.summary(), b.summary(), unlike, uncompared, rows)
}

/// A row for each kind of operation of which B served clearly less overall. The rule compares medians,
/// which hide one long outage.
fn lost_availability(a: &Group, b: &Group) -> impl Iterator<Item = Row> {
    let row = |operations: Operations| {
        let (in_a, in_b) = (a.availability(&operations)?, b.availability(&operations)?);
        let row = Row::new(format!("overall availability of {operations}"), &in_a, &in_b);
        Some(Row { difference: Difference::Worse, caveat: Some(MAY_SERVE_LESS), ..row })
    };
    let all = [Operations::All, Operations::Reads, Operations::Writes];
    all.into_iter().filter_map(row).filter(Row::has_served_less)
}

/// Pairs up the runs of A and B. Empty unless they were interleaved in time, on the same processor model.
fn turns(a: &Group, b: &Group) -> Turns {
    let pairs = Vec::from_iter(a.by_start().into_iter().zip(b.by_start()));
    let starts = Vec::from_iter(pairs.iter().map(|(a, b)| [&a.started, &b.started]));
    let processor = |run: &MeasuredRun| run.samples.inputs.text(PROCESSOR);
    let mut turns = Turns::default();
    if a.runs.len() == b.runs.len()
        && starts.array_windows().all(|[pair, next]| pair.iter().max() <= next.iter().min())
        && pairs.iter().all(|(a, b)| processor(a) == processor(b))
    {
        pairs.iter().for_each(|(a, b)| turns.add(&a.samples, &b.samples));
    }
    turns
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use report::fixtures::{self, MS, Op};
    use report::results::RunInfo;
    use serde_json::json;
    use workloads::history::EventKind;

    use super::*;
    use crate::comparison::{page, text};

    const P50: &str = "quiet read latency p50";

    /// A real run with 240 reads that take `ms` each. The reads with the numbers `refused` are not served.
    fn run(ms: u64, refused: Range<u64>, rate: u64) -> MeasuredRun {
        let read = |number: u64| {
            let outcome = if refused.contains(&number) { EventKind::Fail } else { EventKind::Ok };
            Op { process: 0, f: "read", start: 40 * number, latency: ms, outcome }
        };
        let run = RecordedRun {
            info: RunInfo { options: json!({ "rate": rate }).into(), ..fixtures::run(&[]) },
            events: fixtures::history(&Vec::from_iter((0..240).map(read))),
            truncated: None,
            facts: fixtures::facts(),
            faults: Vec::new(),
        };
        MeasuredRun::new(tempfile::tempdir().unwrap().path(), &run, Some(Verdict::Valid))
    }

    fn group(name: &str, run: MeasuredRun) -> Group {
        Group { name: name.to_owned(), runs: vec![run] }
    }

    fn steady(ms: u64) -> Group {
        group("steady", run(ms, 0..0, 25))
    }

    fn found(comparison: &Comparison, name: &str) -> Difference {
        comparison.rows.iter().find(|row| row.name == name).unwrap().difference
    }

    #[test]
    fn twice_the_latency_is_seen_and_the_same_is_not() {
        let worse = text::render(&compare_groups(&steady(10), &steady(20)));
        assert!(
            worse.starts_with("A  steady: 1 run (1 valid), 240 measured operations\n"),
            "{worse}"
        );
        let p50 = worse.lines().find(|line| line.starts_with(P50)).unwrap();
        assert!(p50.contains("x 2.00") && p50.contains("▼ B is worse"), "{worse}");
        assert_eq!(found(&compare_groups(&steady(20), &steady(10)), P50), Difference::Better);
        let same = compare_groups(&steady(10), &steady(10));
        assert!(same.rows.iter().all(|row| row.difference != Difference::Worse), "{same:?}");
        assert!(same.unlike.is_empty() && same.has_evidence());
    }

    #[test]
    fn one_long_outage_is_neither_passed_nor_praised() {
        let comparison = compare_groups(&steady(10), &group("down", run(5, 100..140, 25)));
        assert!(comparison.may_serve_less() && comparison.regression_count() == 0);
        assert!(comparison.rows.iter().all(|row| row.difference != Difference::Better));
    }

    #[test]
    fn a_system_that_answers_wrongly_is_never_better() {
        let wrong = MeasuredRun { verdict: Some(Verdict::Invalid), ..run(5, 0..0, 25) };
        let text = text::render(&compare_groups(&steady(10), &group("wrong", wrong)));
        assert!(!text.contains("better") && text.contains("B has invalid runs"), "{text}");
    }

    #[test]
    fn an_outage_that_was_cut_short_can_be_worse_but_not_better() {
        let with = |samples, lower_bounds| {
            let mut side = steady(10);
            let series = Series { lower_bounds, ..Series::new(Kind::Failover, samples) };
            side.runs[0].samples.series.insert("failover".to_owned(), series);
            side
        };
        let exact = with(vec![1_000 * MS; 3], Vec::new());
        let [early, late] = [20, 9_000].map(|ms| with(Vec::new(), vec![ms * MS; 3]));
        let failover = |a, b| found(&compare_groups(a, b), "failover");
        assert_eq!(failover(&exact, &late), Difference::Worse);
        assert_ne!(failover(&exact, &early), Difference::Better);
        assert_ne!(failover(&early, &exact), Difference::Worse);
    }

    #[test]
    fn real_runs_regress_only_in_turns_and_beyond_the_margin() {
        let in_turns = |ms| {
            let at =
                |minute| MeasuredRun { started: format!("{minute}:{ms}"), ..run(ms, 0..0, 25) };
            Group { name: "any".to_owned(), runs: (0..5).map(at).collect() }
        };
        let to = |ms| compare_groups(&in_turns(10), &in_turns(ms));
        assert!(to(11).regression_count() == 0 && to(15).regression_count() == 1);
        assert!(compare_groups(&steady(10), &steady(15)).needs_turns());
    }

    #[test]
    fn options_that_differ_are_told() {
        let comparison = compare_groups(&steady(10), &group("b", run(10, 0..0, 50)));
        assert_eq!(comparison.unlike, ["rate: 25 in A, 50 in B"]);
    }

    #[test]
    fn a_group_without_operations_is_no_evidence() {
        let empty = MeasuredRun { operations: 0, ..run(10, 0..0, 25) };
        assert!(!compare_groups(&steady(10), &group("empty", empty)).has_evidence());
    }

    #[test]
    fn values_never_become_markup_and_nothing_is_fetched() {
        let a = group("<script>alert(1)</script>", run(10, 0..0, 25));
        let page = page::render(&compare_groups(&a, &steady(20)));
        assert!(!page.contains("<script") && page.contains("B is worse in "));
        assert!(!page.contains("http://") && !page.contains("https://"));
    }
}
