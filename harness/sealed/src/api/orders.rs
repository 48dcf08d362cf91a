//! Orders: a program inside of a sealed world starts nodes and injects faults by a system call that
//! only the tracer knows.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use disk::{DiskConditions, Unsynced};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// Number of the system call. The kernel knows none with this number.
pub(crate) const CALL: i64 = 24_242;
/// Largest answer in bytes.
pub(crate) const ANSWER_MAX: usize = 32 << 10;

/// A directed link between two nodes.
pub type Link = (u16, u16);

/// An order to the world.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Order {
    /// Starts a node that is not running. Answered by [`NodeState`].
    Start {
        /// The node, from 1.
        node: u16,
        /// The program file.
        program: PathBuf,
        /// Its arguments, with the name of the program.
        arguments: Vec<String>,
        /// File to which its output is appended, as an absolute path.
        log: PathBuf,
    },
    /// Kills all processes of a node at once. Answered by [`NodeState`].
    Kill(u16),
    /// Lets no thread of the node run. Answered by [`NodeState`].
    Pause(u16),
    /// Ends a pause. Answered by [`NodeState`].
    Resume(u16),
    /// Sends SIGTERM to all processes of a node. Answered by [`NodeState`].
    Terminate(u16),
    /// Asks for the state of a node. Answered by [`NodeState`].
    State(u16),
    /// Carries nothing over exactly these links from now on. Answered by nothing.
    Cut(BTreeSet<Link>),
    /// Gives these links conditions, and the others none. Answered by nothing.
    #[doc(hidden)]
    Shape(BTreeMap<u32, LinkConditions>),
    /// Sends probe packets over a link. Answered by [`Probed`], at once: the packets do not need the
    /// time that they report.
    #[doc(hidden)]
    Probe {
        /// The link.
        link: Link,
        /// Number of packets.
        packets: u32,
        /// Size of a packet in bytes.
        size: usize,
        /// Nanoseconds between two packets.
        spacing: u64,
    },
    /// Asks for counters. Answered by [`Counters`].
    Counters,
    /// Sets the wall clock of a node. Answered by nothing.
    SetClock {
        /// The node.
        node: u16,
        /// Nanoseconds ahead of the time of the world.
        ahead: i64,
        /// Nanoseconds that it gains in each second.
        gains: i64,
        /// Nanoseconds that it is further ahead in every second half of a period, and the length of
        /// a half.
        strobe: Option<(i64, u64)>,
    },
    /// Crashes nodes at an exact moment. Answered by nothing, at once.
    #[doc(hidden)]
    AwaitCrash(CrashPoint),
    /// Ends the wait for the crash. Answered by [`Crashed`].
    #[doc(hidden)]
    EndCrash,
    /// Concerns the disk of a node. Needs [`crate::WorldOptions::has_disks`].
    Disk(u16, DiskOrder),
}

/// An order about the disk of a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum DiskOrder {
    /// Mounts an empty disk on the folder `disk` of the node. Answered by nothing.
    Create,
    /// Sets its conditions; random errors are drawn from the number. Answered by nothing.
    SetConditions(DiskConditions, u64),
    /// Makes everything durable. Answered by nothing.
    SyncAll,
    /// Asks for its counters. Answered by [`disk::DiskCounters`].
    Counters,
    /// Reverts the changes that were not synced. No program may use the disk. Answered by
    /// [`disk::PowerLoss`].
    LosePower(Unsynced),
    /// Detaches the disk, and leaves its folder `data` beside it. Answered by nothing.
    Remove,
}

/// A kind of system call by which a node promises durability.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[doc(hidden)]
pub enum Milestone {
    /// A sync of any kind, such as fsync(2), msync(2) or a write with O_DSYNC.
    Sync = 0,
    /// A write to a connection with the first program.
    Answer = 1,
}

/// An exact moment, and the crash that happens there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct CrashPoint {
    /// The node whose calls are counted.
    pub node: u16,
    /// The kind of call.
    pub milestone: Milestone,
    /// The number of the call since the order, from 1.
    pub number: u64,
    /// Whether the crash follows the call, or comes before it.
    pub is_after: bool,
    /// The crash.
    pub crash: Crash,
    /// The nodes that crash.
    pub nodes: Vec<u16>,
}

/// A kind of crash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub enum Crash {
    /// The nodes are killed, and their disks lose what was not synced.
    PowerLoss,
    /// The nodes are killed.
    Kill,
    /// Nothing is carried over exactly these links from now on.
    Cut(BTreeSet<Link>),
}

/// A crash, or the reason why there was none: too few calls.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Crashed {
    /// Time of the world at which it happened.
    pub time: Option<u64>,
    /// Changes that the disks lost.
    pub lost: u64,
    /// The calls of each node since the order, by [`Milestone`].
    pub passed: BTreeMap<u16, [u64; 2]>,
}

/// The key of a link in a map of conditions: JSON has only text and numbers as keys.
pub fn link_key((from, to): Link) -> u32 {
    u32::from(from) << 16 | u32::from(to)
}

/// The state of a node's processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeState {
    /// Its main process runs.
    Running {
        /// The id of that process inside of the world.
        pid: i32,
    },
    /// It is paused.
    Paused {
        /// The id of the main process inside of the world.
        pid: i32,
    },
    /// It has ended, or never started.
    Gone {
        /// Exit code, or 128 + signal; none if it never started.
        status: Option<i32>,
    },
}

/// Conditions of one directed link.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub struct LinkConditions {
    /// Additional delay in nanoseconds.
    pub delay: u64,
    /// Largest random deviation from it, in nanoseconds.
    pub jitter: u64,
    /// Probability that a segment is lost and must be sent again.
    pub loss: f64,
    /// Bits per second; none for no limit.
    pub rate: Option<u64>,
}

/// The arrivals of probe packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probed {
    /// Number of packets that arrived.
    pub arrived: u32,
    /// Their median delay in nanoseconds.
    pub delay: Option<u64>,
    /// Nanoseconds between the first and the last arrival.
    pub span: u64,
}

/// Counters since the start of the world.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Segments that were sent over a link that was cut, each repetition counted.
    pub cut: u64,
    /// Segments on links with conditions.
    pub shaped: u64,
    /// Segments that were lost by chance and sent again.
    pub lost: u64,
}

/// The world refused an order, or there is no world.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    /// The order was refused.
    #[error("{0}")]
    Refused(String),
    /// This process does not run in a sealed world.
    #[error("cannot send a command to the simulator: {0}")]
    NoWorld(io::Error),
    /// The answer does not fit to the order.
    #[error("cannot read the simulator's answer: {0}")]
    Answer(#[from] serde_json::Error),
}

/// Gives an order, and returns the answer. The time of the world goes on as for any other system
/// call.
///
/// # Errors
/// Fails if the order is refused, and outside of a sealed world.
pub fn give<T: DeserializeOwned>(order: &Order) -> Result<T, OrderError> {
    exchange(&serde_json::to_vec(order)?)
}

/// Makes the system call that only the tracer knows.
pub(crate) fn exchange<T: DeserializeOwned>(request: &[u8]) -> Result<T, OrderError> {
    let mut answer = [0_u8; ANSWER_MAX];
    // SAFETY: the tracer reads the request and writes the answer, each within the given length. The
    // kernel has no such call and returns an error.
    let length = unsafe {
        libc::syscall(CALL, request.as_ptr(), request.len(), answer.as_mut_ptr(), answer.len())
    };
    let length =
        usize::try_from(length).map_err(|_| OrderError::NoWorld(io::Error::last_os_error()))?;
    let answer: Result<T, String> = serde_json::from_slice(&answer[..length])?;
    answer.map_err(OrderError::Refused)
}
