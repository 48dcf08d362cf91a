//! Evidence: the proof of a verdict, in a form that can be checked independently.
//!
//! ```text
//! Check ── Evidence::of ──> Evidence (a file) ──┐
//!                              history ─────────┴── verify ──> Verification: confirmed, refuted, unproved
//! ```
//!
//! The verifier shares no code with the checkers. It has its own step functions ([`Object`]) and
//! its own rules for dependencies, and it tries all orders where it has to search. It is therefore
//! slow but small, and a mistake would have to be made twice to go unnoticed.
//!
//! * for a valid history: an order for each object (or of all transactions), which is replayed;
//! * for an invalid one: a few operations that no order explains; a cycle of transactions, whose
//!   edges must follow from the history; or an anomaly that a few operations show by themselves.

mod bag;
mod claim;
mod closure;
mod cycle;
mod document;
mod impossible;
mod missed;
mod numbered;
mod object;
mod order;
mod verify;

#[cfg(test)]
mod tests;

pub use document::{Claim, Cycle, CycleEdge, Evidence, ImpossibleSet};
pub use impossible::explained;
pub use object::Object;
pub use order::Kept;
pub use verify::{Finding, Outcome, Verification, verify};
