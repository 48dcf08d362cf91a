//! Finds changes that are reported at another revision than the write that made them.
//!
//! A history need not have all writes: keys may be older than it, they may expire, and other clients
//! may write. So a change is wrong only if no write with an unknown revision explains it, and no
//! writer outside of the history either.

use history::{Operation, Outcome, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::changes::Changes;
use super::streams::{Stream, intended_write, name};
use crate::findings::Findings;

/// The functions whose effects on keys are known.
const KNOWN: &[&str] =
    &["watch", "poll", "scan", "status", "compact", "read", "get", "put", "read-put", "delete"];

/// The writes that give one key one value, or delete it.
#[derive(Default)]
struct Writes {
    /// The position of each acknowledged one, by its revision.
    acknowledged: FxHashMap<i64, usize>,
    /// Whether one of them may have had any revision.
    has_unknown_revision: bool,
}

/// Reports the changes whose revision is that of none of their writes.
pub(super) fn report_wrong_revisions(
    operations: &[Operation],
    streams: &[Stream<'_>],
    changes: &Changes<'_>,
    findings: &mut Findings<'_>,
) {
    let may_write = |operation: &Operation| {
        operation.outcome != Outcome::Fail && !KNOWN.contains(&operation.f.as_str())
    };
    if operations.iter().any(may_write) {
        return;
    }
    let mut writes: FxHashMap<(&Value, Option<&Value>), Writes> = FxHashMap::default();
    for operation in operations {
        let Some(change @ (_, value)) = intended_write(operation) else { continue };
        writes.entry(change).or_default().has_unknown_revision |= match operation.outcome {
            Outcome::Ok => operation.result.get("revision").and_then(Value::as_i64).is_none(),
            Outcome::Info => true,
            // The effect of a refused put is a `failed-write`.
            Outcome::Fail => value.is_some(),
        };
    }
    let mut taken = FxHashSet::default();
    for stream in streams {
        let Stream::Write(write) = stream else { continue };
        taken.insert(write.revision);
        let same = writes.entry((write.key, write.value)).or_default();
        same.acknowledged.insert(write.revision, write.witness);
    }
    let Some(&first) = taken.iter().min() else { return };
    let recorded = &changes.all[changes.between(first, i64::MAX)];
    let has_other_writers = recorded
        .iter()
        .any(|change| change.value.is_some() && !writes.contains_key(&(change.key, change.value)));
    for change in recorded {
        let Some(same) = writes.get(&(change.key, change.value)) else { continue };
        let may_be_foreign =
            !taken.contains(&change.revision) && (has_other_writers || change.value.is_none());
        if may_be_foreign
            || same.has_unknown_revision
            || same.acknowledged.contains_key(&change.revision)
        {
            continue;
        }
        let Some((&revision, &write)) = same.acknowledged.iter().next() else { continue };
        findings.add("inconsistent-change", Some(change.key), &[write, change.witness], || {
            vec![
                format!("B reports {}.", name(change)),
                format!(
                    "A made such a change at revision {revision}, and no write made one at \
                    revision {}.",
                    change.revision
                ),
            ]
        });
    }
}
