//! Judges a history while it is being recorded, for `watch` and `--fail-fast`. See [`Watcher`].

mod collections;
mod objects;
mod open;
mod register;
mod registers;
mod watcher;
mod windows;

#[cfg(test)]
mod tests;

use history::{Operation, Value};
use rustc_hash::FxHashSet;

pub use self::watcher::{Ending, Watched, Watcher};
use super::{Anomaly, Counterexample, CounterexampleOperation};

/// The first event after which no order explains a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The key, if the history has keys.
    pub key: Option<Value>,
    /// Index of the event that proves it.
    pub index: u64,
    /// Time of that event, nanoseconds since the run began.
    pub time: u64,
    /// In words: short sentences.
    pub explanation: Vec<String>,
}

impl Violation {
    /// The violation that these operations show, at their last event.
    fn shown_by<'o>(
        key: Option<Value>,
        operations: impl Iterator<Item = &'o Operation>,
        explanation: Vec<String>,
    ) -> Violation {
        let last = |operation: &Operation| {
            let end = operation.complete_index.zip(operation.complete_time);
            end.unwrap_or((operation.invoke_index, operation.invoke_time))
        };
        let (index, time) = operations.map(last).max().unwrap_or_default();
        Violation { key, index, time, explanation }
    }

    /// The violation that a counterexample in these operations shows.
    fn of_counterexample(counterexample: Counterexample, operations: &[Operation]) -> Violation {
        let Counterexample { key, operations: shown, explanation, .. } = counterexample;
        Violation::shown_by(key, among(&shown, operations), explanation)
    }

    /// The violation that an anomaly in these operations shows.
    fn of_anomaly(anomaly: Anomaly, operations: &[Operation]) -> Violation {
        let Anomaly { key, operations: shown, mut explanation, .. } = anomaly;
        let told = shown.iter().map(|operation| format!("{}: {}", operation.label, operation.text));
        explanation.insert(0, told.collect::<Vec<_>>().join("; "));
        Violation::shown_by(key, among(&shown, operations), explanation)
    }
}

/// The operations that are shown.
fn among<'o>(
    shown: &[CounterexampleOperation],
    operations: &'o [Operation],
) -> impl Iterator<Item = &'o Operation> + use<'o> {
    let shown: FxHashSet<u64> = shown.iter().map(|operation| operation.invoke_index).collect();
    operations.iter().filter(move |operation| shown.contains(&operation.invoke_index))
}
