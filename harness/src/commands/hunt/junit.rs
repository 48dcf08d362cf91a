//! `junit.xml` of a search: one test for the search itself, and one that fails for each finding.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use report::exit_code;

use super::state::State;
use crate::commands::suite::ending;

pub(super) const FILE: &str = "junit.xml";

pub(super) fn render(state: &State) -> Result<String, SerializeError> {
    let mut suite = TestSuite::new(state.system.as_str());
    let code = state.exit_code_of_runs();
    let mut status = TestCaseStatus::success();
    if ![exit_code::VALID, exit_code::INVALID].contains(&code) {
        status = TestCaseStatus::non_success(NonSuccessKind::Error);
        status.set_type(ending(code).1).set_message(format!("runs: {}", state.effort()));
    }
    let mut search = TestCase::new("the search has judged runs", status);
    search.set_time(Duration::try_from_secs_f64(state.seconds).unwrap_or_default());
    suite.add_test_case(search);
    for (number, finding) in (1..).zip(&state.findings.0) {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        status.set_type("invalid").set_message(finding.summary.as_str());
        status.set_description(format!(
            "seen {}\nrepeat: {}",
            finding.frequency(),
            finding.command
        ));
        suite
            .add_test_case(TestCase::new(format!("finding {number}: {}", finding.summary), status));
    }
    let mut report = Report::new("hunt");
    report
        .add_test_suite(suite)
        .add_test_suites(state.merged.iter().map(|merged| merged.test_suite()));
    report.to_string().map(|xml| ::record::output::printable(&xml))
}
