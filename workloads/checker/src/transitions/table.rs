//! Caches the transitions of a specification, which may be slow to evaluate.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use history::Value;
use rustc_hash::FxHashMap;

use super::{Call, Transitions};

const IMPOSSIBLE: u32 = u32::MAX;

/// The known transitions. A state here is a set of values: those that the object may have.
pub(crate) struct Table {
    transitions: Arc<dyn Transitions>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    calls: Vec<Call>,
    call_numbers: FxHashMap<Call, u32>,
    states: Vec<Vec<Value>>,
    state_numbers: FxHashMap<Vec<Value>, u32>,
    next: FxHashMap<(u32, u32), u32>,
    failure: Option<String>,
    /// Sum of the sizes of all states.
    size: usize,
    work: u64,
}

impl Table {
    /// Without any known transition.
    pub(crate) fn new(transitions: &Arc<dyn Transitions>) -> Self {
        Self { transitions: Arc::clone(transitions), known: Mutex::default() }
    }

    /// A table of the same specification, without any known transition.
    pub(crate) fn empty_copy(&self) -> Self {
        Self::new(&self.transitions)
    }

    /// Number of known calls and transitions, and the size of the known states.
    pub(crate) fn len(&self) -> usize {
        let known = self.known();
        known.calls.len() + known.size + known.next.len()
    }

    /// The work done so far: one for each lookup, plus the size of the state if it was a new one.
    pub(crate) fn work_done(&self) -> u64 {
        self.known().work
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        // Nothing is left half done if a thread panics.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The reason why the specification could not be asked, if that happened.
    pub(crate) fn failure(&self) -> Option<String> {
        self.known().failure.clone()
    }

    /// The number of a call.
    pub(crate) fn intern_call(&self, call: Call) -> u32 {
        let known = &mut *self.known();
        let next = known.calls.len() as u32;
        *known.call_numbers.entry(call).or_insert_with_key(|call| {
            known.calls.push(call.clone());
            next
        })
    }

    /// The number of the state in which the object has one of these values.
    pub(crate) fn intern_state(&self, values: Vec<Value>) -> u32 {
        self.known().state(values)
    }

    /// The state in which the object has a value of any of these states.
    pub(crate) fn union(&self, states: impl IntoIterator<Item = u32>) -> u32 {
        let known = &mut *self.known();
        let values = states.into_iter().flat_map(|state| known.states[state as usize].clone());
        let values = values.collect();
        known.state(values)
    }

    /// The call with this number.
    pub(crate) fn call_of(&self, number: u32) -> Call {
        self.known().calls[number as usize].clone()
    }

    /// The values of a state.
    pub(crate) fn values(&self, state: u32) -> Vec<Value> {
        self.known().states[state as usize].clone()
    }

    /// The state after a call. None if the call is impossible, or the specification failed.
    pub(crate) fn next_state(&self, state: u32, call: u32) -> Option<u32> {
        let known = &mut *self.known();
        if known.failure.is_some() {
            return None;
        }
        known.work += 1;
        let next = match known.next.get(&(state, call)) {
            Some(&next) => next,
            None => {
                known.work += known.states[state as usize].iter().map(size).sum::<usize>() as u64;
                let mut values = Vec::new();
                for value in &known.states[state as usize] {
                    match self.transitions.next(value, &known.calls[call as usize]) {
                        Ok(next) => values.extend(next),
                        Err(failure) => {
                            known.failure = Some(failure);
                            return None;
                        }
                    }
                }
                let next = if values.is_empty() { IMPOSSIBLE } else { known.state(values) };
                known.next.insert((state, call), next);
                next
            }
        };
        (next != IMPOSSIBLE).then_some(next)
    }
}

impl Known {
    fn state(&mut self, mut values: Vec<Value>) -> u32 {
        values.iter_mut().for_each(sort_keys);
        values.sort_unstable();
        values.dedup();
        let next = self.states.len() as u32;
        *self.state_numbers.entry(values).or_insert_with_key(|values| {
            self.size += values.iter().map(size).sum::<usize>();
            self.states.push(values.clone());
            next
        })
    }
}

/// The size of a value, roughly in values without parts.
fn size(value: &Value) -> usize {
    1 + match value {
        Value::List(list) => list.len(),
        Value::Map(map) => map.len(),
        Value::Text(text) => text.len() / size_of::<Value>(),
        _ => 0,
    }
}

/// Sorts the entries of maps, whose order means nothing.
fn sort_keys(value: &mut Value) {
    match value {
        Value::Map(map) => {
            let mut entries = map.to_vec();
            entries.iter_mut().for_each(|(_, value)| sort_keys(value));
            entries.sort_unstable();
            *value = Value::Map(entries.into());
        }
        Value::List(list) if list.iter().any(|it| matches!(it, Value::Map(_) | Value::List(_))) => {
            let mut elements = list.to_vec();
            elements.iter_mut().for_each(sort_keys);
            *value = Value::from(elements);
        }
        _ => {}
    }
}
