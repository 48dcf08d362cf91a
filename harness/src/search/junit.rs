//! `junit.xml` of a search: one test for the search itself, one that fails for each finding, and one
//! that is skipped for each accepted finding.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use report::exit_code::Exit;

use super::findings::suspicion;
use super::state::State;

pub(super) fn render(state: &State) -> Result<String, SerializeError> {
    let mut suite = TestSuite::new(state.system.as_str());
    let exit = state.tally_of_work().exit();
    let mut status = TestCaseStatus::success();
    if exit != Exit::Valid && state.findings.counting().next().is_none() {
        status = TestCaseStatus::non_success(NonSuccessKind::Error);
        status.set_type(exit.word()).set_message(format!(
            "{}; runs: {}",
            state.word(),
            state.effort()
        ));
        let reasons: Vec<String> =
            state.unjudged.reasons().into_iter().map(|reason| reason.sentence).collect();
        let refusals = state.findings.0.iter().filter_map(suspicion).collect();

        status.set_description(
            [state.controls.failures(), state.lack_of_verdicts(), reasons, refusals]
                .concat()
                .join("\n"),
        );
    }
    let mut search = TestCase::new("the search has judged runs", status);
    search.set_time(Duration::try_from_secs_f64(state.seconds).unwrap_or_default());
    suite.add_test_case(search);
    for (number, finding) in (1..).zip(&state.findings.0).filter(|(_, finding)| finding.counts()) {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        status.set_type("invalid").set_message(finding.summary.as_str());
        status.set_description(format!(
            "seen {}\nrepeat: {}",
            finding.frequency(),
            finding.command
        ));
        suite
            .add_test_case(TestCase::new(format!("finding {number}: {}", finding.title()), status));
    }
    for standing in state.acceptance.standings(&state.findings) {
        let mut status = TestCaseStatus::skipped();
        status.set_message(format!("{}; {}", standing.label.issue, standing.words));
        suite.add_test_case(TestCase::new(format!("accepted: {}", standing.label.title), status));
    }
    let mut report = Report::new("hunt");
    report
        .add_test_suite(suite)
        .add_test_suites(state.merged.iter().map(|merged| merged.test_suite()));
    ::report::junit::serialize(report)
}
