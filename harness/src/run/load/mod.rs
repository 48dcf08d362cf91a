//! The operations of a run: their schedule, the clients that make them, and their record.

mod first_reads;
pub(crate) mod following;
pub(crate) mod progress;
pub(crate) mod read_only;
pub(crate) mod recorder;
pub(crate) mod runner;
pub(crate) mod scheduler;
