//! Log matching: if two logs contain an entry with the same index and term, then they are identical in all entries up
//! through that index (Raft §5.3, Figure 3).

use std::collections::BTreeMap;

use server::types::NodeId;

use super::violation::{InvariantViolation, Subject, ensure};
use crate::log_digest::LogDigest;

/// The first prefix seen for each (index, term), with its node and the term of the entry before.
#[derive(Debug, Default)]
pub(super) struct LogMatching {
    prefixes: BTreeMap<(u64, u64), (u64, NodeId, Option<u64>)>,
}

impl LogMatching {
    /// The log of `node` was changed from `first` on.
    pub(super) fn on_appended(
        &mut self,
        node: NodeId,
        log: &LogDigest,
        first: u64,
    ) -> Result<(), InvariantViolation> {
        for index in first..=log.len() {
            let Some(entry) = log.get(index) else { continue };
            let before = log.get(index.saturating_sub(1)).map(|before| before.term);
            let (prefix, other, theirs) =
                *self.prefixes.entry((index, entry.term)).or_insert((entry.prefix, node, before));
            let subject = Subject::default().on(node.0).in_term(entry.term).at(index);
            ensure(prefix == entry.prefix, "log-matching", subject, || {
                let term = entry.term;
                let [mine, theirs] = [before, theirs]
                    .map(|term| term.map_or("none".to_owned(), |term| term.to_string()));
                format!(
                    "node {node} has an entry {index} of term {term} after another prefix than node \
                     {other}; the terms of the entries before are {mine} and {theirs}"
                )
            })?;
        }
        Ok(())
    }
}
