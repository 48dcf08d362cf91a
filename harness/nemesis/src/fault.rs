//! The table of faults and the traits that each fault implements. A new kind is one file in
//! `faults` and one line in [`FAULTS`].
//!
//! ```text
//! FaultKind ── variants() ──> Fault ── install() ──> ActiveFault ── heal() ──> Observation
//! a line of the table         a planned fault        a fault to be healed
//! ```

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use rand_chacha::ChaCha8Rng;

use super::FaultClass;
use super::context::{FaultContext, Installed, Observation, Skipped};
use super::faults::{
    BANDWIDTH, CLIENT_PAUSE, CLOCK_DRIFT, CLOCK_JUMP, CLOCK_STROBE, COMMAND, CORRUPT, CORRUPT_FILE,
    CRASH_LOOP, DELAY, DISK_ERROR, DISK_FULL, DUPLICATE, FLAPPING, HALF_OPEN, HOLD, KILL, LOSS,
    MEMBERSHIP, PARTIAL, PARTITION, PAUSE, PAUSE_KILL, POWER_LOSS, REORDER, RESET, RESTART,
    ROLLING_RESTART, SLOW, SLOW_DISK, SNAPSHOT, STUCK_DISK, SWIZZLE, TRANSFER, WIPE,
};
use super::footprint::Footprint;
use super::record::FaultRecord;

/// Declares the table of faults. A row is `KIND: FaultClass, Naming;`. These are not fields of [`FaultKind`], because
/// other programs may construct that type.
macro_rules! kinds {
    ($($kind:ident: $class:ident, $naming:ident;)*) => {
        /// All kinds of fault.
        pub const FAULTS: &[&FaultKind] = &[$(&$kind),*];
        pub(crate) const CLASSES: &[FaultClass] = &[$(FaultClass::$class),*];
        const NAMINGS: &[Naming] = &[$(Naming::$naming),*];
    };
}

kinds! {
    PARTITION: Outage, Groups;
    KILL: Restart, Nodes;
    PAUSE: Outage, Nodes;
    CRASH_LOOP: Restart, Nodes;
    RESTART: Shutdown, Nodes;
    ROLLING_RESTART: Shutdown, None;
    PAUSE_KILL: Restart, Nodes;
    SLOW: Outage, Nodes;
    WIPE: Membership, OneNode;
    MEMBERSHIP: Membership, None;
    TRANSFER: Transfer, None;
    SNAPSHOT: Snapshot, None;
    PARTIAL: Outage, None;
    FLAPPING: Outage, None;
    SWIZZLE: Outage, None;
    DELAY: Outage, Links;
    HOLD: Outage, None;
    LOSS: Outage, Links;
    DUPLICATE: Outage, Links;
    REORDER: Outage, Links;
    CORRUPT: Outage, Links;
    BANDWIDTH: Outage, Links;
    RESET: Outage, Links;
    HALF_OPEN: Outage, Links;
    POWER_LOSS: PowerLoss, Nodes;
    DISK_FULL: DiskFull, Nodes;
    DISK_ERROR: DiskError, Nodes;
    SLOW_DISK: Outage, Nodes;
    STUCK_DISK: Outage, Nodes;
    CORRUPT_FILE: DamagedFile, OneNode;
    CLOCK_JUMP: Clock, Nodes;
    CLOCK_DRIFT: Clock, Nodes;
    CLOCK_STROBE: Clock, Nodes;
    CLIENT_PAUSE: ClientPause, None;
    COMMAND: Command, None;
}

/// The meaning of the nodes that a step names.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Naming {
    /// The kind always chooses its nodes itself.
    None,
    OneNode,
    Nodes,
    /// All links of these nodes.
    Links,
    /// The sides of a partition.
    Groups,
}

/// A kind of fault: one line of the table [`FAULTS`].
pub struct FaultKind {
    /// The name on the command line.
    pub name: &'static str,
    /// One paragraph for `list faults`.
    pub about: &'static str,
    /// The page for `list faults NAME`: how the fault is injected, its evidence, and the defects
    /// that it finds.
    pub help: &'static str,
    /// The smallest cluster on which the fault makes sense.
    pub nodes_min: u16,
    /// Whether nodes lose their memory, so that they need storage on disk.
    pub forgets: bool,
    /// Facilities that the run must set up before the nodes start.
    pub requirements: &'static [Requirement],
    /// All variants of the kind; one that is listed twice is drawn twice as often.
    pub variants: fn(ClusterShape) -> Vec<Arc<dyn Fault>>,
}

/// Something that the run must set up before the nodes start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Requirement {
    /// Data directories on disks that can fail.
    Disk,
    /// Wall clocks that can be set.
    Clock,
    /// Operation timeouts that allow for the pauses of clients.
    Clients,
    /// Commands for the fault in the adapter file.
    Commands,
}

/// The cluster that faults are planned for.
#[derive(Debug, Clone, Copy)]
pub struct ClusterShape {
    /// Number of nodes in the cluster.
    pub nodes: u16,
    /// Whether a majority of the nodes must stay connected and running.
    pub keep_quorum: bool,
}

/// A variant of a fault, ready to be planned.
pub trait Fault: fmt::Debug + Send + Sync {
    /// Name of the variant, unique in its kind, as written in scenarios: `leader, incoming`.
    fn variant(&self) -> String;

    /// The resources that the fault occupies and needs in a cluster of this size; by default none.
    fn footprint(&self, _nodes: usize) -> Footprint {
        Footprint::default()
    }

    /// For a multi-step variant, the time that it needs. A random plan uses it only where it gets that time without any
    /// other fault.
    fn length_min(&self) -> Option<Duration> {
        None
    }

    /// Injects the fault and probes whether it acts. All random choices come from `rng`, so that
    /// the seed of the fault repeats them.
    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped>;
}

/// An injected fault, which the injector must heal.
pub trait ActiveFault: Send {
    /// Nodes that no other fault may touch while this one lasts.
    fn holds(&self) -> &[NodeId] {
        &[]
    }

    /// Undoes the fault and probes whether it is undone.
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation;
}

impl FaultKind {
    pub(crate) fn naming(&self) -> Naming {
        FAULTS.iter().position(|kind| *kind == self).map_or(Naming::None, |row| NAMINGS[row])
    }

    /// Whether the fault needs commands from an adapter file.
    pub fn needs_adapter(&self) -> bool {
        self.requirements.contains(&Requirement::Commands)
    }

    /// Whether the fault leaves nodes and network alone, so that it also works on clusters that the
    /// harness does not run.
    pub fn is_outside_nodes(&self) -> bool {
        let is_outside =
            |it: &Requirement| matches!(it, Requirement::Clients | Requirement::Commands);
        self.requirements.iter().any(is_outside)
    }
}

impl fmt::Debug for FaultKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name)
    }
}

impl PartialEq for FaultKind {
    fn eq(&self, other: &FaultKind) -> bool {
        self.name == other.name
    }
}

impl Eq for FaultKind {}

/// An unknown name in `--faults`.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("unknown fault {name:?}\nhint: one of {}, all, or none", fault_names())]
pub struct UnknownFault {
    name: String,
}

/// Finds a kind by its name.
pub fn fault_kind(name: &str) -> Result<&'static FaultKind, UnknownFault> {
    let found = FAULTS.iter().copied().find(|kind| kind.name == name);
    found.ok_or_else(|| UnknownFault { name: name.to_owned() })
}

/// Whether these are all kinds that need no adapter file.
pub fn is_all(kinds: &[&FaultKind]) -> bool {
    let has = |wanted: &FaultKind| kinds.iter().any(|kind| kind.name == wanted.name);
    FAULTS.iter().all(|kind| kind.needs_adapter() || has(kind))
}

/// The kinds that `clock` stands for.
const CLOCK: [&FaultKind; 2] = [&CLOCK_JUMP, &CLOCK_DRIFT];

/// Parses `partition,kill`, `all` or `none`; `clock` stands for [`CLOCK`]. Returns the kinds in the
/// order of the table, without repetition.
pub fn parse_faults(list: &str) -> Result<Vec<&'static FaultKind>, UnknownFault> {
    let mut asked = Vec::new();
    for (name, variant) in split_faults(list) {
        match name {
            _ if variant.is_some() => asked.push(fault_kind(name)?),
            "none" => {}
            "all" => asked.extend(FAULTS.iter().filter(|kind| !kind.needs_adapter())),
            "clock" => asked.extend(CLOCK),
            _ => asked.push(fault_kind(name)?),
        }
    }
    Ok(FAULTS.iter().copied().filter(|kind| asked.contains(kind)).collect())
}

/// The names in a list of faults, each with its variant: `kill,delay leader, 200ms` has two faults.
pub fn split_faults(list: &str) -> Vec<(&str, Option<String>)> {
    let mut faults: Vec<(&str, Option<String>)> = Vec::new();
    for part in list.split(',').map(str::trim) {
        let (name, variant) =
            part.split_once(' ').map_or((part, None), |(name, rest)| (name, Some(rest.trim())));
        match faults.last_mut() {
            Some((kind, Some(before)))
                if parse_faults(name).is_err() || has_parameter(kind, part) =>
            {
                *before += &format!(", {part}")
            }
            _ => faults.push((name, variant.map(str::to_owned))),
        }
    }
    faults
}

/// A parameter may have the name of a kind, as in `clock-drift one, slow`.
fn has_parameter(kind: &str, parameter: &str) -> bool {
    let cluster = ClusterShape { nodes: 5, keep_quorum: false };
    let mut variants =
        fault_kind(kind).into_iter().flat_map(|kind| crate::faults::step_variants(kind, cluster));
    variants.any(|fault| fault.variant().split(", ").skip(1).any(|own| own == parameter))
}

fn fault_names() -> String {
    FAULTS.iter().map(|kind| kind.name).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_faults_are_read_once_each() {
        assert_eq!(parse_faults("none"), Ok(vec![]));
        assert_eq!(parse_faults("kill, partition,kill"), Ok(vec![&PARTITION, &KILL]));
        assert_eq!(parse_faults("kill,clock").map(|kinds| kinds.len()), Ok(3));
        assert_eq!(parse_faults("all").map(|kinds| kinds.len()), Ok(FAULTS.len() - 1));
        assert_eq!(parse_faults("all,command").map(|kinds| kinds.len()), Ok(FAULTS.len()));
        let error = parse_faults("earthquake").expect_err("there is no such fault");
        assert!(error.to_string().contains("hint: one of partition, kill, pause"));
    }

    #[test]
    fn every_kind_has_a_name_of_its_own_a_page_and_variants_of_different_names() {
        for (number, kind) in FAULTS.iter().enumerate() {
            assert!(FAULTS[..number].iter().all(|other| other.name != kind.name));
            assert!(kind.help.len() > kind.about.len(), "{}", kind.name);
            for keep_quorum in [false, true] {
                let variants = (kind.variants)(ClusterShape { nodes: 5, keep_quorum });
                assert!(!variants.is_empty(), "{}", kind.name);
                for variant in &variants {
                    let same = variants.iter().filter(|it| it.variant() == variant.variant());
                    assert!(same.count() <= 2, "{}: {}", kind.name, variant.variant());
                }
            }
        }
    }

    #[test]
    fn a_list_can_name_every_variant() {
        for kind in FAULTS {
            for fault in
                crate::faults::step_variants(kind, ClusterShape { nodes: 5, keep_quorum: false })
            {
                let list = format!("kill,{} {}, clock", kind.name, fault.variant());
                assert_eq!(
                    split_faults(&list),
                    [("kill", None), (kind.name, Some(fault.variant())), ("clock", None)]
                );
            }
        }
        assert!(parse_faults("all leader").is_err());
    }
}
