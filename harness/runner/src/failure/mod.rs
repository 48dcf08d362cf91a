//! The types that describe what went wrong in a run. Pure: `run::detection` creates these values
//! from the files of a run, and grouping, acceptance and the explanations work on them.
//!
//! | file | content |
//! |---|---|
//! | `mod.rs` | [`Failure`]: a signature with its node, time and counterexample; names of checks |
//! | `signature.rs` | [`Signature`]: identifies a failure across runs |
//! | `evidence.rs` | [`Evidence`]: the signatures, inconclusive checks and conditions of one run |
//! | `faults_and_settings.rs` | [`FaultsAndSettings`]: what a run had, or what a failure needs |
//! | `trigger.rs` | [`Trigger`]: the conditions that experiments have shown a failure to need |
//! | `title.rs` | the title of a failure in reports |

mod evidence;
mod faults_and_settings;
mod signature;
pub mod title;
mod trigger;

use std::ops::Range;

use record::{FaultRecord, NodeId};
use report::html::FailureTimes;
use serde::{Deserialize, Serialize};
use systems::ClientFailure;
use workloads::checker::{Check, CounterexampleOperation, Verdict};

pub use self::evidence::{
    EarlyFailure, Evidence, FaultEffects, InconclusiveCheck, InconclusiveKind, RunConditions,
};
pub use self::faults_and_settings::FaultsAndSettings;
pub use self::signature::{ANY, PANICKED, Signature, without_numbers};
pub use self::trigger::Trigger;
pub(crate) use report::checklist::ENDS;
pub use report::checklist::{
    AGREEMENT, ASSERTIONS, CLUSTER, COMMANDS, CRASH, DURABILITY, PROGRESS as SPIN, RECOVERY,
    REPLICAS, START, TERMS,
};
pub use stacks::Stack;
pub(crate) use workloads::checker::kinds::{COUNTER_TOO_LOW, LOST_WRITE, POSSIBLE_LOSS};
pub use workloads::checker::kinds::{IMPOSSIBLE_RESULT, REPLICA_BEHIND, STALE_READ, WENT_BACK};

/// The check of a rule of `[logs.agree]` is named by this prefix and the rule's name. Its failure has the
/// check [`AGREEMENT`], and the rule as its [`Signature::name`].
pub(crate) const AGREEMENT_PREFIX: &str = "agree ";

/// The name of the check that makes a run inconclusive if the harness itself failed or left no results.
pub const HARNESS: &str = "harness";
/// The check name under which a run is inconclusive if it exited with a usage error (254).
pub const USAGE: &str = "usage";
/// The value of [`Signature::asked`] for a status request, which is the first request to a node
/// that should have recovered.
const STATUS: &str = "status";

/// The anomalies that prove that the system lost data.
pub const LOSSES: [&str; 3] = ["lost-element", "lost-row", LOST_WRITE];
/// The name under which earlier releases reported every violation of linearizability but stale reads.
pub const NOT_LINEARIZABLE: &str = "not-linearizable";

/// Whether the check named `check` examines the history of a workload, as `linearizable` does and
/// `crash` does not.
pub(crate) fn is_history_check(check: &str) -> bool {
    !report::checklist::is_of_run(check)
}

/// Whether the check named `check` compares a metric with a threshold given by `--limit`.
pub fn is_limit(check: &str) -> bool {
    check.starts_with("limit ")
}

/// One thing that the system under test did wrong in a run, such as a crash or a stale read.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Failure {
    pub signature: Signature,
    /// The node that failed, or gave the wrong answer.
    pub node: Option<NodeId>,
    /// All nodes that had this failure, in the order of their failures as far as that is known. Empty if only
    /// `node` had it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub all_nodes: Vec<NodeId>,
    /// When the failure showed, in nanoseconds since the run began: the interval of the operations
    /// that prove it, or the instant of a crash. The cause may lie outside of this interval.
    pub span: Option<Range<u64>>,
    /// The result of the check that failed, reduced to the summary and the example of this one
    /// failure.
    pub check: Check,
    /// For a crash: the offset in the node's log of the line that reports the crash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_offset: Option<u64>,
    /// For a crash after which its node stayed down: the signal or status with which the process ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit: Option<String>,
    /// A time at which the history had already violated linearizability, just before a further
    /// class of fault began. Shows that this class is not the cause, although the checker's
    /// counterexample ends later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violated_by: Option<u64>,
    /// The end of the first read that missed a lost or late write, in nanoseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_sign: Option<u64>,
    /// The crashes from which this failure followed, such as the first panic of the same process. Empty
    /// for a failure that stands on its own. Only grouping uses this guess.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caused_by: Vec<Signature>,
    /// Whether this is the first crash logged by the node's last process in the run. The node's failed recovery then
    /// follows from this crash.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_first_of_last_process: bool,
    /// The stack of the thread that died of a signal, or that spun. It is no part of the signature, because some
    /// runs with the same failure lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<stacks::Stack>,
    /// For a spin: whether the loop went on while all other threads could run, so that the simulation is not its cause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_endless: bool,
    /// Whether the verifier has confirmed or refuted the counterexample. `None` if it could do neither.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_verified: Option<bool>,
}

impl Failure {
    /// Creates a failure without a counterexample in the history, such as a crash.
    pub fn new(signature: Signature, node: Option<NodeId>, sentence: String) -> Failure {
        let check = Check::new(&signature.check, Verdict::Invalid, sentence);
        Failure {
            signature,
            node,
            all_nodes: Vec::new(),
            span: None,
            check,
            log_offset: None,
            exit: None,
            violated_by: None,
            first_sign: None,
            caused_by: Vec::new(),
            is_first_of_last_process: false,
            stack: None,
            is_endless: false,
            is_verified: None,
        }
    }

    /// Adds a later failure with the same signature. The result has causes only if both had some, and
    /// shows a failure without a cause if there is one.
    pub(crate) fn add_repetition(&mut self, other: Failure) {
        let is_first_of_last_process =
            self.is_first_of_last_process || other.is_first_of_last_process;
        let mut nodes = self.nodes();
        nodes.extend(other.nodes().into_iter().filter(|node| !self.nodes().contains(node)));
        let exit = self.exit.clone().or_else(|| other.exit.clone());
        let stack = self.stack.clone().or_else(|| other.stack.clone());
        if other.caused_by.is_empty() && !self.caused_by.is_empty() {
            *self = other;
        } else if !self.caused_by.is_empty() {
            self.caused_by.extend(other.caused_by);
            self.caused_by.sort();
            self.caused_by.dedup();
        }
        self.is_first_of_last_process = is_first_of_last_process;
        self.exit = exit;
        self.stack = stack;
        self.all_nodes = if nodes.len() > 1 { nodes } else { Vec::new() };
    }

    /// Whether a process died of a crash signal, and neither its log nor a stack says where.
    pub fn lacks_stack(&self) -> bool {
        let mut ends = [&self.signature.ended, &self.exit].into_iter().flatten();
        let is_crash_signal = |name: &String| {
            let signal = name.parse::<nix::sys::signal::Signal>();
            signal.is_ok_and(|signal| stacks::CRASH_SIGNALS.contains(&(signal as i32)))
        };
        [CRASH, START].contains(&self.signature.check.as_str())
            && self.stack.is_none()
            && self.signature.location.is_none()
            && ends.any(is_crash_signal)
    }

    /// The nodes that had this failure.
    pub fn nodes(&self) -> Vec<NodeId> {
        if self.all_nodes.is_empty() { Vec::from_iter(self.node) } else { self.all_nodes.clone() }
    }

    /// The moments at which to read the nodes' logs, in a run with these `faults`.
    pub fn times(&self, faults: &[FaultRecord]) -> FailureTimes {
        let last_fault = faults.iter().filter_map(|it| it.healed_time.or(it.installed_time)).max();
        let shown = self.span.as_ref().map(|span| span.end);
        let is_missing = self.signature.is_loss() || self.signature.has_anomaly(&[REPLICA_BEHIND]);
        FailureTimes {
            shown,
            first_missed: self.first_sign.filter(|it| is_missing && Some(*it) != shown),
            last_fault: last_fault.filter(|_| shown.is_none() && self.signature.check == RECOVERY),
        }
    }

    /// The signal or status with which the failed process ended, if it did.
    pub fn exit_status(&self) -> Option<&String> {
        self.exit.as_ref().or(self.signature.ended.as_ref())
    }

    /// Creates the failure that the first anomaly or counterexample of `check` shows.
    pub(crate) fn shown_by(signature: Signature, mut check: Check) -> Failure {
        check.anomalies.truncate(1);
        check.counterexamples.truncate(1);
        let mut failure = Failure { check, ..Failure::new(signature, None, String::new()) };
        failure.span =
            CounterexampleOperation::span(failure.operations()).map(|(from, to)| from..to);
        failure.node =
            failure.wrong_operation().and_then(|wrong| wrong.node.clone()?.try_into().ok());
        failure
    }

    /// Creates the failure of a node, or of the cluster, that did not recover after the faults were
    /// healed. `asked` is the request that was not served, and `answer` the last error.
    pub fn unrecovered(
        node: Option<NodeId>,
        asked: &str,
        answer: Option<&str>,
        sentence: String,
    ) -> Failure {
        let said = without_numbers(ClientFailure::words_of_system(answer.unwrap_or_default()));
        let signature = Signature {
            asked: Some(asked.to_owned()),
            message: Some(said).filter(|said| !said.is_empty() || asked == STATUS),
            ..Signature::of_check(RECOVERY)
        };
        Failure::new(signature, node, sentence)
    }

    /// A one-sentence description of the failure, with run-specific details such as nodes and values.
    pub fn sentence(&self) -> &str {
        &self.check.summary
    }

    /// The operations of the counterexample. Empty for a failure that has none, such as a crash.
    pub fn operations(&self) -> &[CounterexampleOperation] {
        self.check.example_operations()
    }

    /// The checker's explanation of why the counterexample is illegal, one sentence per step.
    pub fn explanation(&self) -> &[String] {
        let of_anomaly = self.check.anomalies.first().map(|anomaly| &anomaly.explanation[..]);
        let of_example = self.check.counterexamples.first().map(|example| &example.explanation[..]);
        of_anomaly.or(of_example).unwrap_or_default()
    }

    /// The operation that contradicts the others, if the checker singles out an operation.
    pub fn wrong_operation(&self) -> Option<&CounterexampleOperation> {
        let position = match self.check.anomalies.first() {
            Some(anomaly) => *anomaly.wrong.last()?,
            None => self.check.counterexamples.first()?.stuck.last()?.operation,
        };
        self.operations().get(position)
    }
}

/// The [`Failure::sentence`] of each failure, which is the form that a run's `facts.json` stores.
pub fn sentences(failures: &[Failure]) -> Vec<String> {
    failures.iter().map(|failure| failure.sentence().to_owned()).collect()
}
