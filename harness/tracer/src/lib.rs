//! A simulation: unmodified programs run in virtual time, one thread at a time, so that the same
//! seed gives the same system calls.
//!
//! ```text
//! run_world() ── fork ── tracer: namespaces, ptrace, seccomp
//!                          ├─ first program ── orders: start, kill, cut, ... (a reserved system call)
//!                          ├─ node 1 ── its threads and children
//!                          └─ node 2 ...
//!
//! api      what users of the crate see
//! record   the log of calls, and the other inputs of a run
//! tracer   the world and its loop
//!   ├─ scheduler  which thread runs, and for how long    calls      what each system call does
//!   ├─ faults     events, and the faults they trigger    direct     reads and writes without a stop
//!   ├─ debugging  breakpoints, stacks and halts          network    TCP and UDP between nodes
//!   ├─ ptrace     starts, stops and patches programs     clock      one time, a wall clock per node
//!   └─ enclosure  namespaces and mounts                  disks      what was not synced, and faults
//! ```
//!
//! The kernel keeps files, sockets and descriptors. The tracer decides when time passes, which
//! thread runs, and when a message arrives. A call that would wait is performed once it does not.
//!
//! Worlds need x86-64. On other processors [`run_world`] returns an error.

#![cfg_attr(
    not(target_arch = "x86_64"),
    expect(dead_code, reason = "parts of `api` and `record` serve only the tracer")
)]

mod api;
mod record;

#[cfg(target_arch = "x86_64")]
mod calls;
#[cfg(target_arch = "x86_64")]
mod clock;
#[cfg(target_arch = "x86_64")]
mod debugging;
#[cfg(target_arch = "x86_64")]
mod direct;
#[cfg(target_arch = "x86_64")]
mod disks;
#[cfg(target_arch = "x86_64")]
mod enclosure;
#[cfg(target_arch = "x86_64")]
mod faults;
#[cfg(target_arch = "x86_64")]
mod network;
#[cfg(target_arch = "x86_64")]
mod ptrace;
#[cfg(target_arch = "x86_64")]
mod scheduler;
#[cfg(target_arch = "x86_64")]
mod tracer;

pub use api::error::WorldError;
pub use api::fixed_places::FixedPlaces;
pub use api::node_data::NodeData;
pub use api::options::{Branch, NodeGroup, OwnTmp, PrepareTmp, Setup, WorldOptions};
pub use api::outcome::{Ended, Outcome, Refused, Spin};
pub use api::places::{CALLS, IMAGES, NODES, OUTPUT, ROOT, RUN, TEMPORARY, address, is_of_host};
pub use api::{events, functions, halt, requests, storms, triggers};
#[cfg(target_arch = "x86_64")]
pub use enclosure::restored::restore;
pub use record::compare::{Difference, compare, differ_only_in_memory_maps};
pub use record::fingerprint::Fingerprint;
pub use record::host_files::HostFiles;
pub use record::snapshot::Snapshot;
#[cfg(target_arch = "x86_64")]
pub use tracer::run::{trace_world, trace_world_while};

/// The wall clock at the start of a world, in nanoseconds since 1970: 2026-01-01 00:00:00 UTC.
pub const WALL_START: u64 = 1_767_225_600_000_000_000;

/// Returns an error, because only x86-64 is supported.
///
/// # Errors
/// Always fails.
#[cfg(not(target_arch = "x86_64"))]
pub fn trace_world(_: WorldOptions, _: Setup) -> Result<(Outcome, NodeData), WorldError> {
    Err(WorldError::Forbidden("simulation needs x86-64\nhint: use --world real".to_owned()))
}

/// Returns an error, because only x86-64 is supported.
///
/// # Errors
/// Always fails.
#[cfg(not(target_arch = "x86_64"))]
pub fn trace_world_while(
    options: WorldOptions,
    setup: Setup,
    _: &mut dyn FnMut(),
) -> Result<(Outcome, NodeData), WorldError> {
    trace_world(options, setup)
}

/// Does nothing, because simulation is not supported on this platform.
#[cfg(not(target_arch = "x86_64"))]
pub fn restore(
    _: &Snapshot,
    _: &std::path::Path,
    _: &[std::path::PathBuf],
    _: &[std::path::PathBuf],
) -> std::io::Result<Option<std::fs::File>> {
    Ok(None)
}

/// The same as [`trace_world`], for a caller that decides beforehand whether the data of the nodes is
/// kept.
///
/// # Errors
/// Fails as [`trace_world`] does.
pub fn run_world(options: WorldOptions, setup: Setup) -> Result<Outcome, WorldError> {
    trace_world(options, setup).map(|(outcome, _)| outcome)
}
