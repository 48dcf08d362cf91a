//! `harness trace RUN`: replays a sealed run with records of all events, and adds them to its report.
//!
//! ```text
//! RUN ── replay ──> events with stacks, messages ── panels ──> trace.json ──> report.html
//!     └─ replay without its last fault at an event ──┘         trace.pcap
//! ```

mod command;
mod losses;
mod panels;

pub(crate) use command::{TraceArgs, gather, publish, run};
pub(crate) use panels::{NO_RETURN, call_row, function_names, row};
