//! Judges any object event by event, with its sequential specification.
//!
//! ```text
//! events ──> waiting ── once the oldest open operation is over ──> Frontier: all possible states
//!               └── now and then, with open operations as unknown ──> a copy of it
//! ```

use std::collections::VecDeque;
use std::sync::Arc;

use history::{Operation, Outcome, Value};
use rustc_hash::FxHashMap;

use super::Violation;
use crate::Budget;
use crate::linearizable::Meter;
use crate::model::Initial;
use crate::transitions::{Call, Frontier, Known, Own, Table, Transitions};

/// Maximum number of steps for one event. Beyond that, the object is not checked any more.
const STEPS_MAX: u64 = 100_000;
/// The work credit that each operation earns on a known model, and the cap on saved credit. An object that needs more
/// is not checked online any more: the offline checker is much faster on it.
const WORK_PER_OPERATION: u64 = 500;
const WORK_MAX: u64 = 2_000_000;
/// Maximum number of cached transitions; at the limit, those that are no longer needed are dropped.
const TABLE_MAX: usize = 1 << 20;
/// Maximum number of an object's events that wait for an open operation.
const WAITING_MAX: usize = 1 << 18;
/// Maximum number of objects. Further ones are not checked.
const KEYS_MAX: usize = 1 << 18;

const IMPOSSIBLE: &str = "an operation was impossible";

/// Judges objects, by key.
pub(super) struct Objects {
    table: Arc<Table>,
    /// The size at which the table of transitions is rebuilt.
    table_max: usize,
    initial: Value,
    keys: FxHashMap<Option<Value>, Object>,
    /// Whether the specification is a known one, whose queries change nothing.
    is_known: bool,
    has_too_many_keys: bool,
    /// The work credit that is earned and not yet spent.
    credit: u64,
}

/// One object.
struct Object {
    frontier: Frontier<Own>,
    /// Events that cannot be judged yet, because an earlier operation is open.
    waiting: VecDeque<Waiting>,
    /// The reason why the object is not judged any more.
    end: Option<String>,
    is_new: bool,
}

struct Waiting {
    operation: u64,
    time: u64,
    what: What,
}

enum What {
    /// The call, and whether its outcome is known.
    Begin(Call, Option<Outcome>),
    End,
}

/// A limit for the work of a table.
struct Work<'t> {
    table: &'t Table,
    limit: u64,
}

impl Budget for Work<'_> {
    fn exhausted(&self, _bytes: usize) -> Option<String> {
        (self.table.work_done() > self.limit).then(|| "work limit".to_owned())
    }
}

impl Objects {
    /// Objects with this specification.
    pub(super) fn new(transitions: &Arc<dyn Transitions>, initial: Value) -> Self {
        Self {
            table: Arc::new(Table::new(transitions)),
            table_max: TABLE_MAX,
            initial,
            keys: FxHashMap::default(),
            is_known: false,
            has_too_many_keys: false,
            credit: WORK_MAX,
        }
    }

    /// Objects of a known model.
    pub(super) fn for_known_model(known: Known, initial: Option<&Initial>) -> Self {
        let transitions: Arc<dyn Transitions> = Arc::new(known);
        Self { is_known: true, ..Self::new(&transitions, known.start(initial)) }
    }

    /// An operation begins.
    pub(super) fn invoke(&mut self, operation: &Operation) {
        if self.keys.len() >= KEYS_MAX && !self.keys.contains_key(&operation.key) {
            self.has_too_many_keys = true;
            return;
        }
        let object = self.keys.entry(operation.key.clone()).or_insert_with(|| Object {
            frontier: Frontier::new(&Own::new(Arc::clone(&self.table), &self.initial)),
            waiting: VecDeque::new(),
            end: None,
            is_new: false,
        });
        if object.waiting.len() >= WAITING_MAX {
            object.stop(format!(
                "an operation was still incomplete after more than {WAITING_MAX} events, which \
                 is too long for a streaming check"
            ));
        }
        if object.end.is_none() {
            object.waiting.push_back(Waiting {
                operation: operation.invoke_index,
                time: operation.invoke_time,
                what: What::Begin(Call::of(operation), None),
            });
        }
    }

    /// An operation ends. Returns a violation if it is proved now.
    pub(super) fn complete(&mut self, operation: &Operation) -> Option<Violation> {
        let key = operation.key.clone();
        let object = self.keys.get_mut(&key).filter(|object| object.end.is_none())?;
        // Each operation of unknown outcome doubles the possible states, unless it is left out.
        let is_moot =
            self.is_known && operation.outcome == Outcome::Info && Known::is_query(&operation.f);
        object.complete(operation, if is_moot { Outcome::Fail } else { operation.outcome });
        self.credit = WORK_MAX.min(self.credit + WORK_PER_OPERATION);
        let before = self.table.work_done();
        let limit = if self.is_known { before + self.credit } else { u64::MAX };
        let violation = object.advance(&self.table, limit);
        self.credit = self.credit.saturating_sub(self.table.work_done() - before);
        let violation = violation.map(|violation| Violation { key, ..violation });
        if self.table.len() > self.table_max {
            self.forget_transitions();
            self.table_max = TABLE_MAX.max(2 * self.table.len());
        }
        violation
    }

    /// Judges all events so far, although operations are open. Returns the violations that this
    /// proves.
    pub(super) fn check_now(&mut self) -> Vec<Violation> {
        let mut found = Vec::new();
        for (key, object) in &mut self.keys {
            if object.end.is_none() && std::mem::take(&mut object.is_new) {
                let violation = object.probe(&self.table);
                found.extend(violation.map(|it| Violation { key: key.clone(), ..it }));
            }
        }
        found
    }

    /// Whether an object is not judged any more, although it has no violation.
    pub(super) fn has_given_up(&self) -> bool {
        self.keys.values().any(|object| object.end.as_ref().is_some_and(|why| why != IMPOSSIBLE))
    }

    /// Judges all events, with an unknown outcome for the open operations. Returns the violations.
    pub(super) fn finish(&mut self) -> Vec<Violation> {
        let mut found = Vec::new();
        for (key, object) in &mut self.keys {
            for waiting in &mut object.waiting {
                if let What::Begin(_, outcome) = &mut waiting.what {
                    outcome.get_or_insert(Outcome::Info);
                }
            }
            let violation = object.advance(&self.table, self.table.work_done() + WORK_MAX);
            found.extend(violation.map(|violation| Violation { key: key.clone(), ..violation }));
        }
        found
    }

    /// Number of stored events, states and transitions.
    pub(super) fn stored_count(&self) -> usize {
        self.table.len() + self.keys.values().map(|it| it.waiting.len()).sum::<usize>()
    }

    /// The reasons why objects are not judged to the end, other than violations.
    pub(super) fn undecided_reasons(&self) -> Vec<String> {
        let failure = self.table.failure();
        let keys = self.has_too_many_keys.then(|| format!("there are more than {KEYS_MAX} keys"));
        self.keys
            .values()
            .filter_map(|object| object.end.clone())
            .chain(failure)
            .chain(keys)
            .collect()
    }

    /// Keeps only the states that are possible now.
    fn forget_transitions(&mut self) {
        let table = Arc::new(self.table.empty_copy());
        for object in self.keys.values_mut() {
            object.frontier.map_states_and_ops(
                |model| model.with_table(&table),
                |state| table.intern_state(self.table.values(*state)),
                |call| table.intern_call(self.table.call_of(*call)),
            );
        }
        self.table = table;
    }
}

impl Object {
    /// An operation ends. Its result is now known.
    fn complete(&mut self, completed: &Operation, ended: Outcome) {
        let operation = completed.invoke_index;
        let begin = self.waiting.iter_mut().rfind(|waiting| waiting.operation == operation);
        if let Some(begin) = begin {
            begin.what = What::Begin(Call::of(completed), Some(ended));
        }
        if ended == Outcome::Ok {
            let time = completed.complete_time.unwrap_or(completed.invoke_time);
            self.waiting.push_back(Waiting { operation, time, what: What::End });
        }
        self.is_new |= ended != Outcome::Info;
    }

    /// Judges all events before the first one whose outcome is unknown, unless the work of the
    /// table exceeds `limit`.
    fn advance(&mut self, table: &Table, limit: u64) -> Option<Violation> {
        while let Some(first) =
            self.waiting.pop_front_if(|first| !matches!(first.what, What::Begin(_, None)))
        {
            match judge(&mut self.frontier, table, &first, limit) {
                Ok(None) => {}
                Ok(violation) => {
                    self.stop(IMPOSSIBLE.to_owned());
                    return violation;
                }
                Err(spent) => self.stop(format!("too many states are possible ({spent})")),
            }
        }
        None
    }

    fn probe(&mut self, table: &Table) -> Option<Violation> {
        if self.waiting.is_empty() {
            return None;
        }
        let mut frontier = self.frontier.clone();
        let limit = table.work_done() + WORK_MAX;
        for waiting in &self.waiting {
            match judge(&mut frontier, table, waiting, limit) {
                Ok(None) => {}
                Ok(violation) => {
                    self.stop(IMPOSSIBLE.to_owned());
                    return violation;
                }
                Err(_) => return None,
            }
        }
        None
    }

    /// Does not judge this object any more.
    fn stop(&mut self, why: String) {
        self.waiting = VecDeque::new();
        self.end = Some(why);
    }
}

/// Adds an event. Returns a violation if the operation is impossible. The error names the limit.
fn judge(
    frontier: &mut Frontier<Own>,
    table: &Table,
    event: &Waiting,
    limit: u64,
) -> Result<Option<Violation>, String> {
    match &event.what {
        What::Begin(_, Some(Outcome::Fail)) => {}
        What::Begin(call, _) => frontier.invoke(event.operation, table.intern_call(call.clone())),
        What::End => {
            let budget = Work { table, limit };
            let mut meter = Meter::new(&budget).with_step_limit(STEPS_MAX);
            meter.check_budget(0)?;
            if !frontier.complete(event.operation, &mut meter)? && table.failure().is_none() {
                let explanation = vec![
                    format!("{} was acknowledged.", frontier.describe_op(event.operation)),
                    format!(
                        "Before it, {}; no order of the operations that were open makes it possible.",
                        frontier.describe()
                    ),
                ];
                let (index, time) = (event.operation, event.time);
                return Ok(Some(Violation { key: None, index, time, explanation }));
            }
        }
    }
    Ok(None)
}
