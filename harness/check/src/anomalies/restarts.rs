//! The faults after which a node may have an older state than before.

use record::{FaultOutcome, FaultRecord};
use report::operations::TimedOperation;

/// The kinds of fault that end the processes of their nodes, and start them again.
pub const RESTARTS: [&str; 6] =
    ["kill", "crash-loop", "restart", "rolling-restart", "pause-kill", "power-loss"];
/// The other kinds of fault in which a node may lose its memory or its files.
pub const MAY_DESTROY: [&str; 6] =
    ["wipe", "membership", "disk-full", "disk-error", "corrupt-file", "command"];

/// The start time of the last fault that restarted the node of `read` before the read returned; 0
/// if there is none.
///
/// `filled` is the time at which the node had first returned a value for the key. If the read found the
/// key empty, a later restart of any node counts, because neither a cache nor a lagging replica empties a key.
pub(super) fn last_restart(
    read: &TimedOperation<'_>,
    faults: &[FaultRecord],
    filled: Option<u64>,
) -> u64 {
    let is_emptied =
        |fault: &FaultRecord| is_empty(read) && filled.is_some() && filled <= fault.installed_time;
    let restarts = over_by(read, faults).filter(|fault| {
        RESTARTS.contains(&fault.kind.as_str())
            && (fault.targets.iter().any(|node| Some(node.to_string().as_str()) == read.node())
                || is_emptied(fault))
    });
    restarts.filter_map(|fault| fault.installed_time).max().unwrap_or(0)
}

/// Whether some node may have come back with less data, between the time `since` and the end of `read`.
pub(super) fn may_have_lost_data(
    since: u64,
    read: &TimedOperation<'_>,
    faults: &[FaultRecord],
) -> bool {
    over_by(read, faults).any(|fault| {
        let kind = fault.kind.as_str();
        (RESTARTS.contains(&kind) || MAY_DESTROY.contains(&kind))
            && fault.healed_time >= Some(since)
    })
}

pub(super) fn is_empty(read: &TimedOperation<'_>) -> bool {
    read.completion.is_some_and(|result| result.value.is_null())
}

fn over_by<'f>(
    read: &TimedOperation<'_>,
    faults: &'f [FaultRecord],
) -> impl Iterator<Item = &'f FaultRecord> + use<'f> {
    let end = read.end();
    faults.iter().filter(move |fault| {
        fault.outcome != FaultOutcome::Skipped
            && fault.healed_time.is_some_and(|it| Some(it) <= end)
    })
}
