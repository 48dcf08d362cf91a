//! Leader completeness: if an entry is committed in a given term, then it is present in the logs of the leaders of all
//! higher-numbered terms (Raft §5.4.3, Figure 3).

use std::collections::BTreeMap;

use server::types::{NodeId, Term};

use super::violation::{InvariantViolation, Subject, ensure};
use crate::log_digest::{EntryDigest, LogDigest};

/// The last committed index of each term, with the digest there.
#[derive(Debug, Default)]
pub(super) struct LeaderCompleteness {
    committed: BTreeMap<Term, (u64, EntryDigest)>,
    last: u64,
}

impl LeaderCompleteness {
    /// `leader` has committed up to `index` in `term`.
    pub(super) fn on_committed(&mut self, term: Term, index: u64, log: &LogDigest) {
        // Followers learn of a commit later, perhaps in a later term. The leader's report comes
        // first.
        if index > self.last
            && let Some(digest) = log.get(index)
        {
            self.last = index;
            self.committed.insert(term, (index, digest));
        }
    }

    /// `node` became leader of `term`.
    pub(super) fn on_elected(
        &self,
        node: NodeId,
        term: Term,
        log: &LogDigest,
    ) -> Result<(), InvariantViolation> {
        // The leader of an old term that was elected late need not have entries committed in later
        // terms.
        let Some((_, (index, digest))) = self.committed.range(..term).next_back() else {
            return Ok(());
        };
        let has = log.covers(*index) || log.get(*index) == Some(*digest);
        let subject = Subject::default().on(node.0).in_term(term.0).at(*index);
        ensure(has, "leader-completeness", subject, || {
            format!(
                "node {node} leads term {term} without entry {index}, which was committed before"
            )
        })
    }
}
