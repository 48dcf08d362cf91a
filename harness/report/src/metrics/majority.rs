//! Whether faults left a healthy majority, which could have gone on serving.

use std::collections::BTreeSet;
use std::ops::Range;

use record::{FaultRecord, QUORUM_LEFT_IN_GROUP};

use crate::results::RunInfo;

/// A fault with the time from its install to the end of its recovery.
pub(super) struct Influence<'a> {
    pub(super) record: &'a FaultRecord,
    pub(super) span: Range<u64>,
    /// The time of its heal.
    pub(super) healed: u64,
}

/// The nodes that no fault hit during some time.
pub(super) struct Majority {
    /// Whether they are more than half of all nodes. The standby of a pair counts as that too.
    pub(super) is_left: bool,
    hit: BTreeSet<String>,
    nodes: usize,
}

impl Majority {
    /// The nodes that are neither under a fault nor recovering from one.
    pub(super) fn healthy(
        span: Range<u64>,
        influences: &[Influence<'_>],
        run: &RunInfo,
    ) -> Majority {
        let meets = |it: &&Influence<'_>| it.span.start <= span.end && span.start <= it.span.end;
        Majority::beside(&Vec::from_iter(influences.iter().filter(meets)), run)
    }

    /// The nodes that are under no fault.
    pub(super) fn connected(
        span: Range<u64>,
        influences: &[Influence<'_>],
        run: &RunInfo,
    ) -> Majority {
        let meets = |it: &&Influence<'_>| it.span.start <= span.end && span.start < it.healed;
        Majority::beside(&Vec::from_iter(influences.iter().filter(meets)), run)
    }

    fn beside(influences: &[&Influence<'_>], run: &RunInfo) -> Majority {
        let faults = || influences.iter().map(|it| it.record);
        let hit = BTreeSet::from_iter(faults().flat_map(lost_nodes).map(ToString::to_string));
        // Earlier releases did not record the majority within a service.
        let is_unknown = |it: &FaultRecord| {
            run.services_text().is_some() && it.parameters[QUORUM_LEFT_IN_GROUP].is_null()
        };
        let nodes = usize::from(run.nodes);
        let is_connected = faults().all(|it| it.leaves_majority() || is_unknown(it));
        let is_left = is_connected && 2 * hit.len() < nodes || (hit.len(), nodes) == (1, 2);
        Majority { is_left, hit, nodes }
    }

    pub(super) fn has_lost(&self, node: Option<&str>) -> bool {
        node.is_some_and(|node| self.hit.contains(node))
    }

    /// Whether the remaining nodes could take over. A service of a few nodes may have no majority, and still show that
    /// it survives the loss of one.
    pub(super) fn can_fail_over(&self, has_served: bool) -> bool {
        self.is_left || has_served && self.hit.len() == 1 && self.nodes > 1
    }
}

/// The nodes that a fault takes from the majority. A fault of a single link takes only one end of that link.
fn lost_nodes(fault: &FaultRecord) -> impl Iterator<Item = &impl ToString> {
    let has_one_link = fault.link_count().is_some_and(|links| links <= 2);
    fault.targets.iter().take(if has_one_link { 1 } else { usize::MAX })
}
