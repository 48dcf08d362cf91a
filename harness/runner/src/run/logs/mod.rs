//! Reads the logs of nodes for signs of a crash, and for facts on which the nodes must agree.

pub(crate) mod agreement;
mod crash_report;
pub mod crashes;
mod excuses;
pub(crate) mod expected_errors;
mod frames;
pub mod node_logs;
