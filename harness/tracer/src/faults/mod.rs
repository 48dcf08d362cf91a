//! Observes the events of nodes, and performs the faults that they trigger.
//!
//! The faults that the first program orders directly are in `network`, `disks` and `clock`.

pub(crate) mod observing;
mod storms;
pub(crate) mod triggered_faults;
