//! `junit.xml`: the run as a test suite, for CI.
//!
//! There is one case for each check and each fault, and one for recovery. An invalid check is a
//! failure, an unknown one an error of type `unknown`, and a harness failure an error of type
//! `harness-failure`.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use record::{FaultOutcome, FaultRecord, output};
use workloads::checker::{Check, Verdict};

use crate::numbers::RecoveryOutcome;
use crate::results::{Results, RunFacts, RunInfo};
use crate::shown;

/// Renders `junit.xml`.
pub fn render(
    run: &RunInfo,
    facts: &RunFacts,
    results: &Results,
    faults: &[FaultRecord],
) -> Result<String, SerializeError> {
    let mut suite = TestSuite::new(run.run.as_str());
    let length = Duration::from_nanos(facts.end.saturating_sub(facts.workload_start));
    suite.set_time(length);
    for (name, value) in [
        ("workload", run.workload.clone()),
        ("faults", run.faults.join(",")),
        ("system", run.system.clone()),
        ("seed", run.seed.to_string()),
        ("command", run.command.clone()),
    ] {
        suite.add_property((name, value.as_str()));
    }
    suite.add_test_cases(results.checks.iter().map(check_case));
    suite.add_test_case(recovery_case(results));
    suite.add_test_cases(faults.iter().map(fault_case));
    suite.add_test_cases(facts.harness_failures.iter().map(|failure| {
        case("harness", "harness", non_success(NonSuccessKind::Error, "harness-failure", failure))
    }));
    let mut report = Report::new("harness");
    report.add_test_suite(suite);
    serialize(report)
}

/// The XML of a report, with what CI services need: the body of a failure begins with its message,
/// because GitLab shows only the body, and each suite has a time, by default that of its cases.
pub fn serialize(mut report: Report) -> Result<String, SerializeError> {
    for suite in &mut report.test_suites {
        suite.time.get_or_insert(total(suite.test_cases.iter().map(|case| case.time)));
        for case in &mut suite.test_cases {
            if let TestCaseStatus::NonSuccess { message, description, .. } = &mut case.status {
                let parts = message.iter().chain(description.iter()).map(|part| part.as_str());
                let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
                *description = Some(parts.join("\n").into());
            }
        }
    }
    report.time.get_or_insert(total(report.test_suites.iter().map(|suite| suite.time)));
    report.to_string().map(|xml| output::printable(&xml))
}

fn total(times: impl Iterator<Item = Option<Duration>>) -> Duration {
    times.flatten().fold(Duration::ZERO, Duration::saturating_add)
}

fn check_case(check: &Check) -> TestCase {
    let check = shown::check(check);
    let status = match check.verdict {
        Verdict::Valid => TestCaseStatus::success(),
        Verdict::Unknown => {
            let message = match &check.reason {
                Some(reason) => format!("{}: {reason}", check.summary),
                None => check.summary.clone(),
            };
            non_success(NonSuccessKind::Error, "unknown", &message)
        }
        Verdict::Invalid => {
            let mut status = non_success(NonSuccessKind::Failure, "invalid", &check.summary);
            let explanations: Vec<String> =
                match (check.counterexamples.first(), &check.anomalies[..]) {
                    (Some(counterexample), []) => vec![counterexample.explanation.join("\n")],
                    _ => shown::anomalies(&check).map(|one| one.explanation.join("\n")).collect(),
                };
            if !explanations.is_empty() {
                status.set_description(explanations.join("\n\n"));
            }
            status
        }
    };
    match &check.workload {
        Some(workload) => case("check", &format!("{workload}: {}", check.name), status),
        None => case("check", &check.name, status),
    }
}

fn recovery_case(results: &Results) -> TestCase {
    let recovery = &results.recovery;
    let status = match recovery.outcome {
        RecoveryOutcome::Recovered => TestCaseStatus::success(),
        RecoveryOutcome::NotRecovered => {
            non_success(NonSuccessKind::Failure, "not-recovered", &recovery.summary)
        }
        RecoveryOutcome::NotMeasured => {
            let mut status = TestCaseStatus::skipped();
            status.set_message(recovery.summary.as_str());
            status
        }
    };
    case("recovery", "recovery", status)
}

fn fault_case(fault: &FaultRecord) -> TestCase {
    let reason = fault.reason.as_deref().unwrap_or("no reason was recorded");
    let status = match fault.outcome {
        FaultOutcome::Installed => TestCaseStatus::success(),
        FaultOutcome::Skipped => {
            let mut status = TestCaseStatus::skipped();
            status.set_message(reason);
            status
        }
        FaultOutcome::Indeterminate => non_success(NonSuccessKind::Error, "indeterminate", reason),
    };
    let mut case = case("fault", &format!("{} {}", fault.index, fault.description), status);
    if let Some(span) = fault.until_healed() {
        case.set_time(Duration::from_nanos(span.end.saturating_sub(span.start)));
    }
    case
}

fn non_success(kind: NonSuccessKind, class: &str, message: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(kind);
    status.set_type(class).set_message(message);
    status
}

fn case(class: &str, name: &str, status: TestCaseStatus) -> TestCase {
    let mut case = TestCase::new(name, status);
    case.set_classname(class);
    case
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{analysis, fixtures};
    use expect_test::expect;

    #[test]
    fn characters_that_xml_forbids_are_escaped() {
        let text = "a\u{ffff}\u{fffe}\0\x1b\u{9b}b";
        let run = RunInfo { command: text.to_owned(), ..fixtures::run(&["kill"]) };
        let facts = RunFacts { harness_failures: vec![text.to_owned()], ..fixtures::facts() };
        let checks = vec![Check::new("linearizable", Verdict::Unknown, text.to_owned())];
        let results =
            analysis::analyze(None, &run, &facts, &fixtures::steady_read_events(), &[], checks);
        let xml = render(&run, &facts, &results, &[]).unwrap();
        assert!(xml.chars().all(|sign| matches!(sign, '\n' | ' '..='~')), "{xml}");
        assert_eq!(xml.matches(r"a\uffff\ufffe").count(), 5, "{xml}");
    }

    #[test]
    fn checks_recovery_and_faults_are_cases() {
        let run = fixtures::run(&["partition", "kill"]);
        let facts = RunFacts { recovery: None, ..fixtures::facts() };
        let faults = [
            fixtures::fault("partition", FaultOutcome::Installed),
            fixtures::fault("kill", FaultOutcome::Indeterminate),
        ];
        let checks = vec![fixtures::invalid_check()];
        let results =
            analysis::analyze(None, &run, &facts, &fixtures::steady_read_events(), &faults, checks);
        let xml = render(&run, &facts, &results, &faults).unwrap();
        expect![[r#"
            <?xml version="1.0" encoding="UTF-8"?>
            <testsuites name="harness" tests="8" skipped="0" failures="2" errors="2" time="10.000">
                <testsuite name="register-partition/20261122T130501Z-42" tests="8" skipped="0" errors="2" failures="2" time="10.000">
                    <properties>
                        <property name="workload" value="register"/>
                        <property name="faults" value="partition,kill"/>
                        <property name="system" value="store"/>
                        <property name="seed" value="42"/>
                        <property name="command" value="harness --workload register --faults partition --seed 42"/>
                    </properties>
                    <testcase name="linearizable" classname="check">
                        <failure message="a read was stale" type="invalid">a read was stale
            A wrote 1 and ended before C began.
            But C read nothing.</failure>
                    </testcase>
                    <testcase name="complete" classname="check"/>
                    <testcase name="faults" classname="check">
                        <error message="kill: 1 indeterminate; partition: 1 installed: `kill` had no confirmed effect: the kernel forbids it" type="unknown">kill: 1 indeterminate; partition: 1 installed: `kill` had no confirmed effect: the kernel forbids it</error>
                    </testcase>
                    <testcase name="exercised-under-fault" classname="check"/>
                    <testcase name="crash" classname="check"/>
                    <testcase name="recovery" classname="recovery">
                        <failure message="not recovered 10 s after the last heal" type="not-recovered">not recovered 10 s after the last heal</failure>
                    </testcase>
                    <testcase name="0 partition: n1" classname="fault" time="2.000"/>
                    <testcase name="0 kill: n1" classname="fault">
                        <error message="the kernel forbids it" type="indeterminate">the kernel forbids it</error>
                    </testcase>
                </testsuite>
            </testsuites>
        "#]].assert_eq(&xml);
    }
}
