//! Fault coverage: which operations met which fault, and the role of the node that they were sent
//! to.
//!
//! ```text
//! pause x write x leader    12 in flight when it began, 31 started while it lasted, 40 ok
//! ```

use std::collections::{BTreeMap, BTreeSet};

use record::NodeId;
use record::{FaultOutcome, FaultRecord};
use serde::{Deserialize, Serialize};
use workloads::history::EventKind;

use crate::measure;
use crate::operations::TimedOperation;
use crate::results::RoleSample;

/// The node that an operation was sent to, relative to a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Place {
    /// The leader, affected by the fault.
    Leader,
    /// Another node that the fault affected.
    Follower,
    /// An affected node whose role is unknown.
    NotKnown,
    /// A node that the fault did not affect.
    Elsewhere,
}

impl Place {
    /// The place as text for display.
    pub fn display_text(self) -> &'static str {
        match self {
            Place::Leader => "on the leader, hit",
            Place::Follower => "on a follower, hit",
            Place::NotKnown => "on a node of unknown role, hit",
            Place::Elsewhere => "on a node not hit",
        }
    }
}

/// Counts the operations of one function, on one kind of node, that overlapped with one kind of fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoverageCell {
    /// The kind of fault.
    pub fault: String,
    /// The function.
    pub f: String,
    /// The node, relative to the fault.
    pub place: Place,
    /// Operations in progress when the fault came into force.
    pub in_flight: u64,
    /// Operations invoked while the fault was in force.
    pub started: u64,
    /// Operations of both groups that took effect.
    pub ok: u64,
}

impl CoverageCell {
    /// Whether any operation overlapped with the fault.
    pub fn has_operations(&self) -> bool {
        self.in_flight + self.started > 0
    }
}

/// All combinations of active faults, functions and nodes, including those that did not occur.
pub(crate) fn coverage(
    operations: &[TimedOperation<'_>],
    faults: &[FaultRecord],
    roles: &[RoleSample],
    end: u64,
) -> Vec<CoverageCell> {
    let functions: BTreeSet<&str> =
        operations.iter().map(|operation| operation.invocation.f.as_str()).collect();
    let installed: Vec<&FaultRecord> =
        faults.iter().filter(|fault| fault.outcome == FaultOutcome::Installed).collect();
    let mut cells: BTreeMap<(&str, &str, Place), CoverageCell> = BTreeMap::new();
    let mut places = vec![Place::Leader, Place::Follower, Place::Elsewhere];
    if roles.is_empty() {
        places = vec![Place::NotKnown, Place::Elsewhere];
    }
    for fault in &installed {
        for &f in &functions {
            for &place in &places {
                cells
                    .entry((&fault.kind, f, place))
                    .or_insert_with(|| empty(&fault.kind, f, place));
            }
        }
    }
    for fault in installed {
        let Some(window) = measure::fault_windows(std::slice::from_ref(fault), end).pop() else {
            continue;
        };
        let leader = leader_at(roles, window.start);
        for operation in operations.iter().filter(|operation| operation.overlaps(&window)) {
            let invoked = operation.invocation.time;
            let ended_before = operation.end().is_some_and(|end| end <= window.start);
            if invoked >= window.end || ended_before {
                continue;
            }
            let place = place(operation.node(), fault, leader.as_deref());
            let f = operation.invocation.f.as_str();
            let cell = cells
                .entry((&fault.kind, f, place))
                .or_insert_with(|| empty(&fault.kind, f, place));
            if invoked < window.start {
                cell.in_flight += 1
            } else {
                cell.started += 1
            }
            cell.ok += u64::from(operation.outcome() == EventKind::Ok);
        }
    }
    cells.into_values().collect()
}

fn empty(fault: &str, f: &str, place: Place) -> CoverageCell {
    CoverageCell {
        fault: fault.to_owned(),
        f: f.to_owned(),
        place,
        in_flight: 0,
        started: 0,
        ok: 0,
    }
}

fn place(node: Option<&str>, fault: &FaultRecord, leader: Option<&str>) -> Place {
    let Some(node) = node else { return Place::NotKnown };
    // A fault without targets affects all nodes.
    let is_hit =
        fault.targets.is_empty() || fault.targets.iter().any(|target| target.to_string() == node);
    match (is_hit, leader) {
        (false, _) => Place::Elsewhere,
        (true, None) => Place::NotKnown,
        (true, Some(leader)) if leader == node => Place::Leader,
        (true, Some(_)) => Place::Follower,
    }
}

/// The leader at this time, according to the last sample before it: of the nodes that believe they
/// lead, the one with the highest term.
pub(crate) fn leader_at(roles: &[RoleSample], time: u64) -> Option<String> {
    let looks = roles.partition_point(|sample| sample.time <= time);
    // During an election there is no leader; the previous one does not count.
    let (last, before) = roles[..looks].split_last()?;
    let of = |sample: &RoleSample| -> Option<NodeId> {
        let leaders = sample.nodes.iter().filter(|(_, role)| role.is_leader());
        leaders.max_by_key(|(_, role)| role.term).map(|(&node, _)| node)
    };
    of(last).or_else(|| before.last().and_then(of)).map(|node| node.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{self, Op, SECOND};
    use crate::operations::pair_events;
    use crate::results::NodeRole;

    fn look(seconds: u64, leader: u16, term: u64) -> RoleSample {
        let role = |node: u16| NodeRole {
            role: if node == leader { "leader" } else { "follower" }.to_owned(),
            term,
            committed: None,
        };
        let nodes = (1..=3).map(|node| (NodeId(node), role(node))).collect();
        RoleSample { time: seconds * SECOND, nodes }
    }

    fn op(process: u64, f: &'static str, start: u64, latency: u64) -> Op {
        Op { process, f, start, latency, outcome: EventKind::Ok }
    }

    /// All operations go to n1, which a fault affects from 4 s to 6 s.
    fn cells(ops: &[Op], roles: &[RoleSample]) -> Vec<CoverageCell> {
        let events = fixtures::history(ops);
        let faults = [fixtures::fault("pause", FaultOutcome::Installed)];
        coverage(&pair_events(&events), &faults, roles, 10 * SECOND)
    }

    #[test]
    fn a_write_in_flight_on_the_leader_when_it_was_paused_is_counted() {
        let ops = [op(0, "write", 3990, 20), op(1, "read", 5000, 5), op(2, "write", 7000, 5)];
        let cells = cells(&ops, &[look(3, 1, 4), look(5, 2, 5)]);
        let of = |f: &str, place| {
            let cell = cells.iter().find(|cell| cell.f == f && cell.place == place).unwrap();
            (cell.in_flight, cell.started, cell.ok)
        };
        assert_eq!(of("write", Place::Leader), (1, 0, 1));
        assert_eq!(of("read", Place::Leader), (0, 1, 1));
        assert_eq!(of("write", Place::Follower), (0, 0, 0));
        assert!(cells.iter().any(|cell| !cell.has_operations()));
    }

    #[test]
    fn without_looks_at_the_nodes_the_role_is_not_known() {
        let cells = cells(&[op(0, "write", 3990, 20)], &[]);
        let met: Vec<Place> =
            cells.iter().filter(|cell| cell.has_operations()).map(|cell| cell.place).collect();
        assert_eq!(met, [Place::NotKnown]);
    }

    #[test]
    fn of_two_who_believe_that_they_lead_the_later_term_does() {
        let mut two = look(3, 1, 4);
        two.nodes
            .insert(NodeId(3), NodeRole { role: "leader".to_owned(), term: 5, committed: Some(9) });
        assert_eq!(leader_at(&[two.clone()], 4 * SECOND).as_deref(), Some("n3"));
        assert_eq!(leader_at(&[two], SECOND), None);
    }
}
