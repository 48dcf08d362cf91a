//! Gathers the evidence for the check `durability`: reads each written object through each node, and
//! repeats the reads that lack a write until the system has had time to catch up. Only then does a missing
//! write count as lost, and not as a stale read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use check::visibility::{FinalState, ObjectKind, Visibility, forbids_stale_reads};
use report::operations::pair_events;
use workloads::generator::Invocation;
use workloads::history::{Event, EventKind};

use crate::run::load::runner::{Dispatcher, RunnerError};
use crate::run::prepare::resolved::ResolvedRun;

/// The first pause. It doubles, so that a lost element costs only a few reads of a large set.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// Time for which reads are repeated if all replicas have reported that they have caught up.
const CAUGHT_UP_WAIT: Duration = Duration::from_millis(1_500);

/// Number of rounds in which a node is asked for an object that it does not serve. A standby never will.
const ATTEMPTS: usize = 2;

/// The functions that read a whole object.
const READS: [&str; 6] = ["read", "scan", "txn", "dequeue", "poll", "watch"];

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

/// Completes the final reads, which are the events from the index `first_final` on.
pub(super) async fn complete_final_reads(
    dispatcher: &mut Dispatcher,
    options: &ResolvedRun,
    first_final: u64,
    replicas: impl AsyncFn() -> Replicas,
) -> Result<(), RunnerError> {
    let Some(since) = dispatcher.events().get(first_final as usize).map(|it| it.time) else {
        return Ok(());
    };
    let mut waited = Duration::ZERO;
    for (round, pause) in pauses(options).into_iter().enumerate() {
        let mut operations = vec![Vec::new(); options.concurrency];
        for part in &options.parts {
            let events = part.clients.events(dispatcher.events());
            let Some(visibility) = Visibility::of(part, &events) else { continue };
            let answered_since = match replicas().await {
                // A stale read has made the run invalid, so a longer wait could only rename the failure.
                Replicas::CaughtUp if waited >= CAUGHT_UP_WAIT && forbids_stale_reads(part) => {
                    continue;
                }
                Replicas::NotRecovered => since,
                Replicas::CaughtUp | Replicas::MayLag => 0,
            };
            let states = visibility.final_states(since);
            // A delivery of messages may succeed and still end too early.
            let asks_again = round < ATTEMPTS || visibility.kind == ObjectKind::Messages;
            for (node, workers) in workers_by_node(&events, answered_since, options.concurrency) {
                let is_due = |state: &&FinalState<'_>| {
                    state.unsettled.contains(&node)
                        || state.reads.is_empty() && asks_again
                        || round < ATTEMPTS && state.reads.iter().all(|it| it.node() != node)
                };
                for (read, worker) in
                    requests(states.iter().filter(is_due)).zip(workers.iter().cycle())
                {
                    operations[*worker].push(read);
                }
            }
        }
        if operations.iter().all(Vec::is_empty) {
            break;
        }
        waited += pause;
        tokio::time::sleep(pause).await;
        dispatcher.run_operations(operations).await?;
    }
    Ok(())
}

/// The pauses before the rounds of reads, which add up to the recovery limit. A run with `--settle` has
/// had its time, and makes the same rounds without pauses.
fn pauses(options: &ResolvedRun) -> Vec<Duration> {
    let mut pauses = vec![Duration::ZERO];
    let mut left = options.recovery_limit();
    let mut pause = FIRST_PAUSE;
    while !left.is_zero() {
        pauses.push(if options.settle_time().is_some() { Duration::ZERO } else { pause.min(left) });
        left = left.saturating_sub(pause);
        pause = pause.saturating_mul(2);
    }
    pauses
}

/// The workers that now use each node, for the nodes on which an operation from the time `since` on has
/// succeeded.
fn workers_by_node(
    events: &[Event],
    since: u64,
    workers: usize,
) -> BTreeMap<Option<&str>, Vec<usize>> {
    let operations = pair_events(events);
    let answered =
        operations.iter().filter(|it| it.invocation.time >= since && it.outcome() == EventKind::Ok);
    let mut by_node = BTreeMap::from_iter(answered.map(|it| (it.node(), Vec::new())));
    let nodes = operations.iter().map(|it| ((it.process % workers as u64) as usize, it.node()));
    for (worker, node) in BTreeMap::from_iter(nodes) {
        by_node.entry(node).and_modify(|workers| workers.push(worker));
    }
    by_node
}

/// The reads of these objects. One scan or transaction reads many objects.
fn requests<'s, 'a: 's>(
    states: impl Iterator<Item = &'s FinalState<'a>>,
) -> impl Iterator<Item = Invocation> {
    let requests = states.filter_map(|state| state.request);
    let distinct = BTreeSet::from_iter(requests.map(|it| (it.f.as_str(), &it.key, &it.value)));
    distinct.into_iter().filter_map(|(f, key, value)| {
        let f = READS.into_iter().find(|known| *known == f)?;
        Some(Invocation { f, key: key.clone(), value: value.clone() })
    })
}
