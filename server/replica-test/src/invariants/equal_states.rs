//! The state is a function of the applied log prefix: two replicas that have applied the same
//! entries have the same state, whether they applied them or installed a snapshot (Raft §7).

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};

use server::state_machine::MemoryStateStore;
use server::types::{LogIndex, NodeId};

use super::violation::{InvariantViolation, Subject, ensure};
use crate::trace::StableHasher;

/// The first state seen at each index. Only the ends of batches are checked, which differ between
/// nodes.
#[derive(Debug, Default)]
pub(super) struct EqualStates {
    states: BTreeMap<LogIndex, u64>,
    /// Full copies of the most recent states, each with its node.
    kept: BTreeMap<LogIndex, (NodeId, MemoryStateStore)>,
}

/// Number of states that are kept in full.
const KEPT: usize = 256;

impl EqualStates {
    /// `node` has applied everything up to `index`, and has this state.
    pub(super) fn check_state(
        &mut self,
        node: NodeId,
        index: LogIndex,
        state: &MemoryStateStore,
    ) -> Result<(), InvariantViolation> {
        let mut hasher = StableHasher::default();
        state.hash(&mut hasher);
        let mine = hasher.finish();
        let first = *self.states.entry(index).or_insert_with(|| {
            self.kept.insert(index, (node, state.clone()));
            mine
        });
        if self.kept.len() > KEPT {
            self.kept.pop_first();
        }
        let subject = Subject::default().on(node.0).at(index.0);
        ensure(first == mine, "equal-states", subject, || {
            let start = format!("node {node} has another state as of entry {index} than");
            match self.kept.get(&index) {
                Some((other, theirs)) => {
                    format!("{start} node {other}: {}", difference(state, theirs))
                }
                None => format!("{start} others"),
            }
        })
    }
}

/// The first part in which two values differ, with the names of the parts around it.
pub(super) fn difference(one: &impl Debug, other: &impl Debug) -> String {
    let [one, other] = [format!("{one:#?}"), format!("{other:#?}")];
    let mut around: Vec<&str> = Vec::new();
    for (mine, theirs) in one.lines().zip(other.lines()) {
        around.truncate((mine.len() - mine.trim_start().len()) / 4);
        if mine != theirs {
            let path = around.iter().filter_map(|line| Some(line.trim().rsplit_once(": ")?.0));
            let [mine, theirs] = [mine, theirs].map(|line| {
                match line.trim().trim_end_matches([',', '{', '(', '[', ' ']) {
                    "}" | "]" | ")" => "nothing".to_owned(),
                    value => format!("`{}`", report::words::shorten(value, 80)),
                }
            });
            return format!("{mine} against {theirs} in {}", Vec::from_iter(path).join(" > "))
                .trim_end_matches(" in ")
                .to_owned();
        }
        around.push(mine);
    }
    "no part differs".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_difference_is_named_with_its_place() {
        let state = |value| BTreeMap::from([("keys", BTreeMap::from([("a", 1), ("b", value)]))]);
        assert_eq!(difference(&state(2), &state(3)), r#"`"b": 2` against `"b": 3` in "keys""#);
        assert_eq!(difference(&vec![1], &vec![1, 2]), "nothing against `2`");
    }
}
