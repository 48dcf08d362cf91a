//! Tells whether a run repeats a failure. Every command that repeats runs asks this oracle. Pure.

use std::fmt;

use super::accepted::Accepted;
use crate::failure::{Evidence, Faults, Signature};

/// The result of a run, for a command that looks for one failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    Same,
    /// It lacks the failure, and has this other failure, which is not accepted.
    Other(String),
    Passed,
    /// It shows nothing, for this reason.
    NotReached(String),
}

#[derive(Debug, Clone)]
pub(crate) struct Oracle {
    /// The forms of the failure. Any of them is the same failure.
    pub(crate) wanted: Vec<Signature>,
    /// Other failures that do not matter.
    pub(crate) accepted: Accepted,
    pub(crate) faults: Faults,
}

impl Oracle {
    pub(crate) fn new(wanted: Vec<Signature>, faults: Faults) -> Oracle {
        Oracle { wanted, accepted: Accepted::default(), faults }
    }

    pub(crate) fn is_same(&self, seen: &Signature) -> bool {
        self.wanted.iter().any(|wanted| wanted.names(seen))
    }

    pub(crate) fn ask(&self, run: &Evidence) -> Answer {
        if run.failures.iter().any(|seen| self.is_same(seen)) {
            Answer::Same
        } else if let Some(other) = self.accepted.remaining(run).first() {
            Answer::Other(other.to_string())
        } else if let Some(accepted) = run.spoilers().next() {
            Answer::NotReached(format!("an accepted failure may hide it: {accepted}"))
        } else if let Some(gap) = run.gaps.iter().find(|gap| self.faults.require(&gap.check)) {
            Answer::NotReached(format!("{}: {}", gap.check, gap.reason))
        } else {
            Answer::Passed
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Same => write!(formatter, "the same failure"),
            Answer::Other(failure) => write!(formatter, "another failure ({failure})"),
            Answer::Passed => write!(formatter, "valid"),
            Answer::NotReached(reason) => {
                write!(formatter, "undecided ({})", platform::output::one_line(reason))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::{Gap, GapKind};
    use crate::findings::accepted::Entry;

    const LOST: &str = "check = 'crash', message = 'lost'";
    const GAUGE: &str = "check = 'crash', message = 'gauge'";
    const DOWN: &str = "check = 'recovery', asked = 'status'";

    #[test]
    fn a_run_passes_only_if_it_could_have_failed() {
        let mut oracle = Oracle::new(vec![Signature::example(LOST)], Faults::Required);
        let run = |failures| Evidence::example(&["kill"], failures);
        assert_eq!(oracle.ask(&run(&[GAUGE, LOST])), Answer::Same);
        assert_eq!(oracle.ask(&run(&[GAUGE])), Answer::Other("crash: gauge".to_owned()));

        oracle.accepted.entries.push(Entry::example(&["kill"], &[GAUGE, DOWN, LOST]));
        assert_eq!(oracle.ask(&run(&[LOST])), Answer::Same);
        assert_eq!(oracle.ask(&run(&[GAUGE])), Answer::Passed);
        assert!(matches!(oracle.ask(&run(&[DOWN])), Answer::NotReached(_)));

        let skipped =
            Evidence { gaps: vec![Gap::new(GapKind::Missed, "faults", String::new())], ..run(&[]) };
        assert!(matches!(oracle.ask(&skipped), Answer::NotReached(_)));
        assert_eq!(Oracle { faults: Faults::Optional, ..oracle }.ask(&skipped), Answer::Passed);
    }
}
