//! The replicated state: a table of keys, and the commands that change it.

use std::collections::BTreeMap;

use omnipaxos::storage::{Entry, Snapshot};
use serde::{Deserialize, Serialize};

/// An entry of the replicated log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Command {
    /// The request that waits for the answer.
    pub(crate) request: RequestId,
    pub(crate) operation: Operation,
}

/// A request, unique over all nodes and their restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestId {
    pub(crate) node: u64,
    /// Drawn at random when the node starts.
    pub(crate) process: u64,
    pub(crate) number: u64,
}

/// An operation on one key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Operation {
    Get {
        key: Vec<u8>,
    },
    Put {
        key: Vec<u8>,
        value: Vec<u8>,
    },
    Delete {
        key: Vec<u8>,
    },
    /// Sets the key if it has the expected value, or does not exist if none is expected.
    CompareAndSet {
        key: Vec<u8>,
        expected: Option<Vec<u8>>,
        value: Vec<u8>,
    },
}

/// The result of a command.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Answer {
    /// The number of commands up to this one.
    pub(crate) revision: u64,
    /// The key before the command.
    pub(crate) before: Option<Stored>,
    /// Whether the key was changed.
    pub(crate) changed: bool,
}

/// A value with its history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stored {
    pub(crate) value: Vec<u8>,
    /// The command that wrote it.
    pub(crate) revision: u64,
    /// The number of writes since the key was created.
    pub(crate) version: u64,
}

/// All keys, as of some command.
///
/// OmniPaxos also uses it for snapshots, which it makes from a part of the log. Such a part cannot
/// be applied without the table before it, so `pending` keeps the commands until then.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Table {
    keys: BTreeMap<Vec<u8>, Stored>,
    /// The number of applied commands.
    applied: u64,
    pending: Vec<Command>,
}

impl Table {
    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Stored> {
        self.keys.get(key)
    }

    pub(crate) fn apply(&mut self, operation: &Operation) -> Answer {
        self.applied += 1;
        let (key, new) = match operation {
            Operation::Get { key } | Operation::Delete { key } => (key, None),
            Operation::Put { key, value } | Operation::CompareAndSet { key, value, .. } => {
                (key, Some(value))
            }
        };
        let before = self.keys.get(key).cloned();
        let changed = match operation {
            Operation::Get { .. } => false,
            Operation::Put { .. } => true,
            Operation::Delete { .. } => before.is_some(),
            Operation::CompareAndSet { expected, .. } => {
                before.as_ref().map(|it| &it.value) == expected.as_ref()
            }
        };
        if changed {
            match new {
                Some(value) => {
                    let version = before.as_ref().map_or(1, |it| it.version + 1);
                    let stored = Stored { value: value.clone(), revision: self.applied, version };
                    self.keys.insert(key.clone(), stored);
                }
                None => {
                    self.keys.remove(key);
                }
            }
        }
        Answer { revision: self.applied, before, changed }
    }

    /// Applies the commands that the snapshot was made from.
    pub(crate) fn with_commands_applied(mut self) -> Table {
        for command in std::mem::take(&mut self.pending) {
            self.apply(&command.operation);
        }
        self
    }
}

impl Entry for Command {
    type Snapshot = Table;
}

impl Snapshot<Command> for Table {
    fn create(entries: &[Command]) -> Table {
        Table { pending: entries.to_vec(), ..Table::default() }
    }

    fn merge(&mut self, later: Table) {
        self.pending.extend(later.pending);
        *self = std::mem::take(self).with_commands_applied();
    }

    fn use_snapshots() -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cas(expected: Option<&str>, value: &str) -> Operation {
        let expected = expected.map(|it| it.as_bytes().to_vec());
        Operation::CompareAndSet { key: b"k".to_vec(), expected, value: value.into() }
    }

    fn commands() -> Vec<Command> {
        let put = |value: &str| Operation::Put { key: b"k".to_vec(), value: value.into() };
        let delete = Operation::Delete { key: b"k".to_vec() };
        let operations =
            [cas(None, "1"), put("2"), cas(Some("1"), "3"), delete, cas(None, "4"), cas(None, "5")];
        let request = RequestId { node: 1, process: 1, number: 1 };
        operations.into_iter().map(|operation| Command { request, operation }).collect()
    }

    #[test]
    fn a_key_is_changed_only_if_it_is_as_expected() {
        let mut table = Table::default();
        let changed: Vec<bool> =
            commands().iter().map(|command| table.apply(&command.operation).changed).collect();
        assert_eq!(changed, [true, true, false, true, true, false]);
        let stored = Stored { value: b"4".to_vec(), revision: 5, version: 1 };
        assert_eq!(table.get(b"k"), Some(&stored));
    }

    #[test]
    fn snapshots_of_parts_of_the_log_are_the_table() {
        let commands = commands();
        let mut table = Table::default();
        commands.iter().for_each(|command| {
            table.apply(&command.operation);
        });
        for cut in 0..=commands.len() {
            let mut snapshot = Table::create(&commands[..cut]).with_commands_applied();
            snapshot.merge(Table::create(&commands[cut..]));
            assert_eq!(snapshot, table, "cut at {cut}");
        }
    }
}
