//! One judge for `suite`, `hunt` and `crash-points`. They differ only in which run comes next.
//!
//! ```text
//! Source ── jobs ──> driver ── evidence ──> Judge ── conclude ──> items ──> exit code, terminal,
//!    ^                 │  └── triage, explain: further runs about findings   Markdown, JUnit, page
//!    └───── learn ─────┘
//! ```
//!
//! - The judge starts no process, and every view shows the same list of items.
//! - A run whose load began is judged by what it recorded.
//! - A failure is not withdrawn because it does not repeat. Only an accepted finding strikes it.
//! - A night without a failing item has tested what was asked for, or the user has waived the rest.

mod acceptance;
pub(crate) mod bug_report;
mod conclude;
pub(crate) mod controls;
pub(crate) mod driver;
pub(crate) mod expected;
mod explain;
pub(crate) mod finding;
pub(crate) mod findings;
mod goals;
pub(crate) mod green;
pub(crate) mod history;
pub(crate) mod item;
pub(crate) mod judge;
mod limits;
pub(crate) mod occurrences;
pub(crate) mod portable;
pub(crate) mod test_commands;
#[cfg(test)]
mod tests;
pub(crate) mod triage;
pub(crate) mod trial;
mod unjudged;
pub(crate) mod untested;
mod usual_lines;
pub(crate) mod views;
