//! A rare bug of the start from a log.

use raft::INVALID_ID;
use server::log_store::RecoveredLog;

use crate::Bug;
use crate::planted::Shared;

/// The log as a node with a rare bug reads it.
pub(crate) fn alter_recovered_log(shared: &Shared, mut log: RecoveredLog) -> RecoveredLog {
    let state = &mut log.hard_state;
    let uncommitted = log.entries.iter().find(|entry| entry.index > state.commit);
    if let (Some(first), Some(last)) = (uncommitted, log.entries.last())
        && first.term != last.term
        && state.term > last.term
        && state.vote == shared.node.0
        && shared.bug == Bug::TermFromLog
    {
        (state.term, state.vote) = (last.term, INVALID_ID);
    }
    log
}
