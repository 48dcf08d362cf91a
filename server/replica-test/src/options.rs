//! Options of a simulated run.

use std::time::Duration;

use planted_bugs::Bug;

use systems::setup::SetupSpec;

/// All options of a run. The same options give the same run.
#[derive(Debug, Clone)]
pub struct SimulationOptions {
    /// The source of all choices.
    pub seed: u64,
    /// Fixed parameters of the setup; the others are drawn from the seed.
    pub setup: SetupSpec,
    /// Number of registers.
    pub keys: u64,
    /// Number of clients for each register; with fewer than five, a stale read is easily missed.
    pub clients_per_key: usize,
    /// Length of the phase in which the nemesis acts, in virtual time.
    pub safety: Duration,
    /// Virtual time after the heal within which every client must be served.
    pub liveness_bound: Duration,
    /// Intensity of the faults.
    pub faults: FaultIntensity,
    /// The planted bug in every node, if any.
    pub bug: Option<Bug>,
    /// Which checks judge the run.
    pub checks: Checks,
    /// The part of the trace that is kept.
    pub trace: TraceMode,
}

/// Intensity of the faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultIntensity {
    /// No faults, and a network that only delays.
    None,
    /// Partitions, crashes, pauses, slow disks, lossy networks.
    Storm,
}

/// Which checks judge a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checks {
    /// Raft's invariants after every step, the history, and recovery.
    All,
    /// Checks that a client could make: the history, crashed nodes, and recovery.
    Outside,
    /// Only the history.
    History,
}

/// The part of the trace that is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceMode {
    /// Only its hash.
    Hash,
    /// Its hash and its text.
    Text,
}

impl SimulationOptions {
    /// A drawn setup, two registers with five clients each, and ten seconds of faults.
    pub fn standard(seed: u64) -> SimulationOptions {
        SimulationOptions {
            seed,
            setup: SetupSpec::default(),
            keys: 2,
            clients_per_key: 5,
            safety: Duration::from_secs(10),
            liveness_bound: Duration::from_secs(5),
            faults: FaultIntensity::Storm,
            bug: None,
            checks: Checks::All,
            trace: TraceMode::Hash,
        }
    }
}
