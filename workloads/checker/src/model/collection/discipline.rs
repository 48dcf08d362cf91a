//! The differences between collections.

use std::fmt::Debug;
use std::hash::Hash;

use super::unambiguous::{Unambiguous, Unexplained};

/// The discipline of a collection: the element that is removed next, and the decision of histories
/// that insert each value once.
pub trait Discipline: Debug + Clone + Copy + Send + Sync + 'static {
    /// The elements inside.
    type State: Clone + Default + Eq + Hash + Debug + Send + Sync;

    /// Name of the collection, such as `queue`.
    const NOUN: &'static str;
    /// The verb for inserting, in present and past tense, such as `enqueue` and `enqueued`.
    const INSERT: [&'static str; 2];
    /// The verb for removing, in present and past tense, such as `dequeue` and `dequeued`.
    const REMOVE: [&'static str; 2];
    /// Further names of the function that removes.
    const REMOVE_NAMES: &'static [&'static str] = &[];
    /// Its functions, for messages.
    const FUNCTIONS: &'static str;
    /// Whether elements are removed by their value, so that their numbers must be in the order of
    /// values.
    const BY_VALUE: bool = false;
    /// Whether a state shows if the collection is empty. Otherwise an observation of emptiness
    /// changes the state.
    const EMPTINESS_IS_KNOWN: bool = true;

    /// Inserts `value`.
    fn insert(state: &mut Self::State, value: u32);

    /// Whether `value` may be removed next.
    fn is_next(state: &Self::State, value: u32) -> bool;

    /// Removes `value`, which must be a possible next one.
    fn remove(state: &mut Self::State, value: u32);

    /// Removes an unknown element. Returns false if there is none.
    fn remove_unknown(state: &mut Self::State) -> bool;

    /// Whether the collection may be empty.
    fn may_be_empty(state: &Self::State) -> bool;

    /// Records that the collection is empty, where that is possible.
    fn set_empty(_state: &mut Self::State) {}

    /// Upper bound on the number of elements inside.
    fn size(state: &Self::State) -> usize;

    /// The elements, in the order of their removal.
    fn contents(state: &Self::State) -> Vec<u32>;

    /// For each element without a known removal, the moment by which it must have left, with an
    /// element as evidence; `u64::MAX` if there is none. `u64::MAX` for all others.
    ///
    /// Ignores emptiness. The deadlines must be necessary, but need not be sufficient.
    fn deadlines(history: &Unambiguous) -> Vec<(u64, u32)>;

    /// An order of the entries, as positions, or a set of operations that no order explains.
    fn arrange(history: &Unambiguous) -> Result<Vec<u32>, Unexplained>;
}
