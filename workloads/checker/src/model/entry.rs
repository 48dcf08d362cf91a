//! Operations as the checkers see them.

use history::{Operation, Outcome};

use super::UnsuitableOperation;
use crate::model::nearby::enumerate_prefetched;

/// The completion of an entry that never certainly completed.
pub const OPEN: u64 = u64::MAX;

/// An operation of a model, with its interval in the history.
///
/// Moments are positions in the history. Invocations are even and completions are odd, so that a
/// deadline fits between two events. `a` precedes `b` if `a.completed < b.invoked`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry<O> {
    /// Position in the list of operations from which the entry was created.
    pub id: usize,
    /// The operation.
    pub op: O,
    /// The moment of its invocation.
    pub invoked: u64,
    /// The moment of its completion. With [`OPEN`] it may take effect at any time, or never.
    pub completed: u64,
}

impl<O> Entry<O> {
    /// Whether it may have had no effect.
    pub fn is_crashed(&self) -> bool {
        self.completed == OPEN
    }
}

/// The moment at which an operation was over; [`OPEN`] if its outcome is unknown.
pub fn completion_time(operation: &Operation) -> u64 {
    match operation.outcome {
        Outcome::Ok => operation.complete_index.map_or(OPEN, |index| 2 * index + 1),
        Outcome::Fail | Outcome::Info => OPEN,
    }
}

/// The entries of all operations for which `read` returns one, sorted by invocation.
pub(super) fn entries<O>(
    operations: &[&Operation],
    mut read: impl FnMut(&Operation) -> Result<Option<O>, UnsuitableOperation>,
) -> Result<Vec<Entry<O>>, UnsuitableOperation> {
    let mut entries = Vec::with_capacity(operations.len());
    for (id, operation) in enumerate_prefetched(operations) {
        let Some(op) = read(operation)? else { continue };
        let (invoked, completed) = (2 * operation.invoke_index, completion_time(operation));
        entries.push(Entry { id, op, invoked, completed });
    }
    entries.sort_by_cached_key(|entry| entry.invoked);
    Ok(entries)
}
