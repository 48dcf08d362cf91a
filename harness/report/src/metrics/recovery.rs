//! The time from a heal until service is back at its level, and stays there.
//!
//! The evidence is in the operations of the load and in the samples of roles. If the load ends
//! first, the probes at the end of the run give the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use record::NodeId;

use super::level::{Levels, Shortfall, SuccessRateDrops};
use super::outages::Timeline;
use super::{LoadRecord, Outage, Outcome, Recording, ScheduledOperation};
use crate::results::RoleSample;

/// The state of a healthy system, and the data in which its return is sought.
pub(super) struct Recoveries<'s, 'a> {
    recording: Recording<'s>,
    load: &'s LoadRecord,
    timeline: &'s Timeline<'s, 'a>,
    /// The classes that every node served before the first fault.
    everywhere: BTreeSet<Class<'a>>,
    /// The unfamiliar functions that the system never served, so that they cannot return.
    never_served: BTreeSet<Class<'a>>,
    levels: Levels<'a>,
    /// The nodes that must each serve again; empty if any node will do.
    serving: BTreeSet<&'a str>,
    /// The nodes that told their role before the first fault.
    reporting: BTreeSet<NodeId>,
}

/// A class of operations, any one of which can show that the whole class is served.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class<'a> {
    Read,
    Write,
    /// A function with an unknown effect can stand for no other.
    Unfamiliar(&'a str),
}

impl<'a> Class<'a> {
    fn of(operation: &ScheduledOperation<'a>) -> Class<'a> {
        match operation {
            ScheduledOperation { is_unfamiliar: true, f, .. } => Class::Unfamiliar(f),
            ScheduledOperation { is_write: true, .. } => Class::Write,
            _ => Class::Read,
        }
    }
}

/// A class of operations, on one node or on any node.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Service<'a> {
    class: Class<'a>,
    node: Option<&'a str>,
}

/// The evidence about one condition of a recovery, as times of the run.
#[derive(Clone, Copy)]
struct Evidence {
    /// The condition did not hold until this time.
    failed_until: u64,
    /// The time by which it held.
    held_by: Option<u64>,
}

impl<'s, 'a> Recoveries<'s, 'a> {
    pub(super) fn new(
        recording: Recording<'s>,
        load: &'s LoadRecord,
        timeline: &'s Timeline<'s, 'a>,
        first_fault: u64,
    ) -> Recoveries<'s, 'a> {
        let healthy = || timeline.during(0..first_fault).filter(|it| it.end < first_fault);
        // In other systems only the leader serves, and that may be another node after a fault.
        let every_node_serves = |class: &Class<'_>| {
            let asked = || healthy().filter(|it| Class::of(it) == *class);
            let served = nodes(asked().filter(|it| it.outcome.is_served()));
            served.len() > 1 && served == nodes(asked())
        };
        let mut everywhere = BTreeSet::from_iter(healthy().map(Class::of));
        everywhere.retain(every_node_serves);
        let unfamiliar = || timeline.all().iter().filter(|it| it.is_unfamiliar);
        let served =
            BTreeSet::from_iter(unfamiliar().filter(|it| it.outcome.is_served()).map(Class::of));
        let never_served = unfamiliar().map(Class::of).filter(|it| !served.contains(it)).collect();
        let samples = recording.facts.roles.iter().take_while(|it| it.time <= first_fault);
        Recoveries {
            recording,
            load,
            timeline,
            levels: Levels::new(&Vec::from_iter(healthy()), timeline.all()),
            serving: nodes(healthy().filter(|_| !everywhere.is_empty())),
            everywhere,
            never_served,
            reporting: samples.flat_map(|sample| sample.nodes.keys().copied()).collect(),
        }
    }

    /// Whether every node served writes before the first fault.
    pub(super) fn every_node_writes(&self, operation: &ScheduledOperation<'a>) -> bool {
        self.everywhere.contains(&Class::of(operation))
    }

    /// The success rate that is still below its fault-free level after the last heal, if there is one.
    pub(super) fn shortfall(&self, heal: u64) -> Option<Shortfall> {
        self.dips(&(heal..u64::MAX)).into_iter().find_map(|dips| dips.ended.err())
    }

    fn dips(&self, span: &Range<u64>) -> Vec<SuccessRateDrops> {
        let during = self.timeline.during(span.clone());
        let within = during.filter(|it| it.sent >= span.start && it.end <= span.end);
        self.levels.success_rate_drops(span.start, within, self.load.recovery_limit)
    }

    /// The recovery from a heal at this time.
    pub(super) fn after_heal(&self, heal: u64, next_fault: Option<u64>) -> Outage {
        let facts = self.recording.facts;
        let probes_from = self.load.end.max(facts.final_heal.unwrap_or_default()).max(heal);
        let until = next_fault.unwrap_or(probes_from);
        let mut evidence = self.evidence(heal..until);
        if let (None, Some(probed)) = (next_fault, facts.final_heal) {
            let probes_end = probed + facts.recovery.unwrap_or(facts.recovery_limit);
            let is_in_time = facts.recovery.is_some_and(|time| time <= facts.recovery_limit);
            if evidence.held_by.is_none() || !is_in_time {
                let proved = evidence.failed_until + probes_end.saturating_sub(until);
                evidence.failed_until = if is_in_time { proved } else { proved.max(probes_end) };
                evidence.held_by = facts.recovery.map(|_| probes_end.max(evidence.failed_until));
            }
        }
        let Evidence { failed_until, held_by } = evidence;
        let end = held_by.unwrap_or(failed_until);
        // A system that waits for its operator is healed only when the operator has acted.
        let helps = |time: &&u64| (heal..=held_by.unwrap_or(until).max(end)).contains(*time);
        let start = match self.load.interventions.iter().find(helps) {
            Some(intervention) => end.min(*intervention),
            None if self.load.needs_operator && held_by.is_none() => end,
            None => heal,
        };
        let at_least =
            failed_until.saturating_sub(start + self.load.leader_switch_time(start..failed_until));
        let unseen =
            self.load.stalled_time(failed_until..end) + self.load.leader_switch_time(start..end);
        let time = (end - start).saturating_sub(unseen);
        Outage { start, time, at_least, at_most: held_by.map(|end| end - start) }
    }

    /// The evidence about all conditions together.
    fn evidence(&self, span: Range<u64>) -> Evidence {
        let mut attempts: BTreeMap<Service<'_>, Vec<&ScheduledOperation<'_>>> = BTreeMap::new();
        let mut first_served: BTreeMap<Option<&str>, u64> = BTreeMap::new();
        let during = self.timeline.during(span.clone());
        for operation in during.filter(|it| it.outcome != Outcome::Dropped && it.sent < span.end) {
            let ScheduledOperation { node, end, outcome, .. } = *operation;
            let class = Class::of(operation);
            let service =
                Service { class, node: node.filter(|_| self.everywhere.contains(&class)) };
            attempts.entry(service).or_default().push(operation);
            if outcome.is_served() && end <= span.end {
                let first = first_served.entry(node).or_insert(end);
                *first = end.min(*first);
            }
        }
        let served_at =
            |time: Option<&u64>| Evidence { failed_until: span.start, held_by: time.copied() };
        let mut conditions = vec![served_at(first_served.values().min())];
        conditions.extend(self.serving.iter().map(|node| served_at(first_served.get(&Some(node)))));
        attempts.retain(|service, _| !self.never_served.contains(&service.class));
        conditions.extend(attempts.values().map(|attempts| of_service(attempts, &span)));
        conditions.extend(self.dips(&span).into_iter().map(|dips| Evidence {
            failed_until: span.start + dips.time,
            held_by: dips.ended.ok(),
        }));
        for node in &self.reporting {
            let served = first_served.get(&Some(node.to_string().as_str())).copied();
            conditions.push(self.of_status(*node, served, &span));
        }
        let both = |one: Evidence, other: Evidence| Evidence {
            failed_until: one.failed_until.max(other.failed_until),
            held_by: one.held_by.zip(other.held_by).map(|(one, other)| one.max(other)),
        };
        conditions.into_iter().fold(served_at(Some(&span.start)), both)
    }

    /// The node must answer, and reach the position that the most advanced node had at the heal.
    /// `served` is the time at which it first served an operation.
    fn of_status(&self, node: NodeId, served: Option<u64>, span: &Range<u64>) -> Evidence {
        let roles = &self.recording.facts.roles;
        let (before, after) = roles.split_at(roles.partition_point(|it| it.time < span.start));
        let furthest = |it: &RoleSample| it.nodes.values().filter_map(|role| role.committed).max();
        // Different services count their positions in different ways.
        let goal = before
            .last()
            .and_then(furthest)
            .filter(|_| self.recording.run.services_text().is_none());
        let mut failed_until = span.start;
        for sample in after.iter().take_while(|sample| sample.time < span.end) {
            let is_back = match sample.nodes.get(&node) {
                // A failover that loses writes takes all positions back.
                Some(role) => {
                    role.committed.is_none() || role.committed >= goal.min(furthest(sample))
                }
                None => served.is_some_and(|served| served <= sample.time),
            };
            if is_back {
                // Samples are too far apart to tell the moment, so an operation does if it can.
                let is_late =
                    failed_until > span.start && served.is_none_or(|it| it < failed_until);
                let held_by = Some(if is_late { sample.time } else { failed_until });
                return Evidence { failed_until, held_by };
            }
            failed_until = sample.time;
        }
        Evidence { failed_until, held_by: (failed_until == span.start).then_some(span.start) }
    }
}

fn nodes<'s, 'a: 's>(
    operations: impl Iterator<Item = &'s ScheduledOperation<'a>>,
) -> BTreeSet<&'a str> {
    operations.filter_map(|operation| operation.node).collect()
}

/// One of these attempts must be served. The time before the first attempt does not count if that
/// attempt is served, or a rare operation would look like a slow recovery.
fn of_service(attempts: &[&ScheduledOperation<'_>], span: &Range<u64>) -> Evidence {
    let served = attempts.iter().filter(|it| it.outcome.is_served() && it.end <= span.end);
    let first = served.min_by_key(|it| it.end);
    let until = first.map_or(span.end, |first| first.end);
    // An operation that was sent before the heal may have been lost to the fault itself, and the first
    // failure of a client after it may come from a connection that the fault broke. A timeout says
    // nothing about the time after its request.
    let mut failed_until = span.start;
    let mut last_failure = span.start;
    let mut clients = BTreeSet::new();
    let since_heal = attempts.iter().filter(|it| (span.start..until).contains(&it.sent));
    for failure in since_heal.filter(|it| !it.outcome.is_served()) {
        if !clients.insert(failure.client) {
            failed_until = failed_until.max(failure.sent);
        }
        last_failure = last_failure.max(failure.sent);
    }
    let awaited = attempts.iter().filter(|it| it.outcome.is_served()).map(|it| it.sent).min();
    failed_until += awaited.map_or(0, |sent| until.saturating_sub(sent.max(last_failure)));
    let was_asked_in_vain = attempts.iter().any(|it| it.sent < until && !it.outcome.is_served());
    Evidence {
        failed_until,
        held_by: first.map(|first| if was_asked_in_vain { first.end } else { failed_until }),
    }
}
