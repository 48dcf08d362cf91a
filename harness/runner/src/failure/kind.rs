//! The kinds of failure, with what only each of them has, and the time of a failure.

use std::ops::Range;

use stacks::Stack;

use super::{RECOVERY, SPIN, START, Signature, is_limit};

#[derive(Debug, Clone)]
pub enum Kind {
    /// The history of a workload has an anomaly, such as a stale read.
    Anomaly {
        /// Whether the verifier has confirmed or refuted the counterexample. `None` if it could do neither.
        is_verified: Option<bool>,
    },
    /// A process of a node has died.
    Crash(Crash),
    /// A node has logged a panic or an error, and no exit belongs to that line.
    Logged(LoggedLine),
    /// The cluster did not start.
    NoStart { stack: Option<Stack> },
    /// A node or the cluster did not serve again after the faults.
    NoRecovery,
    /// A thread of a simulated node has looped without a system call.
    Spin {
        stack: Option<Stack>,
        /// Whether the loop went on while all other threads could run, so that the simulation is not its cause.
        is_endless: bool,
    },
    /// A metric is beyond its `--limit`.
    MissedLimit,
    /// Another check of the run has failed, such as `replicas` or an assertion.
    FailedCheck,
}

#[derive(Debug, Clone)]
pub struct Crash {
    /// The signal or exit code, such as `SIGSEGV` or `status 3`.
    pub exit: String,
    /// Whether the node was not started again.
    pub stays_down: bool,
    /// The line in which the process gave its reason.
    pub last_words: Option<LoggedLine>,
    /// The stack of the thread that died of a signal. Only traced runs have it.
    pub stack: Option<Stack>,
}

/// The first line of a report in a node's log.
#[derive(Debug, Clone, Copy)]
pub struct LoggedLine {
    /// In bytes.
    pub offset: u64,
    /// Whether this is the first crash that the node's last process has logged. A failed recovery of the node
    /// follows from that crash.
    pub is_first_of_last_process: bool,
}

impl Kind {
    /// The kind of a failure of which only the `signature` is known.
    pub(super) fn of(signature: &Signature) -> Kind {
        match (signature.check.as_str(), &signature.ended) {
            (super::CRASH, Some(exit)) => Kind::Crash(Crash {
                exit: exit.clone(),
                stays_down: false,
                last_words: None,
                stack: None,
            }),
            (START, _) => Kind::NoStart { stack: None },
            (RECOVERY, _) => Kind::NoRecovery,
            (SPIN, _) => Kind::Spin { stack: None, is_endless: false },
            (check, _) if is_limit(check) => Kind::MissedLimit,
            _ if signature.workload.is_some() => Kind::Anomaly { is_verified: None },
            _ => Kind::FailedCheck,
        }
    }
}

/// The time of a failure, in nanoseconds since the run began. Its cause may be earlier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Span {
    /// The failure took this time: the operations of a counterexample, an outage, or a panic up to its exit.
    Exact(Range<u64>),
    /// The failure was found in this time, but has no moment of its own: a percentile, or replicas that differ.
    Within(Range<u64>),
}

impl Span {
    pub const UNKNOWN: Span = Span::Within(0..u64::MAX);

    pub fn at(time: u64) -> Span {
        Span::Exact(time..time)
    }

    pub fn exact(&self) -> Option<&Range<u64>> {
        match self {
            Span::Exact(span) => Some(span),
            Span::Within(_) => None,
        }
    }

    pub fn start(&self) -> u64 {
        let (Span::Exact(span) | Span::Within(span)) = self;
        span.start
    }

    pub fn end(&self) -> u64 {
        let (Span::Exact(span) | Span::Within(span)) = self;
        span.end
    }
}
