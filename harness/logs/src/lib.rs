//! Reads the logs of any program: their lines, levels and signs of a crash.
//!
//! Every line of every node passes through here. This is a crate of its own so that development
//! builds can optimise it: unoptimised searches in text are more than ten times slower.

pub mod entries;
pub mod fatal_lines;
mod log_colours;
pub mod log_level;
pub mod log_lines;
pub mod log_text;
pub mod pattern;
mod tracebacks;
pub mod wrapped;
