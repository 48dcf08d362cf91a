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
    /// The first thread that was preempted, at a place that depends on the machine. From there on, the same seed may
    /// give another run.
    pub preempted: Option<Spin>,
    /// The virtual time of [`Request::Begin`](crate::requests::Request::Begin).
    pub began: Option<Duration>,
    /// The resources that the nodes used since [`Request::Begin`](crate::requests::Request::Begin).
    #[serde(default)]
    pub resources: Vec<resources::Sample>,
}

/// A thread that computed for long.
///
/// A spin ends the world if preempted threads have reached the tracer's limits, or if a node had taken at
/// least 90 % of the last 4 real seconds when a second stop signal aborted the world.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spin {
    /// The node; 0 for a child of the first program.
    pub node: u16,
    /// The name of the program.
    pub program: String,
    /// The stack of the thread. After several preemptions, it begins at the function with the loop.
    pub stack: stacks::Stack,
    /// The virtual time at which the tracer noticed the loop.
    pub since: Duration,
    /// Whether the thread went on for seconds without a system call, although all other threads could run.
    pub is_endless: bool,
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
