//! Judges a history while it is being recorded: [`Watcher`] for all models that allow it, and
//! [`Online`] for registers, at the very event that proves a violation.
//!
//! ```text
//! Event ── push ──> key ──> Option<Violation>        the first, at the event that proves it
//!                    │
//!                    └── finish ──> Check
//! ```
//!
//! `Online` is the decision of Gibbons and Korach (1997) for values that are written once, in
//! incremental form. All operations on a value form a *block* (cas operations link blocks), and two
//! blocks contradict each other if each has an operation that completed before one of the other was
//! invoked. A block is *dead* once another one has such an operation and a completion; any later
//! operation on the dead block is a violation. The block is dropped as soon as all reads and cas
//! operations that were open when it died are over. Memory therefore depends on the number of open
//! operations.
//!
//! A value may be written again once its block is dead. If it is written again earlier, the key is
//! given up (unknown), because deciding it takes a search.

mod block;
mod collections;
mod key;
mod objects;
mod open;
mod register;
mod registers;
mod watcher;
mod windows;

#[cfg(test)]
mod tests;

use history::{Event, EventKind, Operation, Process, SmolStr, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use self::key::{Key, Step};
use self::open::{OpenOperations, Paired};
use self::registers::Registers;
use self::watcher::CAPACITY;
pub use self::watcher::{Ending, Watched, Watcher};
use super::linearizable::StepBudget;
use super::model::Initial;
use super::{Anomaly, Check, Counterexample, CounterexampleOperation, PartitionCounts, Verdict};

/// The first event after which no order explains a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The key, if the history has keys.
    pub key: Option<Value>,
    /// Index of the event that proves it.
    pub index: u64,
    /// Time of that event, nanoseconds since the run began.
    pub time: u64,
    /// In words: short sentences.
    pub explanation: Vec<String>,
}

impl Violation {
    /// The violation that these operations show, at their last event.
    fn shown_by<'o>(
        key: Option<Value>,
        operations: impl Iterator<Item = &'o Operation>,
        explanation: Vec<String>,
    ) -> Violation {
        let last = |operation: &Operation| {
            let end = operation.complete_index.zip(operation.complete_time);
            end.unwrap_or((operation.invoke_index, operation.invoke_time))
        };
        let (index, time) = operations.map(last).max().unwrap_or_default();
        Violation { key, index, time, explanation }
    }

    /// The violation that a counterexample in these operations shows.
    fn of_counterexample(counterexample: Counterexample, operations: &[Operation]) -> Violation {
        let Counterexample { key, operations: shown, explanation, .. } = counterexample;
        Violation::shown_by(key, among(&shown, operations), explanation)
    }

    /// The violation that an anomaly in these operations shows.
    fn of_anomaly(anomaly: Anomaly, operations: &[Operation]) -> Violation {
        let Anomaly { key, operations: shown, mut explanation, .. } = anomaly;
        let told = shown.iter().map(|operation| format!("{}: {}", operation.label, operation.text));
        explanation.insert(0, told.collect::<Vec<_>>().join("; "));
        Violation::shown_by(key, among(&shown, operations), explanation)
    }
}

/// The operations that are shown.
fn among<'o>(
    shown: &[CounterexampleOperation],
    operations: &'o [Operation],
) -> impl Iterator<Item = &'o Operation> + use<'o> {
    let shown: FxHashSet<u64> = shown.iter().map(|operation| operation.invoke_index).collect();
    operations.iter().filter(move |operation| shown.contains(&operation.invoke_index))
}

/// An open operation.
#[derive(Debug, Clone)]
struct Open {
    key: usize,
    f: SmolStr,
    step: Step,
    invoked: u64,
}

/// Judges registers (read, write and cas, by key) event by event.
#[derive(Debug)]
pub struct Online {
    initial: Value,
    numbers: FxHashMap<Option<Value>, usize>,
    keys: Vec<Key>,
    /// The open operation of each process.
    open: FxHashMap<u64, Open>,
    invocations: u64,
    violation: Option<Violation>,
    /// The reason why the history cannot be judged, if there is one.
    obstacle: Option<String>,
    /// The judge that takes over, for a history without an end.
    endless: Option<Box<(OpenOperations, Registers)>>,
}

/// Most questions to the budget of the last search in a history without an end.
const QUESTIONS_MAX: u64 = 100_000;

impl Online {
    /// A judge before the first event. Each register starts with `initial`.
    pub fn new(initial: Value) -> Self {
        Self {
            initial,
            numbers: FxHashMap::default(),
            keys: Vec::new(),
            open: FxHashMap::default(),
            invocations: 0,
            violation: None,
            obstacle: None,
            endless: None,
        }
    }

    /// A judge that goes on after a violation, and that searches if values come again. It is slower
    /// than the one of [`new`](Self::new).
    pub fn endless(initial: Value) -> Self {
        let registers = Registers::new(Initial::Value(initial.clone()), CAPACITY);
        let endless = Some(Box::new((OpenOperations::default(), registers)));
        Self { endless, ..Self::new(initial) }
    }

    /// A judge for this property of this model, if it can be judged event by event.
    pub fn of(model: &str, property: &str) -> Option<Self> {
        let is_register = matches!(model, "register" | "cas-register" | "kv");
        (is_register && property == "linearizable").then(|| Self::new(Value::Null))
    }

    /// Adds the next event. Returns a violation if the event proves one; all later events are
    /// ignored, unless the judge is [`endless`](Self::endless).
    pub fn push(&mut self, event: &Event) -> Option<Violation> {
        let Process::Client(process) = event.process else { return None };
        if self.endless.is_some() {
            return self.push_endless(event);
        }
        // An event that was not understood may explain all later ones.
        if self.violation.is_some() || self.obstacle.is_some() {
            return None;
        }
        let result = match event.kind {
            EventKind::Invoke => self.invoke(event, process),
            EventKind::Ok | EventKind::Fail | EventKind::Info => self.complete(event, process),
        };
        let (key, explanation) = result.err()?;
        let key = self.numbers.iter().find(|(_, number)| **number == key)?.0.clone();
        let violation = Violation { key, index: event.index, time: event.time, explanation };
        self.violation = Some(violation.clone());
        Some(violation)
    }

    fn push_endless(&mut self, event: &Event) -> Option<Violation> {
        let (open, registers) = self.endless.as_deref_mut()?;
        let mut found = match open.push(event) {
            Paired::Invoked(operation) => {
                self.invocations += 1;
                registers.invoke(operation)
            }
            Paired::Completed(operation) => registers.complete_at_once(operation),
            Paired::Nothing | Paired::Alone(_) => Vec::new(),
        };
        let violation = found.pop()?;
        self.violation.get_or_insert_with(|| violation.clone());
        Some(violation)
    }

    /// Number of stored operations and values, which depends on the number of open operations.
    pub fn held(&self) -> usize {
        match self.endless.as_deref() {
            Some((_, registers)) => registers.held(),
            None => self.open.len() + self.keys.iter().map(Key::held).sum::<usize>(),
        }
    }

    /// The result at the end of the history.
    pub fn finish(mut self) -> Check {
        let name = "linearizable";
        let count = |verdict| self.keys.iter().filter(|it| it.verdict() == verdict).count();
        let mut partitions = PartitionCounts {
            valid: count(Verdict::Valid),
            unknown: count(Verdict::Unknown),
            invalid: 0,
        };
        if let Some((open, mut registers)) = self.endless.map(|endless| *endless) {
            let late = registers.probe(Some(&StepBudget::new(QUESTIONS_MAX)));
            self.violation = self.violation.or(late.into_iter().next());
            self.obstacle = open.obstacle.or(registers.obstacles().into_iter().next());
            partitions.unknown = usize::from(self.obstacle.is_some());
            partitions.valid = registers.keys().saturating_sub(partitions.unknown);
        }
        if let Some(violation) = self.violation {
            partitions.valid = partitions.valid.saturating_sub(1);
            partitions.invalid = 1;
            let summary = format!(
                "event {} proves that no order explains what was seen on {}",
                violation.index,
                violation.key.as_ref().map_or("the register".to_owned(), |it| format!("key {it}"))
            );
            let anomaly = Anomaly {
                kind: "not-linearizable".to_owned(),
                key: violation.key,
                operations: Vec::new(),
                edges: Vec::new(),
                wrong: Vec::new(),
                explanation: violation.explanation,
            };
            return Check {
                partitions: Some(partitions),
                anomalies: vec![anomaly],
                ..Check::new(name, Verdict::Invalid, summary)
            };
        }
        let unknown = self.obstacle.or_else(|| {
            (partitions.unknown > 0).then(|| {
                "a value was written again while it could still be read, which needs a check of the whole history"
                    .to_owned()
            })
        });
        let summary = match unknown {
            Some(_) => format!("{} keys could not be checked online", partitions.unknown),
            None => format!(
                "{} operations on {} {} fit in a legal order",
                self.invocations,
                partitions.valid,
                if partitions.valid == 1 { "key" } else { "keys" }
            ),
        };
        let verdict = if unknown.is_some() { Verdict::Unknown } else { Verdict::Valid };
        Check {
            reason: unknown,
            partitions: Some(partitions),
            ..Check::new(name, verdict, summary)
        }
    }

    fn invoke(&mut self, event: &Event, process: u64) -> Result<(), (usize, Vec<String>)> {
        let step = match event.f.as_str() {
            "read" => Step::Read,
            "write" => Step::Write(event.value.clone()),
            "delete" => Step::Write(Value::Null),
            "cas" => match event.value.as_list() {
                Some([expected, new]) => Step::Cas(expected.clone(), new.clone()),
                _ => return self.give_up(event, "is a cas without [expected, new]"),
            },
            _ => return self.give_up(event, "is not an operation of a register"),
        };
        if self.open.contains_key(&process) {
            return self.give_up(event, "belongs to a process that already has an open operation");
        }
        self.invocations += 1;
        let key = match self.numbers.get(&event.key) {
            Some(&key) => key,
            None => {
                let key = self.keys.len();
                self.numbers.insert(event.key.clone(), key);
                self.keys.push(Key::new(&self.initial));
                key
            }
        };
        let now = event.index + 1;
        self.keys[key].invoke(&step, now, process);
        let open = Open { key, f: event.f.clone(), step, invoked: now };
        self.open.insert(process, open);
        Ok(())
    }

    fn complete(&mut self, event: &Event, process: u64) -> Result<(), (usize, Vec<String>)> {
        let Some(open) = self.open.remove(&process) else {
            return self.give_up(event, "completes what was never invoked");
        };
        if open.f != event.f {
            return self.give_up(event, "completes another operation than was invoked");
        }
        let key = &mut self.keys[open.key];
        let result = match event.kind {
            EventKind::Ok => {
                key.ok(&open.step, &event.value, open.invoked, event.index + 1, process)
            }
            EventKind::Fail => key.fail(&open.step, open.invoked),
            EventKind::Info | EventKind::Invoke => {
                key.info(open.invoked);
                Ok(())
            }
        };
        result.map_err(|explanation| (open.key, explanation))
    }

    fn give_up(&mut self, event: &Event, why: &str) -> Result<(), (usize, Vec<String>)> {
        self.obstacle.get_or_insert_with(|| format!("event {} {why}", event.index));
        Ok(())
    }
}
