//! The cluster of a run.

pub(crate) mod cluster;
pub(crate) mod first_change;
