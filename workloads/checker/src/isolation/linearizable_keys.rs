//! Serializable transactions on keys that are each linearizable, as some databases promise: no
//! transaction reads a stale value, but transactions on different keys may seem to be reordered.

use history::{Operation, Value};

use super::level::Level;
use super::table::check_level;
use super::transactions::stated_steps;
use crate::model::UnsuitableOperation;
use crate::{Budget, Check, CheckOptions, CheckerInfo, Verdict};

const NAME: &str = "serializable-linearizable-keys";

/// One row for each model.
pub(crate) const CHECKERS: &[CheckerInfo] =
    &[row(&["list-append"], lists), row(&["rw-register"], registers)];

const fn row(models: &'static [&'static str], check: crate::CheckFn) -> CheckerInfo {
    let about = "Transactions fit in one order, and those on each key keep the order of real time.";
    CheckerInfo { models, property: NAME, about, check }
}

fn lists(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    check("list-append", operations, options, budget)
}

fn registers(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    check("rw-register", operations, options, budget)
}

fn check(
    model: &str,
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let named = |check: Check| Check { name: NAME.to_owned(), ..check };
    let whole = check_level(model, Level::Serializable, operations, options, budget)?;
    if whole.verdict == Verdict::Invalid {
        return Ok(named(whole));
    }
    // Linearizability is local (Herlihy and Wing 1990): single-key operations fit in one order that
    // keeps real time if, and only if, those on each key do.
    let parts = parts(operations);
    let keys = check_level(model, Level::StrictSerializable, &parts, options, budget)?;
    Ok(match keys.verdict {
        Verdict::Invalid => Check {
            summary: format!("serializable, but a key is not linearizable: {}", keys.summary),
            broken: vec![NAME.to_owned()],
            ..named(keys)
        },
        Verdict::Unknown if whole.verdict == Verdict::Valid => named(keys),
        _ => named(whole),
    })
}

/// The steps of each transaction on each key, as operations of their own.
fn parts(operations: &[Operation]) -> Vec<Operation> {
    let mut parts: Vec<Operation> = Vec::with_capacity(operations.len() * 2);
    for operation in operations {
        let steps = |value: &Value| value.as_list().map(<[Value]>::to_vec).unwrap_or_default();
        let (asked, told) = (steps(&operation.invoked), steps(&operation.result));
        let mut keys: Vec<&Value> = stated_steps(operation).iter().map(|step| &step[1]).collect();
        keys.sort_unstable();
        keys.dedup();
        for key in keys {
            let on = |steps: &[Value]| match steps {
                [] => Value::Null,
                steps => Value::list(steps.iter().filter(|step| step[1] == *key).cloned()),
            };
            parts.push(Operation {
                // The parts of a transaction have no order.
                process: parts.len() as u64,
                invoked: on(&asked),
                result: on(&told),
                ..operation.clone()
            });
        }
    }
    parts
}
