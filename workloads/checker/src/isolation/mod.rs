//! Isolation of transactions: finds the anomalies of a history, and the levels that they violate.
//!
//! ```text
//! operations ── transactions ──> numbers ─┬─ list_append ─┐
//!                                         └─ rw_register ─┴─> edges ── graph ──> components
//!                                                 │                                 │ classify
//!                                                 └────────────> findings <─────────┘ (search)
//!                                                                   │ judge
//!                                            level ────────> Check { verdict, anomalies, broken }
//! ```
//!
//! Dependencies, anomalies and levels follow Adya 1999, as used by Elle (Kingsbury and Alvaro, VLDB
//! 2020): ww, wr and rw edges between transactions, the order of each process, and real time.
//!
//! A level is decided in linear time, by the strongly connected components of all edges that must
//! not form a cycle. Searches are only needed to show an example. A search that ends early shows a
//! longer cycle, but never changes a verdict.

mod classify;
pub(crate) mod components;
mod cyclic_component;
mod exact;
mod findings;
mod graph;
mod judge;
mod judge_registers;
mod kind;
mod level;
mod linearizable_keys;
mod list_append;
mod meter;
mod reasons;
mod rw_register;
mod search;
mod table;
mod transactions;
mod weak;
mod words;
mod writes;

pub use kind::level_allows;
pub(crate) use kind::{kinds_of_lists, kinds_of_registers};
pub use level::{Level, Levels};
pub(crate) use linearizable_keys::CHECKERS as LINEARIZABLE_KEYS;
pub use table::CHECKERS;
pub(crate) use table::check_filtered;

#[cfg(test)]
mod tests;
