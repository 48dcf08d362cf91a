//! Control of real processes: starts programs, waits for their stops, reads and patches their memory,
//! and receives the tracer's own signals.
//!
//! Nothing here uses `World`.

pub(crate) mod instructions;
pub(crate) mod replace_random;
pub(crate) mod signals;
pub(crate) mod start;
pub(crate) mod switches;
pub(crate) mod throws;
pub(crate) mod tracee;
pub(crate) mod waiter;
