//! Reads the logs of nodes for signs of a crash, and for facts on which the nodes must agree.

pub(crate) mod agreement;
mod crash_report;
pub(crate) mod crashes;
mod excuses;
pub(crate) mod expected_errors;
mod frames;
pub(crate) mod node_logs;
