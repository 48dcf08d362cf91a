//! Objects whose sequential specification is given at run time, by a program or a file of the user.
//!
//! ```text
//! Transitions ── Table: asked once for each state and call ──> Own: a Model ──> linearizable
//!                                                          └─> Frontier: event by event
//! ```

mod frontier;
mod known;
mod own;
mod table;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use history::{Operation, Outcome, SmolStr, Value};
use thiserror::Error;

use super::linearizable::check_encoded;
use super::model::{Entry, Initial, UnsuitableOperation, completion_time};
use super::{Budget, Check, CheckOptions};
pub(crate) use frontier::Frontier;
pub(crate) use known::{Known, known_specification};
pub(crate) use own::Own;
pub(crate) use table::Table;

/// An operation as a specification sees it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Call {
    /// The function, such as `enqueue`.
    pub f: SmolStr,
    /// The argument; null if there is none.
    pub value: Value,
    /// The result. None if the outcome is unknown.
    pub result: Option<Value>,
}

impl Call {
    /// The call of an operation.
    pub(crate) fn of(operation: &Operation) -> Call {
        let is_known = operation.outcome == Outcome::Ok;
        Call {
            f: operation.f.clone(),
            value: operation.invoked.clone(),
            result: is_known.then(|| operation.result.clone()),
        }
    }
}

/// A sequential specification in terms of values.
pub trait Transitions: Send + Sync {
    /// The states in which the object may be after a call: usually one, and none if the call cannot
    /// have its result in `state`. An error ends the check.
    fn next(&self, state: &Value, call: &Call) -> Result<Vec<Value>, String>;
}

/// A check with such a specification that was not possible.
#[derive(Debug, Error)]
pub enum TransitionsError {
    /// The specification failed.
    #[error("the model failed: {0}")]
    Failed(String),
    /// The initial state must be known.
    #[error("a custom model needs an initial state\nhint: pass --initial with a JSON value")]
    UnknownInitial,
}

/// Checks that each key of the history is a linearizable object with this specification, whose
/// state is null at first unless `options` has another initial value.
pub fn check_transitions(
    transitions: &Arc<dyn Transitions>,
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, TransitionsError> {
    let initial = match &options.initial {
        None => Value::Null,
        Some(Initial::Value(value)) => value.clone(),
        Some(Initial::Any) => return Err(TransitionsError::UnknownInitial),
    };
    let table = Arc::new(Table::new(transitions));
    let encode = |operations: &[&Operation]| {
        let model = Own::new(Arc::clone(&table), &initial);
        let entries = operations.iter().enumerate();
        let entries = entries.filter(|(_, operation)| operation.outcome != Outcome::Fail);
        let entries = entries.map(|(id, operation)| Entry {
            id,
            op: table.intern_call(Call::of(operation)),
            invoked: 2 * operation.invoke_index,
            completed: completion_time(operation),
        });
        Ok::<_, UnsuitableOperation>((model, entries.collect()))
    };
    let check = check_encoded(operations, options, budget, &encode);
    match (table.failure(), check) {
        (Some(failure), _) => Err(TransitionsError::Failed(failure)),
        (None, Ok(check)) => Ok(check),
        (None, Err(unsuitable)) => Err(TransitionsError::Failed(unsuitable.to_string())),
    }
}
