//! Writes that this replica proposed and whose outcome is not known yet.

use std::collections::BTreeMap;

use super::effects::{Rejection, Reply};
use super::input::AppliedEntry;
use crate::types::{LogIndex, RequestId, Term};

/// A proposal without an outcome.
#[derive(Debug, Clone, Copy, Hash)]
struct Pending {
    request: RequestId,
    term: Term,
    /// The tick at which it times out.
    deadline: u64,
}

/// Pending proposals by the log index at which they were appended.
///
/// An entry is identified by (index, term), and can be committed at its own index only. Once
/// another entry is committed there, the proposal can never be committed. Before that its outcome
/// is unknown, even if this replica's log no longer contains it: another replica may still
/// replicate it.
#[derive(Debug, Default, Hash)]
pub(super) struct Proposals {
    pending: BTreeMap<LogIndex, Pending>,
}

impl Proposals {
    pub(super) fn len(&self) -> usize {
        self.pending.len()
    }

    /// Adds a proposal. An older one at the same index ends with an unknown outcome.
    pub(super) fn insert(
        &mut self,
        index: LogIndex,
        term: Term,
        request: RequestId,
        deadline: u64,
    ) -> Option<(RequestId, Reply)> {
        self.pending
            .insert(index, Pending { request, term, deadline })
            .map(|older| (older.request, Reply::Rejected(Rejection::Uncertain)))
    }

    /// Answers all proposals up to `index`.
    pub(super) fn answer_applied(
        &mut self,
        index: LogIndex,
        entries: Vec<AppliedEntry>,
    ) -> Vec<(RequestId, Reply)> {
        let open = self.pending.split_off(&LogIndex(index.0 + 1));
        let settled = std::mem::replace(&mut self.pending, open);
        let mut outcomes: BTreeMap<LogIndex, AppliedEntry> = BTreeMap::new();
        if !settled.is_empty() {
            outcomes.extend(entries.into_iter().map(|entry| (entry.index, entry)));
        }
        settled
            .into_iter()
            .map(|(index, pending)| {
                let reply = match outcomes.remove(&index) {
                    Some(entry) if entry.term == pending.term => {
                        Reply::Applied { term: entry.term, outcome: entry.outcome }
                    }
                    _ => Reply::Rejected(Rejection::Overwritten),
                };
                (pending.request, reply)
            })
            .collect()
    }

    /// Answers all proposals up to `index` with an unknown outcome: each was committed or
    /// overwritten, and this replica cannot tell which.
    pub(super) fn answer_as_unknown(&mut self, index: LogIndex) -> Vec<(RequestId, Reply)> {
        let open = self.pending.split_off(&LogIndex(index.0.saturating_add(1)));
        let forgotten = std::mem::replace(&mut self.pending, open).into_values();
        forgotten.map(|it| (it.request, Reply::Rejected(Rejection::Uncertain))).collect()
    }

    /// Times out the proposals that are due at `tick`.
    pub(super) fn expire(&mut self, tick: u64) -> Vec<(RequestId, Reply)> {
        let mut expired = Vec::new();
        self.pending.retain(|_, pending| {
            let keep = pending.deadline > tick;
            if !keep {
                expired.push((pending.request, Reply::Rejected(Rejection::Timeout)));
            }
            keep
        });
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Outcome;

    fn entry(index: u64, term: u64) -> AppliedEntry {
        AppliedEntry {
            index: LogIndex(index),
            term: Term(term),
            outcome: Outcome { revision: index, ..Outcome::default() },
        }
    }

    #[test]
    fn a_proposal_whose_index_went_to_another_term_was_overwritten() {
        let mut proposals = Proposals::default();
        proposals.insert(LogIndex(5), Term(2), RequestId(1), 100);
        proposals.insert(LogIndex(6), Term(2), RequestId(2), 100);
        proposals.insert(LogIndex(7), Term(2), RequestId(3), 100);
        let replies = proposals.answer_applied(LogIndex(6), vec![entry(5, 2), entry(6, 3)]);
        std::assert_matches!(replies[0], (RequestId(1), Reply::Applied { .. }));
        assert_eq!(replies[1], (RequestId(2), Reply::Rejected(Rejection::Overwritten)));
        assert_eq!(proposals.len(), 1);
    }

    #[test]
    fn a_proposal_that_a_snapshot_covers_is_uncertain() {
        let mut proposals = Proposals::default();
        proposals.insert(LogIndex(5), Term(2), RequestId(1), 100);
        proposals.insert(LogIndex(6), Term(2), RequestId(2), 100);
        let replies = proposals.answer_as_unknown(LogIndex(5));
        assert_eq!(replies, vec![(RequestId(1), Reply::Rejected(Rejection::Uncertain))]);
        assert_eq!(proposals.len(), 1);
        assert_eq!(proposals.answer_as_unknown(LogIndex(u64::MAX)).len(), 1);
    }

    #[test]
    fn a_proposal_replaced_before_anything_was_committed_is_uncertain() {
        let mut proposals = Proposals::default();
        proposals.insert(LogIndex(5), Term(2), RequestId(1), 100);
        let older = proposals.insert(LogIndex(5), Term(4), RequestId(9), 100);
        assert_eq!(older, Some((RequestId(1), Reply::Rejected(Rejection::Uncertain))));
    }
}
