//! Judges the registers of a stream, by key, and keeps their memory within a limit.
//!
//! At the limit it forgets, until half of the room is free: first the beginnings of all records,
//! then the keys that were not used for longest, and last the changes of unknown outcome.

use history::{Operation, Value};
use rustc_hash::FxHashMap;

use super::Violation;
use super::register::{Effort, Record, Rest, Results};
use crate::Budget;
use crate::linearizable::StepBudget;
use crate::model::{Initial, ObjectModel, Register};

/// Maximum number of operations at the end of an order that later ones may still rearrange cheaply.
const LAG_MAX: usize = 32;
/// Number of keys without operations whose value is remembered, for each operation of the capacity.
const RESTING_PER_OPERATION: usize = 10;
/// Maximum number of times that a search polls its budget, before the stream ends.
const QUESTIONS_MAX: u64 = 4_000;

/// Judges registers.
#[derive(Debug)]
pub(super) struct Registers {
    initial: Initial,
    /// Maximum number of stored operations and keys.
    pub(super) capacity: usize,
    records: FxHashMap<Option<Value>, Record>,
    resting: FxHashMap<Option<Value>, Rest>,
    /// Whether keys were forgotten, so that a new one may be an old one.
    has_forgotten: bool,
    /// Number of invocations that fit in before the stored operations are counted again.
    room: usize,
    results: Results,
    /// The first operation that is not a register operation. Nothing is checked from there on.
    obstacle: Option<String>,
}

impl Registers {
    pub(super) fn new(initial: Initial, capacity: usize) -> Self {
        Self {
            initial,
            capacity,
            records: FxHashMap::default(),
            resting: FxHashMap::default(),
            has_forgotten: false,
            room: 0,
            results: Results::default(),
            obstacle: None,
        }
    }

    /// An operation begins. Returns the violations that were found meanwhile.
    pub(super) fn invoke(&mut self, operation: &Operation) -> Vec<Violation> {
        let is_plain = matches!(operation.f.as_str(), "read" | "write");
        if !is_plain && let Err(error) = Register::encode(&[operation], &Initial::Any) {
            self.obstacle.get_or_insert_with(|| error.to_string());
        }
        if self.obstacle.is_some() {
            return Vec::new();
        }
        if self.room == 0 {
            self.make_room(operation.invoke_index);
        }
        self.room -= 1;
        let key = &operation.key;
        let record = self.records.entry(key.clone()).or_insert_with(|| {
            let rest = self.resting.remove(key).unwrap_or_else(|| {
                if !self.has_forgotten {
                    return Rest::initial(self.initial.clone());
                }
                self.results.record_undecided(
                    None,
                    "there are too many keys for the streaming check to remember their values",
                );
                Rest::unknown()
            });
            Record::new(key.clone(), rest)
        });
        record.invoke(operation.clone());
        std::mem::take(&mut self.results.violations)
    }

    /// An operation ends. Returns the violations that were found meanwhile.
    pub(super) fn complete(&mut self, operation: Operation) -> Vec<Violation> {
        if self.obstacle.is_some() {
            return Vec::new();
        }
        let lag = self.lag();
        // The record of an operation that was open for very long may be gone.
        let Some(record) = self.records.get_mut(&operation.key) else {
            self.results
                .record_undecided(operation.key.as_ref(), "an operation was open for too long");
            return Vec::new();
        };
        let effort = Effort { budget: &StepBudget::new(QUESTIONS_MAX), is_last: false, lag };
        if record.complete(operation, &mut self.results) {
            record.judge(effort, &mut self.results);
        }
        std::mem::take(&mut self.results.violations)
    }

    /// Checks the registers that have new operations. `last` is the budget at the end of the stream.
    pub(super) fn check_now(&mut self, last: Option<&dyn Budget>) -> Vec<Violation> {
        let lag = self.lag();
        for record in self.records.values_mut() {
            let steps = StepBudget::new(QUESTIONS_MAX);
            let effort = Effort { budget: last.unwrap_or(&steps), is_last: last.is_some(), lag };
            record.check_if_cheap(effort, &mut self.results);
        }
        let mut violations = std::mem::take(&mut self.results.violations);
        violations.sort_by_cached_key(|violation| violation.index);
        violations
    }

    /// Number of stored operations.
    pub(super) fn stored_count(&self) -> usize {
        self.records.values().map(Record::stored_count).sum()
    }

    /// The reasons why something is not decided.
    pub(super) fn undecided_reasons(&self) -> Vec<String> {
        self.obstacle.iter().chain(&self.results.doubt).cloned().collect()
    }

    fn lag(&self) -> usize {
        LAG_MAX.min(self.capacity / 4)
    }

    fn make_room(&mut self, now: u64) {
        if self.used() >= self.capacity {
            self.forget(now);
        }
        self.room = self.capacity.saturating_sub(self.used()).max(self.capacity / 4).max(1);
    }

    /// The used capacity. A key without operations counts as one operation.
    fn used(&self) -> usize {
        self.records.values().map(|record| record.stored_count().max(1)).sum()
    }

    fn forget(&mut self, now: u64) {
        let goal = self.capacity / 2;
        let lag = self.lag();
        let mut records: Vec<(Option<Value>, Record)> = self.records.drain().collect();
        records.sort_by_cached_key(|(_, record)| record.latest);
        let settle = |record: &mut Record, lag, results: &mut Results| {
            let budget = &StepBudget::new(QUESTIONS_MAX);
            record.judge_and_fix_order(Effort { budget, is_last: false, lag }, now, results);
        };
        let mut used = 0;
        for (_, record) in &mut records {
            settle(record, lag, &mut self.results);
            record.forget_fixed_order();
            used += record.stored_count().max(1);
        }
        let spare = goal / 2 / records.len().max(1);
        for may_lose_changes in [false, true] {
            records.retain_mut(|(key, record)| {
                if used <= goal || record.has_late_changes() && !may_lose_changes {
                    return true;
                }
                used -= record.stored_count().max(1);
                record.forget_late_changes(spare);
                if !record.has_late_changes() {
                    settle(record, 0, &mut self.results);
                    record.forget_fixed_order();
                }
                if let Some(rest) = record.state_at_rest() {
                    self.resting.insert(key.clone(), rest);
                    return false;
                }
                used += record.stored_count().max(1);
                true
            });
        }
        self.records.extend(records);
        if self.resting.len() > RESTING_PER_OPERATION * self.capacity {
            self.resting.clear();
            self.has_forgotten = true;
        }
    }
}
