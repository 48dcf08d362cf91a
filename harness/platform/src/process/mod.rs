//! Processes of nodes, for the platforms `namespaces` and `loopback`.
//!
//! ```text
//! harness ── spawner (one thread, for ever) ── stub n1 ── main process n1 ── what it forks ...
//!                                           ── stub n2 ── ...
//! ```
//!
//! Invariants: a node is its stub with all its descendants. A signal goes to all of them, and the
//! call returns once /proc shows the effect. No process of a node outlives the harness.

mod children;
mod control;
mod crash_stacks;
mod crashed_thread;
pub(crate) mod image;
mod log_pipe;
mod meter;
mod notifications;
mod spawner;
mod stub;
pub(crate) mod tree;
mod watcher;

pub(crate) use control::{Containment, NodeProcesses};
