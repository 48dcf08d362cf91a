//! `junit.xml` of a whole suite: one test suite for each workload, one case for each run.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use workloads::checker::Verdict;

use super::record::Record;
use crate::campaign::run_record::RunRecord;

/// Renders `junit.xml`. Cases that were not run are skipped tests.
pub(super) fn render(record: &Record) -> Result<String, SerializeError> {
    let mut report = Report::new(record.suite.as_str());
    if record.changes.fails() {
        let mut suite = TestSuite::new("regressions");
        for change in &record.changes.regressions {
            let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
            status.set_type("regression").set_message(change.title());
            status.set_description(change.details());
            suite.add_test_case(TestCase::new(
                format!("{}: {}", change.case, change.figure),
                status,
            ));
        }
        report.add_test_suite(suite);
    }
    let mut workloads: Vec<&str> = Vec::new();
    for case in &record.cases {
        if !workloads.contains(&case.workload.as_str()) {
            workloads.push(&case.workload);
        }
    }
    let by_case = record.by_case();
    let counts = record.counts_against();
    for workload in workloads {
        let mut suite = TestSuite::new(workload);
        for case in record.cases.iter().filter(|case| case.workload == workload) {
            let runs = by_case.get(case.id.as_str()).map_or(&[][..], Vec::as_slice);
            if runs.is_empty() {
                let mut status = TestCaseStatus::skipped();
                status.set_message("not run, out of time");
                suite.add_test_case(TestCase::new(case.id.as_str(), status));
            }
            for run in runs {
                suite.add_test_case(test_case(run, counts(run)));
            }
        }
        report.add_test_suite(suite);
    }
    if !record.skipped.is_empty() {
        let mut suite = TestSuite::new("skipped");
        for skipped in &record.skipped {
            let mut status = TestCaseStatus::skipped();
            status.set_message(skipped.reason.as_str());
            suite.add_test_case(TestCase::new(skipped.case.as_str(), status));
        }
        report.add_test_suite(suite);
    }
    if record.finished.is_none() {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
        status.set_type("unknown").set_message(record.cases_run());
        let mut suite = TestSuite::new("suite");
        suite.add_test_case(TestCase::new("the suite has finished", status));
        report.add_test_suite(suite);
    }
    report.add_test_suites(record.merged.iter().map(|merged| merged.test_suite()));
    ::report::junit::serialize(report)
}

fn test_case(run: &RunRecord, is_red: bool) -> TestCase {
    let verdict = run.exit().verdict();
    let mut status = match verdict {
        Verdict::Valid => TestCaseStatus::success(),
        _ if !is_red => TestCaseStatus::skipped(),
        Verdict::Invalid => TestCaseStatus::non_success(NonSuccessKind::Failure),
        Verdict::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    if let Some(label) = run.accepted.as_ref().filter(|_| !is_red) {
        status.set_message(format!("accepted: {label}"));
    } else if verdict != Verdict::Valid {
        status.set_type(run.exit().word()).set_message(run.explanation());
        status.set_description(format!("repeat: {}", run.command));
    }
    let again = if run.repetition { " (again)" } else { "" };
    let mut case = TestCase::new(format!("{} seed {}{again}", run.case, run.seed), status);
    case.set_classname("run");
    case.set_time(Duration::try_from_secs_f64(run.seconds).unwrap_or_default());
    case
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::record::fixtures::{case, record, run};
    use expect_test::expect;

    #[test]
    fn runs_are_cases_and_what_was_not_run_is_skipped() {
        let kill = case("register", "kill");
        let pause = case("register", "pause");
        let runs = vec![run(&kill, 1, 0), run(&kill, 2, 1)];
        let xml = render(&record(vec![kill, pause], runs)).unwrap();
        expect![[r#"
            <?xml version="1.0" encoding="UTF-8"?>
            <testsuites name="nightly" tests="3" skipped="1" failures="1" errors="0" time="140.000">
                <testsuite name="register" tests="3" skipped="1" errors="0" failures="1" time="140.000">
                    <testcase name="register kill seed 1" classname="run" time="70.000"/>
                    <testcase name="register kill seed 2" classname="run" time="70.000">
                        <failure message="every key has a legal order" type="invalid">every key has a legal order
            repeat: harness --seed 2</failure>
                    </testcase>
                    <testcase name="register pause">
                        <skipped message="not run, out of time"/>
                    </testcase>
                </testsuite>
            </testsuites>
        "#]]
        .assert_eq(&xml);
    }
}
