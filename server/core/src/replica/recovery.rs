//! Checks at the start whether the log and the state belong together.
//!
//! ```text
//! applied      before the log      StateBehindLog: the entries that it lacks were compacted. Only
//!                                  an empty state waits for a peer's, and is not checked here
//!              within the log      accepted, if the terms agree
//!              after the log       LogBehindState, unless a snapshot was installed there: then the
//!                                  process crashed between the installation and the reset of the
//!                                  log, and the log is reset now. So is a log under repair
//! ```
//!
//! After an installed snapshot the state can be ahead of the log only if entries were lost: it
//! applied further entries only because the log behind the snapshot was durable.

use super::config::{AppliedState, ReplicaError};
use crate::log_store::{LogPosition, RecoveredLog, Repair};
use crate::types::Term;

/// A recovered log that is consistent with the state machine's state.
#[derive(Debug)]
pub(super) struct ConsistentLog {
    pub(super) log: RecoveredLog,
    /// Must the log store reset the log to start at its new base?
    pub(super) reset: bool,
}

/// Compares the log with the state, and resets the log if it is behind an installed snapshot.
pub(super) fn reconcile_log(
    log: RecoveredLog,
    state: &AppliedState,
) -> Result<ConsistentLog, ReplicaError> {
    let applied = state.position;
    let (base, last) = (log.base, log.last_index());
    if applied.index < base.index {
        return Err(ReplicaError::StateBehindLog { applied: applied.index, base: base.index });
    }
    let found = term_at(&log, applied);
    if found == Some(applied.term) {
        return Ok(ConsistentLog { log, reset: false });
    }
    if state.installed == Some(applied) || Repair::of(&log.hard_state).is_some() {
        return Ok(ConsistentLog { log: reset(log, applied), reset: true });
    }
    Err(match found {
        None => ReplicaError::LogBehindState { applied: applied.index, last },
        Some(found) => {
            ReplicaError::LogContradictsState { index: applied.index, applied: applied.term, found }
        }
    })
}

fn term_at(log: &RecoveredLog, position: LogPosition) -> Option<Term> {
    match position.index.0.checked_sub(log.base.index.0 + 1) {
        None => Some(log.base.term),
        Some(offset) => log.entries.get(offset as usize).map(|entry| Term(entry.term)),
    }
}

/// Resets the log to start after a snapshot. The term becomes at least that of the snapshot, which
/// voids a vote of an older term.
fn reset(log: RecoveredLog, position: LogPosition) -> RecoveredLog {
    let mut hard_state = log.hard_state;
    if hard_state.term < position.term.0 {
        hard_state.term = position.term.0;
        hard_state.vote = 0;
    }
    hard_state.commit = position.index.0;
    RecoveredLog { hard_state, base: position, entries: Vec::new(), ..log }
}

#[cfg(test)]
mod tests {
    use raft::eraftpb::Entry;

    use super::*;
    use crate::types::LogIndex;

    fn position(index: u64, term: u64) -> LogPosition {
        LogPosition { index: LogIndex(index), term: Term(term) }
    }

    /// Entries 11..=20 of term 2.
    fn log() -> RecoveredLog {
        let entry = |index| Entry { index, term: 2, ..Entry::default() };
        let mut log = RecoveredLog {
            base: position(10, 1),
            entries: (11..=20).map(entry).collect(),
            ..RecoveredLog::default()
        };
        log.hard_state.term = 3;
        log.hard_state.vote = 2;
        log.hard_state.commit = 15;
        log
    }

    fn state(position: LogPosition, installed: Option<LogPosition>) -> AppliedState {
        AppliedState { position, installed, ..AppliedState::default() }
    }

    #[test]
    fn a_state_within_the_log_goes_on() {
        for applied in [position(10, 1), position(11, 2), position(20, 2)] {
            for installed in [None, Some(applied), Some(position(5, 1))] {
                let fitting = reconcile_log(log(), &state(applied, installed)).expect("they fit");
                assert!(!fitting.reset);
                assert_eq!(fitting.log, log());
            }
        }
    }

    #[test]
    fn a_log_behind_an_installed_state_is_reset() {
        let applied = position(30, 4);
        let fitting =
            reconcile_log(log(), &state(applied, Some(applied))).expect("it was installed");
        assert!(fitting.reset);
        assert_eq!((fitting.log.base, fitting.log.last_index()), (applied, applied.index));
        let hard_state = fitting.log.hard_state;
        assert_eq!((hard_state.term, hard_state.vote, hard_state.commit), (4, 0, 30));
    }

    #[test]
    fn a_log_that_contradicts_an_installed_state_is_reset_and_the_vote_is_kept() {
        let applied = position(15, 3);
        let fitting =
            reconcile_log(log(), &state(applied, Some(applied))).expect("it was installed");
        assert!(fitting.reset);
        let hard_state = fitting.log.hard_state;
        assert_eq!((hard_state.term, hard_state.vote, hard_state.commit), (3, 2, 15));
    }

    #[test]
    fn a_log_behind_a_state_that_grew_there_was_lost() {
        for installed in [None, Some(position(25, 4))] {
            let error =
                reconcile_log(log(), &state(position(30, 4), installed)).expect_err("it was lost");
            assert!(matches!(error, ReplicaError::LogBehindState { .. }), "{error}");
        }
    }

    #[test]
    fn a_state_behind_the_log_and_a_foreign_state_are_refused() {
        let error =
            reconcile_log(log(), &state(position(9, 1), None)).expect_err("it is compacted");
        assert!(matches!(error, ReplicaError::StateBehindLog { .. }), "{error}");
        let error =
            reconcile_log(log(), &state(position(15, 3), None)).expect_err("another history");
        assert!(matches!(error, ReplicaError::LogContradictsState { .. }), "{error}");
    }
}
