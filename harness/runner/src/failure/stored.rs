//! A [`Failure`] as `failures.json` and `node-failures.json` have it: one flat object, whatever its kind.

use std::ops::Range;

use record::NodeId;
use serde::{Deserialize, Serialize};
use stacks::Stack;
use workloads::checker::Check;

use super::{Crash, Failure, Kind, LoggedLine, Signature, Span};

#[derive(Serialize, Deserialize)]
pub(super) struct StoredFailure {
    signature: Signature,
    node: Option<NodeId>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    all_nodes: Vec<NodeId>,
    span: Option<Range<u64>>,
    /// Whether `span` only bounds the time of the failure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_span_rough: bool,
    check: Check,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    caused_by: Vec<Signature>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    log_offset: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_first_of_last_process: bool,
    /// The exit of a process after which its node stayed down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exit: Option<String>,
    /// The exit of a child process, or of a node that was started again or was allowed to end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    died_of: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stack: Option<Stack>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_endless: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    is_verified: Option<bool>,
}

impl From<Failure> for StoredFailure {
    fn from(failure: Failure) -> StoredFailure {
        let line = failure.logged_line();
        let exit = failure.final_exit().cloned();
        StoredFailure {
            span: (failure.span != Span::UNKNOWN).then(|| failure.span.start()..failure.span.end()),
            is_span_rough: failure.span != Span::UNKNOWN && failure.span.exact().is_none(),
            log_offset: line.map(|line| line.offset),
            is_first_of_last_process: line.is_some_and(|line| line.is_first_of_last_process),
            died_of: failure.crash().filter(|_| exit.is_none()).map(|crash| crash.exit.clone()),
            exit,
            stack: failure.stack().cloned(),
            is_endless: failure.is_endless(),
            is_verified: failure.is_verified(),
            signature: failure.signature,
            node: failure.node,
            all_nodes: failure.all_nodes,
            check: failure.check,
            caused_by: failure.caused_by,
        }
    }
}

impl From<StoredFailure> for Failure {
    fn from(stored: StoredFailure) -> Failure {
        let StoredFailure { stack, is_endless, is_verified, is_first_of_last_process, .. } = stored;
        let line = stored.log_offset.map(|offset| LoggedLine { offset, is_first_of_last_process });
        let stays_down = stored.exit.is_some();
        let is_crash = stored.signature.check == super::CRASH;
        let exit = (stored.exit.or(stored.died_of).or_else(|| stored.signature.ended.clone()))
            .or_else(|| exit_in_sentence(&stored.check.summary));
        let kind = match (Kind::of(&stored.signature), exit, line) {
            (_, Some(exit), _) if is_crash => {
                Kind::Crash(Crash { exit, stays_down, last_words: line, stack })
            }
            (_, _, Some(line)) if is_crash => Kind::Logged(line),
            (Kind::Anomaly { .. }, ..) => Kind::Anomaly { is_verified },
            (Kind::NoStart { .. }, ..) => Kind::NoStart { stack },
            (Kind::Spin { .. }, ..) => Kind::Spin { stack, is_endless },
            (kind, ..) => kind,
        };
        let span = if stored.is_span_rough { Span::Within } else { Span::Exact };
        Failure {
            signature: stored.signature,
            kind,
            node: stored.node,
            all_nodes: stored.all_nodes,
            span: stored.span.map_or(Span::UNKNOWN, span),
            check: stored.check,
            caused_by: stored.caused_by,
        }
    }
}

/// Version 0.4.0 kept the abort of a node that was started again only in the sentence of its failure.
fn exit_in_sentence(sentence: &str) -> Option<String> {
    let status = sentence.split_once(' ')?.1.strip_prefix("ended by itself with status ")?;
    let status = status.split(':').next()?.parse().ok()?;
    Some(crate::node_journal::Exit { status, declared: Vec::new(), stack: None }.name())
}
