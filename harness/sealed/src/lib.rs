//! A sealed world: unmodified programs run in virtual time, one thread at a time, so that the same
//! seed gives the same system calls.
//!
//! ```text
//! run() ── fork ── tracer: namespaces, ptrace, seccomp
//!                    ├─ first program ── orders: start, kill, cut, ... (a reserved system call)
//!                    ├─ node 1 ── its threads and children
//!                    └─ node 2 ...
//!
//! world ─┬─ turns      one thread runs               schedule   switches, stalls, sync times
//!        ├─ calls      what each system call does    direct     reads and writes without a stop
//!        ├─ lifecycle  threads and processes         network    TCP and UDP that the tracer carries
//!        ├─ delivery   signals                       clock      one time, and a wall clock per node
//!        ├─ log        every call, for comparisons   enclosure  namespaces and mounts
//!        ├─ observing  events of nodes               striking   faults that begin at them
//!        ├─ breakpoints  first calls of functions    stacks     the callers of an event
//!        └─ disks      what was not synced, and their faults
//! ```
//!
//! The kernel keeps files, sockets and descriptors. The tracer decides when time passes, which
//! thread runs, and when a message arrives. A call that would wait is performed once it does not.
//!
//! Worlds need x86-64. On other processors [`run`] returns an error.

mod cache;
mod call_names;
mod compare;
pub mod events;
mod fingerprint;
pub mod functions;
pub mod halt;
mod host_files;
mod log;
pub mod orders;
mod places;
pub mod requests;
pub mod triggers;

#[cfg(target_arch = "x86_64")]
mod breakpoints;
#[cfg(target_arch = "x86_64")]
mod busy_wait;
#[cfg(target_arch = "x86_64")]
mod calls;
#[cfg(target_arch = "x86_64")]
mod clock;
#[cfg(target_arch = "x86_64")]
mod crash_points;
#[cfg(target_arch = "x86_64")]
mod delivery;
#[cfg(target_arch = "x86_64")]
mod direct;
#[cfg(target_arch = "x86_64")]
mod disks;
#[cfg(target_arch = "x86_64")]
mod enclosure;
#[cfg(target_arch = "x86_64")]
mod files;
#[cfg(target_arch = "x86_64")]
mod halting;
#[cfg(target_arch = "x86_64")]
mod instructions;
#[cfg(target_arch = "x86_64")]
mod kernel_waits;
#[cfg(target_arch = "x86_64")]
mod lifecycle;
#[cfg(target_arch = "x86_64")]
mod network;
#[cfg(target_arch = "x86_64")]
mod nodes;
#[cfg(target_arch = "x86_64")]
mod observing;
#[cfg(target_arch = "x86_64")]
mod refusals;
#[cfg(target_arch = "x86_64")]
mod relay;
#[cfg(target_arch = "x86_64")]
mod replace_random;
#[cfg(target_arch = "x86_64")]
mod roots;
#[cfg(target_arch = "x86_64")]
mod run;
#[cfg(target_arch = "x86_64")]
mod schedule;
#[cfg(target_arch = "x86_64")]
mod signals;
#[cfg(target_arch = "x86_64")]
mod stacks;
#[cfg(target_arch = "x86_64")]
mod start;
#[cfg(target_arch = "x86_64")]
mod striking;
#[cfg(target_arch = "x86_64")]
mod switches;
#[cfg(target_arch = "x86_64")]
mod tables;
#[cfg(target_arch = "x86_64")]
mod threads;
#[cfg(target_arch = "x86_64")]
mod throws;
#[cfg(target_arch = "x86_64")]
mod timers;
#[cfg(target_arch = "x86_64")]
mod tracee;
#[cfg(target_arch = "x86_64")]
mod turns;
#[cfg(target_arch = "x86_64")]
mod waiter;
#[cfg(target_arch = "x86_64")]
mod world;

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use compare::{Difference, compare};
pub use fingerprint::Fingerprint;
pub use host_files::HostFiles;
pub use places::{CALLS, IMAGES, NODES, OUTPUT, ROOT, RUN, TEMPORARY, address, is_of_host};
#[cfg(target_arch = "x86_64")]
pub use run::run_with;

/// Runs a world until its first program has ended. Must be called while the process has one thread.
/// SIGINT, SIGTERM and SIGHUP go to the first program as SIGINT.
///
/// # Errors
/// Fails if the machine does not allow such a world, or if the world cannot go on.
pub fn run(options: WorldOptions) -> Result<Ended, WorldError> {
    run_branch(options, None)
}

/// The same as [`run`], with another future if a branch is given.
///
/// # Errors
/// Fails if the machine does not allow such a world, or if the world cannot go on.
pub fn run_branch(options: WorldOptions, branch: Option<Branch>) -> Result<Ended, WorldError> {
    run_with(options, Setup { branch, ..Setup::default() }).map(|outcome| outcome.ended)
}

/// Returns an error, because only x86-64 is supported.
///
/// # Errors
/// Always fails.
#[cfg(not(target_arch = "x86_64"))]
pub fn run_with(_: WorldOptions, _: Setup) -> Result<Outcome, WorldError> {
    Err(WorldError::Forbidden("sealed worlds need x86-64\nhint: --world real".to_owned()))
}

/// Further options of a world, which have defaults.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Setup {
    /// Another future.
    pub branch: Option<Branch>,
    /// The place at which the world stops for a debugger.
    pub halt: Option<halt::Halt>,
    /// The number of processors that programs see, up to 64. By default it follows from the seed.
    pub processors: Option<u32>,
    /// The faults that begin at events.
    pub strikes: Vec<triggers::Strike>,
    /// Asks for records of events.
    pub observe: Option<events::Observe>,
    /// Folders that never change. Each is read-only in [`IMAGES`] under its last name, wherever the
    /// machine has it.
    pub images: Vec<PathBuf>,
    /// The first argument of programs that only prepare the start of a node. They have no events.
    pub launcher_argument: Option<String>,
}

/// The end of a world, and what it noticed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The end.
    pub ended: Ended,
    /// The number of processors that programs saw.
    pub processors: u32,
    /// The calls that Linux would have performed.
    pub refused: Vec<Refused>,
    /// The files of the machine that programs used.
    pub files: HostFiles,
    /// The places of the machine that were read-only, because they could get no overlay.
    pub read_only: Vec<String>,
    /// The records that [`Setup::observe`] asked for.
    pub observed: Option<events::Observed>,
}

/// A call that a program made, and that the world refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Refused {
    /// The name of the program.
    pub program: String,
    /// The system call, with its arguments if only some are refused.
    pub call: String,
    /// Number of such calls.
    pub count: u64,
}

/// The options of a world.
#[derive(Debug, Clone)]
pub struct WorldOptions {
    /// The folder of the run. Inside of the world it is [`RUN`].
    pub folder: PathBuf,
    /// The first program.
    pub program: PathBuf,
    /// Its arguments, with its name.
    pub arguments: Vec<OsString>,
    /// The environment of all programs.
    pub environment: Vec<(OsString, OsString)>,
    /// Every choice of the world follows from it.
    pub seed: u64,
    /// Virtual time after which the world ends without a result.
    pub limit: Duration,
    /// Whether all calls are traced, with the data that they read and write. Slower.
    pub full_log: bool,
    /// Whether nodes may have disks that can fail. Slower.
    pub has_disks: bool,
    /// Whether the files of the nodes are kept, and not only their logs.
    pub keeps_data: bool,
    /// Whether the output of the first program is shown on stderr.
    pub shows_output: bool,
    /// Shows the real modification times of files: a leak on purpose, for tests.
    pub leaks_clock: bool,
}

/// Another future of a world. Up to a moment the world is the same as without the branch. Then its
/// choices follow from another seed, and its first program gets SIGUSR1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Branch {
    /// The moment on the wall clock of the first program, in nanoseconds since 1970.
    pub at: u64,
    /// The seed from then on.
    pub seed: u64,
}

/// The end of a world.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// Exit code of the first program, or 128 + signal.
    pub status: i32,
    /// Time that passed inside.
    pub virtual_time: Duration,
    /// Time that passed outside.
    pub real_time: Duration,
    /// Number of records in the log.
    pub calls: u64,
    /// Hash of the log.
    pub hash: u64,
    /// The inputs of the world besides its seed.
    pub fingerprint: Fingerprint,
}

/// A world that could not be made, or could not go on.
#[derive(Debug, thiserror::Error)]
pub enum WorldError {
    /// The machine does not allow the enclosure.
    #[error(
        "{what}: {source}\nhint: a sealed world needs namespaces; the command `doctor` says how to enable them"
    )]
    Enclosure {
        /// The attempted action.
        what: &'static str,
        /// The error of the kernel.
        source: io::Error,
    },
    /// A program could not be started.
    #[error("{what}: {source}")]
    Start {
        /// The attempted action.
        what: &'static str,
        /// The error of the kernel.
        source: io::Error,
    },
    /// A thread could not be traced.
    #[error("trace a thread of the world: {0}")]
    Trace(#[source] io::Error),
    /// A thread disappeared.
    #[error("a thread of the world ended, and its tracer was not told")]
    Lost,
    /// The log could not be written.
    #[error("write the files of the world: {0}")]
    Log(#[source] io::Error),
    /// Every thread waits for another.
    #[error("every thread of the world waits, and nothing is left that could wake one")]
    Deadlock,
    /// The first program did not end.
    #[error("the world did not end within {0:?} of its own time")]
    TimeLimit(Duration),
    /// The machine does not allow the enclosure.
    #[error("{0}")]
    Forbidden(String),
    /// A thread runs, but does nothing that the tracer could see.
    #[error(
        "{program} (thread {thread}) has made no system call for {seconds} s\n\
         hint: it may wait for another thread in a loop that counts, which never ends here"
    )]
    Spins {
        /// The name of the program.
        program: String,
        /// The number of the thread.
        thread: u32,
        /// Real time without a system call.
        seconds: u64,
    },
    /// The process of the tracer failed.
    #[error("{0}")]
    Tracer(String),
}
