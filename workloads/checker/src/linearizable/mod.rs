//! Linearizability (Herlihy and Wing 1990): searches an order of the operations that the model
//! accepts, and that keeps the order of operations that did not overlap.
//!
//! ```text
//! operations ── by key ──> entries ── decide: simplify, shortcut or search ──┐
//!                                                                            │
//!   order ──> verify (shares no code with the search) ──> Valid       <──────┤
//!   none  ──> minimise ──> explain ──> Invalid, with a counterexample <──────┤
//!   spent ──> Unknown, with the name of the budget                    <──────┘
//! ```
//!
//! Keys are independent objects, and linearizability is local (Herlihy and Wing, section 3.1), so
//! each key is judged separately.

mod contradiction;
mod counterexample;
mod crashed;
mod decide;
mod deferred_writes;
mod judge;
mod key;
mod meter;
mod minimise;
mod moves;
mod narrate;
mod search;
mod timeline;
mod verify;
mod visited;
mod weaker_guarantees;

#[cfg(test)]
pub(crate) mod stateright_register;
#[cfg(test)]
mod tests;

pub(crate) use judge::check_object;
pub use judge::{LinearizableOptions, check, partition_by_key};
pub use meter::{StepBudget, Unlimited};
pub use verify::{WitnessError, verify};

pub(super) use counterexample::describe_operation;
pub(super) use decide::decide;
pub(super) use judge::check_encoded;
pub(super) use meter::Meter;
pub(super) use minimise::minimise;
pub(super) use narrate::label;
