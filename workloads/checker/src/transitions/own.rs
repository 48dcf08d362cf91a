//! Adapts a user-defined specification to the checkers' model interface.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use history::Value;

use super::frontier::Frontier;
use super::{Call, Table};
use crate::Budget;
use crate::linearizable::Meter;
use crate::model::{Encoded, Entry, Model, OPEN};

/// Maximum number of steps to find a later start for an explanation.
const STEPS_MAX: u64 = 200_000;
/// Minimum number of operations in an explanation, unless the history has fewer.
const SHOWN_MIN: usize = 4;

/// An object with the specification of a table.
#[derive(Clone)]
pub(crate) struct Own {
    table: Arc<Table>,
    initial: u32,
}

impl fmt::Debug for Own {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Own({})", self.describe_state(&self.initial))
    }
}

impl Own {
    /// An object with this initial state.
    pub(crate) fn new(table: Arc<Table>, initial: &Value) -> Self {
        let initial = table.intern_state(vec![initial.clone()]);
        Self { table, initial }
    }

    /// The same specification with another table. Only its transitions are used from then on.
    pub(crate) fn with_table(&self, table: &Arc<Table>) -> Self {
        Self { table: Arc::clone(table), initial: self.initial }
    }
}

impl Model for Own {
    type Op = u32;
    type State = u32;

    fn initial(&self) -> u32 {
        self.initial
    }

    fn step(&self, state: &u32, op: &u32) -> Option<u32> {
        self.table.next_state(*state, *op)
    }

    /// Always false, because any user-defined function may change some state.
    fn is_read_only(&self, _op: &u32) -> bool {
        false
    }

    /// Finds the moment at which the entries fail, and one shortly before at which no operation was
    /// open.
    fn restart(&self, entries: &[Entry<u32>], budget: &dyn Budget) -> Option<Encoded<Self>> {
        let mut moments: Vec<(u64, usize)> = Vec::with_capacity(entries.len() * 2);
        for (position, entry) in entries.iter().enumerate() {
            moments.push((entry.invoked, position));
            moments.extend((!entry.is_crashed()).then_some((entry.completed, position)));
        }
        moments.sort_unstable();
        let mut meter = Meter::new(budget).with_step_limit(STEPS_MAX);
        let mut frontier = Frontier::new(self);
        // The last moments at which no operation was open, with the states.
        let mut rests = VecDeque::from([(0, self.initial)]);
        for (moment, position) in moments {
            let entry = &entries[position];
            if moment == entry.invoked {
                frontier.invoke(position as u64, entry.op);
            } else if !frontier.complete(position as u64, &mut meter).ok()? {
                let since = |start: u64| {
                    entries.iter().filter(move |it| it.invoked >= start && it.invoked < moment)
                };
                let is_enough = |rest: &&(u64, u32)| since(rest.0).count() >= SHOWN_MIN;
                let &(start, initial) = rests.iter().rfind(is_enough).or(rests.front())?;
                let later = since(start);
                let later = later.cloned().map(|mut entry| {
                    if entry.completed > moment {
                        entry.completed = OPEN;
                    }
                    entry
                });
                return Some((Own { table: Arc::clone(&self.table), initial }, later.collect()));
            } else if let Some(states) = frontier.at_rest() {
                rests.push_back((moment, self.table.union(states)));
                if rests.len() > SHOWN_MIN {
                    rests.pop_front();
                }
            }
        }
        None
    }

    fn describe_op(&self, op: &u32) -> String {
        let Call { f, value, result } = self.table.call_of(*op);
        let argument = if value.is_null() { String::new() } else { format!(" {value}") };
        match result {
            Some(result) if result == value => format!("{f}{argument}"),
            Some(Value::Null) => format!("{f}{argument} -> nothing"),
            Some(result) => format!("{f}{argument} -> {result}"),
            None => format!("{f}{argument}"),
        }
    }

    fn describe_state(&self, state: &u32) -> String {
        let show = |value: &Value| match value {
            Value::Null => "nothing".to_owned(),
            other => other.to_string(),
        };
        let values: Vec<String> = self.table.values(*state).iter().map(show).collect();
        values.join(" or ")
    }

    fn describe_refusal(&self, state: &u32, op: &u32) -> String {
        let holds = self.describe_holding(state);
        match self.table.call_of(*op).result {
            Some(Value::Null) => format!("it returned nothing, but {holds}"),
            Some(result) => format!("it returned {result}, but {holds}"),
            None => format!("it is impossible while {holds}"),
        }
    }
}
