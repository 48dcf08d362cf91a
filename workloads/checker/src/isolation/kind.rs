//! Kinds of anomalies, named as in the literature.

use std::fmt;

use super::{Level, Levels};

/// The class of a dependency cycle (Adya 1999; G-nonadjacent: Elle).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Class {
    /// Only ww edges: transactions overwrite each other's writes.
    G0,
    /// ww and wr edges.
    G1c,
    /// Exactly one rw edge.
    GSingle,
    /// Several rw edges, never two in a row.
    GNonadjacent,
    /// Several rw edges, at least two of them in a row.
    G2Item,
}

/// The order that a cycle needs besides the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Variant {
    /// None.
    Plain,
    /// The order of a process.
    Process,
    /// Real time.
    Realtime,
}

impl Class {
    fn name(self) -> &'static str {
        match self {
            Class::G0 => "G0",
            Class::G1c => "G1c",
            Class::GSingle => "G-single",
            Class::GNonadjacent => "G-nonadjacent",
            Class::G2Item => "G2-item",
        }
    }
}

impl Variant {
    pub(super) const ALL: [Variant; 3] = [Variant::Plain, Variant::Process, Variant::Realtime];

    fn suffix(self) -> &'static str {
        match self {
            Variant::Plain => "",
            Variant::Process => "-process",
            Variant::Realtime => "-realtime",
        }
    }
}

/// A kind of anomaly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    /// A list has an element twice.
    DuplicateElements,
    /// A read returned a value that was never written.
    ThinAirRead,
    /// Aborted read: a read returned a value of a failed transaction.
    G1a,
    /// Intermediate read: a read returned a value that its writer later replaced.
    G1b,
    /// A transaction read a value that it only wrote later.
    FutureRead,
    /// A committed write builds on one of a failed transaction.
    DirtyUpdate,
    /// Neither of two reads of a list is a prefix of the other.
    IncompatibleOrder,
    /// A transaction saw the effect of another one, and later an older version.
    NonMonotonicRead,
    /// A read contradicts an earlier read or write of the same transaction.
    Internal,
    /// A transaction saw one write of another transaction, and missed another one.
    FracturedRead,
    /// A read misses a write that it causally depends on.
    CausalityViolation,
    /// Two transactions replaced the same version.
    LostUpdate,
    /// Two readers saw two independent writes in opposite orders.
    LongFork,
    /// A cycle that no commit order allows, even if transactions read old prefixes of it.
    NotPrefix,
    /// No commit order with snapshots explains the reads.
    NoSnapshotOrder,
    /// No serial order explains the reads.
    NoSerialOrder,
    /// No commit order with snapshots that keeps the order of each process explains the reads.
    NoSnapshotOrderProcess,
    /// No serial order that keeps the order of each process explains the reads.
    NoSerialOrderProcess,
    /// A dependency cycle.
    Cycle(Class, Variant),
}

/// The kinds that only one of the models has.
const OF_LISTS: &[Kind] = &[Kind::DuplicateElements, Kind::DirtyUpdate];
const OF_REGISTERS: &[Kind] = &[
    Kind::NonMonotonicRead,
    Kind::NoSnapshotOrder,
    Kind::NoSerialOrder,
    Kind::NoSnapshotOrderProcess,
    Kind::NoSerialOrderProcess,
];

/// The names of the kinds that transactions on lists can show.
pub(crate) fn kinds_of_lists() -> Vec<String> {
    names_with(OF_LISTS)
}

/// The names of the kinds that transactions on registers can show.
pub(crate) fn kinds_of_registers() -> Vec<String> {
    names_with(OF_REGISTERS)
}

/// The names of the kinds of both models, and of these.
fn names_with(own: &[Kind]) -> Vec<String> {
    kinds_with(own).iter().map(Kind::to_string).collect()
}

/// Whether the isolation level of this name allows the anomaly of this name. A check lists such
/// anomalies too. False for other names.
pub fn level_allows(level: &str, anomaly: &str) -> bool {
    let level = Level::ALL.iter().find(|known| known.name() == level);
    let kinds = kinds_with(&[OF_LISTS, OF_REGISTERS].concat());
    let kind = kinds.into_iter().find(|kind| kind.to_string() == anomaly);
    level.zip(kind).is_some_and(|(level, kind)| !Levels::violated_by([kind]).contains(*level))
}

fn kinds_with(own: &[Kind]) -> Vec<Kind> {
    let common = [
        Kind::G1a,
        Kind::G1b,
        Kind::ThinAirRead,
        Kind::FutureRead,
        Kind::IncompatibleOrder,
        Kind::Internal,
        Kind::FracturedRead,
        Kind::CausalityViolation,
        Kind::LostUpdate,
        Kind::LongFork,
        Kind::NotPrefix,
    ];
    let classes = [Class::G0, Class::G1c, Class::GSingle, Class::GNonadjacent, Class::G2Item];
    let cycles = classes.map(|class| Variant::ALL.map(|variant| Kind::Cycle(class, variant)));
    common.iter().chain(own).chain(cycles.as_flattened()).copied().collect()
}

impl fmt::Display for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Kind::DuplicateElements => "duplicate-elements",
            Kind::ThinAirRead => "thin-air-read",
            Kind::G1a => "G1a",
            Kind::G1b => "G1b",
            Kind::FutureRead => "future-read",
            Kind::DirtyUpdate => "dirty-update",
            Kind::IncompatibleOrder => "incompatible-order",
            Kind::NonMonotonicRead => "non-monotonic-read",
            Kind::Internal => "internal",
            Kind::FracturedRead => "fractured-read",
            Kind::CausalityViolation => "causality-violation",
            Kind::LostUpdate => "lost-update",
            Kind::LongFork => "long-fork",
            Kind::NotPrefix => "prefix-cycle",
            Kind::NoSnapshotOrder => "no-snapshot-order",
            Kind::NoSerialOrder => "no-serial-order",
            Kind::NoSnapshotOrderProcess => "no-snapshot-order-process",
            Kind::NoSerialOrderProcess => "no-serial-order-process",
            Kind::Cycle(class, variant) => {
                return write!(formatter, "{}{}", class.name(), variant.suffix());
            }
        })
    }
}
