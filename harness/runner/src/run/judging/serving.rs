//! The check `serving`: finds errors that nothing explains. Pure.
//!
//! A fault explains the errors until some time after its heal. An election or an overload explains those around it.
//! A correct "no" is no error, nor is a refusal that may be one, and `client.expected` declares others. Any remaining
//! error could still be a stale connection. So only four things are a violation:
//!
//! - A node goes back and forth between serving a kind of request and failing it.
//! - For seconds, a node fails a kind of request that it has served in the same role.
//! - For seconds, a node fails a kind of request that it has never served, but that followers do serve.
//! - After the last heal, a node fails every read of one key, and serves the reads of others.
//!
//! Any other node that never serves a kind of request may be broken, or a standby. The check is then unknown, unless the
//! adapter file tells which.

mod calm;
mod errors;
mod refusals;

use std::collections::{BTreeMap, BTreeSet};

use check::anomalies::examples::one_operation;
use record::FaultRecord;
use report::checklist::SERVING;
use report::operations::{TimedOperation, pair_events};
use report::results::RunFacts;
use report::words;
use workloads::checker::{Anomaly, Check, Verdict};
use workloads::history::effect::continues_session;
use workloads::history::{Event, EventKind};

pub(in crate::run) use self::calm::AFTERMATH_MIN;
use self::calm::Calm;
use self::errors::{Errors, error_of};
pub(in crate::run) use self::refusals::{Meaning, Removed};
use crate::failure::{Failure, Signature, identity_of};
use crate::node_journal::NodeEvent;

const SECOND: u64 = 1_000_000_000;
/// A node that refuses a kind of request for this long, and this many times, has an outage.
const OUTAGE: (u64, usize) = (5 * SECOND / 2, 10);
/// The same if the requests may also time out, in a simulated and in a real run. A busy machine can stall
/// a real run for seconds.
const STALL_SIMULATED: (u64, usize) = (4 * SECOND, 5);
const STALL_REAL: (u64, usize) = (15 * SECOND, 5);
/// A node may close a connection that was idle for this long.
const IDLE_MIN: u64 = SECOND / 2;
/// An answer that takes this long is slow.
const SLOW: u64 = SECOND / 2;
/// Relapses within this time count once.
const BURST: u64 = SECOND / 5;
/// Number of relapses in one calm period that are a violation. Fewer may be stale connections of a pool.
const RELAPSES_MIN: usize = 4;
/// Relapses have ceased if none came for this many times the longest gap between two.
const QUIET_GAPS: u64 = 2;
/// Number of failed reads of one key that are a violation.
const REFUSALS_MIN: usize = 3;
/// Maximum number of different errors that get an example.
const EXAMPLES_MAX: usize = 8;
/// Longest error in a sentence, in characters.
const ERROR_MAX: usize = 200;
const RELAPSE: &str = "unexplained-error";
const LONG_OUTAGE: &str = "unexplained-outage";
const REFUSED_KEY: &str = "refused-key";

/// What the check reads of a run.
pub(in crate::run) struct Input<'a> {
    pub(in crate::run) events: &'a [Event],
    pub(in crate::run) faults: &'a [FaultRecord],
    pub(in crate::run) facts: &'a RunFacts,
    pub(in crate::run) journal: &'a [NodeEvent],
    pub(in crate::run) is_simulated: bool,
    /// The meaning of an invocation, by its workload.
    pub(in crate::run) meaning: &'a dyn Fn(&Event) -> Meaning,
    /// Whether nodes that do not lead may refuse whole kinds of request.
    pub(in crate::run) has_standbys: bool,
    /// Whether an invocation only reads.
    pub(in crate::run) is_read: &'a dyn Fn(&Event) -> bool,
    /// Whether the adapter file declares an error.
    pub(in crate::run) is_declared: &'a dyn Fn(&str) -> bool,
}

/// A kind of request. Two workloads may have the same function, and a node may fail it for only one of them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Kind<'a> {
    workload: &'static str,
    f: &'a str,
    is_read: bool,
}

impl Input<'_> {
    fn kind<'a>(&self, operation: &TimedOperation<'a>) -> Kind<'a> {
        let invocation = operation.invocation;
        let (workload, f) = ((self.meaning)(invocation).workload, invocation.f.as_str());
        Kind { workload, f, is_read: (self.is_read)(invocation) }
    }
}

pub(in crate::run) fn check(input: &Input<'_>) -> Check {
    let operations = pair_events(input.events);
    let calm = calm::operations(input, &operations);
    let errors = Errors::of(input, &operations, &calm);
    let mut found = relapses(input, &calm, &errors);
    found.extend(outages(input, &calm, &errors));
    found.extend(absentees(input, &operations, &calm, &errors));
    found.extend(refused_keys(input, &operations, &errors));
    let mut seen = BTreeSet::new();
    found.retain(|(operation, ..)| seen.insert(error_of(operation).map(identity_of)));
    let Some((first, ..)) = found.first() else {
        if let Some(summary) = unproved(input, &operations, &calm, &errors) {
            return Check::new(SERVING, Verdict::Unknown, summary);
        }
        let count = words::format_count(calm.len() as u64, "operation");
        let summary = format!("no node kept failing requests in {count} outside of faults");
        return Check::new(SERVING, Verdict::Valid, summary);
    };
    let error = error_of(first).unwrap_or_default();
    let summary = format!(
        "{} fails requests that no fault explains: {}",
        first.node().unwrap_or("a node"),
        words::shorten(error, ERROR_MAX)
    );
    let anomalies = found.into_iter().take(EXAMPLES_MAX).map(example).collect();
    Check { anomalies, ..Check::new(SERVING, Verdict::Invalid, summary) }
}

/// One failure for each different error in an invalid `check`.
pub(in crate::run) fn failures(check: &Check, events: &[Event]) -> Vec<Failure> {
    let operations = pair_events(events);
    let of_anomaly = |anomaly: &Anomaly| {
        let index = anomaly.operations.first().map(|it| it.invoke_index);
        let operation = operations.iter().find(|it| Some(it.invocation.index) == index);
        let message = operation.and_then(error_of).map(identity_of);
        let signature = Signature { message, ..Signature::of_check(SERVING) };
        Failure::shown_by(signature, Check { anomalies: vec![anomaly.clone()], ..check.clone() })
    };
    check.anomalies.iter().map(of_anomaly).collect()
}

/// An operation with an unexplained error, the kind of its anomaly, and the evidence in a sentence.
type Found<'a> = (&'a TimedOperation<'a>, &'static str, String);

fn example((operation, kind, evidence): Found<'_>) -> Anomaly {
    let error = error_of(operation).unwrap_or_default();
    let text = format!("{} -> {}", operation.text(), words::shorten(error, ERROR_MAX));
    let mut anomaly = one_operation(kind, operation, text, evidence);
    anomaly.explanation.extend(systems::pattern_for(error, error).map(|pattern| {
        format!("If that is a correct answer, write `expected = [{pattern}]` in [client].")
    }));
    anomaly
}

/// The errors between two successes of the same node and kind of request in one calm period, if there are enough.
/// Errors without a success between them count once. A wrong "no" comes from no stale connection, so it needs only
/// an earlier success.
fn relapses<'a>(input: &Input<'_>, calm: &[Calm<'a>], errors: &Errors) -> Vec<Found<'a>> {
    let stale = stale_connections(calm, errors);
    // For each series that has had a success: its first error since, and when it last failed.
    let mut series = BTreeMap::<_, (Option<&TimedOperation<'_>>, u64)>::new();
    let mut by_period = BTreeMap::<usize, Vec<&TimedOperation<'_>>>::new();
    for &Calm { period, operation, .. } in calm {
        let (node, invocation) = (operation.node(), operation.invocation);
        let name = (period, node, input.kind(operation));
        if operation.outcome() == EventKind::Ok {
            let (error, failed_until) = series.entry(name).or_default();
            by_period
                .entry(period)
                .or_default()
                .extend(error.take_if(|_| *failed_until <= invocation.time));
        } else if errors.is_wrong_no(operation) && series.contains_key(&name) {
            by_period.entry(period).or_default().push(operation);
        } else if errors.is_unexplained(operation)
            && !stale.contains(&invocation.index)
            && let Some((error, failed_until)) = series.get_mut(&name)
            && error.is_none()
        {
            (*error, *failed_until) = (Some(operation), operation.end().unwrap_or(u64::MAX));
        }
    }
    let found = |(period, mut all): (usize, Vec<&'a TimedOperation<'a>>)| {
        all.sort_by_key(|it| it.invocation.time);
        // A node that drops all connections at once fails several kinds of request.
        all.dedup_by(|later, earlier| later.invocation.time - earlier.invocation.time < BURST);
        if all.len() >= RELAPSES_MIN && is_gradual_recovery(input, calm, period, &all) {
            all.clear();
        }
        let evidence = format!(
            "A failed although its node was serving requests of its kind. That happened {} in a time without \
             a fault, an election or an overload.",
            words::format_count(all.len() as u64, "time")
        );
        let count = if all.len() < RELAPSES_MIN { 0 } else { all.len() };
        all.into_iter().take(count).map(move |it| (it, RELAPSE, evidence.clone()))
    };
    by_period.into_iter().flat_map(found).collect()
}

/// Whether the `relapses` of a calm `period` follow a fault, and have clearly ceased within the recovery limit, as when a
/// circuit breaker lets more and more requests through.
fn is_gradual_recovery(
    input: &Input<'_>,
    calm: &[Calm<'_>],
    period: usize,
    relapses: &[&TimedOperation<'_>],
) -> bool {
    let times = Vec::from_iter(relapses.iter().map(|it| it.invocation.time));
    let (Some(first), Some(last)) = (times.first(), times.last()) else { return false };
    let heals = input.faults.iter().filter_map(|it| it.healed_time);
    let longest_gap = times.array_windows().map(|[one, next]| next - one).max().unwrap_or(0);
    let ceased = last + SECOND.max(QUIET_GAPS * longest_gap);
    heals.filter(|heal| heal <= first).any(|heal| last - heal <= input.facts.recovery_limit)
        && calm.iter().any(|it| it.period == period && it.operation.invocation.time >= ceased)
}

/// The indexes of the errors that may come from a connection which the node had closed: those of a process that was
/// not just served in this calm period, or was idle for longer than any connection to its node is seen to last.
fn stale_connections(calm: &[Calm<'_>], errors: &Errors) -> BTreeSet<u64> {
    let mut served_at = BTreeMap::new();
    let mut longest_idle = BTreeMap::new();
    let mut failed = Vec::new();
    for &Calm { period, operation, .. } in calm {
        let connection = (period, operation.node(), operation.process);
        let idle =
            served_at.remove(&connection).map(|at| operation.invocation.time.saturating_sub(at));
        if !errors.is_served(operation) {
            failed.push((operation, idle));
        } else {
            served_at.extend(operation.end().map(|end| (connection, end)));
            let longest = longest_idle.entry(operation.node()).or_insert(IDLE_MIN);
            *longest = idle.unwrap_or(0).max(*longest);
        }
    }
    failed.retain(|(it, idle)| idle.is_none() || *idle > longest_idle.get(&it.node()).copied());
    failed.into_iter().map(|(it, _)| it.invocation.index).collect()
}

/// The first error of each long outage of one node and kind of request. The node must have served that kind in its
/// present role. After a fault or an election it may still be recovering, until it has served a read of the
/// workload again, or a change. If it serves reads and others take changes, it has only the recovery limit for that.
fn outages<'a>(input: &Input<'_>, calm: &[Calm<'a>], errors: &Errors) -> Vec<Found<'a>> {
    let (mut offered, mut recovered) =
        (BTreeSet::new(), BTreeSet::<((usize, &str), _, bool)>::new());
    let mut open = BTreeMap::<_, Vec<&TimedOperation<'_>>>::new();
    let (mut all, mut calm_since) = (Vec::new(), BTreeMap::new());
    for &Calm { operation, period, upheavals, leads } in calm {
        let time = operation.invocation.time;
        let is_overdue = time.saturating_sub(*calm_since.entry(upheavals).or_insert(time))
            > input.facts.recovery_limit;
        let (node, kind) = (operation.node(), input.kind(operation));
        let (offer, recovery) =
            ((node, leads, kind), ((upheavals, kind.workload), node, kind.is_read));
        // The check of the recovery judges a node that serves nothing, and a cluster that takes no changes.
        let lacks_only_changes = || {
            recovered.contains(&(recovery.0, node, true))
                && recovered.iter().any(|it| it.0 == recovery.0 && !it.2)
        };
        if errors.is_served(operation) {
            offered.insert(offer);
            recovered.insert(recovery);
            all.extend(open.remove(&(period, offer)));
        } else if offered.contains(&offer)
            && (recovered.contains(&recovery) || is_overdue && lacks_only_changes())
            && is_refused(operation, errors)
        {
            open.entry((period, offer)).or_default().push(operation);
        }
    }
    // A cluster that has not recovered is a failure of its own.
    all.extend(open.into_values().filter(|_| input.facts.recovery.is_some()));
    let judged = |errors: Vec<&'a TimedOperation<'a>>| {
        let refusals = Vec::from_iter(errors.iter().copied().filter(|it| is_prompt(it)));
        as_outage(&errors, stall(input)).or_else(|| as_outage(&refusals, OUTAGE))
    };
    all.into_iter().filter_map(judged).collect()
}

/// The first error of each follower that has not yet served a kind of request, although a node that never led serves that
/// kind. Otherwise it may be a standby. After a fault it may be recovering, so errors count there only if it never serves
/// that kind.
fn absentees<'a>(
    input: &Input<'_>,
    operations: &[TimedOperation<'_>],
    calm: &[Calm<'a>],
    errors: &Errors,
) -> Vec<Found<'a>> {
    let roles = input.facts.roles.iter().flat_map(|sample| &sample.nodes);
    let leaders = roles.filter(|(_, role)| role.is_leader()).map(|(node, _)| node.to_string());
    let leaders = BTreeSet::from_iter(leaders);
    let mut by_followers = BTreeMap::<_, usize>::new();
    for it in calm.iter().map(|it| it.operation).filter(|it| it.outcome() == EventKind::Ok) {
        if it.node().is_some_and(|node| !leaders.is_empty() && !leaders.contains(node)) {
            *by_followers.entry(input.kind(it)).or_default() += 1;
        }
    }
    let mut first_served = BTreeMap::new();
    for it in operations.iter().filter(|it| errors.is_served(it)) {
        first_served.entry((it.node(), input.kind(it))).or_insert(it.invocation.time);
    }
    let mut failed = BTreeMap::<_, Vec<&TimedOperation<'_>>>::new();
    for &Calm { operation, upheavals, .. } in calm.iter().filter(|it| !it.leads) {
        let is_absent = first_served
            .get(&(operation.node(), input.kind(operation)))
            .is_none_or(|first| upheavals == 0 && operation.invocation.time < *first);
        if is_absent
            && by_followers.get(&input.kind(operation)).is_some_and(|count| *count >= OUTAGE.1)
            && is_refused(operation, errors)
        {
            failed.entry((operation.node(), input.kind(operation))).or_default().push(operation);
        }
    }
    let least = (stall(input).0, OUTAGE.1);
    failed.into_values().filter_map(|all| as_outage(&all, least)).collect()
}

/// A sentence about a node that has never served a kind of request in one role, although it was often asked. After a
/// fault it may be recovering, so errors count there only if it serves that kind in no role.
fn unproved(
    input: &Input<'_>,
    operations: &[TimedOperation<'_>],
    calm: &[Calm<'_>],
    errors: &Errors,
) -> Option<String> {
    // A cluster that has not recovered is a failure of its own.
    input.facts.recovery?;
    let is_failed = |it: &TimedOperation<'_>| is_refused(it, errors) || errors.is_conflict(it);
    // For each node and kind of request, the number of failures in the whole run; `None` once one was served.
    let mut failures = BTreeMap::<_, Option<usize>>::new();
    for it in operations {
        let count = failures.entry((it.node(), input.kind(it))).or_insert(Some(0));
        *count =
            count.filter(|_| !errors.is_served(it)).map(|count| count + usize::from(is_failed(it)));
    }
    let mut by_role = BTreeMap::<_, Option<Vec<&TimedOperation<'_>>>>::new();
    for it in calm.iter().filter(|it| it.leads || !input.has_standbys) {
        let (operation, offer) = (it.operation, (it.operation.node(), input.kind(it.operation)));
        let counts = it.upheavals == 0 || failures[&offer].is_some();
        let failed = by_role.entry((offer, it.leads)).or_insert(Some(Vec::new()));
        match failed {
            _ if errors.is_served(operation) => *failed = None,
            Some(all) if counts && is_failed(operation) => all.push(operation),
            _ => {}
        }
    }
    let (leads, all) = by_role.into_iter().find_map(|((offer, leads), all)| {
        // A run with dense faults has few calm operations.
        let least = if failures[&offer] >= Some(OUTAGE.1) { 2 } else { stall(input).1 };
        Some((leads, all.filter(|all| all.len() >= least)?))
    })?;
    let (last, error) = all.last().map(|it| (it, error_of(it).unwrap_or_default()))?;
    let follow = (!leads).then(|| "`follow-leader = true`".to_owned());
    let expect = systems::pattern_for(error, error).map(|it| format!("`expected = [{it}]`"));
    let lines = Vec::from_iter(follow.into_iter().chain(expect)).join(" or ");
    Some(format!(
        "{} served no `{}` as a {}, and failed {} outside of faults: {}; if that is by design, write {lines} in [client]",
        last.node().unwrap_or("a node"),
        last.invocation.f,
        if leads { "leader" } else { "follower" },
        all.len(),
        words::shorten(error, ERROR_MAX),
    ))
}

/// Whether `operation` has an unexplained error, other than a timeout while it may wait for another client, as for a lock.
fn is_refused(operation: &TimedOperation<'_>, errors: &Errors) -> bool {
    errors.is_unexplained(operation)
        && (is_prompt(operation) || !continues_session(&operation.invocation.f))
}

fn stall(input: &Input<'_>) -> (u64, usize) {
    if input.is_simulated { STALL_SIMULATED } else { STALL_REAL }
}

/// The first of these `errors`, if they last for the time and reach the number in `least`.
fn as_outage<'a>(errors: &[&'a TimedOperation<'a>], least: (u64, usize)) -> Option<Found<'a>> {
    let (first, last) = errors.first().zip(errors.last())?;
    let length = last.invocation.time - first.invocation.time;
    (length >= least.0 && errors.len() >= least.1).then(|| {
        let evidence = format!(
            "From A on, its node served no request of this kind for {}, also without a fault, an election \
             or an overload.",
            words::duration(length)
        );
        (*first, LONG_OUTAGE, evidence)
    })
}

fn is_prompt(operation: &TimedOperation<'_>) -> bool {
    operation.end().is_some_and(|end| end - operation.invocation.time < SLOW)
}

/// For each key that a node still refuses at the end, the first of those reads. In a real run timeouts do not count,
/// because a large value may take too long on a busy machine.
fn refused_keys<'a>(
    input: &Input<'_>,
    operations: &'a [TimedOperation<'a>],
    errors: &Errors,
) -> Vec<Found<'a>> {
    let recovered = input.facts.final_heal.zip(input.facts.recovery).map(|it| it.0 + it.1);
    // In a run that was stopped, the node has not had its time to load the key.
    let Some(recovered) = recovered.filter(|_| !input.facts.interrupted) else {
        return Vec::new();
    };
    let last_heal = input.faults.iter().filter_map(|it| it.healed_time).max().unwrap_or(0);
    let mut last_served = BTreeMap::new();
    let mut refusals = BTreeMap::<_, Vec<&TimedOperation<'_>>>::new();
    for read in operations.iter().filter(|it| it.invocation.time >= last_heal.min(recovered)) {
        let Event { f, key, .. } = read.invocation;
        if key.is_none() || !(input.is_read)(read.invocation) {
            continue;
        }
        if read.outcome() == EventKind::Ok {
            last_served.insert((read.node(), f), read.invocation.time);
            refusals.remove(&(read.node(), f, key));
        } else if errors.is_unexplained(read)
            && (is_prompt(read) || input.is_simulated && !continues_session(f))
        {
            refusals.entry((read.node(), f, key)).or_default().push(read);
        }
    }
    // A leader that has stepped down refuses every key.
    refusals.retain(|(node, f, _), all| {
        all.iter().filter(|it| it.invocation.time >= recovered).count() >= REFUSALS_MIN
            && last_served.get(&(*node, *f)).copied() > all[0].end()
    });
    let found = |all: Vec<&'a TimedOperation<'a>>| {
        let evidence = format!(
            "After the last fault, the node of A served reads of other keys, but failed the last {} of \
             this key.",
            words::format_count(all.len() as u64, "read")
        );
        (all[0], REFUSED_KEY, evidence)
    };
    refusals.into_values().map(found).collect()
}

#[cfg(test)]
mod tests;
