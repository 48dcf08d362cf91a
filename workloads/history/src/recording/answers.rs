//! Compares completions with their invocations.

use smol_str::SmolStr;

use crate::plural::format_count;
use crate::{Operation, Value};

/// Functions whose completion repeats the argument, if it has a value.
const REPEATING: &[&str] = &["write", "enqueue", "push", "insert", "cas"];

/// Completions that did not repeat the argument of their invocation.
#[derive(Debug, Default)]
pub(super) struct Answers {
    others: u64,
    first: Option<(SmolStr, u64, Value, Value)>,
    /// Whether a write was invoked with a value.
    has_arguments: bool,
    /// The first write whose value is in its completion only.
    late: Option<u64>,
}

impl Answers {
    /// Compares the result of a successful operation with its argument. An error is the reason why
    /// the result cannot be that of the operation.
    pub(super) fn check(&mut self, operation: &Operation) -> Result<(), String> {
        let (asked, told) = (&operation.invoked, &operation.result);
        if let (Some(asked), Some(told)) = (steps(asked), steps(told)) {
            return check_steps(asked, told);
        }
        if operation.f == "write" {
            self.has_arguments |= !asked.is_null();
            if asked.is_null() && matches!(told, Value::Int(_) | Value::Float(_) | Value::List(_)) {
                self.late.get_or_insert(operation.invoke_index);
            }
        }
        if REPEATING.contains(&operation.f.as_str()) && is_comparable(asked, told) && asked != told
        {
            self.others += 1;
            self.first.get_or_insert_with(|| {
                (operation.f.clone(), operation.invoke_index, asked.clone(), told.clone())
            });
        }
        Ok(())
    }

    /// The first write whose value is in its completion only, if that is so for all.
    pub(super) fn without_argument(&self) -> Option<u64> {
        self.late.filter(|_| !self.has_arguments)
    }

    /// A note about the completions that did not repeat the argument.
    pub(super) fn note(&self) -> Option<String> {
        let (f, index, asked, told) = self.first.as_ref()?;
        Some(format!(
            "{} did not repeat the value of the invocation, which is taken as the right one (first: \
            {f} {asked} of event {index}, answered with {told})",
            format_count(self.others, "completion")
        ))
    }
}

/// The steps of a transaction.
fn steps(value: &Value) -> Option<&[Value]> {
    let steps = value.as_list().filter(|steps| !steps.is_empty())?;
    let is_step = |step: &Value| matches!(step.as_list(), Some([Value::Text(_), ..]));
    steps.iter().all(is_step).then_some(steps)
}

fn check_steps(asked: &[Value], told: &[Value]) -> Result<(), String> {
    if asked.len() != told.len() {
        let steps = format_count(asked.len() as u64, "step");
        return Err(format!("{steps} invoked, {} answered", told.len()));
    }
    match asked.iter().zip(told).find(|(asked, told)| !fits(asked, told)) {
        Some((asked, told)) => Err(format!("{asked} was answered with {told}")),
        None => Ok(()),
    }
}

/// Whether a step of a completion can be that of the invocation: the same function on the same key,
/// and the same value if it writes.
fn fits(asked: &Value, told: &Value) -> bool {
    let (Some([f, asked @ ..]), Some([g, told @ ..])) = (asked.as_list(), told.as_list()) else {
        return false;
    };
    let f = short(f);
    if f != short(g) {
        return false;
    }
    match (f, asked, told) {
        // A poll of a log asks for no key, or for a map that the answer fills.
        (_, [], _) | (Some("poll"), _, _) => true,
        (Some("append"), asked, told) => asked == told,
        // The version of the write may follow.
        (Some("w"), asked, told) => told.starts_with(asked) && told.len() <= asked.len() + 1,
        (_, [asked, ..], [told, ..]) => asked == told,
        (_, _, []) => false,
    }
}

/// The short name of a function.
fn short(f: &Value) -> Option<&str> {
    Some(match f.as_str()? {
        "read" => "r",
        "write" => "w",
        other => other,
    })
}

/// Whether two values are of the same kind, so that a difference is no other way of answering.
fn is_comparable(asked: &Value, told: &Value) -> bool {
    match (asked, told) {
        (Value::Int(_), Value::Int(_)) | (Value::Text(_), Value::Text(_)) => true,
        (Value::List(asked), Value::List(told)) => {
            asked.len() == told.len()
                && asked.iter().zip(told.iter()).all(|(asked, told)| {
                    !matches!(asked, Value::List(_)) && is_comparable(asked, told)
                })
        }
        _ => false,
    }
}
