//! Findings: published and documented anomalies of other databases, reproduced by one command.
//!
//! ```text
//! findings.toml ──> table ──> command ──> executor::jobs ── harness --system ... (a process each)
//!                                 │                              │
//!             index.html <── page <── record (as expected?) <──────┘
//!             findings.json <──────┘
//! ```
//!
//! A row of the table is either a run that must end invalid, with the check that must find the
//! anomaly, or a control run that must end valid. Rows that cannot run on this machine are skipped,
//! with the reason.

mod command;
mod page;
mod record;
mod table;

pub use command::{FindingsSpec, run};
pub use table::TableError;
