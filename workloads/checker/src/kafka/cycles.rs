//! Checks that no message is polled ahead of its send, neither in time nor in a cycle of
//! transactions.

use std::collections::VecDeque;

use history::Operation;
use rustc_hash::FxHashMap;

use super::traffic::{Action, Message, Traffic};
use crate::findings::{Findings, label};
use crate::isolation::components::{Adjacency, components};

/// Reports messages whose first poll ended before their first send began.
pub(super) fn early_polls(
    operations: &[Operation],
    traffic: &Traffic<'_>,
    findings: &mut Findings<'_>,
) {
    let mut is_reported = vec![false; traffic.fates.len()];
    for (reader, operation) in operations.iter().enumerate() {
        for message in polled(traffic, reader) {
            let fate = &traffic.fates[message as usize];
            let is_later = |sender: &usize| {
                operation.complete_index.is_some_and(|end| end < operations[*sender].invoke_index)
            };
            let Some(sender) = fate.sender.filter(is_later) else { continue };
            if std::mem::replace(&mut is_reported[message as usize], true) {
                continue;
            }
            let key = Some(&traffic.keys[fate.key as usize]);
            findings.add("polled-before-sent", key, &[reader, sender], || {
                let text = traffic.text(message);
                vec![
                    format!("A polled {text} and ended."),
                    format!(
                        "B, the first send of {text} that did not fail, began only after that."
                    ),
                ]
            });
        }
    }
}

/// Reports one cycle in each group of transactions that poll each other's messages.
pub(super) fn report_cycles(traffic: &Traffic<'_>, findings: &mut Findings<'_>) {
    let count = traffic.actions.len();
    let graph = Adjacency::new(count, |edge| {
        for reader in 0..count {
            sources(traffic, reader).for_each(|(sender, _)| edge(reader as u32, sender as u32));
        }
    });
    let (component, groups) = components(&graph);
    let mut sizes = vec![0_u32; groups as usize];
    component.iter().for_each(|&group| sizes[group as usize] += 1);
    for first in 0..count {
        if std::mem::take(&mut sizes[component[first] as usize]) < 2 {
            continue;
        }
        let cycle = shortest_cycle(traffic, &component, first);
        let involved: Vec<usize> = cycle.iter().map(|&(reader, _)| reader).collect();
        findings.add("G1c", None, &involved, || {
            let steps = cycle.iter().enumerate().map(|(number, &(_, message))| {
                format!(
                    "{} polled {} from log {}, which {} sent.",
                    label(number),
                    traffic.text(message),
                    traffic.key_text(traffic.fates[message as usize].key),
                    label((number + 1) % cycle.len())
                )
            });
            let end = "Messages are not visible before their transaction commits, so each of them \
                would have committed before itself.";
            steps.chain([end.to_owned()]).collect()
        });
    }
}

/// The messages that the operation at a position polled.
fn polled<'t>(traffic: &'t Traffic<'_>, position: usize) -> impl Iterator<Item = Message> + 't {
    let polled = match &traffic.actions[position] {
        Action::Data { polled, .. } => &polled[..],
        Action::Keys { .. } | Action::Other => &[],
    };
    polled.iter().map(|transport| transport.message)
}

/// The other operations whose messages an operation polled, each with the message. A message that
/// several operations sent has no certain source.
fn sources<'t>(
    traffic: &'t Traffic<'_>,
    reader: usize,
) -> impl Iterator<Item = (usize, Message)> + 't {
    polled(traffic, reader).filter_map(move |message| {
        let fate = &traffic.fates[message as usize];
        Some((fate.sender.filter(|&sender| sender != reader && !fate.is_resent)?, message))
    })
}

/// A cycle through `first`: operations, each with a message that it polled and the next one sent.
fn shortest_cycle(traffic: &Traffic<'_>, component: &[u32], first: usize) -> Vec<(usize, Message)> {
    let mut readers: FxHashMap<usize, (usize, Message)> = FxHashMap::default();
    let mut queue = VecDeque::from([first]);
    while !readers.contains_key(&first)
        && let Some(reader) = queue.pop_front()
    {
        for (sender, message) in sources(traffic, reader) {
            if component[sender] == component[first] && !readers.contains_key(&sender) {
                readers.insert(sender, (reader, message));
                queue.push_back(sender);
            }
        }
    }
    let before = |&(reader, _): &(usize, Message)| (reader != first).then(|| readers[&reader]);
    let mut cycle: Vec<_> = std::iter::successors(readers.get(&first).copied(), before).collect();
    cycle.reverse();
    cycle
}
