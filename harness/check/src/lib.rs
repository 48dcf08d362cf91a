//! `check`, `watch`, `convert` and `verify`: work on recorded histories, without a cluster.
//!
//! The crate is apart from `harness`, so that its program `check` compiles in a fraction of the time.
//!
//! ```text
//! FILE ── history ──> operations ── checker of the table ──> Check ── text, drawing, JSON
//!             └─ on a thread of its own, watched (time, memory, Ctrl-C)  └─ Evidence ── verify
//! ```
//!
//! [`anomalies`] names what is wrong with an invalid history, for `check` and for runs alike. It builds on
//! [`visibility`], which follows each write, and on the check [`durability`].
//!
//! Budgets apply to the process as the kernel measures it: wall-clock time and resident memory,
//! independent of the checker's own accounting. A checker that does not stop when asked to is
//! abandoned.

pub mod anomalies;
pub mod args;
pub mod budget;
mod checker;
pub mod commands;
mod drawing;
pub mod durability;
mod faults;
mod history;
mod initial;
mod judging;
mod manifest;
mod manifest_rows;
mod memory;
mod opening;
mod own;
pub mod promise;
mod spending;
mod table;
mod text;
pub mod usage;
pub mod visibility;

pub use table::{models, properties};
