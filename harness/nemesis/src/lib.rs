//! The nemesis: injects faults on a schedule, and proves that they acted.
//!
//! ```text
//! plan (pure, seeded) ──> scheduler ──Action──> Injector (a thread for each fault) ──> schedule.jsonl
//!                                                  install, probe, heal
//! ```
//!
//! Every fault is installed, probed and healed. It ends as installed, skipped or indeterminate, and
//! its record has the evidence: packets that stopped and flowed again, process ids that went away.
//! Dropping the [`Injector`] heals everything.

pub mod aim;
mod class;
mod context;
#[cfg(test)]
mod fake;
pub mod fault;
pub mod faults;
mod footprint;
mod holds;
mod injector;
mod network;
pub mod pausable;
pub mod plan;
mod quiet;
pub mod sequence;
mod side_by_side;
pub mod spec;
mod strikes;

pub use class::FaultClass;
pub use context::NodeControl;
pub use injector::{Action, Injector};
pub use record;
pub use side_by_side::Report;
