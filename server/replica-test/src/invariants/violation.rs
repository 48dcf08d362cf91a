//! A violated invariant.

use std::fmt;

/// A violated invariant, with a description.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvariantViolation {
    /// Its name, such as `election-safety`.
    pub invariant: &'static str,
    /// What it is about.
    pub(crate) subject: Subject,
    /// Description of the violation.
    pub detail: String,
}

/// The node, the term and the log index that a violation is about. The id of a lease or a session is a log index too.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Subject {
    /// The node, from 1.
    pub(crate) node: Option<u64>,
    pub(crate) term: Option<u64>,
    pub(crate) index: Option<u64>,
}

impl Subject {
    pub(crate) fn on(self, node: u64) -> Subject {
        Subject { node: Some(node), ..self }
    }

    pub(crate) fn in_term(self, term: u64) -> Subject {
        Subject { term: Some(term), ..self }
    }

    pub(crate) fn at(self, index: u64) -> Subject {
        Subject { index: Some(index), ..self }
    }
}

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.detail)
    }
}

/// Fails with `detail` unless `holds`.
pub(super) fn ensure(
    holds: bool,
    invariant: &'static str,
    subject: Subject,
    detail: impl FnOnce() -> String,
) -> Result<(), InvariantViolation> {
    if holds { Ok(()) } else { Err(InvariantViolation { invariant, subject, detail: detail() }) }
}
