//! The verdict of a child run by itself. Commands that compare runs use their `Evidence`.

use std::fmt;

use report::exit_code::Exit;
use report::numbers::RecoveryOutcome;
use report::results::Results;
use workloads::checker::{Check, Verdict};

pub(crate) use crate::failure::Faults;

/// The result of a child run, as evidence about the system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It ran to its end, every check is valid, and the system recovered.
    Valid,
    /// The names of the invalid checks.
    Invalid(Vec<String>),
    /// No check is invalid, but the system did not serve again.
    NotRecovered,
    /// It shows nothing, for this reason.
    Undecided(Reason),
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
            return Outcome::Invalid(invalid.map(|check| check.name.clone()).collect());
        }
        // Earlier versions gave such a run the exit code of an unknown check.
        if results.recovery.outcome == RecoveryOutcome::NotRecovered {
            return Outcome::NotRecovered;
        }
        if results.facts.interrupted {
            return Outcome::Undecided(Reason::Stopped);
        }
        let is_required = |check: &&Check| faults.require(&check.name);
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
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Valid => write!(f, "valid"),
            Outcome::Invalid(checks) => write!(f, "invalid by {}", checks.join(", ")),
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
}
