//! Waits for the replicas of a set whose reads may be stale.
//!
//! `set-full` calls an element lost if the last read lacks it. So each client repeats its final read
//! until that read has every known element, or until the recovery limit has passed. A replica that
//! never converges then has the last read, and the other replicas cannot hide it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use check::promise::Part;
use report::operations::pair;
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind, Value};

use crate::run::load::runner::{Dispatcher, RunnerError};
use crate::run::prepare::resolved::ResolvedRun;

/// The first pause. It doubles, so that a lost element costs only a few reads of a large set.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// The final read of one key by one worker.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Reader {
    worker: usize,
    key: Option<Value>,
    /// The read of a custom workload may have an argument.
    value: Value,
}

/// Repeats the incomplete reads among the events from the index `first_final` on.
pub(super) async fn wait(
    dispatcher: &mut Dispatcher,
    options: &ResolvedRun,
    first_final: u64,
) -> Result<(), RunnerError> {
    let workers = options.parts.iter().map(|part| part.clients.workers().len()).sum();
    for pause in pauses(options) {
        let mut operations = vec![Vec::new(); workers];
        for part in options.parts.iter().filter(|part| allows_late_elements(part)) {
            let events = part.clients.events(dispatcher.events());
            for Reader { worker, key, value } in incomplete(&events, first_final, workers) {
                operations[worker].push(Invocation { f: "read", key, value });
            }
        }
        if operations.iter().all(Vec::is_empty) {
            break;
        }
        tokio::time::sleep(pause).await;
        dispatcher.run_operations(operations).await?;
    }
    Ok(())
}

/// The pauses before the repetitions, which add up to the recovery limit. A run with `--settle` has
/// waited already, and gets none.
pub(crate) fn pauses(options: &ResolvedRun) -> Vec<Duration> {
    let waits = options.settle().is_none() && !options.spec.earlier_release;
    let mut left = if waits { options.recovery_limit() } else { Duration::ZERO };
    let mut pauses = Vec::new();
    let mut pause = FIRST_PAUSE;
    while !left.is_zero() {
        pauses.push(pause.min(left));
        left = left.saturating_sub(pause);
        pause = pause.saturating_mul(2);
    }
    pauses
}

/// Whether the last read of a key, in a history without concurrent operations, may still get a late
/// element.
pub(crate) fn is_late(part: &Part, events: &[Event]) -> bool {
    allows_late_elements(part) && !incomplete(events, 0, 1).is_empty()
}

fn allows_late_elements(part: &Part) -> bool {
    let expectations = part.expectations();
    !expectations.is_empty() && expectations.iter().all(|expected| expected.property == "set-full")
}

/// The readers whose last successful final read lacks an element that was acknowledged or read.
fn incomplete(events: &[Event], first_final: u64, workers: usize) -> Vec<Reader> {
    let mut known: BTreeMap<&Option<Value>, BTreeSet<&Value>> = BTreeMap::new();
    let mut final_reads: BTreeMap<Reader, &[Value]> = BTreeMap::new();
    for operation in pair(events) {
        let Some(completion) = operation.completion.filter(|it| it.kind == EventKind::Ok) else {
            continue;
        };
        let invocation = operation.invocation;
        let known = known.entry(&invocation.key).or_default();
        if invocation.f == "add" {
            known.insert(&invocation.value);
        } else if invocation.f == "read" {
            let elements: &[Value] = match &completion.value {
                Value::List(elements) => elements,
                _ => &[],
            };
            known.extend(elements);
            if invocation.index >= first_final {
                let worker = (operation.process % workers as u64) as usize;
                let Event { key, value, .. } = invocation.clone();
                final_reads.insert(Reader { worker, key, value }, elements);
            }
        }
    }
    final_reads.retain(|reader, elements| {
        BTreeSet::from_iter(elements.iter()).len() < known[&reader.key].len()
    });
    final_reads.into_keys().collect()
}
