//! Transactions in a compact form: numbers for keys and values, and flat arrays for their steps.
//!
//! A transaction is identified by its position among the operations, which are sorted by
//! invocation. Reads count only if the transaction certainly committed. Writes of other
//! transactions are kept, because they may have been read.

use history::{Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use super::meter::{Meter, Stop};
use crate::model::UnsuitableOperation;

/// Number of a transaction that does not exist.
pub(super) const NONE: u32 = u32::MAX;

/// The operations of the transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Model {
    /// `["append", key, element]` and `["r", key, list]`.
    ListAppend,
    /// `["w", key, value]` and `["r", key, value]`.
    RwRegister,
}

impl Model {
    fn expected(self) -> &'static str {
        match self {
            Model::ListAppend => {
                "a list of micro-operations such as [\"append\", \"x\", 3] and [\"r\", \"x\", [1, 2]]"
            }
            Model::RwRegister => {
                "a list of micro-operations such as [\"w\", \"x\", 3] and [\"r\", \"x\", 2], or with \
                an integer as version [\"r\", \"x\", 2, 17]"
            }
        }
    }
}

/// One step of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Micro {
    pub(super) key: u32,
    /// For a write, an append, or a read of a register: the number of the value. For a read of a
    /// list: its position in `lists`.
    pub(super) value: u32,
    /// The previous step of the same transaction on the same key; `NONE` for the first one.
    pub(super) before: u32,
    pub(super) write: bool,
    /// Whether this is the transaction's last write to the key.
    pub(super) last: bool,
}

/// A value whose version the database gave.
#[derive(Debug, Clone, Copy)]
pub(super) struct Versioned {
    pub(super) key: u32,
    pub(super) value: u32,
    pub(super) version: i64,
    /// The transaction that learned it.
    pub(super) transaction: u32,
}

/// The steps on the same key before the one at this position, the latest first.
pub(super) fn earlier_steps_on_key(steps: &[Micro], at: usize) -> impl Iterator<Item = &Micro> {
    std::iter::successors(Some(&steps[at]), |step| steps.get(step.before as usize)).skip(1)
}

/// The external reads of a transaction: the first read of each key that it read before it wrote it.
pub(super) fn external_reads(steps: &[Micro]) -> impl Iterator<Item = &Micro> {
    steps.iter().filter(|step| step.before == NONE && !step.write)
}

/// All transactions of a history.
pub(super) struct Transactions<'a> {
    pub(super) operations: &'a [Operation],
    pub(super) model: Model,
    /// The position of each transaction's first step, with one more at the end.
    first: Vec<u32>,
    steps: Vec<Micro>,
    pub(super) keys: Vec<Value>,
    pub(super) values: Interner,
    /// The lists that were read.
    pub(super) lists: Vec<&'a [Value]>,
    /// The versions of registers, if the history has them.
    pub(super) versions: Vec<Versioned>,
}

impl<'a> Transactions<'a> {
    /// Parses all transactions.
    pub(super) fn read(
        operations: &'a [Operation],
        model: Model,
        meter: &mut Meter<'_>,
    ) -> Result<Self, Stop> {
        let mut these = Transactions {
            operations,
            model,
            first: Vec::with_capacity(operations.len() + 1),
            steps: Vec::with_capacity(operations.len().saturating_mul(2)),
            keys: Vec::new(),
            values: Interner::default(),
            lists: Vec::new(),
            versions: Vec::new(),
        };
        if operations.len() >= (NONE / 8) as usize {
            return Err(Stop::Spent(format!("limit of {} transactions", NONE / 8)));
        }
        let mut keys = Interner::default();
        let mut latest = Latest::default();
        for operation in operations {
            let first = these.steps.len();
            these.first.push(number(first)?);
            these.add(operation, &mut keys)?;
            latest.link(&mut these.steps, first);
            meter.step(|| these.bytes())?;
        }
        these.first.push(number(these.steps.len())?);
        these.keys = keys.values;
        Ok(these)
    }

    /// The steps of a transaction.
    pub(super) fn steps(&self, transaction: u32) -> &[Micro] {
        let transaction = transaction as usize;
        &self.steps[self.first[transaction] as usize..self.first[transaction + 1] as usize]
    }

    /// Number of transactions.
    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    /// The numbers of all transactions.
    pub(super) fn all(&self) -> std::ops::Range<u32> {
        0..self.operations.len() as u32
    }

    /// The outcome of a transaction.
    pub(super) fn outcome(&self, transaction: u32) -> Outcome {
        self.operations[transaction as usize].outcome
    }

    /// Memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.first.len() * 4
            + self.steps.len() * 16
            + self.lists.len() * 16
            + self.versions.len() * 24
            + self.values.bytes()
    }

    fn add(&mut self, operation: &'a Operation, keys: &mut Interner) -> Result<(), Stop> {
        let unsuitable = |got: &Value| {
            Stop::Unsuitable(UnsuitableOperation {
                index: operation.invoke_index,
                expected: self.model.expected(),
                got: shortened(&got.to_string(), 200),
            })
        };
        let ok = operation.outcome == Outcome::Ok;
        let invoked = operation.invoked.as_list();
        let returned = operation.result.as_list();
        let source = match operation.outcome {
            Outcome::Ok if operation.result.is_null() => {
                let only_writes = invoked.filter(|steps| {
                    steps.iter().all(|step| !matches!(step[0].as_str(), Some("r" | "read")))
                });
                only_writes.ok_or_else(|| unsuitable(&operation.result))?
            }
            Outcome::Ok => returned.ok_or_else(|| unsuitable(&operation.result))?,
            Outcome::Info => invoked.or(returned).ok_or_else(|| unsuitable(&operation.invoked))?,
            Outcome::Fail => invoked.or(returned).unwrap_or_default(),
        };
        for step in source {
            let parts = step.as_list().unwrap_or_default();
            let list = self.model == Model::ListAppend;
            let (f, key, value, version) = match parts {
                [f, key] => (f, key, &Value::Null, &Value::Null),
                [f, key, value] => (f, key, value, &Value::Null),
                [f, key, value, version] if !list => (f, key, value, version),
                _ => return Err(unsuitable(step)),
            };
            let write = match f.as_str() {
                Some("append") if list && parts.len() == 3 => true,
                Some("w" | "write") if !list && parts.len() >= 3 => true,
                Some("r" | "read") => false,
                _ => return Err(unsuitable(step)),
            };
            if !write && !ok {
                continue;
            }
            let key = match &operation.key {
                Some(outer) => keys.number(&Value::list([outer.clone(), key.clone()]))?,
                None => keys.number(key)?,
            };
            let value = if write || !list {
                self.values.number(value)?
            } else {
                let elements = match value {
                    Value::Null => &[],
                    Value::List(elements) => &elements[..],
                    _ => return Err(unsuitable(step)),
                };
                self.lists.push(elements);
                number(self.lists.len() - 1)?
            };
            if ok && !version.is_null() {
                let version = version.as_i64().ok_or_else(|| unsuitable(step))?;
                let transaction = number(self.first.len() - 1)?;
                self.versions.push(Versioned { key, value, version, transaction });
            }
            self.steps.push(Micro { key, value, before: NONE, write, last: false });
        }
        Ok(())
    }
}

/// The last use of each key.
#[derive(Default)]
struct Latest {
    /// For each key the positions of the last step and of the last write, plus one.
    steps: Vec<(usize, usize)>,
}

impl Latest {
    /// Links the steps of the transaction that begins at `first`.
    fn link(&mut self, steps: &mut [Micro], first: usize) {
        for at in first..steps.len() {
            let step = &mut steps[at];
            let (key, write) = (step.key as usize, step.write);
            if key >= self.steps.len() {
                self.steps.resize(key + 1, (0, 0));
            }
            let (any, written) = &mut self.steps[key];
            if *any > first {
                step.before = (*any - 1 - first) as u32;
            }
            *any = at + 1;
            if write {
                step.last = true;
                let overwritten = std::mem::replace(written, at + 1);
                if overwritten > first {
                    steps[overwritten - 1].last = false;
                }
            }
        }
    }
}

/// The first characters of a text.
pub(super) fn shortened(text: &str, max: usize) -> String {
    if text.chars().count() <= max {
        return text.to_owned();
    }
    let mut short: String = text.chars().take(max).collect();
    short.push('…');
    short
}

/// Converts a position to a 32-bit number.
fn number(position: usize) -> Result<u32, Stop> {
    u32::try_from(position)
        .ok()
        .filter(|&number| number < NONE / 2)
        .ok_or_else(|| Stop::Spent(format!("limit of {} micro-operations", NONE / 2)))
}

/// Largest integer in the lookup table, relative to the number of values (plus a few).
const SPARSENESS_MAX: usize = 8;

/// Assigns numbers to values, in the order of their appearance.
///
/// Integers in a dense range are looked up in a table, which stays in the cache if they come
/// roughly in order. All other values are in hash maps.
#[derive(Default)]
pub(super) struct Interner {
    table: Vec<u32>,
    integers: FxHashMap<i64, u32>,
    others: FxHashMap<Value, u32>,
    pub(super) values: Vec<Value>,
}

impl Interner {
    /// The number of a value, which is assigned if necessary.
    fn number(&mut self, value: &Value) -> Result<u32, Stop> {
        if let Some(found) = self.find(value) {
            return Ok(found);
        }
        let next = number(self.values.len())?;
        self.values.push(value.clone());
        match value {
            Value::Int(integer) => match self.place(*integer) {
                Some(place) => {
                    if place >= self.table.len() {
                        self.table.resize((place + 1).next_power_of_two(), NONE);
                    }
                    self.table[place] = next;
                }
                None => {
                    self.integers.insert(*integer, next);
                }
            },
            other => {
                self.others.insert(other.clone(), next);
            }
        }
        Ok(next)
    }

    /// The position of a new integer in the table, if it fits there.
    fn place(&self, integer: i64) -> Option<usize> {
        let place = usize::try_from(integer).ok()?;
        (place < SPARSENESS_MAX * (self.values.len() + 128)).then_some(place)
    }

    /// The number of a value, if it has one.
    pub(super) fn find(&self, value: &Value) -> Option<u32> {
        match value {
            Value::Int(integer) => {
                let place = usize::try_from(*integer).ok();
                match place.and_then(|place| self.table.get(place)) {
                    Some(&number) if number != NONE => Some(number),
                    _ => self.integers.get(integer).copied(),
                }
            }
            other => self.others.get(other).copied(),
        }
    }

    fn bytes(&self) -> usize {
        self.values.len() * 24
            + self.table.len() * 4
            + self.integers.len() * 34
            + self.others.len() * 66
    }
}

/// The steps of a transaction, from the event that states them. Some clients write them into one
/// event only.
pub(super) fn stated_steps(operation: &Operation) -> &[Value] {
    let (invoked, returned) = (operation.invoked.as_list(), operation.result.as_list());
    let steps = match operation.outcome {
        Outcome::Ok => returned.or(invoked),
        Outcome::Fail | Outcome::Info => invoked.or(returned),
    };
    steps.unwrap_or_default()
}
