//! Terms never decrease, nor does the commit index of a running process, and no entry is applied
//! before it is committed (thesis §3.8). The commit index need not survive a restart.

use server::types::{LogIndex, NodeId, Term};

use super::violation::{InvariantViolation, Subject, ensure};

/// The last observed values of one node.
#[derive(Debug, Clone, Default)]
pub(super) struct Monotonic {
    term: Term,
    committed: LogIndex,
    /// The newest term in which the node has sent a message; it must have been durable.
    term_sent: Term,
}

impl Monotonic {
    pub(super) fn on_sent(&mut self, term: Term) {
        self.term_sent = self.term_sent.max(term);
    }

    /// A new process started.
    pub(super) fn on_restarted(
        &mut self,
        node: NodeId,
        term: Term,
    ) -> Result<(), InvariantViolation> {
        self.term = term;
        self.committed = LogIndex(0);
        let sent = self.term_sent;
        let subject = Subject::default().on(node.0).in_term(sent.0);
        ensure(term >= sent, "monotonic-term", subject, || {
            format!("node {node} restarts in term {term}, after it sent messages in term {sent}")
        })
    }

    pub(super) fn on_step(
        &mut self,
        node: NodeId,
        term: Term,
        committed: LogIndex,
        applied: LogIndex,
    ) -> Result<(), InvariantViolation> {
        let subject = Subject::default().on(node.0).in_term(self.term.0);
        ensure(term >= self.term, "monotonic-term", subject, || {
            format!("node {node} went from term {} to {term}", self.term)
        })?;
        let subject = Subject::default().on(node.0).at(self.committed.0);
        ensure(committed >= self.committed, "monotonic-commit", subject, || {
            format!("node {node} went from commit index {} to {committed}", self.committed)
        })?;
        let subject = Subject::default().on(node.0).at(applied.0);
        ensure(applied <= committed, "applied-is-committed", subject, || {
            format!("node {node} applied {applied}, but only {committed} is committed")
        })?;
        self.term = term;
        self.committed = committed;
        Ok(())
    }
}
