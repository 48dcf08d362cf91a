//! Assertions inside nodes and client programs, which the Antithesis SDKs write to files of the run.
//!
//! ```text
//! assertions/n2-1.jsonl, client-3.jsonl, n2/sdk.jsonl ── read ──> Assertions ── check ──> Check
//! ```
//!
//! The files are not on the disks of the nodes, so kills and power losses take nothing from them.
//! An SDK writes only the first true and the first false evaluation in a process.

mod check;
mod read;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

/// The name of the check, and of the folder in a run.
pub const NAME: &str = "assertions";

/// The assertions of a run.
#[derive(Debug, Default)]
pub struct Assertions {
    /// All assertions, by their names.
    all: BTreeMap<String, Assertion>,
    /// Number of violated assertions.
    violated: usize,
    /// The first part of the files that was not read, and so may hide a violation.
    unread: Option<String>,
    /// Number of last lines that a program did not finish.
    torn: u64,
    /// The names of the files that a program has opened and left empty.
    empty: Vec<String>,
}

/// An assertion, with its evaluations in all programs of a run.
#[derive(Debug)]
pub struct Assertion {
    /// Kind and message, such as `always "the log has no gaps"`.
    name: String,
    kind: Kind,
    location: String,
    is_evaluated: bool,
    /// Number of reports that the assertion was true, and (below) false. An `unreachable` that is reached counts as
    /// false.
    times_true: u64,
    times_false: u64,
    violation: Option<Violation>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Always,
    AlwaysOrUnreachable,
    Sometimes,
    Reachable,
    Unreachable,
}

/// The violations of one assertion.
#[derive(Debug)]
struct Violation {
    /// The program of the first violation that was read, such as `n2 (start 1)`.
    program: String,
    /// The number of that program, if it is a test command.
    command: Option<u64>,
    /// The details of the first violation, such as `term = 4`.
    details: Vec<String>,
    other_programs: BTreeSet<String>,
}

impl Assertions {
    /// All assertions that were declared or evaluated, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Assertion> {
        self.all.values()
    }
}

impl Assertion {
    /// Kind and message on one line, such as `always "the log has no gaps"`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// File, line and function; empty if the program does not tell them.
    pub fn location(&self) -> &str {
        &self.location
    }

    /// The number of reports that the assertion was true.
    pub fn times_true(&self) -> u64 {
        self.times_true
    }

    /// The number of reports that the assertion was false.
    pub fn times_false(&self) -> u64 {
        self.times_false
    }

    /// Whether this is a `sometimes` assertion, which must be true in some run, and may be false.
    pub fn is_sometimes(&self) -> bool {
        self.kind == Kind::Sometimes
    }

    /// Whether the assertion makes the run invalid.
    pub fn is_violated(&self) -> bool {
        self.violation.is_some()
    }

    /// The number of the test command that violated it, if no node did.
    pub fn violating_command(&self) -> Option<u64> {
        self.violation.as_ref()?.command
    }

    /// Whether the run reached it; for `sometimes`, with a true condition. None for the kinds that
    /// no run needs to reach.
    pub fn is_reached(&self) -> Option<bool> {
        match self.kind {
            Kind::Always | Kind::Reachable => Some(self.is_evaluated),
            Kind::Sometimes => Some(self.times_true > 0),
            Kind::AlwaysOrUnreachable | Kind::Unreachable => None,
        }
    }
}

impl Kind {
    fn word(self) -> &'static str {
        match self {
            Kind::Always => "always",
            Kind::AlwaysOrUnreachable => "alwaysOrUnreachable",
            Kind::Sometimes => "sometimes",
            Kind::Reachable => "reachable",
            Kind::Unreachable => "unreachable",
        }
    }

    fn is_violated_by(self, condition: bool) -> bool {
        match self {
            Kind::Always | Kind::AlwaysOrUnreachable => !condition,
            Kind::Unreachable => true,
            Kind::Sometimes | Kind::Reachable => false,
        }
    }
}
