//! The metrics of single faults.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use record::{FaultRecord, NodeId};
use serde::{Deserialize, Serialize};

use super::gaps::Writes;
use super::majority::{Influence, Majority};
use super::recovery::Recoveries;
use super::{LoadRecord, Pacing, Recording, ScheduledOperation};
use crate::numbers::FaultWindow;
use crate::results::RoleSample;
use crate::{measure, words};

/// A fault that begins within this time after a heal gives the system no time to recover.
pub(super) const FOLLOWS_AT_ONCE: u64 = 500_000_000;

/// A time for which clients lacked some service. Operations only sample the state of the system, so
/// the true time lies between two bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// The start of the outage.
    pub start: u64,
    /// The length of the outage, as the clients saw it: without long times in which they asked for nothing.
    pub time: u64,
    /// A lower bound: the time in which the system got requests and did not serve them.
    pub at_least: u64,
    /// An upper bound: the time until the system was seen to serve. `None` if the next fault or the end came first.
    pub at_most: Option<u64>,
}

impl Outage {
    /// Whether it was cut short, so that `time` is only a lower bound.
    pub fn is_lower_bound(&self) -> bool {
        self.at_most.is_none()
    }

    /// The time by which it had ended.
    pub(crate) fn end(&self) -> Option<u64> {
        self.at_most.map(|time| self.start + time)
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bound = if self.is_lower_bound() { "at least " } else { "" };
        write!(f, "{bound}{}", words::duration(self.time))
    }
}

/// A new leader after the start of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderChange {
    /// The leader before the fault.
    pub from: NodeId,
    /// The first other leader.
    pub to: NodeId,
    /// The time from the start of the fault to the first sample of roles that shows it.
    pub after: u64,
}

/// The metrics of one fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultMetrics {
    /// The fault's position in the schedule.
    pub index: u64,
    /// The kind of fault, such as `kill`.
    pub kind: String,
    /// A description of the fault, such as `kill n2`.
    pub description: String,
    /// The nodes that the fault hit.
    pub targets: Vec<NodeId>,
    /// The time from which the fault was active.
    pub start: u64,
    /// The time of its heal; the end of the run if it was never healed.
    pub end: u64,
    /// The number of its episode, from 1; none without `--episodes`.
    pub episode: Option<usize>,
    /// Whether the fault left no healthy majority, alone or together with other faults.
    #[serde(default)]
    pub has_no_majority: bool,
    /// The longest time in which the healthy majority served no write, from the fault's start until the system had
    /// recovered. `None` if no write was scheduled, or no node could take over.
    pub failover: Option<Outage>,
    /// Takes the place of `failover` if the fault left a majority, but some of its nodes were still recovering from an
    /// earlier fault. That fault may have made the time longer, so no limit and no comparison uses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover_during_recovery: Option<Outage>,
    /// Whether no writes were served when its heal began. `failover` is then only a lower bound.
    #[serde(default)]
    pub ended_by_heal: bool,
    /// The longest time without a successful write on any node, in the same time as `failover`.
    #[serde(default)]
    pub write_outage: Option<Outage>,
    /// Like `write_outage`, but from the heal on. Only for a fault without `failover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_outage_after_heal: Option<Outage>,
    /// The leader at its start, where roles are known.
    pub leader: Option<NodeId>,
    /// The change of leader in the same time as `failover`.
    pub leader_change: Option<LeaderChange>,
    /// The time from its heal until service was back at its level. None if it was never healed, or if
    /// another fault was still active or followed at once: then the recovery belongs to that fault.
    pub recovery: Option<Outage>,
}

/// Finds the operations of a time span quickly.
pub(super) struct Timeline<'s, 'a> {
    operations: &'s [ScheduledOperation<'a>],
    longest: u64,
}

impl<'s, 'a> Timeline<'s, 'a> {
    /// The operations that show whether nodes serve.
    pub(super) fn new(
        load: &LoadRecord,
        operations: &'s [ScheduledOperation<'a>],
    ) -> Timeline<'s, 'a> {
        let operations = if load.pacing == Pacing::Commands { &[] } else { operations };
        let longest = operations.iter().map(|operation| operation.end - operation.due).max();
        Timeline { operations, longest: longest.unwrap_or_default() }
    }

    pub(super) fn all(&self) -> &'s [ScheduledOperation<'a>] {
        self.operations
    }

    /// The operations that were waiting or open at some moment of the span, by their scheduled time.
    pub(super) fn during(
        &self,
        Range { start, end }: Range<u64>,
    ) -> impl Iterator<Item = &'s ScheduledOperation<'a>> + Clone + use<'s, 'a> {
        let first = self.operations.partition_point(|it| it.due + self.longest < start);
        let due = self.operations[first..].iter().take_while(move |it| it.due < end);
        due.filter(move |it| it.end >= start)
    }
}

pub(super) fn of_faults(
    recording: Recording<'_>,
    load: &LoadRecord,
    operations: &[ScheduledOperation<'_>],
) -> Vec<FaultMetrics> {
    let windows = measure::fault_windows(recording.faults, recording.facts.end);
    let installed = recording.faults.iter().filter(|it| it.was_injected());
    let records = BTreeMap::from_iter(installed.map(|it| (it.index, it)));
    let timeline = Timeline::new(load, operations);
    let recoveries = Recoveries::new(recording, load, &timeline, first_start(recording.faults));
    let roles = &recording.facts.roles;
    let next_after = |window: &FaultWindow| {
        let next = windows.iter().find(|other| other.start > window.end)?;
        records[&next.index].install_began().map(|began| began.max(window.end))
    };
    let influence = |window: &FaultWindow| {
        let record = records[&window.index];
        let is_alone = windows.iter().all(|it| it.end <= window.end || it.start > window.end);
        let next_start = next_after(window);
        let recovery = (record.healed_time.is_some() && is_alone)
            .then(|| recoveries.after_heal(window.end, next_start));
        let until = recovery.map_or(window.end, |it| it.end().or(next_start).unwrap_or(u64::MAX));
        // Faults that follow each other at once have one recovery.
        let is_followed = next_start.is_some_and(|next| next < window.end + FOLLOWS_AT_ONCE);
        let recovery = recovery.filter(|recovery| !(is_followed && recovery.is_lower_bound()));
        let from = record.install_began().unwrap_or(window.start);
        (Influence { record, span: from..until, healed: window.end }, recovery)
    };
    let (influences, recovery_of): (Vec<_>, Vec<_>) = windows.iter().map(influence).unzip();
    let metrics = |(position, window): (usize, &FaultWindow)| {
        let Influence { record, span, .. } = &influences[position];
        let cut = next_after(window).unwrap_or(u64::MAX).min(load.end);
        let recovered = span.end.min(cut.max(window.end));
        let all = Writes { timeline: &timeline, load, counts: &|_| true };
        let write_outage = all.longest_gap(window.start..recovered, cut);

        let majority = Majority::healthy(span.start..window.end, &influences, recording.run);
        let connected = Majority::connected(span.start..window.end, &influences, recording.run);
        // Where every node takes writes, those of a cut-off node say nothing about the majority.
        let is_of_majority = |it: &ScheduledOperation<'_>| {
            !majority.has_lost(it.node) || !recoveries.every_node_writes(it)
        };
        let of_majority = Writes { counts: &is_of_majority, ..all };
        let heal = record.parameters[record::HEAL_BEGAN].as_u64().unwrap_or(window.end);
        let active = window.start..heal.clamp(window.start, window.end);
        let gap = of_majority.longest_gap(window.start..recovered, cut);
        let writes = if gap.is_some() { &of_majority } else { &all };
        let ended_by_heal = record.healed_time.is_some() && writes.are_down_at_end(active);
        let mut outage = gap.or(write_outage);
        if let Some(outage) = outage.as_mut().filter(|_| ended_by_heal) {
            outage.at_most = None;
        }
        let (failover, failover_during_recovery) = match majority.can_fail_over(!ended_by_heal) {
            true => (outage, None),
            false if connected.is_left => (None, outage),
            false => (None, None),
        };

        let settled = write_outage.and_then(|gap| gap.end()).unwrap_or_default().max(recovered);
        let before = &roles[..roles.partition_point(|sample| sample.time <= window.start)];
        let leader = before.iter().rev().find_map(leader_of);
        let begun_episodes = load.episodes.partition_point(|start| *start <= window.start);
        FaultMetrics {
            index: window.index,
            kind: window.kind.clone(),
            description: window.description.clone(),
            targets: record.targets.clone(),
            start: window.start,
            end: window.end,
            episode: (begun_episodes > 0).then_some(begun_episodes),
            has_no_majority: !majority.is_left,
            failover,
            failover_during_recovery,
            ended_by_heal,
            write_outage,
            write_outage_after_heal: recovery_of[position].and_then(|recovery| {
                all.longest_gap(recovery.start..recovered, cut).filter(|_| failover.is_none())
            }),
            leader,
            leader_change: leader.and_then(|from| {
                leader_change(&roles[before.len()..], from, window.start..settled)
            }),
            recovery: recovery_of[position],
        }
    };
    windows.iter().enumerate().map(metrics).collect()
}

/// The time from which the first fault was being installed.
pub(super) fn first_start(faults: &[FaultRecord]) -> u64 {
    faults.iter().filter_map(FaultRecord::install_began).min().unwrap_or_default()
}

/// The longest time without a successful write during the whole load.
pub(super) fn of_run(load: &LoadRecord, operations: &[ScheduledOperation<'_>]) -> Option<Outage> {
    let timeline = &Timeline::new(load, operations);
    Writes { timeline, load, counts: &|_| true }.longest_gap(0..load.end, load.end)
}

/// The node that leads in the highest term. None if several do, as in a system without a leader.
pub(crate) fn leader_of(sample: &RoleSample) -> Option<NodeId> {
    let leaders = || sample.nodes.iter().filter(|(_, it)| it.is_leader());
    let (node, newest) = leaders().max_by_key(|(_, it)| it.term)?;
    (leaders().filter(|(_, it)| it.term == newest.term).count() == 1).then_some(*node)
}

/// `samples` begin with the span. The first sample after it counts too, since it shows the span's end.
fn leader_change(samples: &[RoleSample], from: NodeId, span: Range<u64>) -> Option<LeaderChange> {
    let within = samples.partition_point(|sample| sample.time < span.end);
    samples.iter().take(within + 1).find_map(|sample| {
        let to = leader_of(sample).filter(|leader| *leader != from)?;
        Some(LeaderChange { from, to, after: sample.time.saturating_sub(span.start) })
    })
}
