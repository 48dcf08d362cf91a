//! The cluster of a run.

pub mod cluster;
pub(crate) mod first_change;
