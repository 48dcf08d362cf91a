//! Ranks the faults of a run by how much they ask of a system. The same check may fail for one defect
//! under a damaged file and for another under a partition, and the second matters more. Pure.

use record::FaultRecord;
use serde::{Deserialize, Serialize};

/// The most severe class of fault in a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Severity {
    #[default]
    NoFaults,
    /// Nodes keep their memory: faults of networks and clocks, pauses, and operators' actions.
    Running,
    Restarts,
    Disks,
    DamagedFiles,
}

impl Severity {
    pub(super) fn from_faults(faults: &[FaultRecord]) -> Severity {
        let began = faults.iter().filter(|fault| fault.installed_time.is_some());
        began.map(|fault| Severity::from_kind(&fault.kind)).max().unwrap_or_default()
    }

    fn from_kind(kind: &str) -> Severity {
        match kind {
            "corrupt-file" => Severity::DamagedFiles,
            "power-loss" | "disk-error" | "disk-full" => Severity::Disks,
            "kill" | "pause-kill" | "crash-loop" | "restart" | "rolling-restart" | "wipe" => {
                Severity::Restarts
            }
            _ => Severity::Running,
        }
    }

    /// The end of a sentence about a run.
    pub(super) fn words(self) -> &'static str {
        match self {
            Severity::NoFaults => "without faults",
            Severity::Running => "without restarts or failing disks",
            Severity::Restarts => "with restarts, but without failing disks",
            Severity::Disks => "with failing disks or power, but without damaged files",
            Severity::DamagedFiles => "with damaged files",
        }
    }
}
