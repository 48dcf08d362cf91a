//! Specifications of common objects in terms of values, to judge them event by event. Queues are
//! not among them: the order of concurrent insertions shows only later, so that too many states are
//! possible. `online::collections` judges them in another way.

use std::collections::BTreeMap;

use history::Value;

use super::{Call, Transitions};
use crate::model::Initial;

/// The state of a counter or a lock of which nothing is known yet.
const ANY: &str = "any value";

/// The specification of an object, by the name of its model.
pub(crate) fn known_specification(model: &str) -> Option<Known> {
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

impl Known {
    /// The first state, as the model of the same name takes the initial value.
    pub(crate) fn start(self, initial: Option<&Initial>) -> Value {
        match (self, initial) {
            (Known::Counter | Known::Mutex, Some(Initial::Any)) => ANY.into(),
            // In a list, the registers that the map lacks may have any value.
            (Known::Registers, Some(Initial::Any)) => Value::list([Value::Null]),
            (Known::Mutex, Some(Initial::Value(value))) => {
                (value.as_bool() == Some(true) || value.as_str() == Some("locked")).into()
            }
            (Known::Counter, Some(Initial::Value(value @ Value::Int(_))))
            | (Known::Text, Some(Initial::Value(value @ Value::Text(_))))
            | (Known::Registers, Some(Initial::Value(value @ Value::Map(_)))) => value.clone(),
            _ => Value::Null,
        }
    }

    /// Whether a function changes no known object.
    pub(crate) fn is_query(f: &str) -> bool {
        matches!(f, "read" | "scan" | "list" | "members" | "contains" | "member" | "has" | "exists")
    }
}

impl Transitions for Known {
    fn next(&self, state: &Value, call: &Call) -> Result<Vec<Value>, String> {
        let f = call.f.as_str();
        let elements = state.as_list().unwrap_or_default();
        let without = |at: usize| Value::from([&elements[..at], &elements[at + 1..]].concat());
        let with = |value: &Value| Value::from([elements, std::slice::from_ref(value)].concat());
        let is_any = state.as_str() == Some(ANY);
        let held = Value::from(elements.to_vec());
        Ok(match (self, f) {
            (Known::Set, "read" | "list" | "members") => {
                let read = call.result.as_ref().map(list).transpose()?;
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
                let told = match &call.result {
                    Some(result) => told(result, element, Known::is_query(f))?,
                    None => None,
                };
                if told.is_none_or(|told| told == answer) { vec![after] } else { Vec::new() }
            }
            (Known::Counter, "add") => {
                let sum = state.as_i64().unwrap_or(0).checked_add(integer(&call.value)?);
                let sum = Value::from(sum.ok_or("the counter is too large")?);
                vec![if is_any { state.clone() } else { sum }]
            }
            (Known::Counter, "read") => match call.result.as_ref().map(integer).transpose()? {
                None => vec![state.clone()],
                Some(read) if is_any || read == state.as_i64().unwrap_or(0) => vec![read.into()],
                Some(_) => Vec::new(),
            },
            (Known::Mutex, "acquire") if !state.as_bool().unwrap_or(false) => vec![true.into()],
            (Known::Mutex, "release") if state.as_bool().unwrap_or(is_any) => vec![false.into()],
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

/// The answer in the result of an operation on an element of a set. A query must have one.
fn told(result: &Value, element: &Value, is_query: bool) -> Result<Option<bool>, String> {
    match (result, result.as_list()) {
        (Value::Bool(answer), _) if element.as_bool().is_none() => Ok(Some(*answer)),
        (_, Some([same, Value::Bool(answer)])) if same == element => Ok(Some(*answer)),
        (_, Some([same, Value::Null])) if same == element && !is_query => Ok(None),
        _ if !is_query && (result.is_null() || result == element) => Ok(None),
        _ => Err(format!("{result} is not an answer about {element}")),
    }
}

fn integer(value: &Value) -> Result<i64, String> {
    value.as_i64().ok_or_else(|| format!("{value} is not an integer"))
}

/// The elements of a list; null is the empty one.
fn list(value: &Value) -> Result<&[Value], String> {
    let empty = || value.is_null().then_some(&[][..]);
    value.as_list().or_else(empty).ok_or_else(|| format!("{value} is not a list"))
}

/// The text in a value; null is the empty one.
fn text(value: &Value) -> Result<&str, String> {
    let empty = || value.is_null().then_some("");
    value.as_str().or_else(empty).ok_or_else(|| format!("{value} is not a string"))
}

/// The map of registers after a transaction. None if a read cannot have its result.
fn transaction(state: &Value, call: &Call) -> Result<Option<Value>, String> {
    // The keys of a map in JSON are texts, also for registers that are numbers.
    let name = |register: &Value| match register {
        Value::Text(_) => register.clone(),
        other => other.to_string().as_str().into(),
    };
    let (state, is_any) = state.as_list().map_or((state, false), |list| (&list[0], true));
    let held = state.as_map().unwrap_or_default().iter();
    let mut registers: BTreeMap<Value, Value> =
        held.map(|(register, value)| (name(register), value.clone())).collect();
    let steps = call.result.as_ref().unwrap_or(&call.value);
    let unsuitable = || format!("{steps} is not a list of reads and writes");
    for step in steps.as_list().ok_or_else(unsuitable)? {
        let Some([f, register, value]) = step.as_list() else { return Err(unsuitable()) };
        match f.as_str() {
            Some("write" | "w") => drop(registers.insert(name(register), value.clone())),
            Some("read" | "r") if call.result.is_none() => {}
            Some("read" | "r") => match registers.get(&name(register)) {
                None if is_any => drop(registers.insert(name(register), value.clone())),
                held if held.unwrap_or(&Value::Null) != value => return Ok(None),
                _ => {}
            },
            _ => return Err(unsuitable()),
        }
    }
    let map = Value::Map(registers.into_iter().collect());
    Ok(Some(if is_any { Value::list([map]) } else { map }))
}

/// A list with its elements sorted.
fn sorted(elements: Value) -> Value {
    let mut elements = elements.as_list().unwrap_or_default().to_vec();
    elements.sort_unstable();
    Value::from(elements)
}
