//! `harness serve`: shows the runs of a results folder in a local browser.
//!
//! ```text
//! browser ──> router ──┬─ /          listing: search, filters, links ── page
//!                      ├─ /compare   two groups of runs ── comparison
//!                      └─ /files/... reports, histories, logs ── files
//! ```
//!
//! Invariants: the server listens on the loopback address only, and answers only requests that
//! address it by a loopback name, so a page of another origin cannot use it (DNS rebinding). It
//! never writes. No path leads out of the folder, neither by `..` nor by a link. Data of runs is
//! always text, never markup.

mod command;
mod files;
mod listing;
mod page;
mod query;
mod router;

pub use command::ServeArgs;
pub use command::{run, serve};
