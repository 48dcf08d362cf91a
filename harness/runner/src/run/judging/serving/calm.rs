//! The calm periods of a run: the times without a fault, an election, an overload or a node that is down. Pure.

use std::collections::BTreeMap;
use std::ops::Range;

use report::operations::TimedOperation;
use workloads::history::EventKind;

use super::{Input, SECOND, SLOW};
use crate::node_journal::Change;

/// Minimum time after a heal or a start in which errors are explained. A longer fault explains them for as long again,
/// because TCP and clients back off.
pub(in crate::run) const AFTERMATH_MIN: u64 = 2 * SECOND;
/// Time before and after a change of roles in which it explains errors.
const ELECTION_MARGIN: u64 = SECOND;
/// Maximum number of elections between two faults of a simulated run that explain errors.
const ELECTIONS_MAX: usize = 3;
/// Time before and after a slow answer in which it explains errors.
const OVERLOAD_MARGIN: u64 = SECOND / 10;
/// A slow answer shows an overload only if it took this many times as long as the fastest of its function.
const SLOWDOWN_MIN: u64 = 4;

/// An operation that lies within one calm period.
pub(super) struct Calm<'a> {
    pub(super) operation: &'a TimedOperation<'a>,
    /// The number of the period.
    pub(super) period: usize,
    /// The number of faults, exits and elections before it. A node may need time to recover from each, but not from an
    /// overload.
    pub(super) upheavals: usize,
    /// Whether its node had last claimed to lead.
    pub(super) leads: bool,
}

/// The `operations` that no disturbance overlaps, in their order.
pub(super) fn operations<'a>(
    input: &Input<'_>,
    operations: &'a [TimedOperation<'a>],
) -> Vec<Calm<'a>> {
    let roles = Roles::of(input);
    let widened = |margin| move |it: Range<u64>| it.start.saturating_sub(margin)..it.end + margin;
    let mut disturbances = Vec::from_iter(outages(input).map(|it| {
        it.start..it.end.saturating_add(it.end.saturating_sub(it.start).max(AFTERMATH_MIN))
    }));
    let elections = explaining_elections(input, &roles, &disturbances);
    let first_fault = disturbances.iter().map(|it| it.start).min().unwrap_or(u64::MAX);
    disturbances.extend(elections.into_iter().map(widened(ELECTION_MARGIN)));
    let mut upheavals = Vec::from_iter(disturbances.iter().map(|it| it.start));
    // An election that nothing has caused gives no time to recover.
    upheavals.retain(|start| !input.is_simulated || *start >= first_fault);
    upheavals.sort_unstable();
    disturbances.extend(overloads(input, operations).into_iter().map(widened(OVERLOAD_MARGIN)));
    disturbances.sort_by_key(|it| it.start);
    disturbances.dedup_by(|later, earlier| {
        let overlaps = later.start <= earlier.end;
        if overlaps {
            earlier.end = earlier.end.max(later.end);
        }
        overlaps
    });
    let calm = |operation: &'a TimedOperation<'a>| {
        let (start, end) = (operation.invocation.time, operation.end()?);
        let period = disturbances.partition_point(|it| it.end < start);
        let leads = operation.node().is_some_and(|node| roles.leads(node, start));
        let is_calm = disturbances.get(period).is_none_or(|it| end < it.start);
        let upheavals = upheavals.partition_point(|it| *it <= start);
        is_calm.then_some(Calm { operation, period, upheavals, leads })
    };
    operations.iter().filter_map(calm).collect()
}

/// The changes of roles that explain errors. In virtual time no busy machine causes elections, so a cluster that keeps
/// electing between two `faults` is unstable.
fn explaining_elections(
    input: &Input<'_>,
    roles: &Roles,
    faults: &[Range<u64>],
) -> Vec<Range<u64>> {
    let stretch = |time: u64| {
        let is_free = input.is_simulated && !faults.iter().any(|it| it.contains(&time));
        is_free.then(|| faults.iter().filter(|it| it.start < time).count())
    };
    let wins = roles.claims.values().flat_map(|all| &all[1..]).filter(|(_, leads)| *leads);
    let mut counts = BTreeMap::<usize, usize>::new();
    wins.filter_map(|(time, _)| stretch(*time)).for_each(|it| *counts.entry(it).or_default() += 1);
    let is_unstable = |time| stretch(time).and_then(|it| counts.get(&it)) > Some(&ELECTIONS_MAX);
    roles.changes.iter().filter(|it| !is_unstable(it.end)).cloned().collect()
}

/// The times of the faults, and those in which a node had exited. The check `crash` judges an exit.
fn outages(input: &Input<'_>) -> impl Iterator<Item = Range<u64>> {
    let of_faults = input
        .faults
        .iter()
        .filter_map(|fault| Some(fault.install_began()?..fault.healed_time.unwrap_or(u64::MAX)));
    let exits =
        input.journal.iter().enumerate().filter(|(_, it)| matches!(it.change, Change::Exited(_)));
    let of_exits = exits.filter_map(|(position, exit)| {
        let mut later = input.journal[position..].iter().filter(|it| it.node == exit.node);
        let start = later.find(|it| matches!(it.change, Change::Started));
        Some(exit.time?..start.and_then(|it| it.time).unwrap_or(u64::MAX))
    });
    of_faults.chain(of_exits)
}

/// The times of the successful operations that were slow, also for their function. A node that gave quick answers of the
/// same kind meanwhile was not overloaded.
fn overloads<'a>(input: &Input<'_>, operations: &[TimedOperation<'a>]) -> Vec<Range<u64>> {
    let succeeded = operations.iter().filter(|it| it.outcome() == EventKind::Ok);
    let succeeded = Vec::from_iter(succeeded.filter_map(|it| Some((it, it.start()..it.end()?))));
    let latency = |time: &Range<u64>| time.end.saturating_sub(time.start);
    let kind = |it: &TimedOperation<'a>| (it.node(), (input.is_read)(it.invocation));
    let mut fastest = BTreeMap::new();
    let mut quick = BTreeMap::<_, BTreeMap<u64, u64>>::new();
    for (operation, time) in &succeeded {
        let least = fastest.entry(&operation.invocation.f).or_insert(u64::MAX);
        *least = latency(time).min(*least);
        if latency(time) < OVERLOAD_MARGIN {
            quick.entry(kind(operation)).or_default().insert(time.start, time.end);
        }
    }
    let is_overtaken = |operation: &TimedOperation<'a>, time: &Range<u64>| {
        let later = quick.get(&kind(operation)).map(|it| it.range(time.start + OVERLOAD_MARGIN..));
        later.and_then(|mut it| it.next()).is_some_and(|(_, end)| end + OVERLOAD_MARGIN < time.end)
    };
    let slow = succeeded.iter().filter(|(operation, time)| {
        latency(time) >= SLOW.max(fastest[&operation.invocation.f] * SLOWDOWN_MIN)
            && !is_overtaken(operation, time)
    });
    slow.map(|(_, time)| time.clone()).collect()
}

/// What the samples say about who leads. A node that does not answer keeps its role.
struct Roles {
    /// For each node, the times from which it claimed to lead or not to lead.
    claims: BTreeMap<String, Vec<(u64, bool)>>,
    /// The times between two answers of a node in which it has begun or ceased to lead.
    changes: Vec<Range<u64>>,
}

impl Roles {
    fn of(input: &Input<'_>) -> Roles {
        let mut roles = Roles { claims: BTreeMap::new(), changes: Vec::new() };
        let mut latest = BTreeMap::new();
        for sample in &input.facts.roles {
            for (node, role) in &sample.nodes {
                let leads = role.is_leader();
                let before = latest.insert(node, (sample.time, leads));
                if before.is_none_or(|(_, led)| led != leads) {
                    roles.claims.entry(node.to_string()).or_default().push((sample.time, leads));
                    roles.changes.extend(before.map(|(time, _)| time..sample.time));
                }
            }
        }
        roles
    }

    fn leads(&self, node: &str, time: u64) -> bool {
        let claims = self.claims.get(node).map_or(&[][..], Vec::as_slice);
        let known = claims.partition_point(|(since, _)| *since <= time);
        claims.get(known.saturating_sub(1)).is_some_and(|(_, leads)| *leads)
    }
}
