//! The records of `schedule.jsonl`: one when a fault is in force, and one when it ended.
//!
//! A later record replaces the earlier one with the same index. A run that was killed during a
//! fault therefore still shows the fault.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::NodeId;

/// The parameter with the trigger of a fault that begins at an event.
pub const EVENT: &str = "event";
/// The parameter that is true if a fault of an episode did not act, and the run can be valid without it.
pub const OPTIONAL: &str = "optional";

/// In a system of several services, the parameter that is true if a majority of the fault's own group
/// stayed connected and running.
pub const QUORUM_LEFT_IN_GROUP: &str = "quorum_left_in_group";
/// The parameter that describes an exit after SIGTERM which may have been a crash.
pub const UNDECLARED_EXIT: &str = "undeclared_exit";
/// The parameter with the time at which the heal began. A node may serve again before the heal is complete.
pub const HEAL_BEGAN: &str = "heal_began";

/// Outcome of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultOutcome {
    /// Probes confirmed the fault's effect.
    Installed,
    /// The fault was not attempted; the record has the reason.
    Skipped,
    /// The fault was attempted, but probes did not confirm its effect or its end.
    Indeterminate,
}

/// One fault as it happened. Times are nanoseconds since the run began.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FaultRecord {
    /// Position in the schedule, from 0.
    pub index: u64,
    /// Name of the kind: `partition`, `kill`, `pause`.
    pub kind: String,
    /// Description, such as `partition: majorities-ring`, `pause n3`, `kill n1, n4 (beyond
    /// quorum)`.
    pub description: String,
    /// The nodes that the fault affects.
    pub targets: Vec<NodeId>,
    /// Parameters of the kind, such as shape, direction and cut links. Every attempted fault also
    /// has `quorum_left`: whether a majority of the nodes stayed connected and running.
    pub parameters: Value,
    /// The planned start time of the fault.
    pub planned_time: u64,
    /// Time at which the nemesis began to inject the fault; see [`FaultRecord::install_began`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began_time: Option<u64>,
    /// Time at which the fault was fully in force, as when the last link was cut or the last node killed. Probes
    /// follow.
    pub installed_time: Option<u64>,
    /// Time at which the fault was fully undone. Probes follow.
    pub healed_time: Option<u64>,
    /// Its outcome.
    pub outcome: FaultOutcome,
    /// The reason why the fault was skipped or is indeterminate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The reason why the harness could not undo the fault: a failure of the harness, never of the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heal_failure: Option<String>,
    /// Results of the probes after the install and after the heal.
    pub evidence: Value,
}

impl FaultRecord {
    /// The time from which the fault may have had an effect. `None` if it was never injected. A node may crash
    /// before the fault is fully in force, for example on the SIGTERM of a shutdown.
    pub fn install_began(&self) -> Option<u64> {
        let planned = self.parameters.get(EVENT).is_none().then_some(self.planned_time);
        self.installed_time.map(|time| self.began_time.or(planned).map_or(time, |it| it.min(time)))
    }

    /// Whether the fault was injected, with or without a confirmed effect.
    pub fn was_injected(&self) -> bool {
        self.installed_time.is_some()
    }

    /// Whether the fault was over before the run began, because it hit the first start of the nodes.
    pub fn was_in_first_start(&self) -> bool {
        self.healed_time == Some(0)
    }

    /// Whether the fault may have had an effect by `time`.
    pub fn had_begun_by(&self, time: u64) -> bool {
        self.install_began().is_some_and(|began| began <= time)
    }

    /// The time for which the fault was fully in force. It ends at `u64::MAX` if the fault was never healed.
    pub fn in_force(&self) -> Option<Range<u64>> {
        Some(self.installed_time?..self.healed_time.unwrap_or(u64::MAX))
    }

    /// Like [`FaultRecord::in_force`], but `None` for a fault that was never healed.
    pub fn until_healed(&self) -> Option<Range<u64>> {
        Some(self.installed_time?..self.healed_time?)
    }

    /// The number of directed links that the fault affects, if it is one of links.
    pub fn link_count(&self) -> Option<usize> {
        self.parameters["links"].as_array().map(Vec::len)
    }

    /// The numbers of the clients that the fault has paused.
    pub fn paused_clients(&self) -> impl Iterator<Item = u64> {
        self.parameters["clients"].as_array().into_iter().flatten().filter_map(Value::as_u64)
    }

    /// What the probes saw, as a sentence for a reader.
    pub fn evidence_summary(&self) -> Option<&str> {
        self.evidence["summary"].as_str()
    }

    /// Whether a majority of the nodes among which the fault acted stayed connected and running.
    pub fn leaves_majority(&self) -> bool {
        self.parameters[QUORUM_LEFT_IN_GROUP] == true || self.parameters["quorum_left"] != false
    }
}

/// Adds a record, in place of an earlier one of the same fault.
pub fn replace_or_push(records: &mut Vec<FaultRecord>, record: FaultRecord) {
    match records.iter_mut().find(|known| known.index == record.index) {
        Some(known) => *known = record,
        None => records.push(record),
    }
}
