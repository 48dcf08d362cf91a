//! Tasks that sample the nodes while a run lasts.

pub(crate) mod crash_watch;
pub(crate) mod log_watch;
pub(crate) mod memory_watch;
pub(crate) mod replica_watch;
pub(crate) mod resource_watch;
pub mod role_watch;
mod starvation;
