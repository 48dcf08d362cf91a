//! Regular registers and sets: a read sees every write that was acknowledged before it began.
//!
//! Each read, taken alone with all writes, must be linearizable. This is Lamport's regular register
//! in its weakest form for several writers (Shao, Welch, Pierce and Lee, "Multiwriter Consistency
//! Conditions for Shared Memory Registers", 2011). A write of unknown outcome never ends, so its value
//! may come and go. A `cas` is a read and a write, and each element of a set is a register.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use history::plural::format_count;
use history::{Operation, Outcome, Value};

use crate::findings::{Findings, Spending, VerdictBasis, format_truncated, label, text};
use crate::model::{Initial, UnsuitableOperation};
use crate::order::{acknowledged_at, by_key};
use crate::set_full::read_with_or_without;
use crate::{Budget, Check, CheckOptions};

pub(super) const ABOUT: &str =
    "A read sees every write that was acknowledged before it began, or a later write.";

static NOTHING: Value = Value::Null;
static PRESENT: Value = Value::Bool(true);

#[derive(Clone, Copy)]
struct Write {
    position: usize,
    start: u64,
    end: u64,
}

/// The writes to one register.
#[derive(Default)]
struct Writes<'a> {
    /// For each value and each start of a write: the write so far that ends last.
    by_value: BTreeMap<&'a Value, Vec<(u64, Write)>>,
    /// The acknowledged writes, sorted by their ends. A write is left out if a write that began later has ended before
    /// it.
    acknowledged: Vec<Write>,
    failed: BTreeMap<&'a Value, usize>,
}

impl<'a> Writes<'a> {
    /// Writes must be added in the order of their starts.
    fn add(&mut self, position: usize, operation: &Operation, value: &'a Value) {
        if operation.outcome == Outcome::Fail {
            self.failed.insert(value, position);
            return;
        }
        let end = acknowledged_at(operation);
        let write = Write { position, start: operation.invoke_index, end: end.unwrap_or(u64::MAX) };
        let same = self.by_value.entry(value).or_default();
        let longer = same.last().map(|(_, other)| *other).filter(|other| other.end > write.end);
        same.push((write.start, longer.unwrap_or(write)));
        if end.is_some() {
            self.acknowledged.truncate(self.acknowledged.partition_point(|it| it.end < write.end));
            self.acknowledged.push(write);
        }
    }

    /// Of the writes that ended before this read began, the write that began last.
    fn latest_before(&self, read: &Operation) -> Option<Write> {
        let count = self.acknowledged.partition_point(|write| write.end < read.invoke_index);
        self.acknowledged[..count].last().copied()
    }

    /// Of the writes of this value that began before this read ended, the write that ends last.
    fn source(&self, read: &Operation, value: &Value) -> Option<Write> {
        let same = self.by_value.get(value)?;
        let count = same.partition_point(|(start, _)| Some(*start) < read.complete_index);
        Some(same[..count].last()?.1)
    }
}

/// One result of a read.
#[derive(Clone, Copy)]
struct Seen<'a> {
    position: usize,
    value: &'a Value,
    is_initial: bool,
    /// The element of a set that the result is about; `None` for a register.
    element: Option<&'a Value>,
}

struct Judge<'a> {
    operations: &'a [Operation],
    findings: Findings<'a>,
    reads: u64,
}

impl<'a> Judge<'a> {
    fn new(operations: &'a [Operation]) -> Judge<'a> {
        Judge { operations, findings: Findings::new(operations), reads: 0 }
    }

    fn judge(
        &mut self,
        writes: &Writes<'_>,
        Seen { position, value, is_initial, element }: Seen<'_>,
    ) {
        let read = &self.operations[position];
        let source = writes.source(read, value);
        let (kind, earlier) = match writes.latest_before(read) {
            _ if source.is_none() && !is_initial => {
                ("never-written", [writes.failed.get(value).copied(), None])
            }
            Some(latest) if source.is_none_or(|source| source.end < latest.start) => {
                ("missed-write", [source.map(|it| it.position), Some(latest.position)])
            }
            _ => return,
        };
        let involved = Vec::from_iter(earlier.into_iter().flatten().chain([position]));
        let wrong = involved.len() - 1;
        let shown =
            |it: &Operation| element.map_or_else(|| text(it), |own| read_with_or_without(it, own));
        self.findings.add_told(kind, read.key.as_ref(), &involved, &[wrong], shown, || {
            vec![match earlier {
                [_, None] => format!(
                    "{} saw {}, but every write of it failed or began later.",
                    label(wrong),
                    format_truncated(element.unwrap_or(value))
                ),
                [None, _] => "A was acknowledged before B began, but B did not see it.".to_owned(),
                _ => "B replaced A and was acknowledged before C began, but C saw A.".to_owned(),
            }]
        });
    }

    /// Judges a read of a whole set.
    fn judge_set(
        &mut self,
        elements: &BTreeMap<&Value, Writes<'_>>,
        position: usize,
        initial: Option<&Initial>,
    ) -> Result<(), UnsuitableOperation> {
        let read = &self.operations[position];
        let list = read.result.as_list().or(read.result.is_null().then_some(&[]));
        let list = list.ok_or_else(|| {
            UnsuitableOperation::bad_value(read, "a list of elements", &read.result)
        })?;
        let mut found = BTreeSet::new();
        for element in list.iter().filter(|element| !found.insert(*element)) {
            self.findings.add("duplicate-element", read.key.as_ref(), &[position], || {
                vec![format!("A has {} more than once.", format_truncated(element))]
            });
        }
        for (element, writes) in elements {
            self.judge(writes, in_set(position, element, found.remove(element), initial));
        }
        for element in found {
            self.judge(&Writes::default(), in_set(position, element, true, initial));
        }
        Ok(())
    }

    fn finish(self, spent: Option<String>) -> Check {
        let claim = format!(
            "{} saw every write that was acknowledged earlier",
            format_count(self.reads, "read")
        );
        self.findings.into_check(
            "regular",
            spent,
            VerdictBasis::new(self.reads, claim, "no read succeeded"),
            Vec::new(),
        )
    }
}

fn in_set<'a>(
    position: usize,
    element: &'a Value,
    is_present: bool,
    initial: Option<&Initial>,
) -> Seen<'a> {
    let is_initial = match initial {
        Some(Initial::Any) => true,
        Some(Initial::Value(Value::List(list))) => list.contains(element) == is_present,
        _ => !is_present,
    };
    Seen {
        position,
        value: if is_present { &PRESENT } else { &NOTHING },
        is_initial,
        element: Some(element),
    }
}

pub(super) fn check_registers(
    operations: &[Operation],
    options: &CheckOptions,
    _: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let mut judge = Judge::new(operations);
    for (_, members) in by_key(operations) {
        let mut writes = Writes::default();
        let mut reads = Vec::new();
        for position in members {
            let operation = &operations[position];
            match (operation.f.as_str(), operation.invoked.as_list()) {
                ("read", _) => reads.push((position, &operation.result)),
                ("write", _) => writes.add(position, operation, &operation.invoked),
                ("delete", _) => writes.add(position, operation, &NOTHING),
                ("cas", Some([expected, new])) => {
                    reads.push((position, expected));
                    writes.add(position, operation, new);
                }
                _ => {
                    return Err(UnsuitableOperation::function(
                        operation,
                        "read, write, delete, or cas with [expected, new]",
                    ));
                }
            }
        }
        reads.retain(|(position, _)| acknowledged_at(&operations[*position]).is_some());
        for (position, value) in reads {
            let is_initial = match &options.initial {
                Some(Initial::Any) => true,
                Some(Initial::Value(initial)) => initial == value,
                None => value.is_null(),
            };
            judge.reads += 1;
            judge.judge(&writes, Seen { position, value, is_initial, element: None });
        }
    }
    Ok(judge.finish(None))
}

pub(super) fn check_sets(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let mut judge = Judge::new(operations);
    let mut spending = Spending::new(budget);
    let initial = options.initial.as_ref();
    for (_, members) in by_key(operations) {
        let mut elements: BTreeMap<&Value, Writes<'_>> = BTreeMap::new();
        let mut reads = Vec::new();
        for position in members {
            let operation = &operations[position];
            let element = match operation.invoked.as_list() {
                Some([element, Value::Null | Value::Bool(_)]) => element,
                _ => &operation.invoked,
            };
            match operation.f.as_str() {
                "add" => elements.entry(element).or_default().add(position, operation, &PRESENT),
                "remove" => elements.entry(element).or_default().add(position, operation, &NOTHING),
                "read" | "contains" => {
                    reads.extend(acknowledged_at(operation).map(|_| (position, element)))
                }
                _ => {
                    return Err(UnsuitableOperation::function(
                        operation,
                        "add, remove, contains or read",
                    ));
                }
            }
        }
        for (position, element) in reads {
            if let Err(reason) = spending.step(elements.len(), 0) {
                return Ok(judge.finish(Some(reason)));
            }
            judge.reads += 1;
            let read = &operations[position];
            match read.result.as_list().and_then(<[Value]>::last).unwrap_or(&read.result) {
                _ if read.f == "read" => judge.judge_set(&elements, position, initial)?,
                Value::Bool(found) => judge.judge(
                    elements.entry(element).or_default(),
                    in_set(position, element, *found, initial),
                ),
                other => return Err(UnsuitableOperation::bad_value(read, "true or false", other)),
            }
        }
    }
    Ok(judge.finish(None))
}
