//! One step of the background scrub of a state and its snapshots; see `driver/scrub.rs`.

use super::StateStoreError;

/// The limits of a step.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ScrubStep {
    /// The step ends after about so many bytes.
    pub bytes_max: u64,
    /// Can peers repair damage? Then the step fails, so that the node ends and its next start
    /// repairs it. Otherwise damage is only reported, and the node serves its intact data.
    pub has_peers: bool,
}

/// The result of a step.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ScrubProgress {
    /// The bytes that were verified.
    pub bytes: u64,
    /// The number of damaged files, logs, states and snapshots that were found.
    pub damaged: u64,
    /// Was this the last step? The next step begins at the start again.
    pub is_complete: bool,
}

impl ScrubProgress {
    pub(crate) const COMPLETE: ScrubProgress =
        ScrubProgress { bytes: 0, damaged: 0, is_complete: true };

    /// Reports damage that no peer can repair.
    pub(crate) fn unrepaired(error: &dyn std::fmt::Display) -> ScrubProgress {
        tracing::error!("the scrub has found damage, and no other voter can repair it: {error}");
        ScrubProgress { damaged: 1, ..ScrubProgress::COMPLETE }
    }
}

/// A step, as work for another thread.
pub type ScrubWork = Box<dyn FnOnce() -> Result<ScrubProgress, StateStoreError> + Send>;
