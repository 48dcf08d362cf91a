//! Everything that earlier releases made public, and that today's code does not use under that name.
//!
//! Each item is an alias, or a wrapper that converts into today's types. Nothing imports this module:
//! `lib.rs`, `cli` and `run` only export their parts of it, hidden.

pub(crate) mod cli;
pub(crate) mod commands;
pub(crate) mod root;
pub(crate) mod run;
mod starts;
