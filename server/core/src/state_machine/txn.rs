//! Transactions: comparisons and two lists of operations. One of the lists is performed, completely
//! or not at all.
//!
//! A short transaction can name many large values, so the bytes that it reads have a limit. That
//! limit also bounds its changes, its events and its outcome, which consist of the values read and
//! of the bytes in the entry.

use std::cmp::Ordering;

use super::keys::appended_value;
use super::overlay::{Overlay, Staged};
use super::store::{StateStore, StateStoreError};
use crate::command::{Append, Comparison, Delete, Operand, Outcome, OutcomeKind, Put, Relation};
use crate::command::{StepResult, Txn, TxnStep, Versioned};

/// Upper bound for the encoding of a reply's header, and for that of a result besides its key and value.
const OVERHEAD_BYTES: usize = 64;

/// The bytes that so many comparisons, or so many steps, count against
/// [`LogCommand::read_bytes_max`](crate::command::LogCommand::read_bytes_max) if their keys and the
/// values that they find have `record_bytes` together. The reply is no larger.
///
/// All replicas must count alike, so this may change only with the command version.
pub fn txn_read_bytes(reads: usize, record_bytes: usize) -> usize {
    OVERHEAD_BYTES.saturating_mul(reads + 1).saturating_add(record_bytes)
}

/// Counts the reads of the comparisons, or those of the steps.
#[derive(Default)]
struct Reads {
    count: usize,
    record_bytes: usize,
}

impl Reads {
    /// Adds a read. Returns whether the reads exceed `bytes_max`, unless that is 0.
    fn exceed_with(&mut self, key_bytes: usize, found: Option<&Versioned>, bytes_max: u64) -> bool {
        self.count += 1;
        self.record_bytes += key_bytes + found.map_or(0, |found| found.value.len());
        bytes_max != 0 && txn_read_bytes(self.count, self.record_bytes) as u64 > bytes_max
    }
}

pub(super) fn perform<S: StateStore>(
    overlay: &mut Overlay<'_, S>,
    txn: Txn,
    read_bytes_max: u64,
) -> Result<Outcome, StateStoreError> {
    let (outcome, staged) = stage(overlay, txn, read_bytes_max)?;
    overlay.replace_all(staged);
    Ok(outcome)
}

/// The outcome and the changes that a transaction would have. A refused one has no changes.
pub(super) fn stage<S: StateStore>(
    overlay: &Overlay<'_, S>,
    txn: Txn,
    read_bytes_max: u64,
) -> Result<(Outcome, Staged), StateStoreError> {
    let refused = |outcome| Ok((outcome, Staged::default()));
    let too_much = || Outcome {
        exceeded_read_bytes: read_bytes_max,
        ..overlay.outcome(OutcomeKind::ValueTooLong)
    };
    let mut kind = OutcomeKind::Done;
    let mut reads = Reads::default();
    for comparison in &txn.compare {
        let found = overlay.value_of(&comparison.key)?;
        if reads.exceed_with(comparison.key.len(), found.as_ref(), read_bytes_max) {
            return refused(too_much());
        }
        if !holds(comparison, found.as_ref()) {
            kind = OutcomeKind::Mismatch;
            break;
        }
    }
    let steps = if kind == OutcomeKind::Done { txn.then } else { txn.otherwise };
    let mut staged = Staged::default();
    let mut results = Vec::with_capacity(steps.len());
    let mut reads = Reads::default();
    for operation in steps {
        let key_bytes = operation.step.as_ref().map_or(0, |step| step.key().len());
        let found = match step(overlay, &mut staged, operation.step)? {
            Ok(found) => found,
            Err(refusal) => return refused(overlay.outcome(refusal)),
        };
        if reads.exceed_with(key_bytes, found.as_ref(), read_bytes_max) {
            return refused(too_much());
        }
        results.push(StepResult { found });
    }
    Ok((Outcome { results, ..overlay.outcome(kind) }, staged))
}

/// Stages one step. Returns what its key held before, or why the transaction cannot be performed.
fn step<S: StateStore>(
    overlay: &Overlay<'_, S>,
    staged: &mut Staged,
    step: Option<TxnStep>,
) -> Result<Result<Option<Versioned>, OutcomeKind>, StateStoreError> {
    match step {
        // The API lets no such step pass; all replicas must do the same with it if one gets here.
        None => Ok(Ok(None)),
        Some(TxnStep::Get(key)) => Ok(Ok(overlay.staged_key(staged, &key)?)),
        Some(TxnStep::Put(Put { key, value, lease })) => {
            if lease != 0 && !overlay.lease_lives(lease)? {
                return Ok(Err(OutcomeKind::LeaseNotFound));
            }
            let before = overlay.staged_key(staged, &key)?;
            let now = overlay.record_after_write(value, lease, before.as_ref());
            staged.replace(key, before.clone(), Some(now));
            Ok(Ok(before))
        }
        Some(TxnStep::Delete(Delete { key })) => {
            let before = overlay.staged_key(staged, &key)?;
            staged.replace(key, before.clone(), None);
            Ok(Ok(before))
        }
        Some(TxnStep::Append(append)) => {
            let before = overlay.staged_key(staged, &append.key)?;
            let Some(value) = appended_value(before.as_ref(), &append) else {
                return Ok(Err(OutcomeKind::ValueTooLong));
            };
            // The old value is a prefix of the new one, so one copy in memory is enough.
            let before =
                before.map(|old| Versioned { value: value.slice(..old.value.len()), ..old });
            let lease = before.as_ref().map_or(0, |before| before.lease);
            let now = overlay.record_after_write(value, lease, before.as_ref());
            let Append { key, .. } = append;
            staged.replace(key, before.clone(), Some(now));
            Ok(Ok(before))
        }
    }
}

/// Is the comparison true for the key's value? It is false without a right side.
fn holds(comparison: &Comparison, found: Option<&Versioned>) -> bool {
    let ordering = match &comparison.right {
        None => return false,
        Some(Operand::Value(value)) => {
            found.map_or(&[][..], |found| &found.value[..]).cmp(&value[..])
        }
        Some(Operand::Revision(revision)) => found.map_or(0, |found| found.revision).cmp(revision),
        Some(Operand::Version(version)) => found.map_or(0, |found| found.version).cmp(version),
    };
    match comparison.relation() {
        Relation::Equal => ordering == Ordering::Equal,
        Relation::NotEqual => ordering != Ordering::Equal,
        Relation::Less => ordering == Ordering::Less,
        Relation::Greater => ordering == Ordering::Greater,
    }
}
