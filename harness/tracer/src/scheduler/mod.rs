//! Threads and their scheduling: which one runs and for how long, what the others wait for, and the
//! signals and timers that wake them.
//!
//! Every choice follows from the seed, except in [`preemption`]. Elsewhere real time only tells when
//! to look at a thread, or to give up.

mod busy_wait;
pub(crate) mod delivery;
mod kernel_waits;
mod lifecycle;
mod polling;
pub(crate) mod preemption;
pub(crate) mod schedule;
mod spins;
pub(crate) mod threads;
pub(crate) mod time_shares;
pub(crate) mod timers;
pub(crate) mod turns;
