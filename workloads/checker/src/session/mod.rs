//! Session guarantees (Terry et al. 1994) of registers, one at a time.
//!
//! A session is a process. Each guarantee asks for one order of all versions of a register, in
//! which
//!
//! ```text
//! read-your-writes      what a session reads is not before what it wrote
//! monotonic-reads       ... not before what it read earlier
//! monotonic-writes      what a session writes is after what it wrote earlier
//! writes-follow-reads   ... after what it read earlier
//! ```
//!
//! The initial value is the first version, and the version of a cas directly follows the one that
//! it replaced. Real time does not count. If each value is written once, this is a graph of
//! versions, and a guarantee holds exactly if the graph is acyclic. Values that are written more
//! than once are ignored; the verdict is then invalid or unknown, but never valid.

mod versions;

#[cfg(test)]
mod tests;

use history::{Operation, Value};

use super::findings::describe_unanswered;
use super::linearizable::partition_by_key;
use super::{Anomaly, Budget, Check, CheckOptions, PartitionCounts, Verdict};
use crate::model::{Initial, ObjectModel, Register, UnsuitableOperation};

/// One of the four guarantees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guarantee {
    /// A session never reads a version older than its own writes.
    ReadYourWrites,
    /// A session never reads a version older than its earlier reads.
    MonotonicReads,
    /// The writes of a session have the order in which it made them.
    MonotonicWrites,
    /// The writes of a session follow the versions that it read earlier.
    WritesFollowReads,
}

impl Guarantee {
    /// All four.
    pub const ALL: [Guarantee; 4] = [
        Guarantee::ReadYourWrites,
        Guarantee::MonotonicReads,
        Guarantee::MonotonicWrites,
        Guarantee::WritesFollowReads,
    ];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Guarantee::ReadYourWrites => "read-your-writes",
            Guarantee::MonotonicReads => "monotonic-reads",
            Guarantee::MonotonicWrites => "monotonic-writes",
            Guarantee::WritesFollowReads => "writes-follow-reads",
        }
    }
}

/// The result for one guarantee on one register.
pub(super) enum Judgement {
    Holds,
    /// Values that were written more than once may hide a violation.
    Unknown(String),
    Broken(Box<Anomaly>),
}

/// Checks read-your-writes, for the table of checkers.
pub(super) fn check_read_your_writes(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    check(Guarantee::ReadYourWrites, operations, options, budget)
}

/// Checks monotonic reads, for the table of checkers.
pub(super) fn check_monotonic_reads(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    check(Guarantee::MonotonicReads, operations, options, budget)
}

/// Checks monotonic writes, for the table of checkers.
pub(super) fn check_monotonic_writes(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    check(Guarantee::MonotonicWrites, operations, options, budget)
}

/// Checks writes-follow-reads, for the table of checkers.
pub(super) fn check_writes_follow_reads(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    check(Guarantee::WritesFollowReads, operations, options, budget)
}

fn check(
    guarantee: Guarantee,
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let initial = options.initial.clone().unwrap_or(Initial::Value(Value::Null));
    let mut partitions = PartitionCounts::default();
    let (mut reason, mut anomalies) = (None, Vec::new());
    for (key, operations) in partition_by_key(operations) {
        if let Some(spent) = budget.exhausted(operations.len() * 100) {
            partitions.unknown += 1;
            reason.get_or_insert(spent);
            continue;
        }
        let (register, entries) = Register::encode(&operations, &initial)?;
        match versions::judge(guarantee, &register, &key, &operations, &entries) {
            Judgement::Holds => partitions.valid += 1,
            Judgement::Unknown(why) => {
                partitions.unknown += 1;
                reason.get_or_insert(why);
            }
            Judgement::Broken(anomaly) => {
                partitions.invalid += 1;
                anomalies.push(*anomaly);
            }
        }
    }
    let (name, total) =
        (guarantee.name(), partitions.valid + partitions.unknown + partitions.invalid);
    let objects = if total == 1 { "key" } else { "keys" };
    let (verdict, summary) = match partitions {
        PartitionCounts { invalid, .. } if invalid > 0 => {
            (Verdict::Invalid, format!("{name} is broken on {invalid} of {total} {objects}"))
        }
        PartitionCounts { unknown, .. } if unknown > 0 => (
            Verdict::Unknown,
            format!("{name} could not be decided on {unknown} of {total} {objects}"),
        ),
        _ => (
            Verdict::Valid,
            format!("{name} holds on {total} {objects}{}", describe_unanswered(operations)),
        ),
    };
    anomalies.truncate(ANOMALIES_MAX);
    Ok(Check {
        reason,
        partitions: Some(partitions),
        broken: if verdict == Verdict::Invalid { vec![name.to_owned()] } else { Vec::new() },
        anomalies,
        ..Check::new(name, verdict, summary)
    })
}

/// Maximum number of anomalies that are shown; further keys are only counted.
const ANOMALIES_MAX: usize = 8;
