//! Halts a world at a time or at a function, and hands one process over to a debugger.
//!
//! ```text
//! run_world(.., halt) ── the world runs as without it ── HALTED in the folder ── waits to be ended
//! ```
//!
//! The process cannot go on, because its system calls need the tracer.

use serde::{Deserialize, Serialize};

/// Name of the file with the [`Halted`], in the folder of the run.
pub const HALTED: &str = "halted.json";

/// The point at which a simulation halts for a debugger.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Halt {
    /// The node.
    pub node: u16,
    /// The earliest moment, on the wall clock of the first program, in nanoseconds since 1970.
    pub from: u64,
    /// Halt at the first call of this function after `from`. If `None`, halt the node's main process at `from`.
    pub function: Option<String>,
}

/// The result of a [`Halt`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Halted {
    /// A process is stopped and detached. The simulation ends at the next request to stop.
    At {
        /// The moment, like [`Halt::from`].
        time: u64,
        /// The id of the process outside of the world.
        process: i32,
        /// The id of the thread that is at the function, or else of the first one.
        thread: i32,
        /// The whole name of the function.
        function: Option<String>,
    },
    /// The node was not running at the requested time, or the simulation ended before then.
    NotRunning,
    /// The world has ended without a call of these functions.
    NotCalled(Vec<String>),
    /// No program of the node has the function. These have similar names.
    NoFunction(Vec<String>),
}
