//! The errors that can abort a simulation.

use std::io;
use std::time::Duration;

/// A simulation could not be started, or could not continue.
#[derive(Debug, thiserror::Error)]
pub enum WorldError {
    /// The host does not allow the namespaces that isolate the simulation.
    #[error(
        "cannot {what}: {source}\nhint: simulation needs namespaces; the command `doctor` says how to enable them"
    )]
    Enclosure {
        /// The attempted action.
        what: &'static str,
        /// The error of the kernel.
        source: io::Error,
    },
    /// A program could not be started.
    #[error("cannot {what}: {source}")]
    Start {
        /// The attempted action.
        what: &'static str,
        /// The error of the kernel.
        source: io::Error,
    },
    /// A thread could not be traced.
    #[error("cannot trace a simulated thread: {0}")]
    Trace(#[source] io::Error),
    /// A thread disappeared.
    #[error("a simulated thread exited without the simulator being notified")]
    Lost,
    /// The log could not be written.
    #[error("cannot write the files of the simulation: {0}")]
    Log(#[source] io::Error),
    /// Every thread waits for another.
    #[error("deadlock: every simulated thread is waiting, and nothing is left that could wake one")]
    Deadlock,
    /// The first program did not exit within the limit on virtual time.
    #[error("the simulation did not end within {0:?} of virtual time")]
    TimeLimit(Duration),
    /// The host does not allow the namespaces that isolate the simulation.
    #[error("{0}")]
    Forbidden(String),
    /// A thread runs, but does nothing that the tracer could see.
    #[error(
        "{program} (thread {thread}) has computed for {seconds} s without system calls\n\
         hint: it may be busy-waiting for another thread; use --world real"
    )]
    Spins {
        /// The name of the program.
        program: String,
        /// The number of the thread.
        thread: u32,
        /// The time without system calls.
        seconds: u64,
    },
    /// The process of the tracer failed.
    #[error("{0}")]
    Tracer(String),
}
