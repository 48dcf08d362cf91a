//! The outcome of a world that has ended.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::events::Observed;
use crate::{Fingerprint, HostFiles};

/// The result of a simulation, with everything that it recorded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The exit status, duration and log hash.
    pub ended: Ended,
    /// The number of processors that programs saw.
    pub processors: u32,
    /// System calls that the simulation refused although Linux would have performed them.
    pub refused: Vec<Refused>,
    /// The host files that programs used.
    pub files: HostFiles,
    /// Host paths at which a write failed, because no overlay could be mounted there.
    pub read_only: Vec<String>,
    /// The records that [`Setup::observe`](crate::Setup::observe) asked for.
    pub observed: Option<Observed>,
    /// The node whose spinning blocked the simulation, if [`Setup::reports_spins`](crate::Setup::reports_spins) is set.
    /// The status is then 137.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spin: Option<Spin>,
    /// The resources that the nodes used since [`Request::Begin`](crate::requests::Request::Begin).
    #[serde(default)]
    pub resources: Vec<resources::Sample>,
}

/// A node that computed without end. The first program never counts as one, and neither does a node
/// that is blocked in the kernel.
///
/// Either a thread of the node made no system call up to the tracer's limit, or the node had taken
/// at least 90 % of the last 4 real seconds when a second stop signal aborted the world.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spin {
    /// The node, from 1.
    pub node: u16,
    /// The name of the program.
    pub program: String,
}

/// A call that a program made, and that the world refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// The name of the program.
    pub program: String,
    /// The system call, with its arguments if only some are refused.
    pub call: String,
    /// Number of such calls.
    pub count: u64,
}

/// The exit status, duration and log hash of a finished simulation.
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
