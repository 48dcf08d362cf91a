//! Counts the hard situations in a run: leader changes, and operations sent to nodes that were in trouble.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use record::NodeId;
use serde::{Deserialize, Serialize};

use super::{FaultMetrics, Outcome, ScheduledOperation, leader_of};
use crate::results::{RoleSample, election_times};
use crate::words;

/// Numbers of operations that were sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// The number of reads.
    pub reads: u64,
    /// The number of writes.
    pub writes: u64,
}

/// Counts the hard situations that a run has tested, on which a valid verdict rests. Shown as a line of the summary.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Asked {
    /// The number of times that another node became the leader; none if no single leader was seen.
    pub leader_changes: Option<u64>,
    /// The operations at a former leader that was running, and was still under its fault or still claimed
    /// to lead, while another node led.
    pub deposed_leaders: Sent,
    /// The operations at nodes that an active fault had hit.
    pub hit_nodes: Sent,
}

/// Times of each node, by its name.
type Spans = BTreeMap<String, Vec<Range<u64>>>;

impl Asked {
    pub(super) fn new<'s, 'a: 's>(
        operations: impl Iterator<Item = &'s ScheduledOperation<'a>> + Clone,
        faults: &[FaultMetrics],
        roles: &[RoleSample],
    ) -> Asked {
        let mut hit = Spans::new();
        for fault in faults {
            for node in &fault.targets {
                hit.entry(node.to_string()).or_default().push(fault.start..fault.end);
            }
        }
        let first_claim = roles.iter().find(|it| it.nodes.values().any(|role| role.is_leader()));
        let has_leader = first_claim.and_then(leader_of).is_some();
        Asked {
            leader_changes: has_leader.then(|| election_times(roles).len() as u64),
            deposed_leaders: count(
                operations.clone(),
                deposed(faults, if has_leader { roles } else { &[] }),
            ),
            hit_nodes: count(operations, hit),
        }
    }
}

/// The times in which each node was a deposed leader.
fn deposed(faults: &[FaultMetrics], roles: &[RoleSample]) -> Spans {
    let mut spans = Spans::new();
    let mut leader: Option<NodeId> = None;
    for (position, sample) in roles.iter().enumerate() {
        let Some(new) = leader_of(sample) else { continue };
        let Some(old) = leader.replace(new).filter(|old| *old != new) else { continue };
        let later = || roles[position..].iter().take_while(|it| leader_of(it) != Some(old));
        let claims = |it: &&RoleSample| it.nodes.get(&old).is_some_and(|role| role.is_leader());
        let claimed = later().take_while(claims).last().map(|it| it.time);
        let is_running = |fault: &&FaultMetrics| {
            let answers =
                later().take_while(|it| it.time < fault.end).any(|it| it.nodes.contains_key(&old));
            answers || fault.kind == "pause"
        };
        let active = faults.iter().filter(|it| (it.start..it.end).contains(&sample.time));
        let healed =
            active.filter(|it| it.targets.contains(&old)).filter(is_running).map(|it| it.end);
        let end = healed.chain(claimed).max();
        spans.entry(old.to_string()).or_default().extend(end.map(|end| sample.time..end));
    }
    spans
}

fn count<'s, 'a: 's>(
    operations: impl Iterator<Item = &'s ScheduledOperation<'a>>,
    mut spans: Spans,
) -> Sent {
    for spans in spans.values_mut() {
        spans.sort_by_key(|span| span.start);
        // Each span also covers the rest of the earlier spans.
        for position in 1..spans.len() {
            spans[position].end = spans[position].end.max(spans[position - 1].end);
        }
    }
    let mut sent = Sent::default();
    for operation in operations.filter(|it| it.outcome != Outcome::Dropped) {
        let Some(spans) = operation.node.and_then(|node| spans.get(node)) else { continue };
        let begun = &spans[..spans.partition_point(|span| span.start <= operation.sent)];
        if begun.last().is_some_and(|span| operation.sent < span.end) {
            *(if operation.is_write { &mut sent.writes } else { &mut sent.reads }) += 1;
        }
    }
    sent
}

impl fmt::Display for Asked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.leader_changes {
            None => f.write_str("no single leader was seen")?,
            Some(0) => f.write_str("no leader change")?,
            Some(count) => f.write_str(&words::format_count(count, "leader change"))?,
        }
        let (Sent { reads, writes }, place) = match self.deposed_leaders == Sent::default() {
            true => (self.hit_nodes, "a node under a fault"),
            false => (self.deposed_leaders, "a deposed leader"),
        };
        match (reads, writes) {
            (0, 0) => write!(f, "; no operation went to {place}"),
            _ => {
                let [reads, writes] =
                    [words::format_count(reads, "read"), words::format_count(writes, "write")];
                write!(f, "; {reads} and {writes} went to {place}")
            }
        }
    }
}
