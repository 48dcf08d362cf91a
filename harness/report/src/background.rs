//! The faults, elections and snapshots that the nodes of a counterexample went through before it.
//!
//! The cause of a violation is often a fault that has already ended, such as a restart.

use std::collections::BTreeSet;

use record::{FaultRecord, NodeId};
use workloads::checker::CounterexampleOperation;

use crate::results::RoleSample;
use crate::words;

/// How far before a counterexample events are considered, in nanoseconds.
const BEFORE: u64 = 10_000_000_000;
/// Maximum number of events in the sentence. The latest are kept.
const EVENTS_MAX: usize = 3;

/// One sentence about what happened to the nodes of a counterexample before the `moment` of its failure. `None` if nothing did.
pub fn describe_background(
    operations: &[CounterexampleOperation],
    moment: u64,
    faults: &[FaultRecord],
    roles: &[RoleSample],
    snapshots_installed: &[(u64, NodeId)],
) -> Option<String> {
    let (from, _) = CounterexampleOperation::span(operations)?;
    let nodes: BTreeSet<&str> = operations.iter().filter_map(|it| it.node.as_deref()).collect();
    let is_involved = |node: &NodeId| nodes.contains(node.to_string().as_str());
    let mut events = Vec::new();
    for fault in faults.iter().filter(|fault| fault.targets.iter().any(is_involved)) {
        events.extend(fault.healed_time.map(|end| (end, format!("`{}` ended", fault.description))));
    }
    let installed = snapshots_installed.iter().filter(|(_, node)| is_involved(node));
    events.extend(installed.map(|(time, node)| (*time, format!("{node} installed a snapshot"))));
    let mut leaders = BTreeSet::new();
    for (number, sample) in roles.iter().enumerate() {
        for (node, now) in sample.nodes.iter().filter(|(node, _)| is_involved(node)) {
            if !now.is_leader() {
                leaders.remove(node);
            } else if leaders.insert(*node) && number > 0 {
                events.push((sample.time, format!("{node} became the leader")));
            }
        }
    }
    events.retain(|(time, _)| (from.saturating_sub(BEFORE)..=moment).contains(time));
    events.sort();
    let latest = &events[events.len().saturating_sub(EVENTS_MAX)..];
    let told: Vec<String> = latest
        .iter()
        .map(|(time, text)| format!("{text} at {}", words::format_time(*time)))
        .collect();
    (!told.is_empty()).then(|| {
        format!("Shortly before, on the nodes of these operations: {}", words::join_with_and(&told))
    })
}

#[cfg(test)]
mod tests {
    use record::FaultOutcome;

    use super::*;
    use crate::fixtures;
    use crate::results::NodeRole;

    #[test]
    fn earlier_faults_elections_and_snapshots_of_the_nodes_involved_are_named() {
        let operations = &fixtures::invalid_check().counterexamples[0].operations;
        let (_, end) = CounterexampleOperation::span(operations).unwrap();
        let kill = |node, seconds: u64| FaultRecord {
            description: format!("kill n{node}"),
            targets: vec![NodeId(node)],
            healed_time: Some(seconds * 1_000_000_000),
            ..fixtures::fault("kill", FaultOutcome::Installed)
        };
        let sample = |time, role: &str| {
            let role = NodeRole { role: role.to_owned(), term: 1, committed: None };
            RoleSample { time, nodes: [(NodeId(1), role)].into() }
        };
        let roles = [sample(0, "follower"), sample(3_500_000_000, "leader")];
        let installed = [(3_200_000_000, NodeId(1)), (3_300_000_000, NodeId(2))];
        assert_eq!(
            describe_background(operations, end, &[kill(1, 3)], &roles, &installed).unwrap(),
            "Shortly before, on the nodes of these operations: `kill n1` ended at 3.000 s, n1 installed a snapshot at 3.200 s and n1 \
            became the leader at 3.500 s"
        );
        assert_eq!(
            describe_background(
                operations,
                end,
                &[kill(2, 3), kill(1, 9)],
                &roles[1..],
                &installed[1..]
            ),
            None
        );
    }
}
