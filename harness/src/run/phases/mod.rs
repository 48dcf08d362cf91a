//! The phases of a run on a cluster that serves, and the checks that need running nodes.

pub(crate) mod each_leader;
pub(crate) mod proof_of_service;
pub(crate) mod recording;
pub(crate) mod recovery;
pub(crate) mod replicas;
pub(crate) mod untested_faults;
