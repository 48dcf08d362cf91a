//! The phases of a run on a cluster that serves, and the checks that need running nodes.

mod client_programs;
pub(crate) mod control;
pub(crate) mod convergence;
pub(crate) mod each_leader;
pub(crate) mod exercised;
pub(crate) mod final_reads;
pub(crate) mod member_lists;
pub(crate) mod one_cluster;
pub(crate) mod proof_of_service;
pub(crate) mod proof_under_load;
pub(crate) mod recording;
pub(crate) mod recovery;
pub(crate) mod replicas;
pub(crate) mod terms;
pub(crate) mod test_commands;
pub(crate) mod untested_faults;
mod unused_disks;
mod versions;
