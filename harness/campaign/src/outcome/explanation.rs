//! The conclusions of the work that explains a failure: isolating, shrinking and measuring.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use runner::failure::{Stack, Trigger};
use runner::scenario::Rate;
use serde::{Deserialize, Serialize};

use super::{FailureId, RunOutcome};

/// All that is known about the cause of one failure of one run. An explanation affects how failures
/// are grouped and shown, but never whether a campaign passes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Explanation {
    pub about: FailureId,
    /// Further work records a new explanation with a higher revision, and the highest one applies.
    pub revision: u32,
    /// Whether all experiments on the failure have run. They may have ended without a `trigger`.
    pub(crate) are_experiments_done: bool,
    pub trigger: Option<Trigger>,
    /// Whether the failure occurred under the disk model posix, and not under ext4.
    pub(crate) needs_posix: bool,
    /// The options of the disks, such as `--first-start=unsynced`, without which the scenario passed with several seeds.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) needed_options: BTreeSet<String>,
    /// The smallest known run with the same failure, which is that run's only listed failure.
    pub(crate) smaller_run: Option<Arc<RunOutcome>>,
    /// How far `smaller_run` was reduced.
    pub stage: ShrinkStage,
    /// How often the smallest run fails with other seeds. `None` until that was measured.
    pub rate: Option<Rate>,
    /// For a crash in a real run: its stack, from a repetition with tracing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stack: Option<Stack>,
    /// Further failures of the finding that an earlier release stored only as text, each with the
    /// folder of a run.
    pub(crate) imported_failures: BTreeMap<String, String>,
}

/// How far a failed run was reduced. A later variant is a smaller run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ShrinkStage {
    /// Experiments have removed faults, but `shrink` has not run.
    Reduced,
    /// `shrink` ran out of time before it had tried all candidates.
    PartlyShrunk,
    #[default]
    Shrunk,
}

impl Explanation {
    pub(crate) fn set_needed_options(&mut self, options: BTreeSet<String>) {
        self.needs_posix = options.contains("--disk-model=posix");
        self.needed_options = options;
    }

    /// Whether the explanation has a smaller run, and how far that run was reduced.
    pub(crate) fn shrink_stage(&self) -> Option<ShrinkStage> {
        self.smaller_run.as_ref().map(|_| self.stage)
    }
}
