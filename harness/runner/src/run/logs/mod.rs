//! Reads the logs of nodes for signs of a crash, and for facts on which the nodes must agree.

pub(crate) mod agreement;
pub(crate) mod agreement_logs;
mod crash_report;
pub mod crashes;
mod excuses;
pub(crate) mod expected_errors;
mod frames;
pub(crate) mod node_failures;
pub mod node_logs;
