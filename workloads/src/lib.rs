//! The workloads of Breakwater: the operations of clients, and the properties that a system must
//! guarantee.
//!
//! ```text
//! workload ── generator ──> invocations ─┐            (harness applies them to a cluster)
//!    │                                   ├─> history ──> checker ──> Check { verdict, evidence }
//!    └── expectation ── model ───────────┘                     │
//!                                              evidence ── verify, which trusts no checker
//! ```
//!
//! The crates below this one are part of its API, so that a program needs only one dependency:
//!
//! ```text
//! workloads ──> checker ──> history
//! ```
//!
//! These crates do no IO, read no clock, and use only seeded randomness: the same input gives the
//! same output. The caller supplies budgets through [`checker::Budget`].

#![warn(missing_docs)]

pub mod generator;
pub mod registry;
pub mod workload;

pub use checker::{self, evidence, model};
pub use history::{self, moments, plural};
