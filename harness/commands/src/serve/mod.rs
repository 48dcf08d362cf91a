//! `harness serve`: delivers the [site](crate::site) of a results folder to a local browser, with all runs, and
//! compares groups of runs at `/compare`.
//!
//! Invariants: the server listens on the loopback address only, and answers only requests that
//! address it by a loopback name, so a page of another origin cannot use it (DNS rebinding). It
//! never writes. No path leads out of the folder, neither by `..` nor by a link. Data of runs is
//! always text, never markup.

mod command;
mod files;
mod router;

pub use command::ServeArgs;
pub use command::{run, serve};
