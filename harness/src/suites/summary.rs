//! The Markdown summary of a suite: regressions and new failures first. Pure.

use report::exit_code::Exit;

use super::record::{self, NightRecord, Record, last_results};
use crate::campaign::job_summary::{Failure, JobSummary};
use crate::campaign::page::sign;
use crate::campaign::run_record::RunRecord;
use crate::failure::Faults;
use crate::findings::oracle::Oracle;

/// Renders the summary. `earlier` are the earlier runs of the suite, newest first.
pub(super) fn render(record: &Record, earlier: &[NightRecord]) -> JobSummary {
    let sign = sign(record.tally().exit().verdict());
    let mut summary =
        JobSummary::new(&format!("{sign} Suite {}: {}", record.suite, record.headline()));
    let regressions = record.changes.regressions.iter();
    let lines = Vec::from_iter(regressions.map(|it| format!("{}. {}", it.title(), it.details())));
    summary.list("Worse than in earlier nights", &lines);
    summary.paragraph(&format!("{}.", record.totals()));

    record.merged.iter().for_each(|merged| merged.add_to(&mut summary));

    let last = last_results(earlier);
    let mut new = Vec::new();
    let mut known = Vec::new();
    for failed in record.failures() {
        let before = last.get(failed.run.case.as_str());
        let is_known = before.is_some_and(|before| {
            let oracle = Oracle::new(before.remaining.clone(), Faults::Required);
            // Earlier releases recorded no failures.
            let is_same = before.evidence.is_none()
                || failed.run.remaining.iter().all(|seen| oracle.is_same(seen));
            is_same && before.exit_code == failed.run.exit_code && before.accepted.is_none()
        });
        if is_known { &mut known } else { &mut new }.push(failure(&failed));
    }
    summary.failures("New failures", &new);
    summary.failures("Cases that failed the last time too", &known);
    summary.list("Accepted findings", &record.accepted_lines());
    summary.list("Attempts that missed, and were made again", &record.missed_lines());

    let has_failed = |run: &&RunRecord| run.exit() != Exit::Valid;
    let now = record.by_case();
    let cases = record.cases.iter().map(|case| case.id.as_str());
    let (open, passed): (Vec<&str>, Vec<&str>) = cases
        .filter(|case| last.get(case).is_some_and(has_failed))
        .filter(|case| !now.get(case).into_iter().flatten().any(has_failed))
        .partition(|case| !now.contains_key(case));
    summary.list("Failed the last time, and not run now", &open);
    summary.list("Failed the last time, and valid now", &passed);
    summary.list("Back at the baseline", &record.changes.ended);
    summary.list("Changes that may have another cause", &record.changes.uncertain);
    summary.list("Failover", &record.failover_lines());
    if !record.figures.is_empty() {
        let figures = report::words::counted(record.changes.compared as u64, "figure");
        summary.paragraph(&format!("{figures} had a baseline in earlier nights."));
    }
    let skipped: Vec<String> = record.skipped.iter().map(ToString::to_string).collect();
    summary.list("Skipped", &skipped.iter().map(String::as_str).collect::<Vec<_>>());
    summary.paragraph(&format!("Breakwater {}, suite seed {}.", record.version, record.seed));
    summary
}

fn failure(record::Failure { run, repetitions, alike }: &record::Failure<'_>) -> Failure {
    let mut repeated = match repetitions {
        (_, 0) => String::new(),
        (again, times) => format!(" (again in {again} of {times} repetitions)"),
    };
    if !alike.is_empty() {
        repeated += &format!(", and {}", report::words::counted(alike.len() as u64, "further run"));
    }
    Failure {
        title: format!("{}{repeated}", run.title()),
        details: run.explanation(),
        command: run.command.clone(),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::suites::record::fixtures::{case, record, run};

    #[test]
    fn new_failures_come_first_each_with_its_command() {
        let cases = ["old", "new", "mended", "late"].map(|name| case(name, "kill"));
        let with = |codes: &[i32]| {
            let runs = (1..).zip(&cases).zip(codes).map(|((seed, case), &code)| RunRecord {
                summary: "a write was lost".to_owned(),
                ..run(case, seed, code)
            });
            record(cases.to_vec(), runs.collect())
        };
        let earlier = [
            NightRecord { name: "b".to_owned(), record: with(&[]) },
            NightRecord { name: "a".to_owned(), record: with(&[1, 2, 1, 1]) },
        ];
        expect![[r#"
            ## ✕ Suite nightly: invalid

            3 runs: 1 valid, 2 invalid, 0 neither; 1 of 4 cases not run.

            ### New failures (1)

            #### invalid: new kill, seed 2

            a write was lost

                harness --seed 2

            ### Cases that failed the last time too (1)

            #### invalid: old kill, seed 1

            a write was lost

                harness --seed 1

            ### Failed the last time, and not run now (1)

            - late kill

            ### Failed the last time, and valid now (1)

            - mended kill

            Breakwater 0.0.0, suite seed 7.

        "#]]
        .assert_eq(render(&with(&[1, 1, 0]), &earlier).text());
    }

    #[test]
    fn a_suite_without_runs_or_without_an_end_is_not_called_valid() {
        let kill = case("register", "kill");
        let empty = record(vec![kill.clone()], Vec::new());
        assert!(render(&empty, &[]).text().starts_with("## ? Suite nightly: unknown"));
        let stopped = Record { finished: None, runs: vec![run(&kill, 1, 0)], ..empty };
        assert!(render(&stopped, &[]).text().starts_with("## ? Suite nightly: not finished"));
    }
}
