//! The process that runs a world: its start, the state of the world and its loop, and the answers to
//! orders.
//!
//! The other folders add the methods for their jobs to [`world::World`].

pub(crate) mod files;
mod log_pipe;
mod meters;
mod nodes;
pub(crate) mod relay;
pub(crate) mod run;
pub(crate) mod tables;
pub(crate) mod world;
