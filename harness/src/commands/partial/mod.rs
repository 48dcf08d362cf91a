//! `harness partial`: systems under partial partitions, side by side.
//!
//! ```text
//! systems × scenarios × runs ──> suite::execute ──> measure (each run) ──> Table ── text, index.html
//! ```

mod command;
mod measure;
mod page;

pub use command::{PartialArgs, run};
pub(crate) use command::{PartialExtras, run_with};
