//! Requests of the first program beside the released [`Order`](crate::orders::Order)s. They reach
//! the tracer in the same way.

use std::collections::BTreeMap;

use disk::DiskModel;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::orders::{self, Link, LinkConditions, OrderError, Probed};

/// A request to the world.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Request {
    /// Kills a node so that its peers hear nothing until its next start. Answered by
    /// [`NodeState`](crate::orders::NodeState).
    PowerOff(u16),
    /// Gives these links conditions and packet faults, and the others none. The keys are those of
    /// [`link_key`](crate::orders::link_key). Answered by nothing.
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
    /// Concerns the disk of a node.
    Disk(u16, DiskRequest),
    /// Says that the run begins, from which the times of triggered faults and events count.
    /// Answered by nothing.
    Begin,
    /// Says that a node was seen in another role. Answered by nothing.
    Role(u16, String),
    /// Waits for the next triggered fault. Answered by [`Struck`](crate::triggers::Struck), and by
    /// nothing after the last one.
    NextStrike,
    /// Ends the cut or the pause of the triggered fault with this index. Answered by the nodes that
    /// it has killed, and that are to be started now.
    HealStrike(usize),
    /// Gives up the triggered faults whose event has not come. Answered by nothing.
    EndStrikes,
    /// Asks for the ends of a node's child processes since the last such request. Answered by a list of
    /// [`SignalledChild`].
    SignalledChildren(u16),
    /// Says which nodes lead: one, or all in a system without leaders. Answered by nothing.
    Leaders(Vec<u16>),
    /// Lets the events of a triggered fault count that was held back. Answered by nothing.
    ArmStrike {
        /// Its position in the [`Setup`](crate::Setup).
        index: usize,
        /// The node that `of same` means.
        node: Option<u16>,
    },
    /// Moves the start of all triggered faults that are held back. Answered by nothing.
    PostponeStrikes(std::time::Duration),
    /// Gives up one triggered fault. Answered by whether it was still waiting.
    GiveUpStrike {
        /// Its position in the [`Setup`](crate::Setup).
        index: usize,
        /// The reason, if it is not that its event has not come.
        reason: Option<String>,
    },
    /// Asks a node to end, by a signal to its main process only. Answered by
    /// [`NodeState`](crate::orders::NodeState).
    Stop {
        /// The node.
        node: u16,
        /// The number of the signal.
        signal: i32,
    },
    /// Asks how the logs of the nodes have grown; the first such request starts the records. Answered by
    /// a list of the oldest [`LogLength`]s, which is empty once all are told. Needs
    /// [`Setup::own_machines`](crate::Setup::own_machines).
    LogLengths,
    /// Keeps the data on exactly these links back from now on. Answered by nothing.
    Hold(std::collections::BTreeSet<Link>),
}

/// The length that the log of a node has reached at some moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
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

/// A process of a node, other than its main one, that a signal other than SIGKILL has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SignalledChild {
    /// The name of its program, as in /proc.
    pub program: String,
    /// The number of the signal.
    pub signal: i32,
}

/// A request about the disk of a node.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DiskRequest {
    /// Sets its model, and makes everything durable. Answered by nothing.
    SetModel(DiskModel),
    /// Asks for the losses of its latest power loss. Answered by [`disk::LossReport`].
    LastLoss,
    /// Asks for [`disk::Tree::changes`], with those of mapped files. Answered by that number.
    Changes,
}

/// Faults of the packets on one directed link. Probabilities are between 0 and 1.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[non_exhaustive]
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
#[non_exhaustive]
pub struct Measured {
    /// Their number and times.
    pub probed: Probed,
    /// Packets that arrived twice.
    pub duplicates: u32,
    /// Packets that arrived after a later one.
    pub overtaken: u32,
}

/// Counters of the packets of programs since the start of the world.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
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

/// Sends a request, and returns the answer.
///
/// # Errors
/// Fails if the request is refused, and outside of a sealed world.
pub fn send<T: DeserializeOwned>(request: &Request) -> Result<T, OrderError> {
    orders::exchange(&serde_json::to_vec(request)?)
}
