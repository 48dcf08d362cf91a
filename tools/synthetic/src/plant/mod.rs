//! Violations that are certain: each function changes a result where a condition makes every order
//! impossible.
//!
//! Times below are those of invocations and completions. "X ended before Y began" means that X was
//! acknowledged before Y was invoked, so every legal order has X before Y.

mod collection;
mod register;
mod small;
mod stream;
mod transaction;

pub(super) use collection::{
    false_empty, lost_add, lost_element, lost_enqueues, order_swap_priority, order_swap_queue,
    order_swap_stack, plant_duplicate, plant_phantom, stale_contains, stale_set,
};
pub(super) use register::{phantom_read, stale_read};
pub(super) use small::{
    counter_too_high, counter_too_low, duplicate_id, half_transfer, negative_balance, two_holders,
};
pub(super) use stream::{duplicate_message, lost_message, reordered_poll};
pub(super) use transaction::{
    duplicate_append, incompatible_order, long_fork, stale_list, stale_row,
};

use history::{Operation, Outcome, Value};
use rand_chacha::ChaCha8Rng;

/// Plants a violation into a valid history, searching for a place from the given fraction of it on. Returns a
/// description of the violation; `None` if there is no place.
pub(super) type PlantFn = fn(&mut [Operation], f64, &mut ChaCha8Rng) -> Option<String>;

/// All positions, first from the fraction `at` of the history on, then from its start.
fn from(operations: &[Operation], at: f64) -> impl Iterator<Item = usize> + use<> {
    let count = operations.len();
    let first = ((count as f64 * at.clamp(0.0, 1.0)) as usize).min(count);
    (first..count).chain(0..first)
}

/// Time at which an operation was acknowledged.
fn acknowledged(operation: &Operation) -> Option<u64> {
    operation.complete_index.filter(|_| operation.outcome == Outcome::Ok)
}

/// Whether the first operation ended before the second began.
fn before(first: &Operation, second: &Operation) -> bool {
    acknowledged(first).is_some_and(|ended| ended < second.invoke_index)
}

/// Whether this is an acknowledged operation with this function.
fn is_ok(operation: &Operation, f: &str) -> bool {
    operation.outcome == Outcome::Ok && operation.f == f
}

/// The list with one element replaced.
fn with(list: &[Value], position: usize, value: Value) -> Value {
    Value::list(
        list.iter().enumerate().map(
            |(number, old)| {
                if number == position { value.clone() } else { old.clone() }
            },
        ),
    )
}
