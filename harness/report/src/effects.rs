//! The effects of the operations of a run, as `run.json` records them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use workloads::history::effect::Effects;

/// The entry of the options in `run.json` with the [`RunEffects`]. A run of an earlier release lacks it, and
/// has only the defaults for well-known function names.
pub const EFFECTS: &str = "effects";

/// The effects of each workload, by its name.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RunEffects(pub BTreeMap<String, Effects>);

impl RunEffects {
    /// The effects of one workload.
    pub fn of(&self, workload: &str) -> &Effects {
        self.0.get(workload).unwrap_or(Effects::FAMILIAR)
    }
}
