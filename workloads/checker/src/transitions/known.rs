//! Specifications of common objects in terms of values, to judge them event by event. Queues are
//! not among them: the order of concurrent insertions shows only later, so that too many states are
//! possible. `online::collections` judges them in another way.

use std::collections::BTreeMap;

use history::Value;

use super::{Call, Transitions};

/// The specification of an object, by the name of its model. The state is null at first.
pub(crate) fn known(model: &str) -> Option<Known> {
    Some(match model {
        "set" | "set-full" | "grow-only-set" => Known::Set,
        "counter" => Known::Counter,
        "mutex" => Known::Mutex,
        "kv-append" => Known::Text,
        "multi-register" => Known::Registers,
        _ => return None,
    })
}

/// A common object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Known {
    Set,
    Counter,
    Mutex,
    Text,
    Registers,
}

impl Transitions for Known {
    fn next(&self, state: &Value, call: &Call) -> Result<Vec<Value>, String> {
        let f = call.f.as_str();
        let elements = state.as_list().unwrap_or_default();
        let without = |at: usize| Value::from([&elements[..at], &elements[at + 1..]].concat());
        let with = |value: &Value| Value::from([elements, std::slice::from_ref(value)].concat());
        let is = |result: &Value| call.result.as_ref().is_none_or(|known| known == result);
        let held = Value::from(elements.to_vec());
        Ok(match (self, f) {
            (Known::Set, "read" | "list" | "members") => {
                let read = call.result.as_ref().map(|read| read.as_list().unwrap_or_default());
                let read = read.map(|list| sorted(Value::from(list.to_vec())));
                if read.is_none_or(|read| read == held) { vec![held] } else { Vec::new() }
            }
            (Known::Set, _) => {
                // Arguments and results may be pairs of the element and an answer.
                let element = match call.value.as_list() {
                    Some([element, Value::Null | Value::Bool(_)]) => element,
                    _ => &call.value,
                };
                let place = elements.iter().position(|it| it == element);
                let (answer, after) = match (f, place) {
                    ("add" | "insert" | "put", None) => (true, sorted(with(element))),
                    ("add" | "insert" | "put", Some(_)) => (false, held),
                    ("remove" | "delete" | "discard", Some(at)) => (true, without(at)),
                    ("remove" | "delete" | "discard", None) => (false, held),
                    ("contains" | "member" | "has" | "exists", place) => (place.is_some(), held),
                    _ => return Err(format!("the function {f} is unknown")),
                };
                let told = call.result.as_ref().and_then(|result| match result.as_list() {
                    Some([_, answer]) => answer.as_bool(),
                    _ => result.as_bool(),
                });
                if told.is_none_or(|told| told == answer) { vec![after] } else { Vec::new() }
            }
            (Known::Counter, "add") => {
                let sum = state.as_i64().unwrap_or(0).checked_add(call.value.as_i64().unwrap_or(1));
                vec![Value::from(sum.ok_or("the counter is too large")?)]
            }
            (Known::Counter, "read") => {
                let sum = Value::from(state.as_i64().unwrap_or(0));
                if is(&sum) { vec![sum] } else { Vec::new() }
            }
            (Known::Mutex, "acquire") if !state.as_bool().unwrap_or(false) => vec![true.into()],
            (Known::Mutex, "release") if state.as_bool().unwrap_or(false) => vec![false.into()],
            (Known::Mutex, "acquire" | "release") => Vec::new(),
            (Known::Text, "read" | "scan") => {
                let read = call.result.as_ref().map(text).transpose()?;
                let is_held = read.is_none_or(|read| Ok(read) == text(state));
                if is_held { vec![state.clone()] } else { Vec::new() }
            }
            (Known::Text, "write") => vec![text(&call.value)?.into()],
            (Known::Text, "append") => {
                vec![[text(state)?, text(&call.value)?].concat().as_str().into()]
            }
            (Known::Text, "delete") => vec!["".into()],
            (Known::Registers, "txn") => Vec::from_iter(transaction(state, call)?),
            _ => return Err(format!("the function {f} is unknown")),
        })
    }
}

/// The text in a value; null is the empty one.
fn text(value: &Value) -> Result<&str, String> {
    let empty = || value.is_null().then_some("");
    value.as_str().or_else(empty).ok_or_else(|| format!("{value} is no text"))
}

/// The map of registers after a transaction. None if a read cannot have its result.
fn transaction(state: &Value, call: &Call) -> Result<Option<Value>, String> {
    // The keys of a map in JSON are texts, also for registers that are numbers.
    let name = |register: &Value| match register {
        Value::Text(_) => register.clone(),
        other => other.to_string().as_str().into(),
    };
    let held = state.as_map().unwrap_or_default().iter();
    let mut registers: BTreeMap<Value, Value> =
        held.map(|(register, value)| (name(register), value.clone())).collect();
    let steps = call.result.as_ref().unwrap_or(&call.value);
    let unsuitable = || format!("{steps} is no list of reads and writes");
    for step in steps.as_list().ok_or_else(unsuitable)? {
        let Some([f, register, value]) = step.as_list() else { return Err(unsuitable()) };
        match f.as_str() {
            Some("write" | "w") => drop(registers.insert(name(register), value.clone())),
            Some("read" | "r") => {
                let held = registers.get(&name(register)).unwrap_or(&Value::Null);
                if call.result.is_some() && held != value {
                    return Ok(None);
                }
            }
            _ => return Err(unsuitable()),
        }
    }
    Ok(Some(Value::Map(registers.into_iter().collect())))
}

/// A list with its elements sorted.
fn sorted(elements: Value) -> Value {
    let mut elements = elements.as_list().unwrap_or_default().to_vec();
    elements.sort_unstable();
    Value::from(elements)
}
