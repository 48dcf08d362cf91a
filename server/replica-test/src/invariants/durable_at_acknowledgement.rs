//! An acknowledged entry is durable on a quorum at that moment (Raft §5.3; thesis §3.8 on the data
//! that must be persistent before a server responds).

use std::collections::BTreeSet;

use server::membership::Configuration;
use server::types::{LogIndex, NodeId};

use super::violation::{InvariantViolation, Subject, ensure};
use crate::log_digest::LogDigest;

/// Checks an acknowledged entry. `acknowledging` is the log of the replica that acknowledges it, in
/// this configuration. `durable` has the synced logs of all nodes; for one that lost its disk also
/// the earlier log.
///
/// In a joint configuration the quorum of the outgoing voters counts, because the entry may precede
/// the change.
pub(super) fn check_acknowledged<'a>(
    index: LogIndex,
    acknowledging: &LogDigest,
    configuration: &Configuration,
    durable: impl Iterator<Item = (NodeId, &'a LogDigest)>,
) -> Result<(), InvariantViolation> {
    if acknowledging.covers(index.0) {
        // The replica got the entry's effect from a snapshot (and now answers a retry), or has
        // switched to one since it applied the entry. A log was therefore compacted beyond it, so
        // the entry is committed.
        return Ok(());
    }
    let entry = acknowledging.get(index.0);
    let voters = if configuration.is_joint() {
        &configuration.voters_outgoing
    } else {
        &configuration.voters
    };
    let holds = |log: &LogDigest| entry.is_some() && log.get(index.0) == entry;
    let holders = durable
        .filter(|(node, log)| voters.contains(&node.0) && (log.covers(index.0) || holds(log)))
        .map(|(node, _)| node)
        .collect::<BTreeSet<_>>()
        .len();
    let subject = Subject::default().at(index.0);
    ensure(holders * 2 > voters.len(), "durable-at-acknowledgement", subject, || {
        format!(
            "entry {index} was acknowledged while durable on {holders} of {} voters",
            voters.len()
        )
    })
}
