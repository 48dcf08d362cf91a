//! `harness partial`: systems under partial partitions, side by side.
//!
//! ```text
//! systems × scenarios × runs ──> executor::jobs ──> measure (each run) ──> Table ── text, index.html
//! ```

mod command;
mod measure;
mod page;

pub use command::{PartialSpec, run};
