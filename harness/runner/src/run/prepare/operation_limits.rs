//! The timeouts that clients get.

use std::time::Duration;

/// Time limits of an operation.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Limit without the time for which the client is paused.
    pub running: Duration,
    /// Limit in real time, which the client is given.
    pub total: Duration,
}
