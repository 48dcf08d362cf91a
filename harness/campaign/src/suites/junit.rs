//! `junit.xml` of a whole suite: one test suite for each workload, and one test for each case. The seeds are in the
//! text of a test, so that its name stays the same between suite runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quick_junit::{Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use report::exit_code::Exit;

use super::items::FailingItems;
use super::record::Record;
use crate::evaluation::{Evaluation, Item, ItemKind};
use crate::executor::run_record::RunRecord;
use crate::render::junit::test_status;

/// Renders `junit.xml`. Cases that were not run are skipped tests.
pub(super) fn render(record: &Record, evaluation: &Evaluation) -> Result<String, SerializeError> {
    let mut report = Report::new(record.suite.as_str());
    let failing = FailingItems::new(record, evaluation);
    // The items that have no failed run among the test cases.
    let mut rest = BTreeSet::from_iter(0..failing.all.len());
    let by_case = record.by_case();
    let (mut suites, mut positions) = (Vec::new(), BTreeMap::new());
    for case in &record.cases {
        let runs = by_case.get(case.id.as_str()).map_or(&[][..], Vec::as_slice);
        let own = BTreeSet::from_iter(runs.iter().flat_map(|run| failing.of_run(run)));
        let items = Vec::from_iter(own.iter().map(|position| {
            rest.remove(position);
            failing.all[*position]
        }));
        let position = *positions.entry(&case.workload).or_insert(suites.len());
        if position == suites.len() {
            suites.push(TestSuite::new(case.workload.as_str()));
        }
        suites[position].add_test_case(test_of_case(&case.id, runs, &items));
    }
    report.add_test_suites(suites);
    if !record.skipped.is_empty() {
        let mut suite = TestSuite::new("skipped");
        for skipped in &record.skipped {
            let mut status = TestCaseStatus::skipped();
            status.set_message(skipped.reason.as_str());
            suite.add_test_case(TestCase::new(skipped.case.as_str(), status));
        }
        report.add_test_suite(suite);
    }
    let rest = rest.into_iter().map(|it| failing.all[it]).filter(|it| it.kind != ItemKind::Shard);
    let (metrics, others): (Vec<_>, Vec<_>) = rest.partition(|item| {
        matches!(item.kind, ItemKind::Regression(_) | ItemKind::UndecidedSlowdown(_))
    });
    for (name, items) in [("suite", others), ("regressions", metrics)] {
        let mut suite = TestSuite::new(name);
        suite.add_test_cases(evaluation.item_tests(&items));
        report.add_test_suites((!items.is_empty()).then_some(suite));
    }
    report.add_test_suites(record.merged.iter().map(|_| evaluation.shard_tests()));
    ::report::junit::serialize(report)
}

/// The test for the case `id`. `items` are the failing items that involve its `runs`.
fn test_of_case(id: &str, runs: &[&RunRecord], items: &[&Item]) -> TestCase {
    let describe = |run: &&RunRecord| {
        let again = if run.repetition { " (again)" } else { "" };
        let head = format!("seed {}{again}: {}", run.seed, run.exit().label());
        let command = run.portable_command.as_ref().unwrap_or(&run.command);
        match run.exit() {
            Exit::Valid => head,
            _ => format!("{head}: {}\nrepeat: {command}", run.summary),
        }
    };
    let text = Vec::from_iter(runs.iter().map(describe)).join("\n");
    let mut status = test_status(items);
    if !items.is_empty() {
        status.set_description(text.as_str());
    } else if runs.iter().all(|run| run.exit() != Exit::Valid) {
        status = TestCaseStatus::skipped();
        status.set_message(match runs.last() {
            None => "not run".to_owned(),
            Some(RunRecord { accepted: Some(label), .. }) => format!("accepted: {label}"),
            Some(run) => run.summary.clone(),
        });
    }
    let mut case = TestCase::new(id, status);
    case.set_classname("run");
    let seconds = runs.iter().map(|run| run.seconds).sum();
    case.set_time(Duration::try_from_secs_f64(seconds).unwrap_or_default());
    if items.is_empty() && !runs.is_empty() {
        case.set_system_out(text);
    }
    case
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::record::fixtures::{case, record, run};
    use expect_test::expect;

    #[test]
    fn a_case_is_one_test_with_its_seeds_in_the_text() {
        let kill = case("register", "kill");
        let pause = case("register", "pause");
        let runs = vec![run(&kill, 1, 0), run(&kill, 2, 1)];
        let record = record(vec![kill, pause], runs);
        let xml = render(&record, &record.evaluate()).unwrap();
        expect![[r#"
            <?xml version="1.0" encoding="UTF-8"?>
            <testsuites name="nightly" tests="3" skipped="1" failures="1" errors="1" time="140.000">
                <testsuite name="register" tests="2" skipped="1" errors="0" failures="1" time="140.000">
                    <testcase name="register kill" classname="run" time="140.000">
                        <failure message="every key has a legal order" type="invalid">every key has a legal order
            seed 1: valid
            seed 2: invalid: every key has a legal order
            repeat: harness --seed 2</failure>
                    </testcase>
                    <testcase name="register pause" classname="run" time="0.000">
                        <skipped message="not run"/>
                    </testcase>
                </testsuite>
                <testsuite name="suite" tests="1" skipped="0" errors="1" failures="0" time="0.000">
                    <testcase name="everything was tested">
                        <error message="register pause did not run" type="unknown">register pause did not run
            hint: raise --budget, or pass --keep-going if the suite stops at a failure; or waive this requirement: --waive budget</error>
                    </testcase>
                </testsuite>
            </testsuites>
        "#]]
        .assert_eq(&xml);
    }
}
