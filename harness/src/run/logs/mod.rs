//! Reads the logs of nodes for signs of a crash, and for facts on which the nodes must agree.

pub(crate) mod agreement;
pub(crate) mod crash_report;
pub(crate) mod crashes;
pub(crate) mod expected_errors;
pub(crate) mod node_logs;
