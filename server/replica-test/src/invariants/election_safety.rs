//! Election safety: at most one leader can be elected in a given term (Raft §5.2, Figure 3).

use std::collections::BTreeMap;

use server::types::{NodeId, Term};

use super::violation::{InvariantViolation, Subject, ensure};

/// The leader of each term.
#[derive(Debug, Default)]
pub(super) struct ElectionSafety {
    leaders: BTreeMap<Term, NodeId>,
}

impl ElectionSafety {
    /// `node` leads `term`.
    pub(super) fn on_leading(
        &mut self,
        node: NodeId,
        term: Term,
    ) -> Result<(), InvariantViolation> {
        let leader = *self.leaders.entry(term).or_insert(node);
        let subject = Subject::default().on(node.0).in_term(term.0);
        ensure(leader == node, "election-safety", subject, || {
            format!("nodes {leader} and {node} both lead term {term}")
        })
    }
}
