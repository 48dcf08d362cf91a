//! Reads the logs of nodes for signs of a crash.

pub(crate) mod crash_report;
pub(crate) mod crashes;
pub(crate) mod expected_errors;
pub(crate) mod node_logs;
