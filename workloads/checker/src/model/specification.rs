//! The interface between sequential specifications and checkers.

use std::fmt::Debug;
use std::hash::Hash;

use history::{Operation, Value};

use super::{Entry, Initial, UnsuitableOperation};
use crate::Budget;

/// The result of an exact shortcut.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// The ids of the operations in an order that explains the history.
    Order(Vec<usize>),
    /// No order explains the history.
    Impossible,
}

/// Names and times of the operations of a small set, by their positions.
pub trait OperationLabels {
    /// Its name, such as `A`.
    fn name(&self, operation: usize) -> String;

    /// Its start, such as `0.002 s`.
    fn began(&self, operation: usize) -> String;

    /// Its end. None if that is unknown.
    fn done(&self, operation: usize) -> Option<String>;
}

/// A sequential specification of one object.
///
/// The definition is [`step`](Model::step) alone. The other functions state facts about `step` that
/// let the search skip irrelevant orders; their defaults state nothing.
pub trait Model: Sync {
    /// An operation, with its result if that is known.
    type Op: Clone + Eq + Hash + Debug + Send + Sync;
    /// A state of the object.
    type State: Clone + Eq + Hash + Debug + Send + Sync;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// The state after `op`. None if `op` cannot have its result in `state`.
    fn step(&self, state: &Self::State, op: &Self::Op) -> Option<Self::State>;

    /// [`step`](Model::step) in place. Returns false if `op` is impossible, and leaves the state
    /// unchanged.
    fn apply(&self, state: &mut Self::State, op: &Self::Op) -> bool {
        match self.step(state, op) {
            Some(after) => {
                *state = after;
                true
            }
            None => false,
        }
    }

    /// Whether `op` changes no completely known state.
    fn is_read_only(&self, op: &Self::Op) -> bool;

    /// Number of values that `observes` and `writes` may return.
    ///
    /// If there are any, each operation that is not read-only must return the value that it writes,
    /// and `held` the value of each state, unless that is unknown or
    /// [`unobservable`](Model::unobservable).
    fn values(&self) -> usize {
        0
    }

    /// The only value of the state for which `op` is possible, if there is such a value.
    fn observes(&self, _op: &Self::Op) -> Option<u32> {
        None
    }

    /// The value of the state after `op`, if it does not depend on the state before.
    fn writes(&self, _op: &Self::Op) -> Option<u32> {
        None
    }

    /// The value of `state`, if `observes` could return it.
    fn held(&self, _state: &Self::State) -> Option<u32> {
        None
    }

    /// A state in which every `op` that observes is impossible, and all others have their usual
    /// effect.
    fn unobservable(&self) -> Option<Self::State> {
        None
    }

    /// Memory of a copy of `state` in bytes, including its heap data.
    fn state_bytes(&self, _state: &Self::State) -> usize {
        size_of::<Self::State>()
    }

    /// Drops crashed operations and tightens completions, without changing the verdict.
    fn simplify(&self, entries: Vec<Entry<Self::Op>>) -> Vec<Entry<Self::Op>> {
        entries
    }

    /// An exact decision without a search, if the entries (already simplified) allow one.
    fn decide(&self, _entries: &[Entry<Self::Op>]) -> Option<Decision> {
        None
    }

    /// A small set of `entries` (not simplified; as ascending positions) that no order explains, if
    /// [`decide`](Model::decide) finds one with an impossible history.
    ///
    /// The set must be closed under [`support`](Model::support).
    fn conflict(&self, _entries: &[Entry<Self::Op>]) -> Option<Vec<usize>> {
        None
    }

    /// Weakens the operations of a [`conflict`](Model::conflict) to the part that shows the
    /// conflict.
    fn narrow(&self, conflict: Vec<Entry<Self::Op>>) -> Vec<Entry<Self::Op>> {
        conflict
    }

    /// The entries (as positions) in parts that use independent parts of the state, if there are
    /// any. Each part is then decided separately.
    fn parts(&self, _entries: &[Entry<Self::Op>]) -> Option<Vec<Vec<usize>>> {
        None
    }

    /// The object at a later moment, with the entries from then on, if these are impossible too.
    /// Explanations then leave out everything before.
    fn restart(&self, _entries: &[Entry<Self::Op>], _budget: &dyn Budget) -> Option<Encoded<Self>>
    where
        Self: Sized,
    {
        None
    }

    /// For each entry the positions of the entries that its result may depend on.
    ///
    /// An impossible set of entries that is closed under support proves that the whole history is
    /// impossible. This holds for any model if an acknowledged operation is supported by all
    /// changes that were invoked before it completed, because everything that precedes it in an
    /// explanation is among those.
    fn support(&self, entries: &[Entry<Self::Op>]) -> Vec<Vec<usize>> {
        earlier_changes(self, entries)
    }

    /// An operation with the same effect as `op` wherever `op` is possible, which may also be
    /// possible elsewhere.
    fn weaken(&self, op: &Self::Op) -> Self::Op {
        op.clone()
    }

    /// Describes an operation, such as `write 7`, `read -> 3` or `cas 3 -> 7`.
    fn describe_op(&self, op: &Self::Op) -> String;

    /// Describes a state, such as `7` or `nothing`.
    fn describe_state(&self, state: &Self::State) -> String;

    /// Explains why `op` is impossible in `state`, such as `it read 3, but the register holds 7`.
    fn describe_refusal(&self, state: &Self::State, op: &Self::Op) -> String;

    /// Describes a value of `observes` or `writes`, such as `7` or `nothing`.
    fn describe_value(&self, value: u32) -> String {
        format!("value {value}")
    }

    /// The noun for the object, such as `register`.
    fn noun(&self) -> &'static str {
        "object"
    }

    /// Explains in numbered steps why no order explains `subset`, if the model can do that better
    /// than by the values that operations observe and write. `all` are the operations on the key.
    fn explain(
        &self,
        _all: &[Entry<Self::Op>],
        _subset: &[Entry<Self::Op>],
        _telling: &dyn OperationLabels,
    ) -> Option<Vec<String>> {
        None
    }

    /// A clause about the state, such as `the register holds 7` or `the lock is free`.
    fn describe_holding(&self, state: &Self::State) -> String {
        format!("the {} holds {}", self.noun(), self.describe_state(state))
    }
}

/// An object, with the entries of the operations on it.
pub type Encoded<M> = (M, Vec<Entry<<M as Model>::Op>>);

/// A model whose operations occur in histories: it can parse them.
pub trait ObjectModel: Model + Sized {
    /// The default initial value.
    fn usual_initial() -> Initial {
        Initial::Value(Value::Null)
    }

    /// Whether to look for weaker guarantees if the object is not linearizable. That takes a
    /// search, which is not useful for objects whose operations nearly all change them.
    fn may_hold_less() -> bool {
        true
    }

    /// The object, with the entries of the operations on it, in the given order.
    ///
    /// The `id` of an entry is its position in `operations`. Failed operations had no effect, and
    /// are dropped. Others may be dropped if that cannot change the verdict.
    fn encode(
        operations: &[&Operation],
        initial: &Initial,
    ) -> Result<Encoded<Self>, UnsuitableOperation>;
}

/// For each acknowledged entry all changes that were invoked before it completed, as a linked list:
/// each entry names the last one, and each change the one before.
pub(super) fn earlier_changes<M: Model + ?Sized>(
    model: &M,
    entries: &[Entry<M::Op>],
) -> Vec<Vec<usize>> {
    let mut changes: Vec<usize> =
        (0..entries.len()).filter(|&position| !model.is_read_only(&entries[position].op)).collect();
    changes.sort_by_cached_key(|&position| entries[position].invoked);
    let mut support: Vec<Vec<usize>> = vec![Vec::new(); entries.len()];
    for pair in changes.windows(2) {
        support[pair[1]].push(pair[0]);
    }
    for (position, entry) in entries.iter().enumerate().filter(|it| !it.1.is_crashed()) {
        let count = changes.partition_point(|&it| entries[it].invoked < entry.completed);
        support[position].extend(changes[..count].last().copied().filter(|&last| last != position));
    }
    support
}
