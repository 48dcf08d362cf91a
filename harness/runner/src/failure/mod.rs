//! The types that describe what went wrong in a run. Pure: `run::detection` creates these values
//! from a run, `run::story` tells them, and grouping, acceptance and the explanations work on them.
//!
//! | file | content |
//! |---|---|
//! | `mod.rs` | [`Failure`]: a signature with its node, time and counterexample; names of checks |
//! | `kind.rs` | [`Kind`]: what only crashes, anomalies and so on have; [`Span`]: the time of a failure |
//! | `signature.rs` | [`Signature`]: identifies a failure across runs |
//! | `evidence.rs` | [`Evidence`]: the signatures, inconclusive checks and conditions of one run |
//! | `faults_and_settings.rs` | [`FaultsAndSettings`]: what a run had, or what a failure needs |
//! | `trigger.rs` | [`Trigger`]: the conditions that experiments have shown a failure to need |
//! | `title.rs` | the words for a failure in its title |
//! | `stored.rs` | the form of a failure in files |

mod evidence;
mod faults_and_settings;
mod kind;
mod signature;
mod stored;
pub mod title;
mod trigger;

use std::ops::Range;

use record::NodeId;
use serde::{Deserialize, Serialize};
use systems::ClientFailure;
use workloads::checker::{Check, CounterexampleOperation, Verdict, kinds};

pub use self::evidence::{
    EarlyFailure, Evidence, FaultEffects, InconclusiveCheck, InconclusiveKind, RunConditions,
};
pub use self::faults_and_settings::FaultsAndSettings;
pub use self::kind::{Crash, Kind, LoggedLine, Span};
pub use self::signature::{ANY, PANICKED, Signature, identity_of, without_numbers};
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
/// The value of [`Signature::asked`] for a node that did not stop on request.
const STOP: &str = "stop";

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
#[serde(from = "stored::StoredFailure", into = "stored::StoredFailure")]
pub struct Failure {
    pub signature: Signature,
    pub kind: Kind,
    /// The node that failed, or gave the wrong answer.
    pub node: Option<NodeId>,
    /// All nodes that had this failure, in the order of their failures as far as that is known. Empty if only
    /// `node` had it.
    pub all_nodes: Vec<NodeId>,
    pub span: Span,
    /// The result of the check that failed, reduced to the summary and the example of this one
    /// failure.
    pub check: Check,
    /// The crashes from which this failure followed, such as the first panic of the same process. Empty
    /// for a failure that stands on its own. Only grouping uses this guess.
    pub caused_by: Vec<Signature>,
}

impl Failure {
    /// Creates a failure without a counterexample in the history, and without a time.
    pub fn new(signature: Signature, node: Option<NodeId>, sentence: String) -> Failure {
        Failure {
            kind: Kind::of(&signature),
            check: Check::new(&signature.check, Verdict::Invalid, sentence),
            signature,
            node,
            all_nodes: Vec::new(),
            span: Span::UNKNOWN,
            caused_by: Vec::new(),
        }
    }

    /// Creates the failure that `node` has reported at this `offset` of its log.
    pub fn logged(signature: Signature, node: NodeId, sentence: String, offset: u64) -> Failure {
        let kind = Kind::Logged(LoggedLine { offset, is_first_of_last_process: false });
        Failure { kind, ..Failure::new(signature, Some(node), sentence) }
    }

    /// Creates the failure of a node that still ran this many `seconds` after it was asked to stop.
    pub(crate) fn hung_at_stop(node: NodeId, seconds: u64) -> Failure {
        let signature = Signature { asked: Some(STOP.to_owned()), ..Signature::of_check(CRASH) };
        let sentence = format!(
            "{node} did not end within {seconds} s of SIGTERM, and was killed; if its shutdown takes \
             longer, set `stop-timeout = \"{}s\"` for the node in the adapter file",
            (seconds * 2).min(600)
        );
        Failure::new(signature, Some(node), sentence)
    }

    /// Creates the failure that the first anomaly or counterexample of `check` shows.
    pub(crate) fn shown_by(signature: Signature, mut check: Check) -> Failure {
        check.anomalies.truncate(1);
        check.counterexamples.truncate(1);
        let of_operations = CounterexampleOperation::span(check.example_operations());
        let span = match (of_operations, check.span.clone()) {
            (Some((from, to)), _) => Span::Exact(from..to),
            (None, Some(outage)) if is_limit(&check.name) => Span::Exact(outage),
            (None, found) => found.map_or(Span::UNKNOWN, Span::Within),
        };
        let mut failure = Failure { check, span, ..Failure::new(signature, None, String::new()) };
        failure.node =
            failure.wrong_operation().and_then(|wrong| wrong.node.clone()?.try_into().ok());
        failure
    }

    /// This crash, as one after which its node was not started again.
    pub fn stays_down(mut self) -> Failure {
        if let Kind::Crash(crash) = &mut self.kind {
            crash.stays_down = true;
        }
        self
    }

    /// This crash, as the reason why the cluster did not start.
    pub(crate) fn at_first_start(self) -> Failure {
        let (ended, stack) = (self.exit_status().cloned(), self.stack().cloned());
        let signature = Signature { check: START.to_owned(), ended, ..self.signature };
        Failure {
            kind: Kind::NoStart { stack },
            ..Failure::new(signature, self.node, self.check.summary)
        }
    }

    /// Adds a later failure with the same signature. The example stays the first, unless only the later one stands
    /// on its own, or only its process has died.
    pub(crate) fn add_repetition(&mut self, mut other: Failure) {
        let rank = |it: &Failure| (it.crash().is_none(), !it.caused_by.is_empty());
        if rank(&other) < rank(self) {
            std::mem::swap(self, &mut other);
        }
        let mut nodes = self.nodes();
        // A node that only logged the error of another node's crash has not crashed.
        if self.crash().is_some() == other.crash().is_some() {
            nodes.extend(other.nodes().into_iter().filter(|node| !self.nodes().contains(node)));
        }
        self.all_nodes = if nodes.len() > 1 { nodes } else { Vec::new() };
        if let (Kind::Crash(own), Some(later)) = (&mut self.kind, other.crash()) {
            if later.stays_down && !own.stays_down {
                (own.stays_down, own.exit) = (true, later.exit.clone());
            }
            own.stack = own.stack.take().or_else(|| later.stack.clone());
        }
        if let Some(line) = self.logged_line_mut() {
            line.is_first_of_last_process |= other.is_first_of_last_process();
        }
        if other.caused_by.is_empty() {
            self.caused_by.clear();
        } else if !self.caused_by.is_empty() {
            self.caused_by.extend(other.caused_by);
            self.caused_by.sort();
            self.caused_by.dedup();
        }
    }

    pub fn crash(&self) -> Option<&Crash> {
        if let Kind::Crash(crash) = &self.kind { Some(crash) } else { None }
    }

    /// The signal or status with which the failed process ended, if it did.
    pub fn exit_status(&self) -> Option<&String> {
        self.crash().map(|crash| &crash.exit).or(self.signature.ended.as_ref())
    }

    /// The signal or status of a crash after which the node stayed down.
    pub fn final_exit(&self) -> Option<&String> {
        self.crash().filter(|crash| crash.stays_down).map(|crash| &crash.exit)
    }

    /// The line of the node's log that reports this failure.
    pub fn logged_line(&self) -> Option<LoggedLine> {
        match &self.kind {
            Kind::Logged(line) => Some(*line),
            Kind::Crash(crash) => crash.last_words,
            _ => None,
        }
    }

    pub(crate) fn logged_line_mut(&mut self) -> Option<&mut LoggedLine> {
        match &mut self.kind {
            Kind::Logged(line) => Some(line),
            Kind::Crash(crash) => crash.last_words.as_mut(),
            _ => None,
        }
    }

    pub(crate) fn is_first_of_last_process(&self) -> bool {
        self.logged_line().is_some_and(|line| line.is_first_of_last_process)
    }

    /// The stack of the thread that died of a signal, or that spun.
    pub fn stack(&self) -> Option<&Stack> {
        match &self.kind {
            Kind::Crash(Crash { stack, .. })
            | Kind::NoStart { stack }
            | Kind::Spin { stack, .. } => stack.as_ref(),
            _ => None,
        }
    }

    /// See [`Kind::Spin`].
    pub fn is_endless(&self) -> bool {
        matches!(self.kind, Kind::Spin { is_endless: true, .. })
    }

    /// See [`Kind::Anomaly`].
    pub fn is_verified(&self) -> Option<bool> {
        if let Kind::Anomaly { is_verified } = self.kind { is_verified } else { None }
    }

    /// Whether a process died of a crash signal, and neither its log nor a stack says where.
    pub fn lacks_stack(&self) -> bool {
        let is_crash_signal = |name: &String| {
            let signal = name.parse::<nix::sys::signal::Signal>();
            signal.is_ok_and(|signal| stacks::CRASH_SIGNALS.contains(&(signal as i32)))
        };
        matches!(self.kind, Kind::Crash(_) | Kind::NoStart { .. })
            && self.stack().is_none()
            && self.signature.location.is_none()
            && self.exit_status().is_some_and(is_crash_signal)
    }

    /// The nodes that had this failure.
    pub fn nodes(&self) -> Vec<NodeId> {
        if self.all_nodes.is_empty() { Vec::from_iter(self.node) } else { self.all_nodes.clone() }
    }

    /// Creates the failure of a node, or of the cluster, that did not recover after the faults were
    /// healed. `asked` is the request that was not served, and `answer` the last error.
    pub fn unrecovered(
        node: Option<NodeId>,
        asked: &str,
        answer: Option<&str>,
        sentence: String,
    ) -> Failure {
        let said = identity_of(ClientFailure::words_of_system(answer.unwrap_or_default()));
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

    /// The time of the first wrong answer, if the failure had certainly happened by then. The proofs of other
    /// anomalies may depend on operations after their wrong ones.
    pub(crate) fn first_wrong_answer(&self) -> Option<Range<u64>> {
        let is_general = self.signature.anomaly.as_deref().is_some_and(kinds::is_general);
        if !(is_general || self.signature.is_missing_write()) {
            return None;
        }
        let wrong = self.wrong_operations().into_iter();
        wrong.filter_map(|it| Some(it.invoke_time..it.complete_time?)).min_by_key(|it| it.end)
    }

    /// The checker's explanation of why the counterexample is illegal, one sentence per step.
    pub fn explanation(&self) -> &[String] {
        let of_anomaly = self.check.anomalies.first().map(|anomaly| &anomaly.explanation[..]);
        let of_example = self.check.counterexamples.first().map(|example| &example.explanation[..]);
        of_anomaly.or(of_example).unwrap_or_default()
    }

    /// The operations that contradict the others, if the checker singles out some.
    pub fn wrong_operations(&self) -> Vec<&CounterexampleOperation> {
        let stuck = || Some(self.check.counterexamples.first()?.stuck.last()?.operation);
        let positions = match self.check.anomalies.first() {
            Some(anomaly) => anomaly.wrong.clone(),
            None => Vec::from_iter(stuck()),
        };
        positions.into_iter().filter_map(|position| self.operations().get(position)).collect()
    }

    /// The last of the [`Failure::wrong_operations`].
    pub fn wrong_operation(&self) -> Option<&CounterexampleOperation> {
        self.wrong_operations().pop()
    }
}

/// The [`Failure::sentence`] of each failure, which is the form that a run's `facts.json` stores.
pub fn sentences(failures: &[Failure]) -> Vec<String> {
    failures.iter().map(|failure| failure.sentence().to_owned()).collect()
}
