//! Links failures to the crash that caused them. Pure.
//!
//! A panic often ends only one thread. The process then exits, spins, or stays alive without serving.
//! Another node's failure is linked only if so many nodes have crashed that no majority is left. The links
//! put these failures on one page, and have no effect on whether a failure is accepted.

use std::collections::BTreeMap;

use record::NodeId;

use crate::failure::{Failure, Kind, RECOVERY, Signature};

/// Sets [`Failure::caused_by`] of each endless loop, failed recovery and missed limit in a run with this number of `nodes`.
pub fn link_to_crashes(failures: &mut [Failure], nodes: u16) {
    link_missed_limits(failures);
    // The crash that has ended each node's last process, or else the first crash of that process.
    let first = failures.iter().filter(|it| it.is_first_of_last_process());
    let exits = failures.iter().filter(|it| it.final_exit().is_some());
    let crashes =
        first.chain(exits.clone()).filter_map(|it| Some((it.node?, it.signature.clone())));
    let crashes: BTreeMap<NodeId, Signature> = crashes.collect();
    let exits = BTreeMap::from_iter(exits.filter_map(|it| it.node.zip(it.final_exit().cloned())));
    let is_majority = |count: usize| count * 2 >= usize::from(nodes);

    for failure in failures.iter_mut().filter(|it| it.signature.is_standstill()) {
        let is_recovery = failure.signature.check == RECOVERY;
        failure.caused_by = match failure.node.and_then(|node| crashes.get(&node)) {
            Some(own) => vec![own.clone()],
            // If every node answers its status and the cluster still does not serve, no node is to blame
            // but the one that has crashed.
            None if failure.node.is_none() || is_recovery && is_majority(crashes.len()) => {
                crashes.values().cloned().collect()
            }
            None => Vec::new(),
        };
        // The error of a node that has exited is only that of a refused connection.
        let of_majority = exits.values().next().filter(|_| is_majority(exits.len()));
        if let Some(ended) =
            failure.node.and_then(|node| exits.get(&node)).or(of_majority).filter(|_| is_recovery)
        {
            failure.signature.ended = Some(ended.clone());
            failure.signature.message = None;
        }
    }
}

/// A node that is down for good misses limits on availability and recovery from then on.
fn link_missed_limits(failures: &mut [Failure]) {
    let lasting =
        failures.iter().filter(|it| it.final_exit().is_some() || it.is_first_of_last_process());
    let crashes = Vec::from_iter(lasting.map(|it| (it.span.start(), it.signature.clone())));
    for limit in failures.iter_mut().filter(|it| matches!(it.kind, Kind::MissedLimit)) {
        let earlier = crashes.iter().filter(|(time, _)| *time < limit.span.end());
        limit.caused_by = earlier.map(|(_, crash)| crash.clone()).collect();
        limit.caused_by.sort();
        limit.caused_by.dedup();
    }
}

/// Keeps one failure of each signature.
pub fn without_duplicates(failures: Vec<Failure>) -> Vec<Failure> {
    let mut distinct: Vec<Failure> = Vec::new();
    for failure in failures {
        match distinct.iter_mut().find(|known| known.signature == failure.signature) {
            None => distinct.push(failure),
            Some(known) => known.add_repetition(failure),
        }
    }
    distinct
}
