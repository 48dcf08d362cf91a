//! State machine safety: if a server has applied an entry at a given index, no other server ever applies a different
//! one there (Raft §5.4.3, Figure 3).

use server::command::LogCommand;
use server::replica::CommittedEntry;
use server::types::NodeId;

use super::equal_states::difference;
use super::violation::{InvariantViolation, Subject, ensure};

/// The command that was first applied at each index, with its node.
#[derive(Debug, Default)]
pub(super) struct StateMachineSafety {
    applied: Vec<(NodeId, CommittedEntry)>,
}

impl StateMachineSafety {
    /// `node` applies `entry`.
    pub(super) fn on_apply(
        &mut self,
        node: NodeId,
        entry: &CommittedEntry,
    ) -> Result<(), InvariantViolation> {
        let position = entry.index.0 as usize - 1;
        if position == self.applied.len() {
            self.applied.push((node, entry.clone()));
        }
        let first = self.applied.get(position);
        let subject = Subject::default().on(node.0).at(entry.index.0);
        ensure(
            first.is_some_and(|(_, first)| first == entry),
            "state-machine-safety",
            subject,
            || {
                let start =
                    format!("node {node} applies another command at index {} than", entry.index);
                let Some((other, theirs)) = first else { return format!("{start} others") };
                let [mine, theirs] = [entry, theirs].map(|entry| {
                    let command = LogCommand::decode_entry(entry.data.clone()).ok();
                    (command, entry.configuration.clone(), entry.term)
                });
                format!("{start} node {other}: {}", difference(&mine, &theirs))
            },
        )
    }
}
