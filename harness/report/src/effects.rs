//! The effects of the operations of a run, as `run.json` records them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use workloads::history::effect::Effects;

use crate::results::RunInfo;

/// The entry of [`RunInfo::options`] with the [`RunEffects`].
pub const EFFECTS: &str = "effects";

/// The effects of each workload, by its name.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RunEffects(pub BTreeMap<String, Effects>);

impl RunEffects {
    /// Reads the effects from `run.json`. A run of an earlier release has only the defaults for well-known function
    /// names.
    pub fn of_run(run: &RunInfo) -> RunEffects {
        RunEffects::deserialize(&run.options[EFFECTS]).unwrap_or_default()
    }

    /// The effects of one workload.
    pub fn of(&self, workload: &str) -> &Effects {
        self.0.get(workload).unwrap_or(Effects::FAMILIAR)
    }
}
