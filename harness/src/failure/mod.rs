//! Failures as values. Pure.
//!
//! ```text
//! Failure  = Signature + node, time, operations      made in `run`, where it is observed
//! Evidence = the signatures of a run + its Conditions + its Gaps      all that `findings` decides by
//! ```

mod evidence;
mod faults_and_settings;
mod signature;
pub(crate) mod title;
mod trigger;

use std::ops::Range;

use record::NodeId;
use serde::{Deserialize, Serialize};
use systems::ClientFailure;
use workloads::checker::{Check, CounterexampleOperation, Verdict};

pub(crate) use self::evidence::{
    EarlyFailure, Evidence, FaultEffects, InconclusiveCheck, InconclusiveKind, RunConditions,
};
pub(crate) use self::faults_and_settings::FaultsAndSettings;
pub(crate) use self::signature::{ANY, SIGNALLED, Signature, without_numbers};
pub(crate) use self::trigger::Trigger;

/// The checks whose failures are no anomalies of a history.
pub(crate) const ASSERTIONS: &str = report::assertions::NAME;
pub(crate) const CLUSTER: &str = "cluster";
pub(crate) const COMMANDS: &str = "commands";
pub(crate) const CRASH: &str = "crash";
pub(crate) const ENDS: &str = "ends";
pub(crate) const RECOVERY: &str = "recovery";
pub(crate) const REPLICAS: &str = "replicas";
pub(crate) const SPIN: &str = "progress";
pub(crate) const START: &str = "start";
pub(crate) const STARVED: &str = "starved";
pub(crate) const TERMS: &str = "terms";

/// The check name under which a run is inconclusive if the harness failed or left no results.
pub(crate) const HARNESS: &str = "harness";
/// The check name under which a run is inconclusive if it exited with a usage error (254).
pub(crate) const USAGE: &str = "usage";
/// The first request to a node that should have recovered.
const STATUS: &str = "status";

/// Anomalies that prove a loss.
pub(crate) const LOSSES: [&str; 3] = ["lost-element", "lost-row", "lost-write"];
/// The anomalies into which the failures of a linearizable object are divided.
pub(crate) const STALE_READ: &str = "stale-read";
pub(crate) const NOT_LINEARIZABLE: &str = "not-linearizable";
pub(crate) const UNWRITTEN_VALUE: &str = "unwritten-value";
/// A write of unknown outcome was read and went away again, and no acknowledged write was lost.
pub(crate) const VANISHED_WRITE: &str = "vanished-write";

/// Whether the check of this name judges the history of a workload. A custom checker may have any name,
/// so the checks of the run itself are listed.
pub(crate) fn judges_history(check: &str) -> bool {
    const OF_THE_RUN: [&str; 17] = [
        CLUSTER,
        STARVED,
        ENDS,
        ASSERTIONS,
        COMMANDS,
        CRASH,
        REPLICAS,
        SPIN,
        TERMS,
        "clients",
        "complete",
        "exercised",
        "exercised-under-fault",
        "faults",
        "final-reads",
        "leaders",
        "upgrade",
    ];
    !OF_THE_RUN.contains(&check) && !is_limit(check)
}

/// Whether the check of this name holds a figure against a `--limit`.
pub(crate) fn is_limit(check: &str) -> bool {
    check.starts_with("limit ")
}

/// One thing that a system did wrong in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) signature: Signature,
    /// The node that failed, or gave the wrong answer.
    pub(crate) node: Option<NodeId>,
    /// The times of its operations, or the time of a crash, in ns since the run began. Its cause may
    /// lie outside of this span.
    pub(crate) span: Option<Range<u64>>,
    /// Its check, with a sentence and an example of this failure alone.
    pub(crate) check: Check,
    /// The offset of the line that reports a crash, in the log of its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) log_offset: Option<u64>,
    /// A time by which the history had already violated linearizability, if its example ends after a
    /// further class of fault began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) violated_by: Option<u64>,
}

impl Failure {
    /// A failure that no operations show.
    pub(crate) fn new(signature: Signature, node: Option<NodeId>, sentence: String) -> Failure {
        let check = Check::new(&signature.check, Verdict::Invalid, sentence);
        Failure { signature, node, span: None, check, log_offset: None, violated_by: None }
    }

    /// The failure that the first example of this check shows.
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

    /// A node or a cluster that did not recover: it was `asked` for something, and last gave this
    /// answer.
    pub(crate) fn unrecovered(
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

    /// The failure in words, with the details of its run.
    pub(crate) fn sentence(&self) -> &str {
        &self.check.summary
    }

    /// The operations that show it.
    pub(crate) fn operations(&self) -> &[CounterexampleOperation] {
        let of_anomaly = self.check.anomalies.first().map(|anomaly| &anomaly.operations[..]);
        let of_example = self.check.counterexamples.first().map(|example| &example.operations[..]);
        of_anomaly.or(of_example).unwrap_or_default()
    }

    /// The time by which its operations had proved it. Only a counterexample to linearizability needs no
    /// later operation.
    pub(crate) fn proved_at(&self) -> Option<u64> {
        let is_whole_proof =
            self.check.name == "linearizable" && !self.check.counterexamples.is_empty();
        Some(self.span.as_ref().filter(|_| is_whole_proof)?.end)
    }

    /// The steps of its explanation.
    pub(crate) fn explanation(&self) -> &[String] {
        let of_anomaly = self.check.anomalies.first().map(|anomaly| &anomaly.explanation[..]);
        let of_example = self.check.counterexamples.first().map(|example| &example.explanation[..]);
        of_anomaly.or(of_example).unwrap_or_default()
    }

    /// The operation that contradicts the others, if the checker singles out an operation.
    pub(crate) fn wrong_operation(&self) -> Option<&CounterexampleOperation> {
        let position = match self.check.anomalies.first() {
            Some(anomaly) => *anomaly.wrong.last()?,
            None => self.check.counterexamples.first()?.stuck.last()?.operation,
        };
        self.operations().get(position)
    }
}

/// The sentences of these failures, as the facts of a run have them.
pub(crate) fn sentences(failures: &[Failure]) -> Vec<String> {
    failures.iter().map(|failure| failure.sentence().to_owned()).collect()
}
