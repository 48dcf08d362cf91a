//! Classifies the outcome of a child run.

use std::fmt;
use std::path::Path;

use report::numbers::RecoveryOutcome;
use report::results::Results;
use report::{exit_code, recorded_run};
use workloads::checker::{Check, Verdict};

/// What a child run shows about the system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It ran to its end, every check is valid, and the system recovered.
    Valid,
    /// The checks with these names are invalid.
    Invalid(Vec<String>),
    /// No check is invalid, but the system did not serve again.
    NotRecovered,
    /// It shows nothing, for this reason.
    Undecided(Reason),
}

/// The reason why a run shows nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reason {
    /// It could not be made, and ended with this exit code.
    NoVerdict(i32),
    Stopped,
    /// A check is unknown: its name and its reason.
    Check(String),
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
const RECOVERY: &str = "recovery";
/// The checks that are unknown if a fault did not act, or met no successful operation.
const FAULT_CHECKS: [&str; 2] = ["faults", "exercised-under-fault"];

impl Outcome {
    /// Classifies a run by its exit code and the results in its folder.
    pub(crate) fn read(code: i32, folder: Option<&Path>, faults: Faults) -> Outcome {
        let results = folder.and_then(|folder| recorded_run::results(folder).ok());
        Outcome::new(code, results.as_ref(), faults)
    }

    pub(crate) fn new(code: i32, results: Option<&Results>, faults: Faults) -> Outcome {
        let has_verdict = matches!(
            code,
            exit_code::VALID | exit_code::INVALID | exit_code::UNKNOWN | exit_code::NOT_RECOVERED
        );
        let Some(results) = results.filter(|results| has_verdict && results.exit_code == code)
        else {
            return Outcome::Undecided(Reason::NoVerdict(code));
        };
        if code == exit_code::INVALID {
            return Outcome::Invalid(failed_checks(results));
        }
        if results.facts.interrupted {
            return Outcome::Undecided(Reason::Stopped);
        }
        // The exit code does not tell: an unknown check takes precedence there.
        if results.recovery.outcome == RecoveryOutcome::NotRecovered {
            return Outcome::NotRecovered;
        }
        let is_required = |check: &&Check| {
            faults == Faults::Required || !FAULT_CHECKS.contains(&check.name.as_str())
        };
        let mut required = results.checks.iter().filter(is_required);
        match required.find(|check| check.verdict != Verdict::Valid) {
            Some(check) => {
                let reason = check.reason.as_deref().unwrap_or(&check.summary);
                Outcome::Undecided(Reason::Check(format!("{}: {reason}", check.name)))
            }
            None => Outcome::Valid,
        }
    }

    /// Whether the run could not be made.
    pub(crate) fn is_failure(&self) -> bool {
        matches!(self, Outcome::Undecided(Reason::NoVerdict(_)))
    }

    /// Whether one of these checks is invalid. Any other failure is a different defect.
    pub(crate) fn fails_any(&self, checks: &[String]) -> bool {
        match self {
            Outcome::Invalid(failed) => failed.iter().any(|check| checks.contains(check)),
            Outcome::NotRecovered => checks.iter().any(|check| check == RECOVERY),
            Outcome::Valid | Outcome::Undecided(_) => false,
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Valid => write!(f, "valid"),
            Outcome::Invalid(checks) => write!(f, "invalid by {}", checks.join(", ")),
            Outcome::NotRecovered => write!(f, "not serving again"),
            Outcome::Undecided(Reason::NoVerdict(code)) => {
                write!(f, "undecided (no verdict, exit code {code})")
            }
            Outcome::Undecided(Reason::Stopped) => write!(f, "undecided (stopped before its end)"),
            Outcome::Undecided(Reason::Check(check)) => write!(f, "undecided ({check})"),
        }
    }
}

/// Names of the invalid checks of a run.
pub(crate) fn failed_checks(results: &Results) -> Vec<String> {
    let invalid = results.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    invalid.map(|check| check.name.clone()).collect()
}

/// The same, or else [`RECOVERY`] if the system did not recover.
pub(crate) fn failures(results: &Results) -> Vec<String> {
    match Outcome::new(results.exit_code, Some(results), Faults::Optional) {
        Outcome::Invalid(checks) => checks,
        Outcome::NotRecovered => vec![RECOVERY.to_owned()],
        Outcome::Valid | Outcome::Undecided(_) => Vec::new(),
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
        Outcome::new(results.exit_code, Some(results), faults)
    }

    fn unknown_check() -> Check {
        Check::new("linearizable", Verdict::Unknown, "out of time".to_owned())
    }

    #[test]
    fn only_a_whole_run_with_results_is_valid() {
        let mut valid = results(&["none"], fixtures::valid_check());
        assert_eq!(outcome(&valid, Faults::Required), Outcome::Valid);
        for code in [exit_code::BAD_USAGE, exit_code::HARNESS_FAILURE, 130, exit_code::UNKNOWN] {
            let outcome = Outcome::new(code, Some(&valid), Faults::Optional);
            assert!(matches!(outcome, Outcome::Undecided(_)), "{code}: {outcome}");
        }
        let without_results = Outcome::new(exit_code::VALID, None, Faults::Optional);
        assert!(matches!(without_results, Outcome::Undecided(_)));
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
    fn a_failure_is_the_same_if_it_has_a_check_in_common() {
        let invalid = outcome(&results(&["none"], fixtures::invalid_check()), Faults::Required);
        assert!(invalid.fails_any(&["crash".to_owned(), "linearizable".to_owned()]));
        assert!(!invalid.fails_any(&["crash".to_owned()]));
    }
}
