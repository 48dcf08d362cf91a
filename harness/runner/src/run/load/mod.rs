//! The operations of a run: their schedule, the clients that make them, and their record.
//!
//! ```text
//! for each workload:  generator ──> variety ──> own_keys ──> read_only ──┐   (`sources` joins them)
//!                                                           bursts ──> scheduler ──> runner
//! ```
//!
//! Extra clients (`--spares`) send while an operation hangs, because stale answers often come from
//! a node whose other requests hang. Their number is limited, since each open write can double the
//! time of the linearizability check.
//!
//! A client that is more than a second behind its schedule drops the operations that it missed,
//! because a burst after a long fault would measure only itself. Dropped operations count as
//! unanswered.

mod bursts;
mod first_reads;
pub(crate) mod following;
mod missed_writes;
mod own_keys;
pub(crate) mod proof_of_service;
pub(crate) mod proof_under_load;

pub mod recorder;
pub mod runner;
pub(crate) mod scheduler;
pub(crate) mod sources;
mod spares;
pub(crate) mod variety;
