//! The sequential specification of a register with revisions.

use history::{Operation, Outcome, Value};

use super::revisions;
use crate::model::nearby::enumerate_prefetched;
use crate::model::{
    Decision, Encoded, Entry, Initial, Model, Numbers, OPEN, ObjectModel, UnsuitableOperation,
    completion_time,
};

/// A register with revisions, and the values of one history.
#[derive(Debug, Clone)]
pub struct VersionedRegister {
    values: Numbers,
    initial: VersionedRegisterState,
}

/// The value of the register, with its revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct VersionedRegisterState {
    /// The revision, or a lower bound for it.
    pub revision: i64,
    /// Whether the revision is exact.
    pub exact: bool,
    /// The number of the value. None for an unknown initial value.
    pub value: Option<u32>,
}

/// An operation, with its revision if that is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum VersionedRegisterOp {
    /// Returned the value, which existed since the revision.
    Read {
        /// The revision of the value.
        revision: Option<i64>,
        /// The value.
        value: u32,
    },
    /// Set the value.
    Write {
        /// The new revision.
        revision: Option<i64>,
        /// The value.
        value: u32,
    },
    /// Replaced `expected`.
    Cas {
        /// The new revision.
        revision: Option<i64>,
        /// The expected value.
        expected: u32,
        /// The new value.
        new: u32,
    },
}

impl VersionedRegisterOp {
    /// The revision that it made or saw.
    pub(super) fn revision(self) -> Option<i64> {
        match self {
            Self::Read { revision, .. }
            | Self::Write { revision, .. }
            | Self::Cas { revision, .. } => revision,
        }
    }

    /// The value that it writes.
    pub(super) fn written_value(self) -> Option<u32> {
        match self {
            Self::Write { value, .. } => Some(value),
            Self::Cas { new, .. } => Some(new),
            Self::Read { .. } => None,
        }
    }
}

/// Splits `[revision, value]`. Any other value has no revision.
fn versioned(value: &Value) -> (Option<i64>, &Value) {
    match value.as_list() {
        Some([Value::Int(revision), value]) => (Some(*revision), value),
        Some([Value::Null, value]) => (None, value),
        _ => (None, value),
    }
}

impl VersionedRegister {
    fn op(&mut self, operation: &Operation) -> Result<VersionedRegisterOp, UnsuitableOperation> {
        let is_known = operation.outcome == Outcome::Ok;
        let result = if is_known { &operation.result } else { &operation.invoked };
        let (revision, value) = versioned(result);
        let revision = revision.filter(|_| is_known);
        match operation.f.as_str() {
            // A key that does not exist has no revision.
            "read" if result.is_null() => Ok(VersionedRegisterOp::Read {
                revision: self.initial.exact.then_some(self.initial.revision),
                value: self.values.number(&Value::Null),
            }),
            "read" => Ok(VersionedRegisterOp::Read { revision, value: self.values.number(value) }),
            // The argument is written, whatever else the result contains besides the revision.
            "write" => {
                let value = versioned(&operation.invoked).1;
                Ok(VersionedRegisterOp::Write { revision, value: self.values.number(value) })
            }
            "cas" => match versioned(&operation.invoked).1.as_list() {
                Some([expected, new]) => Ok(VersionedRegisterOp::Cas {
                    revision,
                    expected: self.values.number(expected),
                    new: self.values.number(new),
                }),
                _ => {
                    let expected = "a cas with value [null, [expected, new]]";
                    Err(UnsuitableOperation::bad_value(operation, expected, &operation.invoked))
                }
            },
            _ => {
                let expected = "a function of a register: read, write or cas";
                Err(UnsuitableOperation::function(operation, expected))
            }
        }
    }
}

impl ObjectModel for VersionedRegister {
    /// The initial value is `[revision, value]`, or a value at revision 0.
    fn encode(
        operations: &[&Operation],
        initial: &Initial,
    ) -> Result<Encoded<Self>, UnsuitableOperation> {
        let mut values = Numbers::default();
        let initial = match initial {
            Initial::Value(value) => {
                let (revision, value) = versioned(value);
                let value = Some(values.number(value));
                VersionedRegisterState { revision: revision.unwrap_or(0), exact: true, value }
            }
            Initial::Any => {
                VersionedRegisterState { revision: i64::MIN, exact: false, value: None }
            }
        };
        let mut model = VersionedRegister { values, initial };
        let mut entries = Vec::with_capacity(operations.len());
        for (id, operation) in enumerate_prefetched(operations) {
            if operation.outcome == Outcome::Fail {
                continue;
            }
            let op = model.op(operation)?;
            let completed = completion_time(operation);
            if completed != OPEN || op.written_value().is_some() {
                entries.push(Entry { id, op, invoked: 2 * operation.invoke_index, completed });
            }
        }
        Ok((model, entries))
    }
}

impl VersionedRegisterState {
    /// The state after a change to `value` at `revision`.
    fn changed(self, revision: Option<i64>, value: u32) -> Option<Self> {
        let next = self.revision.checked_add(1)?;
        let exact = revision.is_some();
        let revision = revision.unwrap_or(next);
        (revision >= next).then_some(Self { revision, exact, value: Some(value) })
    }
}

impl Model for VersionedRegister {
    type Op = VersionedRegisterOp;
    type State = VersionedRegisterState;

    fn initial(&self) -> VersionedRegisterState {
        self.initial
    }

    /// A change with an unknown revision is assumed to have the next one, because the lowest
    /// revision allows most continuations.
    fn step(
        &self,
        state: &VersionedRegisterState,
        op: &VersionedRegisterOp,
    ) -> Option<VersionedRegisterState> {
        match *op {
            VersionedRegisterOp::Read { revision, value } => {
                let fits = match revision {
                    Some(revision) if state.exact => revision == state.revision,
                    Some(revision) => revision >= state.revision,
                    None => true,
                };
                let value = state.value.is_none_or(|held| held == value).then_some(value)?;
                fits.then_some(VersionedRegisterState {
                    revision: revision.unwrap_or(state.revision),
                    exact: state.exact || revision.is_some(),
                    value: Some(value),
                })
            }
            VersionedRegisterOp::Write { revision, value } => state.changed(revision, value),
            VersionedRegisterOp::Cas { revision, expected, new } => state
                .value
                .is_none_or(|held| held == expected)
                .then(|| state.changed(revision, new))
                .flatten(),
        }
    }

    fn is_read_only(&self, op: &VersionedRegisterOp) -> bool {
        matches!(op, VersionedRegisterOp::Read { .. })
    }

    fn decide(&self, entries: &[Entry<VersionedRegisterOp>]) -> Option<Decision> {
        revisions::decide(self.initial, entries)
    }

    fn conflict(&self, entries: &[Entry<VersionedRegisterOp>]) -> Option<Vec<usize>> {
        revisions::find_conflict(self.initial, entries)
    }

    fn support(&self, entries: &[Entry<VersionedRegisterOp>]) -> Vec<Vec<usize>> {
        revisions::possible_sources(entries)
    }

    fn describe_op(&self, op: &VersionedRegisterOp) -> String {
        let at = |revision: Option<i64>| match revision {
            Some(revision) => format!(" (revision {revision})"),
            None => String::new(),
        };
        match *op {
            VersionedRegisterOp::Read { revision, value } => {
                format!("read -> {}{}", self.describe_value(value), at(revision))
            }
            VersionedRegisterOp::Write { revision, value } => {
                format!("write {}{}", self.describe_value(value), at(revision))
            }
            VersionedRegisterOp::Cas { revision, expected, new } => format!(
                "cas {} -> {}{}",
                self.describe_value(expected),
                self.describe_value(new),
                at(revision)
            ),
        }
    }

    fn describe_state(&self, state: &VersionedRegisterState) -> String {
        let value = match state.value {
            Some(value) => self.describe_value(value),
            None => "an unknown value".to_owned(),
        };
        match (state.revision, state.exact) {
            (i64::MIN, _) => value,
            (revision, true) => format!("{value} at revision {revision}"),
            (revision, false) => format!("{value} at revision {revision} or later"),
        }
    }

    fn describe_refusal(&self, state: &VersionedRegisterState, op: &VersionedRegisterOp) -> String {
        let holds = self.describe_state(state);
        let op_text = self.describe_op(op);
        match op {
            VersionedRegisterOp::Read { .. } => {
                format!("{op_text} does not fit, because the register holds {holds}")
            }
            VersionedRegisterOp::Write { .. } | VersionedRegisterOp::Cas { .. } => {
                format!("{op_text} would have to follow it, but the register holds {holds}")
            }
        }
    }

    fn describe_value(&self, value: u32) -> String {
        match self.values.value(value) {
            Value::Null => "nothing".to_owned(),
            other => other.to_string(),
        }
    }

    fn noun(&self) -> &'static str {
        "register"
    }
}
