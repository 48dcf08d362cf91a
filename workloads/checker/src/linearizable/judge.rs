//! The linearizability check: distributes keys over threads, and computes the verdict.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use history::plural::{count, format_count};
use history::{Operation, Value};
use rustc_hash::FxHashMap;

use super::counterexample::counterexample;
use super::decide::decide;
use super::meter::Meter;
use super::minimise::minimise;
use super::search::search;
use super::verify::verify;
use super::weaker_guarantees::weaker_guarantees;
use crate::findings::describe_unanswered;
use crate::model::{
    Decision, Encoded, Entry, Initial, Model, ModelInfo, ObjectModel, UnsuitableOperation,
};
use crate::table::checker;
use crate::{
    Budget, Check, CheckOptions, Counterexample, Method, PartitionCounts, Verdict, Witness,
};

/// The name of the check.
const NAME: &str = "linearizable";

/// Maximum number of counterexamples that are shown; further keys are only counted.
const COUNTEREXAMPLES_MAX: usize = 8;

/// Options of the check.
#[derive(Debug, Clone)]
pub struct LinearizableOptions {
    /// Initial value of each object.
    pub initial: Initial,
    /// Number of keys that are judged at the same time. It does not affect the result.
    pub threads: usize,
}

/// The verdict for one key.
enum KeyVerdict {
    /// Valid, with the order that explains it if it was requested.
    Valid(Option<Vec<u64>>),
    Unknown(String),
    /// Invalid, with a counterexample. Boxed, because most keys are valid.
    Invalid(Box<Counterexample>),
}

/// Checks that each key of the history is a linearizable object of `model`.
pub fn check(
    operations: &[Operation],
    model: &ModelInfo,
    options: &LinearizableOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let info = checker(model.name, Some(NAME)).expect("every model has a judge (see the test)");
    let options = CheckOptions {
        initial: Some(options.initial.clone()),
        threads: options.threads,
        ..CheckOptions::default()
    };
    (info.check)(operations, &options, budget)
}

/// Checks that each key of the history is a linearizable object of the model `M`. For the table of
/// checkers.
pub(crate) fn check_object<M: ObjectModel>(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
) -> Result<Check, UnsuitableOperation> {
    let initial = options.initial.clone().unwrap_or_else(M::usual_initial);
    let encode = |operations: &[&Operation]| M::encode(operations, &initial);
    let keys = partition_by_key(operations);
    let verdicts = judge_keys(&keys, options, budget, &encode)?;
    let invalid: Vec<&[&Operation]> = keys
        .iter()
        .zip(&verdicts)
        .filter(|(_, verdict)| matches!(verdict, KeyVerdict::Invalid(_)))
        .map(|((_, operations), _)| operations.as_slice())
        .collect();
    let still = weaker_guarantees::<M>(&invalid, &initial, budget)?;
    let mut check = summarise(&keys, verdicts, operations);
    if let Some(still) = still {
        check.summary.push_str(&still);
    }
    Ok(check)
}

/// Reads the operations on one key.
pub(crate) type Encode<'e, M> =
    &'e (dyn Fn(&[&Operation]) -> Result<Encoded<M>, UnsuitableOperation> + Sync);

/// Checks that each key of the history is a linearizable object, whose operations `encode` reads.
pub(crate) fn check_encoded<M: Model>(
    operations: &[Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
    encode: Encode<'_, M>,
) -> Result<Check, UnsuitableOperation> {
    let keys = partition_by_key(operations);
    let verdicts = judge_keys(&keys, options, budget, encode)?;
    Ok(summarise(&keys, verdicts, operations))
}

/// The verdict for each key.
fn judge_keys<M: Model>(
    keys: &[Key<'_>],
    options: &CheckOptions,
    budget: &dyn Budget,
    encode: Encode<'_, M>,
) -> Result<Vec<KeyVerdict>, UnsuitableOperation> {
    let next = AtomicUsize::new(0);
    let verdicts: Mutex<Vec<Option<Result<KeyVerdict, UnsuitableOperation>>>> =
        Mutex::new(keys.iter().map(|_| None).collect());
    let work = || {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some((key, operations)) = keys.get(number) else { return };
            let verdict = judge_object(key, operations, options, budget, encode);
            verdicts.lock().expect("no thread panics while it holds this")[number] = Some(verdict);
        }
    };
    let threads = options.threads.clamp(1, keys.len().max(1));
    std::thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(work);
        }
        work();
    });
    let verdicts = verdicts.into_inner().expect("no thread panics while it holds this");
    verdicts.into_iter().map(|verdict| verdict.expect("every key was judged")).collect()
}

/// A key with the operations on it.
type Key<'a> = (Option<Value>, Vec<&'a Operation>);

/// The operations on each key, with keys in the order of their first appearance.
pub fn partition_by_key(operations: &[Operation]) -> Vec<(Option<Value>, Vec<&Operation>)> {
    let mut numbers: FxHashMap<Option<&Value>, usize> = FxHashMap::default();
    let mut keys: Vec<(Option<Value>, Vec<&Operation>)> = Vec::new();
    for operation in operations {
        let number = *numbers.entry(operation.key.as_ref()).or_insert(keys.len());
        if number == keys.len() {
            keys.push((operation.key.clone(), Vec::new()));
        }
        keys[number].1.push(operation);
    }
    keys
}

fn judge_object<M: Model>(
    key: &Option<Value>,
    operations: &[&Operation],
    options: &CheckOptions,
    budget: &dyn Budget,
    encode: Encode<'_, M>,
) -> Result<KeyVerdict, UnsuitableOperation> {
    let (model, entries) = encode(operations)?;
    let mut meter = Meter::new(budget);
    // The exact shortcuts need a few words for each entry.
    let first = meter.check_budget(entries.len() * (size_of::<Entry<M::Op>>() * 2 + 48));
    let decision = match (first, options.method) {
        (Ok(()), Method::Fastest) => decide(&model, &entries, &mut meter),
        (Ok(()), Method::Search) => search(&model, &entries, &mut meter),
        (Err(spent), _) => Err(spent),
    };
    Ok(match decision {
        Err(spent) => KeyVerdict::Unknown(spent),
        Ok(Decision::Order(order)) => match verify(&model, &entries, &order) {
            Ok(()) => KeyVerdict::Valid(
                options
                    .witness
                    .then(|| order.iter().map(|&id| operations[id].invoke_index).collect()),
            ),
            Err(error) => {
                KeyVerdict::Unknown(format!("the witness order does not verify: {error} (a bug)"))
            }
        },
        Ok(Decision::Impossible) => {
            let (model, entries) = model.restart(&entries, budget).unwrap_or((model, entries));
            let small = minimise(&model, &entries, &meter);
            match counterexample(&model, key, operations, &entries, &small, &meter) {
                Some(counterexample) => KeyVerdict::Invalid(Box::new(counterexample)),
                None => KeyVerdict::Unknown(
                    "the counterexample does not verify: an order explains it (a bug)".to_owned(),
                ),
            }
        }
    })
}

fn summarise(
    keys: &[(Option<Value>, Vec<&Operation>)],
    verdicts: Vec<KeyVerdict>,
    operations: &[Operation],
) -> Check {
    let mut counts = PartitionCounts::default();
    let mut reason = None;
    let mut counterexamples = Vec::new();
    let mut witness = Vec::new();
    for ((key, _), verdict) in keys.iter().zip(verdicts) {
        match verdict {
            KeyVerdict::Valid(order) => {
                counts.valid += 1;
                witness.extend(order.map(|order| Witness { key: key.clone(), order }));
            }
            KeyVerdict::Unknown(spent) => {
                counts.unknown += 1;
                reason.get_or_insert_with(|| match key {
                    Some(key) => format!("key {key}: {spent}"),
                    None => spent,
                });
            }
            KeyVerdict::Invalid(counterexample) => {
                counts.invalid += 1;
                counterexamples.push(*counterexample);
            }
        }
    }
    // The simplest first, and among equals the earliest.
    counterexamples.sort_by_cached_key(|it: &Counterexample| {
        let last = it.operations.iter().map(|operation| operation.invoke_time).max();
        (it.operations.len(), last)
    });
    counterexamples.truncate(COUNTEREXAMPLES_MAX);
    let total = format_count(keys.len() as u64, "key");
    let (verdict, summary) = if counts.invalid > 0 {
        let invalid = count(counts.invalid as u64);
        (Verdict::Invalid, format!("{invalid} of {total} cannot be explained by any order"))
    } else if counts.unknown > 0 {
        (
            Verdict::Unknown,
            format!("{} of {total} could not be decided", count(counts.unknown as u64)),
        )
    } else {
        let all = format_count(operations.len() as u64, "operation");
        (
            Verdict::Valid,
            format!("{all} on {total} fit in a legal order{}", describe_unanswered(operations)),
        )
    };
    Check {
        reason,
        partitions: Some(counts),
        counterexamples,
        witness,
        ..Check::new(NAME, verdict, summary)
    }
}
