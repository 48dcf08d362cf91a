//! The runs with which every search begins: each class of fault once, in a small run of its own. Pure.
//!
//! Random runs would leave some classes out for a long time, and their findings would be larger.

use std::collections::BTreeSet;

/// One of the first runs of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Basic {
    /// Has only faults of this kind, one at a time.
    OneKind(&'static str),
    /// Has one crash of this kind on all nodes, after which the final reads must show every acknowledged write.
    AllNodes(&'static str),
}

/// These runs come before all others, because they find the most common defects, and measure the failover.
pub(super) const FIRST: [&[Basic]; 5] = [
    &[OneKind("partition")],
    &[OneKind("kill")],
    &[OneKind("pause")],
    &[AllNodes("kill")],
    &[AllNodes("power-loss")],
];

/// The remaining classes, each with its kinds in the order of preference. Few systems claim to survive damaged files,
/// so those come last.
pub(super) const FURTHER: [&[Basic]; 10] = [
    &[OneKind("restart"), OneKind("rolling-restart")],
    &[OneKind("disk-full")],
    &[OneKind("disk-error")],
    &[OneKind("snapshot")],
    &[OneKind("transfer")],
    &[OneKind("membership"), OneKind("wipe")],
    &[OneKind("command")],
    &[OneKind("clock-jump"), OneKind("clock-drift"), OneKind("clock-strobe")],
    &[OneKind("client-pause")],
    &[OneKind("corrupt-file")],
];

use Basic::{AllNodes, OneKind};

impl Basic {
    pub(super) fn kind(self) -> &'static str {
        let (OneKind(kind) | AllNodes(kind)) = self;
        kind
    }

    /// The name under which a search stores that it has made this run.
    pub(super) fn name(self) -> String {
        match self {
            OneKind(kind) => kind.to_owned(),
            AllNodes(kind) => format!("{kind} all"),
        }
    }
}

/// The first of these runs that is possible with these `kinds` of fault, and that was not `made` yet.
pub(super) fn next(runs: &[&[Basic]], kinds: &[&str], made: &BTreeSet<String>) -> Option<Basic> {
    let open = runs.iter().filter(|options| options.iter().all(|it| !made.contains(&it.name())));
    open.flat_map(|options| options.iter().copied()).find(|basic| kinds.contains(&basic.kind()))
}

#[cfg(test)]
#[test]
fn the_first_runs_have_every_class_of_fault() {
    use nemesis::FaultClass;
    let kinds = Vec::from_iter(nemesis::fault::FAULTS.iter().map(|kind| kind.name));
    let (mut made, mut classes) = (BTreeSet::new(), BTreeSet::new());
    while let Some(basic) = next(&FIRST, &kinds, &made).or_else(|| next(&FURTHER, &kinds, &made)) {
        made.insert(basic.name());
        classes.insert(FaultClass::of(basic.kind()));
    }
    assert_eq!(classes, kinds.iter().map(|kind| FaultClass::of(kind)).collect());
    assert_eq!(made.len(), FIRST.len() + FURTHER.len());
}
