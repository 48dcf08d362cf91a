//! The outcome of a child run, with its cause.

use std::fmt;

use report::exit_code::Exit;
use report::numbers::RecoveryOutcome;
use report::results::Results;
use workloads::checker::{Check, Verdict};

use crate::run::phases::replicas;

/// The result of a child run, as evidence about the system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It ran to its end, every check is valid, and the system recovered.
    Valid,
    /// One violation for each invalid check.
    Invalid(Vec<Violation>),
    /// No check is invalid, but the system did not serve again.
    NotRecovered,
    /// It shows nothing, for this reason.
    Undecided(Reason),
}

/// An invalid check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Violation {
    pub(crate) check: String,
    pub(crate) cause: Cause,
}

/// The evidence of a violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The kinds of anomaly in the history.
    Anomalies(Vec<String>),
    /// A history that no order explains, or replicas that differ. Its details vary from run to run.
    Counterexample,
    /// The first failure of a node, or the summary of a check without other evidence. Such a check
    /// can fail for unrelated causes, which this text tells apart.
    Message(String),
}

/// The reason why a run shows nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reason {
    /// It could not be made, and ended so.
    NotMade(Exit),
    Stopped,
    /// A check is unknown.
    Check {
        name: String,
        reason: String,
    },
}

/// Whether a run needs evidence about its faults to be valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Faults {
    /// Each must have acted on operations.
    Required,
    /// The caller leaves faults out on purpose, or does not depend on their effect.
    Optional,
}

/// Stands among the names of checks for a system that did not serve again.
pub(crate) const RECOVERY: &str = "recovery";
/// The check of nodes that ended or logged a fatal line.
pub(crate) const CRASH: &str = "crash";
/// The checks that are unknown if a fault did not act, or met no successful operation.
const FAULT_CHECKS: [&str; 2] = ["faults", "exercised-under-fault"];
/// Longest pattern of a text, in characters and in words.
const PATTERN_CHARACTERS_MAX: usize = 120;
const PATTERN_WORDS_MAX: usize = 24;

impl Violation {
    /// The violation of an invalid check among these results.
    pub(crate) fn new(check: &Check, results: &Results) -> Violation {
        let first_failure = results.facts.node_findings.first().filter(|_| check.name == CRASH);
        let cause = if !check.anomalies.is_empty() {
            Cause::Anomalies(check.anomalies.iter().map(|anomaly| anomaly.kind.clone()).collect())
        } else if !check.counterexamples.is_empty() || check.name == replicas::NAME {
            Cause::Counterexample
        } else {
            Cause::Message(
                first_failure
                    .map_or(report::combined::plain_summary(check), String::as_str)
                    .to_owned(),
            )
        };
        Violation { check: check.name.clone(), cause }
    }

    /// A name that is the same in other runs with this defect.
    pub(crate) fn kind(&self) -> String {
        match &self.cause {
            Cause::Message(text) => pattern(&format!("{}: {text}", self.check)),
            Cause::Anomalies(_) | Cause::Counterexample => self.check.clone(),
        }
    }
}

/// A text without its numbers, and without words that contain one, such as names of nodes.
pub(crate) fn pattern(text: &str) -> String {
    let words =
        text.split([' ', '\t', ',']).filter(|word| !word.is_empty()).take(PATTERN_WORDS_MAX);
    let words = words
        .map(|word| if word.contains(|sign: char| sign.is_ascii_digit()) { "#" } else { word });
    words.collect::<Vec<_>>().join(" ").chars().take(PATTERN_CHARACTERS_MAX).collect()
}

impl Outcome {
    /// Classifies a run by the exit of its process and by its results, which must agree.
    pub(crate) fn new(exit: Exit, results: Option<&Results>, faults: Faults) -> Outcome {
        let has_verdict =
            matches!(exit, Exit::Valid | Exit::Invalid | Exit::Unknown | Exit::NotRecovered);
        let Some(results) = results.filter(|results| has_verdict && results.exit() == exit) else {
            return Outcome::Undecided(Reason::NotMade(exit));
        };
        if exit == Exit::Invalid {
            let invalid = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
            return Outcome::Invalid(invalid.map(|check| Violation::new(check, results)).collect());
        }
        // Earlier versions gave such a run the exit code of an unknown check.
        if results.recovery.outcome == RecoveryOutcome::NotRecovered {
            return Outcome::NotRecovered;
        }
        if results.facts.interrupted {
            return Outcome::Undecided(Reason::Stopped);
        }
        let is_required = |check: &&Check| {
            faults == Faults::Required || !FAULT_CHECKS.contains(&check.name.as_str())
        };
        let mut required = results.checks.iter().filter(is_required);
        match required.find(|check| check.verdict != Verdict::Valid) {
            Some(check) => {
                let reason = check.reason.as_ref().unwrap_or(&check.summary).clone();
                Outcome::Undecided(Reason::Check { name: check.name.clone(), reason })
            }
            None => Outcome::Valid,
        }
    }

    /// The outcome of a recorded run.
    pub(crate) fn from_results(results: &Results, faults: Faults) -> Outcome {
        Outcome::new(results.exit(), Some(results), faults)
    }

    /// Its share in the exit code of a command. Without results, even exit code 0 proves nothing.
    pub(crate) fn exit(&self) -> Exit {
        match self {
            Outcome::Valid => Exit::Valid,
            Outcome::Invalid(_) => Exit::Invalid,
            Outcome::NotRecovered => Exit::NotRecovered,
            Outcome::Undecided(Reason::NotMade(Exit::Valid)) => Exit::HarnessFailure,
            Outcome::Undecided(Reason::NotMade(exit)) => *exit,
            Outcome::Undecided(Reason::Stopped | Reason::Check { .. }) => Exit::Unknown,
        }
    }

    /// Whether the run could not be made.
    pub(crate) fn is_not_made(&self) -> bool {
        matches!(self, Outcome::Undecided(Reason::NotMade(_)))
    }

    /// The names of the invalid checks, or else [`RECOVERY`] if the system did not recover.
    pub(crate) fn failed_checks(&self) -> Vec<String> {
        match self {
            Outcome::Invalid(violations) => {
                violations.iter().map(|violation| violation.check.clone()).collect()
            }
            Outcome::NotRecovered => vec![RECOVERY.to_owned()],
            Outcome::Valid | Outcome::Undecided(_) => Vec::new(),
        }
    }

    /// Whether one of these checks has failed. Any other failure is a different defect.
    pub(crate) fn fails_any(&self, checks: &[String]) -> bool {
        self.failed_checks().iter().any(|check| checks.contains(check))
    }

    /// A run that is invalid by this check.
    #[cfg(test)]
    pub(crate) fn invalid_by(check: &str) -> Outcome {
        Outcome::Invalid(vec![Violation { check: check.to_owned(), cause: Cause::Counterexample }])
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Valid => write!(f, "valid"),
            Outcome::Invalid(_) => write!(f, "invalid by {}", self.failed_checks().join(", ")),
            Outcome::NotRecovered => write!(f, "not serving again"),
            Outcome::Undecided(Reason::NotMade(exit)) => {
                write!(f, "undecided (no verdict, exit code {})", exit.code())
            }
            Outcome::Undecided(Reason::Stopped) => write!(f, "undecided (stopped before its end)"),
            Outcome::Undecided(Reason::Check { name, reason }) => {
                write!(f, "undecided ({name}: {reason})")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use report::{analysis, fixtures};

    use super::*;

    fn results(faults: &[&str], check: Check) -> Results {
        let run = fixtures::run(faults);
        analysis::analyze(&run, &fixtures::facts(), &fixtures::steady(), &[], vec![check])
    }

    fn outcome(results: &Results, faults: Faults) -> Outcome {
        Outcome::from_results(results, faults)
    }

    fn unknown_check() -> Check {
        Check::new("linearizable", Verdict::Unknown, "out of time".to_owned())
    }

    #[test]
    fn only_a_whole_run_with_results_is_valid() {
        let mut valid = results(&["none"], fixtures::valid_check());
        assert_eq!(outcome(&valid, Faults::Required), Outcome::Valid);
        for code in [Exit::BadUsage, Exit::HarnessFailure, Exit::Abandoned, Exit::Unknown] {
            let outcome = Outcome::new(code, Some(&valid), Faults::Optional);
            assert!(matches!(outcome, Outcome::Undecided(_)), "{code:?}: {outcome}");
        }
        let without_results = Outcome::new(Exit::Valid, None, Faults::Optional);
        assert_eq!(without_results.exit(), Exit::HarnessFailure);
        valid.facts.interrupted = true;
        assert!(matches!(outcome(&valid, Faults::Optional), Outcome::Undecided(_)));
    }

    #[test]
    fn only_checks_of_optional_faults_may_be_unknown() {
        let no_fault_acted = results(&["kill"], fixtures::valid_check());
        assert_eq!(outcome(&no_fault_acted, Faults::Optional), Outcome::Valid);
        assert!(matches!(outcome(&no_fault_acted, Faults::Required), Outcome::Undecided(_)));
        let unknown = outcome(&results(&["kill"], unknown_check()), Faults::Optional);
        assert_eq!(unknown.to_string(), "undecided (linearizable: out of time)");
    }

    #[test]
    fn an_unknown_check_does_not_hide_a_failure_to_recover() {
        let mut unknown = results(&["none"], unknown_check());
        unknown.recovery.outcome = RecoveryOutcome::NotRecovered;
        assert_eq!(outcome(&unknown, Faults::Required), Outcome::NotRecovered);
    }

    #[test]
    fn crashes_are_told_apart_by_their_first_cause() {
        let kind = |failures: &[&str]| {
            let node_findings = failures.iter().map(ToString::to_string).collect();
            let facts = report::results::RunFacts { node_findings, ..fixtures::facts() };
            let checks = vec![fixtures::valid_check()];
            let results = analysis::analyze(
                &fixtures::run(&["none"]),
                &facts,
                &fixtures::steady(),
                &[],
                checks,
            );
            let Outcome::Invalid(violations) = outcome(&results, Faults::Required) else {
                panic!("it crashed")
            };
            violations[0].kind()
        };
        let lost = kind(&["n1 logged: panic: page 5 is lost"]);
        assert_eq!(lost, "crash: # logged: panic: page # is lost");
        assert_eq!(
            kind(&["n3 logged: panic: page 7 is lost", "n1 logged: panic: no quorum"]),
            lost
        );
        assert_ne!(kind(&["n1 logged: panic: page 5 is lost (and its copy)"]), lost);
    }

    #[test]
    fn texts_that_differ_in_numbers_only_have_one_pattern() {
        let line =
            |term, node| format!("2026-12-24T10:00:0{term}Z  INFO leads in term {term} n{node}");
        assert_eq!(pattern(&line(4, 1)), "# INFO leads in term # #");
        assert_eq!(pattern(&line(4, 1)), pattern(&line(7, 3)));
        assert_eq!(pattern(&"é ".repeat(500)).chars().count(), 47);
    }

    #[test]
    fn a_failure_is_the_same_if_it_has_a_check_in_common() {
        let invalid = outcome(&results(&["none"], fixtures::invalid_check()), Faults::Required);
        assert!(invalid.fails_any(&["crash".to_owned(), "linearizable".to_owned()]));
        assert!(!invalid.fails_any(&["crash".to_owned()]));
    }
}
