//! The phases of a run on a cluster that serves, and the checks that need running nodes.

mod client_programs;
pub mod control;
pub(crate) mod convergence;
pub(crate) mod each_leader;
pub mod exercised;
pub mod final_reads;
pub(crate) mod member_lists;
pub(crate) mod one_cluster;
pub(crate) mod proof_of_service;
pub(crate) mod proof_under_load;
pub(crate) mod recording;
pub mod recovery;
pub mod replicas;
pub mod terms;
pub mod test_commands;
pub(crate) mod untested_faults;
mod unused_disks;
mod versions;
