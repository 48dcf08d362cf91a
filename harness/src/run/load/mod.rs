//! The operations of a run: their schedule, the clients that make them, and their record.
//!
//! ```text
//! for each workload:  generator ──> variety ──> own_keys ──> read_only ──┐   (`sources` joins them)
//!                                                           bursts ──> scheduler ──> runner
//! ```

mod bursts;
mod first_reads;
pub(crate) mod following;
mod own_keys;

pub(crate) mod recorder;
pub(crate) mod runner;
pub(crate) mod scheduler;
pub(crate) mod sources;
mod spares;
pub(crate) mod variety;
