//! Classes of fault. The table in `fault.rs` gives each kind its class.

use serde::{Deserialize, Serialize};

use crate::fault::{CLASSES, FAULTS};

/// A group of faults that make the same demands on a system, so that one defect shows under all of them. Milder classes
/// come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultClass {
    /// Nodes are slow or out of reach, and keep their memory.
    Outage,
    /// Wall clocks are wrong.
    Clock,
    /// Clients are paused.
    ClientPause,
    /// An admin command forces snapshots.
    Snapshot,
    /// An admin command transfers the leadership.
    Transfer,
    /// A `[[fault]]` of the adapter file.
    Command,
    /// Nodes are killed.
    Restart,
    /// Nodes are asked to exit.
    Shutdown,
    /// Members leave and join.
    Membership,
    /// Nodes lose the data that they have not synced.
    PowerLoss,
    /// Disks have no space.
    DiskFull,
    /// Writes or syncs fail.
    DiskError,
    /// Files are damaged.
    DamagedFile,
}

impl FaultClass {
    /// The class of the kind with this name; none if there is no such kind.
    pub fn of(kind: &str) -> Option<FaultClass> {
        Some(CLASSES[FAULTS.iter().position(|known| known.name == kind)?])
    }

    /// This class, and then the classes that it includes: a power loss is also a restart, and a
    /// restart is also an outage.
    pub fn and_milder(self) -> impl Iterator<Item = FaultClass> {
        std::iter::successors(Some(self), |class| match class {
            FaultClass::Restart | FaultClass::Transfer => Some(FaultClass::Outage),
            class if *class > FaultClass::Restart => Some(FaultClass::Restart),
            _ => None,
        })
    }

    /// Whether a fault of this class may leave a node with damaged files.
    pub fn may_damage_files(self) -> bool {
        self >= FaultClass::PowerLoss || self == FaultClass::Command
    }

    /// The class as a phrase, such as `a power loss`.
    pub fn display_text(self) -> &'static str {
        match self {
            FaultClass::Outage => "an outage",
            FaultClass::Clock => "a clock fault",
            FaultClass::ClientPause => "a paused client",
            FaultClass::Snapshot => "a snapshot",
            FaultClass::Transfer => "a transfer of leadership",
            FaultClass::Command => "a custom fault",
            FaultClass::Restart => "a restart",
            FaultClass::Shutdown => "a shutdown",
            FaultClass::Membership => "a change of members",
            FaultClass::PowerLoss => "a power loss",
            FaultClass::DiskFull => "a full disk",
            FaultClass::DiskError => "a disk error",
            FaultClass::DamagedFile => "a damaged file",
        }
    }
}
