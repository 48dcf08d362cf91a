//! One step of the background scrub of a state and its snapshots; see `driver/scrub.rs`.

use super::StateStoreError;
use crate::medium::Condition;

/// The limits of a step.
#[derive(Debug, Clone, Copy)]
pub struct ScrubStep {
    /// The step ends after about this many bytes.
    pub bytes_max: u64,
    /// Has no effect: a step only reports damage.
    pub has_peers: bool,
    /// Whether disk space is short. If so, the step keeps no tables from being deleted after it has ended.
    pub is_short_of_room: bool,
}

/// The result of a step.
#[derive(Debug, Clone, Copy)]
pub struct ScrubProgress {
    /// The bytes that were verified.
    pub bytes: u64,
    /// The number of damaged files, logs, states and snapshots that were found.
    pub damaged: u64,
    /// Was this the last step? The next step begins at the start again.
    pub is_complete: bool,
    /// The condition of the log or state that the step has read.
    pub condition: Condition,
}

impl ScrubProgress {
    pub const COMPLETE: ScrubProgress =
        ScrubProgress { bytes: 0, damaged: 0, is_complete: true, condition: Condition::Intact };
}

/// A step, as work for another thread.
pub type ScrubWork = Box<dyn FnOnce() -> Result<ScrubProgress, StateStoreError> + Send>;
