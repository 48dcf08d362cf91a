//! The fixed list of short runs with which every search begins: each class of fault once, and maintenance with an
//! outage and with a power loss. Pure.
//!
//! Random runs would leave some of these out for a long time, and their findings would be larger.

use self::Basic::{AllNodes, BeforePowerLoss, DuringOutage, OneKind, Outage};

const COMMAND: &str = "command";
const SNAPSHOT: &str = "snapshot";

/// One of the first runs of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Basic {
    /// Has a few outages of this kind, one at a time. The first hits the leader, and measures the failover.
    Outage(&'static str),
    /// Has one fault of this kind, each command once, or a few damaged files.
    OneKind(&'static str),
    /// Has one crash of this kind on all nodes, after which the final reads must show every acknowledged write.
    AllNodes(&'static str),
    /// Has the first kind of fault as maintenance, while a node has the second.
    DuringOutage(&'static str, &'static str),
    /// Has this kind of fault as maintenance, and then all nodes lose power.
    BeforePowerLoss(&'static str),
}

/// The runs, each with its alternatives in the order of preference. The most common defects come first. Few systems
/// claim to survive damaged files, so those come last.
const ALL: [&[Basic]; 19] = [
    &[Outage("partition")],
    &[Outage("kill")],
    &[Outage("pause")],
    &[AllNodes("kill")],
    &[AllNodes("power-loss")],
    &[OneKind("restart"), OneKind("rolling-restart")],
    &[OneKind(SNAPSHOT)],
    &[OneKind(COMMAND)],
    &[DuringOutage(SNAPSHOT, "kill"), DuringOutage(SNAPSHOT, "partition")],
    &[DuringOutage(COMMAND, "kill"), DuringOutage(COMMAND, "partition")],
    &[BeforePowerLoss(SNAPSHOT)],
    &[BeforePowerLoss(COMMAND)],
    &[OneKind("transfer")],
    &[OneKind("membership"), OneKind("wipe")],
    &[OneKind("disk-full")],
    &[OneKind("disk-error")],
    &[OneKind("clock-jump"), OneKind("clock-drift"), OneKind("clock-strobe")],
    &[OneKind("client-pause")],
    &[DAMAGE],
];
pub(super) const DAMAGE: Basic = OneKind("corrupt-file");

impl Basic {
    /// The kinds of fault that must take effect in the run.
    pub(super) fn kinds(self) -> Vec<&'static str> {
        match self {
            Outage(kind) | OneKind(kind) | AllNodes(kind) => vec![kind],
            DuringOutage(task, outage) => vec![task, outage],
            BeforePowerLoss(task) => vec![task, "power-loss"],
        }
    }

    /// The name that summaries show, and under which a search stores that it has made this run.
    pub(super) fn name(self) -> String {
        match self {
            Outage(kind) | OneKind(kind) => kind.to_owned(),
            AllNodes(kind) => format!("{kind} all"),
            DuringOutage(task, outage) => format!("{task} during {outage}"),
            BeforePowerLoss(task) => format!("{task} before power-loss"),
        }
    }
}

/// The runs that are possible with these `kinds` of fault and this number of nodes, in their order.
pub(super) fn list(kinds: &[&str], nodes: u16) -> Vec<Basic> {
    let is_possible = |basic: &Basic| {
        basic.kinds().iter().all(|kind| kinds.contains(kind))
            && (nodes >= 3 || !matches!(basic, DuringOutage(..)))
    };
    ALL.iter().filter_map(|options| options.iter().copied().find(is_possible)).collect()
}

#[cfg(test)]
#[test]
fn the_first_runs_have_every_class_of_fault() {
    use std::collections::BTreeSet;

    use nemesis::FaultClass;
    let kinds = Vec::from_iter(nemesis::fault::FAULTS.iter().map(|kind| kind.name));
    let classes = |kinds: &[&str]| BTreeSet::from_iter(kinds.iter().map(|it| FaultClass::of(it)));
    let all = list(&kinds, 3);
    assert_eq!(classes(&Vec::from_iter(all.iter().flat_map(|it| it.kinds()))), classes(&kinds));
    assert_eq!(BTreeSet::from_iter(all.iter().map(|it| it.name())).len(), ALL.len());
    assert_eq!(list(&["kill", COMMAND], 1), [Outage("kill"), AllNodes("kill"), OneKind(COMMAND)]);
}
