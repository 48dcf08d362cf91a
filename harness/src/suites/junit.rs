//! `junit.xml` of a whole suite: one test suite for each workload, one case for each run.

use std::time::Duration;

use quick_junit::{Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use report::exit_code::Exit;

use super::record::{Record, items_of};
use crate::evaluation::{Item, ItemKind};
use crate::executor::run_record::RunRecord;
use crate::render::table::test_status;

/// Renders `junit.xml`. Cases that were not run are skipped tests.
pub(super) fn render(record: &Record) -> Result<String, SerializeError> {
    let mut report = Report::new(record.suite.as_str());
    let evaluation = record.evaluate();
    // The items that have no failed run among the test cases.
    let mut rest =
        Vec::from_iter(evaluation.failing_items().filter(|item| item.kind != ItemKind::Shard));
    let mut workloads: Vec<&str> = Vec::new();
    for case in &record.cases {
        if !workloads.contains(&case.workload.as_str()) {
            workloads.push(&case.workload);
        }
    }
    let by_case = record.by_case();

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
                let items = items_of(run, &evaluation);
                rest.retain(|item| !items.iter().any(|own| std::ptr::eq(*own, *item)));
                suite.add_test_case(test_case(run, &items));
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
    let mut suites = ["suite", "regressions"].map(TestSuite::new);
    for item in rest {
        let [suite, regressions] = &mut suites;
        match item.kind {
            ItemKind::Regression(_) => regressions.add_test_case(item.test_case()),
            ItemKind::Unfinished => {
                suite.add_test_case(TestCase::new("the suite has finished", test_status(&[item])))
            }
            _ => suite.add_test_case(item.test_case()),
        };
    }
    report.add_test_suites(suites.into_iter().filter(|suite| !suite.test_cases.is_empty()));
    report.add_test_suites(record.merged.iter().map(|_| evaluation.shard_tests()));
    ::report::junit::serialize(report)
}

fn test_case(run: &RunRecord, items: &[&Item]) -> TestCase {
    let mut status = test_status(items);
    if !items.is_empty() {
        let summary = (items[0].title != run.summary).then(|| format!("{}\n", run.summary));
        status.set_description(format!("{}repeat: {}", summary.unwrap_or_default(), run.command));
    } else if run.exit() != Exit::Valid {
        status = TestCaseStatus::skipped();
        status.set_message(
            run.accepted.as_ref().map_or(run.summary.clone(), |label| format!("accepted: {label}")),
        );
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
