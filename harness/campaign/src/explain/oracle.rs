//! Decides whether a run reproduces a given failure. Every command that repeats runs uses this
//! [`Oracle`]. Pure.

use std::fmt;

use runner::failure::{Evidence, FaultEffects, Signature};

use crate::acceptance::Accepted;

/// Whether a run reproduced the failure that an [`Oracle`] looks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OracleAnswer {
    /// The run has the wanted failure.
    Same,
    /// The run lacks the wanted failure, but has the described other failure, which is not
    /// accepted.
    Other(String),
    /// The run could have shown the wanted failure, and did not.
    Passed,
    /// The run is inconclusive, for the given reason.
    NotReached(String),
}

/// Decides whether a run reproduces one particular failure.
#[derive(Debug, Clone)]
pub struct Oracle {
    /// The signatures to look for. A run that matches any of them has reproduced the failure.
    pub wanted: Vec<Signature>,
    /// Further symptoms of the same defect, such as a failed recovery. They count too, unless a
    /// crash or an accepted finding explains them.
    pub consequences: Vec<Signature>,
    /// The accepted findings. Their failures do not count as [`OracleAnswer::Other`].
    pub accepted: Accepted,
    pub faults: FaultEffects,
}

impl Oracle {
    pub fn new(wanted: Vec<Signature>, faults: FaultEffects) -> Oracle {
        Oracle { wanted, consequences: Vec::new(), accepted: Accepted::default(), faults }
    }

    pub fn is_same(&self, seen: &Signature) -> bool {
        self.wanted.iter().any(|wanted| wanted.matches_failure(seen))
    }

    pub fn classify_run(&self, run: &Evidence) -> OracleAnswer {
        let unaccepted = self.accepted.unaccepted_failures(run);
        let is_consequence = |seen: &Signature| {
            run.causes_of(seen).is_empty()
                && self.consequences.iter().any(|it| it.matches_failure(seen))
        };
        if run.failures.iter().any(|seen| self.is_same(seen))
            || unaccepted.iter().any(is_consequence)
        {
            OracleAnswer::Same
        } else if run.failures.iter().any(Signature::is_slow_start) {
            // The load never began, so the run says nothing about the wanted failure.
            OracleAnswer::NotReached("start: the cluster did not start in time".to_owned())
        } else if let Some(other) = unaccepted.first() {
            OracleAnswer::Other(other.to_string())
        } else if let Some(accepted) = run.masking_failures().next() {
            OracleAnswer::NotReached(format!(
                "an accepted failure may hide this failure: {accepted}"
            ))
        } else if let Some(gap) =
            run.inconclusive.iter().find(|gap| self.faults.requires_check(&gap.check))
        {
            OracleAnswer::NotReached(format!("{}: {}", gap.check, gap.reason))
        } else {
            OracleAnswer::Passed
        }
    }
}

impl fmt::Display for OracleAnswer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OracleAnswer::Same => write!(formatter, "the same failure"),
            OracleAnswer::Other(failure) => write!(formatter, "another failure ({failure})"),
            OracleAnswer::Passed => write!(formatter, "valid"),
            OracleAnswer::NotReached(reason) => {
                write!(formatter, "undecided ({})", platform::output::one_line(reason))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acceptance::Entry;
    use runner::failure::{InconclusiveCheck, InconclusiveKind};

    const LOST: &str = "check = 'crash', message = 'lost'";
    const GAUGE: &str = "check = 'crash', message = 'gauge'";
    const DOWN: &str = "check = 'recovery', asked = 'status'";

    #[test]
    fn a_consequence_counts_unless_another_defect_explains_it() {
        let [lost, gauge, down] = [LOST, GAUGE, DOWN].map(Signature::example);
        let oracle = Oracle::new(vec![lost], FaultEffects::Required);
        let oracle = Oracle { consequences: vec![down.clone()], ..oracle };
        assert_eq!(oracle.classify_run(&Evidence::example(&[], &[DOWN])), OracleAnswer::Same);
        let mut run = Evidence::example(&[], &[GAUGE, DOWN]);
        run.consequences.push((down, vec![gauge]));
        std::assert_matches!(oracle.classify_run(&run), OracleAnswer::Other(_));
    }

    #[test]
    fn a_run_passes_only_if_it_could_have_failed() {
        let mut oracle = Oracle::new(vec![Signature::example(LOST)], FaultEffects::Required);
        let run = |failures| Evidence::example(&["kill"], failures);
        assert_eq!(oracle.classify_run(&run(&[GAUGE, LOST])), OracleAnswer::Same);
        assert_eq!(
            oracle.classify_run(&run(&[GAUGE])),
            OracleAnswer::Other("crash: gauge".to_owned())
        );

        oracle.accepted.entries.push(Entry::example(&["kill"], &[GAUGE, DOWN, LOST]));
        assert_eq!(oracle.classify_run(&run(&[LOST])), OracleAnswer::Same);
        assert_eq!(oracle.classify_run(&run(&[GAUGE])), OracleAnswer::Passed);
        std::assert_matches!(oracle.classify_run(&run(&[DOWN])), OracleAnswer::NotReached(_));

        let skipped = Evidence {
            inconclusive: vec![InconclusiveCheck::new(
                InconclusiveKind::NothingTested,
                "faults",
                String::new(),
            )],
            ..run(&[])
        };
        std::assert_matches!(oracle.classify_run(&skipped), OracleAnswer::NotReached(_));
        assert_eq!(
            Oracle { faults: FaultEffects::Optional, ..oracle }.classify_run(&skipped),
            OracleAnswer::Passed
        );
    }
}
