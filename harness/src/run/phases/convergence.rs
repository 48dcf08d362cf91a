//! Repeats the final reads that are behind, until the system has had time to catch up. Only then does a
//! missing write count as lost, and not as a stale read.
//!
//! `set-full` calls an element lost if the last read lacks it. So if that is a workload's only check, each
//! key is read through each node. A replica that never converges then has the last read, and the other
//! replicas cannot hide it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use check::promise::Part;
use report::operations::{TimedOperation, pair};
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind, Value};

use crate::run::load::runner::{Dispatcher, RunnerError};
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::visibility::Visibility;

/// The first pause. It doubles, so that a lost element costs only a few reads of a large set.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// Time for which reads are repeated if all replicas have reported that they have caught up.
const CAUGHT_UP_WAIT: Duration = Duration::from_millis(1_500);

/// A read that a process's worker has to make.
struct DueRead {
    process: u64,
    invocation: Invocation,
}

/// The elements of each key that were acknowledged or read.
struct KnownElements<'a>(BTreeMap<&'a Option<Value>, BTreeSet<&'a Value>>);

/// The state of the cluster after the wait for its recovery.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Replicas {
    /// The cluster serves, but does not report how far its replicas are.
    MayLag,
    /// Every replica has reported the position of the most advanced one.
    CaughtUp,
    /// The cluster has not recovered, so only the nodes that have answered a final read are asked again.
    NotRecovered,
}

/// Completes the final reads, which are the events from the index `first_final` on. `replicas` is only
/// awaited if a read is behind, so that a valid run makes no further request.
pub(super) async fn wait(
    dispatcher: &mut Dispatcher,
    options: &ResolvedRun,
    first_final: u64,
    replicas: impl AsyncFn() -> Replicas,
) -> Result<(), RunnerError> {
    let workers = options.concurrency;
    let mut waited = Duration::ZERO;
    for pause in pauses(options) {
        let mut due = Vec::new();
        for part in &options.parts {
            let events = part.clients.events(dispatcher.events());
            let may_be_late = options.parts_with_late_elements().any(|it| std::ptr::eq(it, part));
            let reads = if may_be_late {
                due_reads(&events, first_final)
            } else {
                unsettled_reads(part, &events, first_final)
            };
            due.extend(reads.into_iter().map(|read| (may_be_late, read)));
        }
        if !due.is_empty() {
            let state = replicas().await;
            let answering = processes_of_answering_nodes(dispatcher.events(), first_final);
            due.retain(|(may_be_late, read)| match state {
                Replicas::NotRecovered => answering.contains(&read.process),
                Replicas::CaughtUp => *may_be_late || waited < CAUGHT_UP_WAIT,
                Replicas::MayLag => true,
            });
        }
        if due.is_empty() {
            break;
        }
        let mut operations = vec![Vec::new(); workers];
        for (_, DueRead { process, invocation }) in due {
            operations[(process % workers as u64) as usize].push(invocation);
        }
        waited += pause;
        tokio::time::sleep(pause).await;
        dispatcher.run_operations(operations).await?;
    }
    Ok(())
}

/// The pauses before the rounds of reads, which add up to the recovery limit. A run with `--settle` has
/// had its time, and makes the same rounds without pauses.
pub(crate) fn pauses(options: &ResolvedRun) -> Vec<Duration> {
    if options.spec.earlier_release {
        return Vec::new();
    }
    let mut pauses = vec![Duration::ZERO];
    let mut left = options.recovery_limit();
    let mut pause = FIRST_PAUSE;
    while !left.is_zero() {
        pauses.push(if options.settle().is_some() { Duration::ZERO } else { pause.min(left) });
        left = left.saturating_sub(pause);
        pause = pause.saturating_mul(2);
    }
    pauses
}

/// Whether the last read of a key may still get a late element, in a run with one workload.
pub(crate) fn is_late(options: &ResolvedRun, events: &[Event]) -> bool {
    if options.parts_with_late_elements().next().is_none() {
        return false;
    }
    let operations = pair(events);
    let known = KnownElements::of(&operations);
    let reads = operations.iter().filter(|operation| elements(operation).is_some());
    let last_reads = BTreeMap::from_iter(reads.map(|read| (&read.invocation.key, read)));
    last_reads.values().any(|read| !known.are_in(read))
}

/// The processes of the nodes that have completed an operation since the event with the index `first`.
fn processes_of_answering_nodes(events: &[Event], first: u64) -> BTreeSet<u64> {
    let operations = pair(events);
    let answered = operations
        .iter()
        .filter(|it| it.invocation.index >= first && it.outcome() == EventKind::Ok);
    let nodes = BTreeSet::from_iter(answered.map(TimedOperation::node));
    operations.iter().filter(|it| nodes.contains(&it.node())).map(|it| it.process).collect()
}

/// For each object whose final reads miss an acknowledged write or disagree, a read through each node.
fn unsettled_reads(part: &Part, events: &[Event], first_final: u64) -> Vec<DueRead> {
    let Some(visibility) = Visibility::of(part, events) else { return Vec::new() };
    let unsettled =
        visibility.last_reads(|it| it.index >= first_final).into_iter().filter_map(|last| {
            let differing = last.current.first().filter(|_| last.disagree);
            Some(last.behind.first().map(|it| &it.read).or(differing)?.invocation)
        });
    // One scan or transaction reads many objects.
    let reads = BTreeSet::from_iter(unsettled.map(|it| (it.f.as_str(), &it.key, &it.value)));
    let answered = pair(events).into_iter().filter(|it| it.outcome() == EventKind::Ok);
    let processes = BTreeMap::from_iter(answered.map(|it| (&it.invocation.node, it.process)));
    let mut due = Vec::new();
    for (f, key, value) in reads {
        let Some(f) = ["read", "scan", "txn"].into_iter().find(|known| *known == f) else {
            continue;
        };
        let invocation = Invocation { f, key: key.clone(), value: value.clone() };
        due.extend(
            processes.values().map(|&process| DueRead { process, invocation: invocation.clone() }),
        );
    }
    due
}

/// A read for each node and key whose last successful final read is incomplete or missing. A node that
/// has never served a read, such as a standby, is not asked.
fn due_reads(events: &[Event], first_final: u64) -> Vec<DueRead> {
    let operations = pair(events);
    let known = KnownElements::of(&operations);
    let served = || operations.iter().filter(|operation| elements(operation).is_some());
    let is_final = |read: &&TimedOperation<'_>| read.invocation.index >= first_final;
    let readers = BTreeMap::from_iter(served().map(|read| (&read.invocation.node, read.process)));
    let final_reads = Vec::from_iter(served().filter(is_final));
    let keys =
        BTreeMap::from_iter(final_reads.iter().map(|it| (&it.invocation.key, it.invocation)));
    let last_reads = BTreeMap::from_iter(
        final_reads.iter().map(|read| ((&read.invocation.node, &read.invocation.key), read)),
    );
    let mut due = Vec::new();
    for (node, process) in readers {
        for Event { key, value, .. } in keys.values() {
            if last_reads.get(&(node, key)).is_none_or(|read| !known.are_in(read)) {
                let invocation = Invocation { f: "read", key: key.clone(), value: value.clone() };
                due.push(DueRead { process, invocation });
            }
        }
    }
    due
}

/// The result of a successful read.
fn elements<'a>(operation: &TimedOperation<'a>) -> Option<&'a [Value]> {
    let completion =
        operation.completion.filter(|it| it.kind == EventKind::Ok && it.f == "read")?;
    Some(if let Value::List(elements) = &completion.value { elements } else { &[] })
}

impl<'a> KnownElements<'a> {
    fn of(operations: &[TimedOperation<'a>]) -> KnownElements<'a> {
        let mut known: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for operation in operations {
            let Event { f, key, value, .. } = operation.invocation;
            let is_added = f == "add" && operation.outcome() == EventKind::Ok;
            let of_key = known.entry(key).or_default();
            of_key.extend(is_added.then_some(value));
            of_key.extend(elements(operation).into_iter().flatten());
        }
        KnownElements(known)
    }

    fn are_in(&self, read: &TimedOperation<'a>) -> bool {
        let found = BTreeSet::from_iter(elements(read).into_iter().flatten());
        self.0.get(&read.invocation.key).is_none_or(|known| known.is_subset(&found))
    }
}
