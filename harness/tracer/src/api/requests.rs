//! Requests to the tracer. The first program of a simulation starts nodes and injects faults through
//! a system call that only the tracer knows.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use disk::{DiskConditions, DiskModel, Unsynced};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::storms::Storm;
use crate::triggers::Effect;

/// Number of the system call. The kernel knows none with this number.
pub(crate) const CALL: i64 = 24_242;
/// Largest answer in bytes.
pub(crate) const ANSWER_MAX: usize = 32 << 10;

/// A directed link between two nodes.
pub type Link = (u16, u16);

/// A request to the tracer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Request {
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
    /// Asks when a node has exited. Answered by the nanoseconds since [`Request::Begin`], or by `None` if the exit
    /// was earlier.
    ExitTime(u16),
    /// Cuts exactly these links, replacing the previous set. Empty response.
    Cut(BTreeSet<Link>),
    /// Asks for counters. Answered by [`Counters`].
    Counters,
    /// Sets the wall clock of a node. Empty response.
    SetClock {
        /// The node.
        node: u16,
        /// Offset from the simulation's time, in nanoseconds.
        ahead: i64,
        /// Drift, in nanoseconds per second.
        gains: i64,
        /// Clock strobe: an extra offset in nanoseconds during the second half of each period, and the length of a
        /// half.
        strobe: Option<(i64, u64)>,
    },
    /// Kills a node so that its peers hear nothing until its next start. Answered by
    /// [`NodeState`].
    PowerOff(u16),
    /// Sets the conditions and packet faults of these links, and clears those of all others. The keys come from
    /// [`link_key`]. Empty response.
    ShapePackets(BTreeMap<u32, (LinkConditions, PacketFaults)>),
    /// Sends probe packets over a link. Answered by [`Measured`], at once.
    Measure {
        /// The link.
        link: Link,
        /// Number of packets.
        packets: u32,
        /// Size of a packet in bytes.
        size: usize,
        /// Nanoseconds between two packets.
        spacing: u64,
    },
    /// Asks for counters. Answered by [`PacketCounters`].
    PacketCounters,
    /// A request about the disk of a node.
    Disk(u16, DiskRequest),
    /// Marks the beginning of the run, from which the times of triggered faults and events count. Empty response.
    Begin,
    /// Reports that a node was seen in another role. Empty response.
    Role(u16, String),
    /// Waits for the next triggered fault. Answered by [`Struck`](crate::triggers::Struck); empty after the last one.
    NextStrike,
    /// Ends the cut or the pause of the triggered fault with this index. Answered by the nodes that
    /// it has killed, and that are to be started now.
    HealStrike(usize),
    /// Cancels the triggered faults whose event has not occurred. Empty response.
    EndStrikes,
    /// Asks for the reports that [`Request::NextStrike`] has not fetched, and leaves them there. Answered by a list.
    PeekStrikes,
    /// Lets no further event count until [`Request::Begin`]. Empty response.
    EndFirstStart,
    /// Asks which child processes of a node died of a signal since the last such request, and which servers behind its
    /// start script exited with an error. Answered by a list of their programs and exit statuses.
    FailedChildren(u16),
    /// Reports which nodes lead: one, or all in a leaderless system. Empty response.
    Leaders(Vec<u16>),
    /// Arms a triggered fault that was held back, so that its events count from now on. Empty response.
    ArmStrike {
        /// Its position in the [`Setup`](crate::Setup).
        index: usize,
        /// The node that `of same` means.
        node: Option<u16>,
    },
    /// Delays the start of all triggered faults that are not armed yet. Empty response.
    PostponeStrikes(std::time::Duration),
    /// Cancels one triggered fault. Answered by whether it was still waiting.
    GiveUpStrike {
        /// Its position in the [`Setup`](crate::Setup).
        index: usize,
        /// The reason for cancelling; `None` means that the event has not occurred.
        reason: Option<String>,
    },
    /// Asks a node to end, by a signal to its main process only. Answered by
    /// [`NodeState`].
    Stop {
        /// The node.
        node: u16,
        /// The number of the signal.
        signal: i32,
    },
    /// Asks how the nodes' logs have grown; the first such request starts the recording. Answered by a list of the
    /// oldest [`LogLength`]s, which is empty once all are fetched. Needs
    /// [`Setup::own_machines`](crate::Setup::own_machines).
    LogLengths,
    /// Holds back the data on exactly these links, replacing the previous set. Empty response.
    Hold(BTreeSet<Link>),
    /// Begins a storm that crashes nodes in this way, or else stalls links. Empty response.
    BeginStorm(Storm, Option<Effect>),
    /// Ends the storm that stalls links. Answered by a list of its oldest [`Stall`](crate::storms::Stall)s, which is
    /// empty once all are fetched.
    EndStalls,
    /// Ends the storm that crashes nodes. Answered by the number of its crashes.
    EndCrashes,
    /// Asks for the stacks of the latest processes that died of this signal since the node's start. Answered by a
    /// list of [`stacks::Stack`], the oldest first.
    CrashStacks {
        /// The node.
        node: u16,
        /// The number of the signal.
        signal: i32,
        /// The name of the process's program; `None` stands for any.
        program: Option<String>,
    },
    /// Marks the final stop of the nodes. From now on a node that spins is killed. Empty response.
    End,
}

/// The length that the log of a node has reached at some moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLength {
    /// The node.
    pub node: u16,
    /// The length in bytes.
    pub length: u64,
    /// Nanoseconds since [`Request::Begin`].
    pub time: u64,
    /// Whether a fault had been triggered by then.
    pub is_after_trigger: bool,
}

/// A child process of a node that died of a signal other than SIGKILL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignalledChild {
    /// The name of its program, as in /proc.
    pub program: String,
    /// The number of the signal.
    pub signal: i32,
}

/// A request about the disk of a node.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum DiskRequest {
    /// Mounts an empty disk on the node's folder `disk`. Empty response.
    Create,
    /// Sets the disk's conditions, and the seed for its random errors. Empty response.
    SetConditions(DiskConditions, u64),
    /// Makes everything durable. Empty response.
    SyncAll,
    /// Asks for its counters. Answered by [`disk::DiskCounters`].
    Counters,
    /// Reverts the changes that were not synced. No program may use the disk. Answered by
    /// [`disk::PowerLoss`].
    LosePower(Unsynced),
    /// Detaches the disk, and leaves its folder `data` beside it. Empty response.
    Remove,
    /// Sets the disk's model, and makes everything durable. Empty response.
    SetModel(DiskModel),
    /// Asks what the latest power loss discarded. Answered by [`disk::LossReport`].
    LastLoss,
    /// Asks for [`disk::Tree::changes`], with those of mapped files. Answered by that number.
    Changes,
}

/// Faults of the packets on one directed link. Probabilities are between 0 and 1.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub struct PacketFaults {
    /// Probability that a packet arrives twice.
    pub duplication: f64,
    /// Probability that a packet is held back, so that later ones overtake it.
    pub reordering: f64,
    /// Probability that a packet is damaged, and dropped for its checksum.
    pub corruption: f64,
    /// Probability that a TCP segment is answered by resets to both ends.
    pub resets: f64,
    /// Whether the link drops the segments of connections that were opened before.
    pub forgets_connections: bool,
}

/// The arrivals of probe packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    /// The number and timing of the packets that arrived.
    pub probed: Probed,
    /// Packets that arrived twice.
    pub duplicates: u32,
    /// Packets that arrived after a later one.
    pub overtaken: u32,
}

/// Counters of the packets of programs since the start of the world.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PacketCounters {
    /// Packets sent twice.
    pub duplicated: u64,
    /// Packets held back.
    pub reordered: u64,
    /// Damaged packets.
    pub corrupted: u64,
    /// Segments answered by resets.
    pub reset: u64,
    /// Segments of forgotten connections.
    pub forgotten: u64,
    /// Datagrams lost because a queue was full.
    pub overflowed: u64,
    /// For each node, its connections that ended with a reset.
    pub connections_reset: BTreeMap<u16, u64>,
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

/// The world refused a request, or there is no world.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The request was refused.
    #[error("{0}")]
    Refused(String),
    /// This process does not run in a simulation.
    #[error("cannot send a command to the simulator: {0}")]
    NoWorld(io::Error),
    /// The answer does not fit the request.
    #[error("cannot read the simulator's answer: {0}")]
    Answer(#[from] serde_json::Error),
}

/// Sends a request, and returns the answer. Simulated time goes on as for any other system call.
///
/// # Errors
/// Fails if the request is refused, and outside of a simulation.
pub fn send<T: DeserializeOwned>(request: &Request) -> Result<T, RequestError> {
    let request = serde_json::to_vec(request)?;
    let mut answer = [0_u8; ANSWER_MAX];
    // SAFETY: the tracer reads the request and writes the answer, each within the given length. The
    // kernel has no such call and returns an error.
    let length = unsafe {
        libc::syscall(CALL, request.as_ptr(), request.len(), answer.as_mut_ptr(), answer.len())
    };
    let length =
        usize::try_from(length).map_err(|_| RequestError::NoWorld(io::Error::last_os_error()))?;
    let answer: Result<T, String> = serde_json::from_slice(&answer[..length])?;
    answer.map_err(RequestError::Refused)
}
