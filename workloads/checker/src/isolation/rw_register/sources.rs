//! Finds the write that each read returned.

use history::Value;

use crate::isolation::meter::{Meter, Stop};
use crate::isolation::transactions::Transactions;
use crate::isolation::writes::Writes;
use crate::model::Initial;

/// The source of a read value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// This write, as a position in the list of writes.
    Write(u32),
    /// The initial value of the key.
    Initial,
    /// This transaction, which failed.
    Failed(u32),
    /// One of several writes of the same value.
    Ambiguous,
    /// None: the value was never written.
    Nobody,
}

/// The writers of all values, and the initial value.
pub(in crate::isolation) struct Sources {
    pub(in crate::isolation) writes: Writes,
    /// Number of the initial value. `None` if any value without a writer may be initial.
    initial: Option<Option<u32>>,
}

impl Sources {
    /// Collects the writes.
    pub(in crate::isolation) fn new(
        transactions: &Transactions<'_>,
        initial: &Initial,
        meter: &mut Meter<'_>,
    ) -> Result<Self, Stop> {
        let mut writes = Writes::default();
        for transaction in transactions.all() {
            writes.add(transactions, transaction);
            meter.step(|| writes.bytes())?;
        }
        let initial = match initial {
            Initial::Any => None,
            Initial::Value(value) => Some(transactions.values.find(value)),
        };
        Ok(Self { writes, initial })
    }

    /// The source of a read value. A written value counts as read from its write, even if it is
    /// also the initial one.
    pub(in crate::isolation) fn of(&self, key: u32, value: u32) -> Source {
        if let Some(write) = self.writes.find(key, value) {
            Source::Write(write)
        } else if self.writes.is_ambiguous(key, value) {
            Source::Ambiguous
        } else if self.initial.is_some_and(|initial| initial == Some(value)) {
            Source::Initial
        } else if let Some(writer) = self.writes.failed_writer(key, value) {
            Source::Failed(writer)
        } else if self.initial.is_none() {
            Source::Initial
        } else {
            Source::Nobody
        }
    }

    /// Whether the readers of a key's initial value are certain, because it was not written again.
    pub(in crate::isolation) fn initial_is_clear(&self, key: u32) -> bool {
        match self.initial {
            Some(Some(value)) => {
                self.writes.find(key, value).is_none() && !self.writes.is_ambiguous(key, value)
            }
            Some(None) | None => true,
        }
    }
}

/// Formats a value.
pub(in crate::isolation) fn value<'t>(
    transactions: &'t Transactions<'_>,
    number: u32,
) -> &'t Value {
    &transactions.values.values[number as usize]
}
