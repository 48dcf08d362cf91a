//! Differential tests of the checkers: compares them with definitions that are too slow for general
//! use, but too simple to be wrong.
//!
//! ```text
//! menu ── all small histories ──┐
//!      └─ random histories ─────┤── checkers (fastest, and search only) ─┐
//! databases ── transactions ────┤                                        ├─> Tally
//! synthetic, with what is planted ── definitions: all orders, axioms ────┘
//! bytes ── any history ── every checker, with little budget: no panic, no wrong evidence
//! ```
//!
//! Objects are defined by the verifier's [`Object`](checker::evidence::Object), for which all
//! orders are tried. Isolation levels are defined in [`synthetic::levels`]. Evidence is verified
//! too. The example `differential` of the crate `workloads` runs the campaigns and prints the
//! comparisons.

#![warn(missing_docs)]

mod arbitrary;
mod campaign;
mod menu;
mod objects;
mod planted;
mod small;
mod tally;
mod transactions;

pub use arbitrary::{arbitrary, judge_by_all};
pub use campaign::{Campaign, campaigns};
pub use tally::Tally;

#[cfg(test)]
mod streams;
#[cfg(test)]
mod tests;
