//! Judges one register of a stream by the exact check, whatever its values are.
//!
//! ```text
//!            placed: their order is fixed      pending        open
//! record  ├───────────────────────────────┼──────────────┼─────────┤
//!                                         └──── tail ──────────────┘
//! ```
//!
//! An order of the tail continues the fixed one, so it proves that everything is valid. If there is
//! none, the fixed order may have been a wrong guess, and the record decides: no order of it proves
//! a violation, and an order of it replaces the fixed one.
//!
//! Once the beginning of the record is forgotten, it starts with any value and allows more than the
//! whole history did. It still proves violations, but an order of it leaves the register undecided.

use history::{Operation, Outcome, Value};

use super::Violation;
use crate::linearizable::{Meter, check_encoded, decide, verify};
use crate::model::{Decision, Initial, ObjectModel, Register};
use crate::order::acknowledged_at;
use crate::{Budget, CheckOptions};

/// Minimum number of new operations after which a register is checked without a `probe`.
const BATCH: usize = 128;
/// Maximum number of steps of a search that can be repeated later.
const STEPS_MAX: u64 = 500_000;
/// Numbers of operations before an impossible one that are searched without the earlier ones.
const PART_LENGTHS: [usize; 3] = [4, 16, 64];

/// Index and time of a completion.
type End = (u64, u64);

/// The moment from which on operations are judged.
#[derive(Debug, Clone)]
struct Start {
    value: Initial,
    /// Operations that began before this event may have taken effect before it, so their outcome
    /// counts as unknown.
    event: u64,
}

/// The budget and options for one check of a register.
#[derive(Clone, Copy)]
pub(super) struct Effort<'b> {
    pub(super) budget: &'b dyn Budget,
    /// Whether there is no later attempt, so that a search may use the whole budget.
    pub(super) is_last: bool,
    /// Number of operations at the end of an order that stay in the tail.
    pub(super) lag: usize,
}

/// The results of judging registers.
#[derive(Debug, Default)]
pub(super) struct Results {
    pub(super) violations: Vec<Violation>,
    /// The first reason why a register is undecided.
    pub(super) doubt: Option<String>,
}

impl Results {
    pub(super) fn record_undecided(&mut self, key: Option<&Value>, why: &str) {
        self.doubt.get_or_insert_with(|| match key {
            Some(key) => format!("key {key}: {why}"),
            None => why.to_owned(),
        });
    }
}

/// The state that is kept of a register once all its operations are forgotten.
#[derive(Debug, Clone)]
pub(super) struct Rest {
    /// Its value after the fixed order.
    value: Initial,
    /// Whether every order ends with this value.
    is_certain: bool,
    has_lost_changes: bool,
}

impl Rest {
    /// A register before its first operation.
    pub(super) fn initial(value: Initial) -> Rest {
        Rest { value, is_certain: true, has_lost_changes: false }
    }

    /// A register of which nothing is known.
    pub(super) fn unknown() -> Rest {
        Rest { value: Initial::Any, is_certain: false, has_lost_changes: true }
    }
}

/// The operations on one register that still matter. Failed ones, and reads without a result, do
/// not.
#[derive(Debug)]
pub(super) struct Record {
    key: Option<Value>,
    placed: Vec<Operation>,
    pending: Vec<Operation>,
    open: Vec<Operation>,
    start: Start,
    tail: Start,
    /// Whether the record allows exactly what the whole history does.
    is_exact: bool,
    /// Whether changes were forgotten that may still take effect, and so explain anything.
    has_lost_changes: bool,
    /// Whether an operation completed since the register was judged.
    is_new: bool,
    /// Whether the last search was too long. It is repeated only when it is due.
    is_hard: bool,
    /// The number of pending operations at which the register is checked without a `probe`.
    due: usize,
    /// Index of its latest invocation.
    pub(super) latest: u64,
}

impl Record {
    pub(super) fn new(key: Option<Value>, rest: Rest) -> Record {
        let value = if rest.is_certain { rest.value.clone() } else { Initial::Any };
        Record {
            key,
            placed: Vec::new(),
            pending: Vec::new(),
            open: Vec::new(),
            start: Start { value, event: 0 },
            tail: Start { value: rest.value, event: 0 },
            is_exact: rest.is_certain,
            has_lost_changes: rest.has_lost_changes,
            is_new: false,
            is_hard: false,
            due: BATCH,
            latest: 0,
        }
    }

    /// Number of stored operations.
    pub(super) fn stored_count(&self) -> usize {
        self.placed.len() + self.pending.len() + self.open.len()
    }

    pub(super) fn invoke(&mut self, operation: Operation) {
        self.latest = operation.invoke_index;
        self.open.push(operation);
    }

    /// Takes the operation of an earlier `invoke`, with its outcome. Returns whether the register
    /// should be judged now.
    pub(super) fn complete(&mut self, operation: Operation, results: &mut Results) -> bool {
        let position =
            self.open.iter().position(|open| open.invoke_index == operation.invoke_index);
        let Some(position) = position else {
            if operation.outcome == Outcome::Fail {
                let why = "an operation failed long after the streaming check had assumed that it took \
                     effect";
                results.record_undecided(self.key.as_ref(), why);
            }
            return false;
        };
        self.open.remove(position);
        self.is_new = true;
        if operation.outcome == Outcome::Ok
            || operation.outcome == Outcome::Info && is_change(&operation)
        {
            self.pending.push(operation);
        }
        self.pending.len() >= self.due
    }

    /// Checks the register if it has new operations, and the search is not known to be long.
    pub(super) fn check_if_cheap(&mut self, effort: Effort<'_>, results: &mut Results) {
        if self.is_new && (!self.is_hard || effort.is_last) {
            self.judge(effort, results);
        }
    }

    /// Judges all operations so far.
    pub(super) fn judge(&mut self, effort: Effort<'_>, results: &mut Results) {
        let judged = self.decide(effort, results);
        self.is_hard = judged.is_err();
        self.is_new = self.is_hard;
        self.due = 2 * self.pending.len() + BATCH;
        if let Err(spent) = judged
            && effort.is_last
        {
            results.record_undecided(self.key.as_ref(), &format!("not decided: {spent}"));
        }
    }

    /// The error names the exhausted budget.
    fn decide(&mut self, effort: Effort<'_>, results: &mut Results) -> Result<(), String> {
        let short = Effort { is_last: false, ..effort };
        loop {
            // An exact record is the better use of the last attempt.
            let first = if self.is_exact { short } else { effort };
            match order(self.tail_operations(), &self.tail, u64::MAX, first) {
                Ok(Some(order)) => {
                    self.place(&order, effort.lag, self.oldest_open());
                    return Ok(());
                }
                Err(spent) if !effort.is_last => return Err(spent),
                Ok(None) | Err(_) => {}
            }
            let mut decided = order(self.operations(), &self.start, u64::MAX, short);
            if decided.is_err() {
                if let Some((start, end)) = self.impossible_part(short) {
                    self.report(&start, end, effort.budget, results);
                    continue;
                }
                if effort.is_last {
                    decided = order(self.operations(), &self.start, u64::MAX, effort);
                }
            }
            let Some(order) = decided? else {
                let end = first_impossible(|| self.operations(), &self.start, short);
                let end = end.expect("operations of unknown outcome are always possible");
                self.report(&self.start.clone(), end, effort.budget, results);
                continue;
            };
            if !self.is_exact {
                let why = "checking the latest operations needs older ones, which are no longer in memory";
                results.record_undecided(self.key.as_ref(), why);
            }
            self.pending.append(&mut self.placed);
            self.tail = self.start.clone();
            self.place(&order, effort.lag, self.oldest_open());
            return Ok(());
        }
    }

    /// Start and end of a few operations that have no order, whatever the value was before them.
    /// With many changes of unknown outcome, this is much easier to show than for the record.
    fn impossible_part(&self, effort: Effort<'_>) -> Option<(Start, End)> {
        let end = first_impossible(|| self.tail_operations(), &self.tail, effort)?;
        let is_over = |kept: &&Operation| acknowledged_at(kept).is_some_and(|index| index <= end.0);
        let mut began: Vec<u64> =
            self.operations().filter(is_over).map(|kept| kept.invoke_index).collect();
        began.sort_unstable();
        let start = PART_LENGTHS.into_iter().find_map(|length| {
            let event = began[began.len().saturating_sub(length)].max(self.start.event);
            let start = Start { value: Initial::Any, event };
            matches!(order(self.operations(), &start, end.0, effort), Ok(None)).then_some(start)
        })?;
        Some((start, end))
    }

    /// Reports that the operations from a start to an end have no order, and goes on behind them.
    fn report(&mut self, start: &Start, end: End, budget: &dyn Budget, results: &mut Results) {
        let (index, time) = end;
        if self.has_lost_changes {
            let why = "only operations of unknown outcome that are no longer in memory could \
                       explain the latest ones";
            results.record_undecided(self.key.as_ref(), why);
        } else {
            let explanation = explanation(&between(self.operations(), start, index), start, budget);
            results.violations.push(Violation { key: self.key.clone(), index, time, explanation });
        }
        self.restart(index + 1);
    }

    fn tail_operations(&self) -> impl Iterator<Item = &Operation> {
        self.pending.iter().chain(&self.open)
    }

    fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.placed.iter().chain(self.tail_operations())
    }

    fn oldest_open(&self) -> u64 {
        self.open.first().map_or(u64::MAX, |operation| operation.invoke_index)
    }

    /// Fixes the beginning of an order of the tail: all but `lag` operations, as far as they began
    /// and ended before the event `horizon`.
    fn place(&mut self, order: &[u64], lag: usize, horizon: u64) {
        self.pending.sort_by_cached_key(|operation| operation.invoke_index);
        let mut is_placed = vec![false; self.pending.len()];
        for &invoked in &order[..order.len().saturating_sub(lag)] {
            let found = self.pending.binary_search_by_key(&invoked, |kept| kept.invoke_index);
            let operation = match found {
                Ok(position) if self.pending[position].complete_index < Some(horizon) => {
                    is_placed[position] = true;
                    &self.pending[position]
                }
                Err(_) if invoked < horizon => {
                    let position = self.open.iter().position(|open| open.invoke_index == invoked);
                    self.placed.extend(position.map(|position| self.open.remove(position)));
                    // Its outcome will not get into the record.
                    self.is_exact = false;
                    &self.placed[self.placed.len() - 1]
                }
                Ok(_) | Err(_) => break,
            };
            self.tail.value = Initial::Value(value_after(operation).clone());
        }
        let mut is_placed = is_placed.into_iter();
        self.placed.extend(self.pending.extract_if(.., |_| is_placed.next() == Some(true)));
    }

    /// Forgets what was over before an event. The record begins there, with any value.
    fn cut(&mut self, event: u64) {
        let matters = |operation: &Operation| outlasts(operation, event);
        self.placed.retain(matters);
        self.placed.shrink_to_fit();
        self.pending.retain(matters);
        self.start = Start { value: Initial::Any, event };
        self.is_exact = false;
    }

    /// Judges anew from an event on, without a fixed order.
    fn restart(&mut self, event: u64) {
        self.cut(event);
        self.pending.append(&mut self.placed);
        self.tail = self.start.clone();
    }

    /// Judges all operations, and fixes their order but for `effort.lag`, even if some are open. If
    /// the search is too long, the register is undecided, and is judged anew from the event `now`.
    pub(super) fn judge_and_fix_order(
        &mut self,
        effort: Effort<'_>,
        now: u64,
        results: &mut Results,
    ) {
        self.check_if_cheap(Effort { is_last: true, ..effort }, results);
        if self.is_hard {
            self.restart(now);
            (self.is_hard, self.is_new) = (false, false);
        } else if let Ok(Some(order)) = order(self.tail_operations(), &self.tail, u64::MAX, effort)
        {
            self.place(&order, effort.lag, u64::MAX);
        }
        self.due = 2 * self.pending.len() + BATCH;
    }

    /// Forgets the fixed order, but for its last operation and the changes of unknown outcome.
    pub(super) fn forget_fixed_order(&mut self) {
        let began =
            |operation: &Operation| acknowledged_at(operation).map(|_| operation.invoke_index);
        let Some(last) = self.placed.iter().filter_map(began).max() else { return };
        if last > self.start.event {
            self.cut(last);
        }
    }

    /// Whether a change of unknown outcome is stored.
    pub(super) fn has_late_changes(&self) -> bool {
        self.placed.iter().chain(&self.pending).any(|operation| operation.outcome == Outcome::Info)
    }

    /// Forgets the changes of unknown outcome, but for the last `kept` that had no effect yet.
    pub(super) fn forget_late_changes(&mut self, kept: usize) {
        let held = self.stored_count();
        self.placed.retain(|operation| operation.outcome == Outcome::Ok);
        let late = self.pending.iter().filter(|operation| operation.outcome == Outcome::Info);
        let mut surplus = late.count().saturating_sub(kept);
        self.pending.retain(|operation| {
            let is_forgotten = operation.outcome == Outcome::Info && surplus > 0;
            surplus -= usize::from(is_forgotten);
            !is_forgotten
        });
        if self.stored_count() < held {
            (self.has_lost_changes, self.is_exact, self.is_new) = (true, false, true);
        }
    }

    /// The state to keep if all operations are forgotten. `None` while one may still take effect, or is outside of the
    /// fixed order.
    pub(super) fn state_at_rest(&self) -> Option<Rest> {
        let counts =
            |kept: &Operation| kept.outcome == Outcome::Ok && kept.invoke_index >= self.tail.event;
        if !self.open.is_empty() || self.has_late_changes() || self.pending.iter().any(counts) {
            return None;
        }
        let has_lost_changes = self.has_lost_changes;
        let is_certain = match self.placed.iter().max_by_key(|placed| placed.invoke_index) {
            None => self.is_exact,
            Some(last) => {
                self.placed.iter().all(|other| {
                    let is_before = other.complete_index < Some(last.invoke_index);
                    is_before || !is_change(other) || other.invoke_index == last.invoke_index
                }) && last.invoke_index >= self.start.event
            }
        };
        let is_certain = is_certain && !has_lost_changes && self.pending.is_empty();
        Some(Rest { value: self.tail.value.clone(), is_certain, has_lost_changes })
    }
}

fn is_change(operation: &Operation) -> bool {
    operation.f != "read"
}

/// Whether an operation may take effect at this event or later.
fn outlasts(operation: &Operation, event: u64) -> bool {
    acknowledged_at(operation).is_none_or(|end| end >= event)
}

/// The first completion up to which operations are known to have no order, or else the last one.
fn first_impossible<'o, I: Iterator<Item = &'o Operation>>(
    operations: impl Fn() -> I,
    start: &Start,
    effort: Effort<'_>,
) -> Option<End> {
    let mut ends: Vec<End> = operations()
        .filter_map(|operation| acknowledged_at(operation).zip(operation.complete_time))
        .collect();
    ends.sort_unstable();
    let is_possible =
        |&(end, _): &End| !matches!(order(operations(), start, end, effort), Ok(None));
    let (_, earlier) = ends.split_last()?;
    Some(ends[earlier.partition_point(is_possible)])
}

/// The reason why operations have no order.
fn explanation(operations: &[Operation], start: &Start, budget: &dyn Budget) -> Vec<String> {
    let encode = |operations: &[&Operation]| Register::encode(operations, &start.value);
    let check = check_encoded(operations, &CheckOptions::default(), budget, &encode);
    match check.ok().and_then(|check| check.counterexamples.into_iter().next()) {
        Some(counterexample) => counterexample.explanation,
        None => vec!["No order of the operations up to this event explains their results.".into()],
    }
}

/// The value of the register after an operation that took effect.
fn value_after(operation: &Operation) -> &Value {
    match operation.f.as_str() {
        "read" => &operation.result,
        "write" => &operation.invoked,
        "cas" => &operation.invoked[1],
        _ => &Value::Null,
    }
}

/// The operations as they count between a start and the event `end`, in the order of their
/// invocations.
fn between<'o>(
    operations: impl Iterator<Item = &'o Operation>,
    start: &Start,
    end: u64,
) -> Vec<Operation> {
    let begun = operations
        .filter(|operation| operation.invoke_index <= end && outlasts(operation, start.event));
    let mut operations: Vec<Operation> = begun.cloned().collect();
    for operation in &mut operations {
        if operation.invoke_index < start.event || operation.complete_index > Some(end) {
            operation.outcome = Outcome::Info;
        }
    }
    operations.sort_by_cached_key(|operation| operation.invoke_index);
    operations
}

/// A legal order up to the event `end`, as indices of invocations; none if there is none. The error
/// names the exhausted budget.
fn order<'o>(
    operations: impl Iterator<Item = &'o Operation>,
    start: &Start,
    end: u64,
    effort: Effort<'_>,
) -> Result<Option<Vec<u64>>, String> {
    let operations = between(operations, start, end);
    let operations: Vec<&Operation> = operations.iter().collect();
    let (model, entries) =
        Register::encode(&operations, &start.value).map_err(|error| error.to_string())?;
    let steps = if effort.is_last { u64::MAX } else { STEPS_MAX };
    match decide(&model, &entries, &mut Meter::new(effort.budget).with_step_limit(steps))? {
        Decision::Impossible => Ok(None),
        Decision::Order(order) => {
            verify(&model, &entries, &order).map_err(|error| format!("{error} (a bug)"))?;
            Ok(Some(order.into_iter().map(|id| operations[id].invoke_index).collect()))
        }
    }
}
