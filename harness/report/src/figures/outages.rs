//! The figures of single faults, and the times without a successful write.

use std::fmt;
use std::ops::Range;

use record::NodeId;
use serde::{Deserialize, Serialize};

use super::recovery::Recoveries;
use super::{DueOperation, LoadRecord, Outcome, Pacing, Recording};
use crate::numbers::FaultWindow;
use crate::results::RoleSample;
use crate::{measure, words};

/// A time for which clients lacked some service. Operations only sample the state of the system, so
/// the true time lies between two bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outage {
    /// Its start.
    pub start: u64,
    /// Its length, as the clients saw it.
    pub time: u64,
    /// The part of it in which the system was asked and did not serve.
    pub at_least: u64,
    /// The time until the system was seen to serve. None if the next fault or the end came first.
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
#[non_exhaustive]
pub struct LeaderChange {
    /// The leader before the fault.
    pub from: NodeId,
    /// The first other leader.
    pub to: NodeId,
    /// The time from the start of the fault to the first sample of roles that shows it.
    pub after: u64,
}

/// The figures of one fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FaultFigures {
    /// Its position in the schedule.
    pub index: u64,
    /// Its kind, such as `kill`.
    pub kind: String,
    /// Its description, such as `kill n2`.
    pub description: String,
    /// The nodes that it hit.
    pub targets: Vec<NodeId>,
    /// The time from which it was active.
    pub start: u64,
    /// The time of its heal; the end of the run if it was never healed.
    pub end: u64,
    /// The number of its episode, from 1; none without `--episodes`.
    pub episode: Option<usize>,
    /// The longest time without a successful write, from its start until the system had recovered.
    /// None if no write was due.
    pub failover: Option<Outage>,
    /// The leader at its start, where roles are known.
    pub leader: Option<NodeId>,
    /// The change of leader in the same time as `failover`.
    pub leader_change: Option<LeaderChange>,
    /// The time from its heal until the system served again. None if it was never healed, or if
    /// another fault was still active: then the recovery belongs to that fault.
    pub recovery: Option<Outage>,
}

/// Finds the operations of a time span quickly.
pub(super) struct Timeline<'s, 'a> {
    operations: &'s [DueOperation<'a>],
    longest: u64,
}

impl<'s, 'a> Timeline<'s, 'a> {
    /// The operations that show whether nodes serve.
    fn new(load: &LoadRecord, operations: &'s [DueOperation<'a>]) -> Timeline<'s, 'a> {
        let operations = if load.pacing == Pacing::Commands { &[] } else { operations };
        let longest = operations.iter().map(|operation| operation.end - operation.due).max();
        Timeline { operations, longest: longest.unwrap_or_default() }
    }

    /// The operations that were waiting or open at some moment of the span, by due time.
    pub(super) fn during(
        &self,
        Range { start, end }: Range<u64>,
    ) -> impl Iterator<Item = &'s DueOperation<'a>> + Clone + use<'s, 'a> {
        let first = self.operations.partition_point(|it| it.due + self.longest < start);
        let due = self.operations[first..].iter().take_while(move |it| it.due < end);
        due.filter(move |it| it.end >= start)
    }
}

pub(super) fn of_faults(
    recording: Recording<'_>,
    load: &LoadRecord,
    operations: &[DueOperation<'_>],
) -> Vec<FaultFigures> {
    let windows = measure::fault_windows(recording.faults, recording.facts.end);
    let timeline = Timeline::new(load, operations);
    let first_start = windows.first().map_or(0, |first| first.start);
    let recoveries = Recoveries::new(recording, load, &timeline, first_start);
    let roles = &recording.facts.roles;
    let figures = |window: &FaultWindow| {
        let record = recording.faults.iter().find(|record| record.index == window.index);
        let mut outlasting = windows.iter().filter(|other| other.end > window.end);
        let is_alone = outlasting.clone().all(|other| other.start > window.end);
        let next_start = outlasting.find(|other| other.start > window.end).map(|next| next.start);
        let is_healed = record.is_some_and(|record| record.healed_time.is_some());
        let recovery = (is_healed && is_alone).then(|| recoveries.after(window.end, next_start));

        let cut = next_start.unwrap_or(u64::MAX).min(load.end);
        let recovered = recovery.map_or(window.end, |recovery| recovery.end().unwrap_or(cut));
        let failover = longest_gap(&timeline, load, window.start..recovered, cut);
        let settled = failover.and_then(|gap| gap.end()).unwrap_or_default().max(recovered);
        let before = &roles[..roles.partition_point(|sample| sample.time <= window.start)];
        let leader = before.iter().rev().find_map(leader_of);
        let begun_episodes = load.episodes.partition_point(|start| *start <= window.start);
        FaultFigures {
            index: window.index,
            kind: window.kind.clone(),
            description: window.description.clone(),
            targets: record.map(|record| record.targets.clone()).unwrap_or_default(),
            start: window.start,
            end: window.end,
            episode: (begun_episodes > 0).then_some(begun_episodes),
            failover,
            leader,
            leader_change: leader.and_then(|from| {
                leader_change(&roles[before.len()..], from, window.start..settled)
            }),
            recovery,
        }
    };
    windows.iter().map(figures).collect()
}

/// The longest time without a successful write during the whole load.
pub(super) fn of_run(load: &LoadRecord, operations: &[DueOperation<'_>]) -> Option<Outage> {
    longest_gap(&Timeline::new(load, operations), load, 0..load.end, load.end)
}

/// The longest time without a successful write that begins within `starts`. It is cut short at `cut`.
fn longest_gap(
    timeline: &Timeline<'_, '_>,
    load: &LoadRecord,
    starts: Range<u64>,
    cut: u64,
) -> Option<Outage> {
    let writes = timeline.during(starts.start..cut).filter(|operation| operation.is_write);
    writes.clone().next().filter(|_| starts.start < cut)?;
    let successes = writes.clone().filter(|write| write.outcome == Outcome::Ok && write.end < cut);
    let mut ends = Vec::from_iter(successes.map(|write| write.end));
    ends.sort_unstable();
    // A correct "no" is no success, and no sign of an outage either.
    let mut attempts = writes.filter(|write| write.outcome != Outcome::Refused).peekable();
    let mut open: Vec<&DueOperation<'_>> = Vec::new();
    let mut longest: Option<Outage> = None;
    let mut start = starts.start;
    for end in ends.into_iter().chain([cut]) {
        open.extend(std::iter::from_fn(|| attempts.next_if(|write| write.due < end)));
        let gap = gap(load, start..end, &open);
        // The last gap is an outage with an unknown end only if a write was in trouble.
        let is_cut_short = end == cut && (longest.is_none() || gap.at_least > 0);
        longest = Some(match longest {
            Some(longest) if longest.time >= gap.time => {
                Outage { at_least: longest.at_least.max(gap.at_least), ..longest }
            }
            _ => Outage {
                at_least: gap.at_least.max(longest.map_or(0, |longest| longest.at_least)),
                at_most: gap.at_most.filter(|_| !is_cut_short),
                ..gap
            },
        });
        open.retain(|write| write.end > end);
        start = end;
        if start >= starts.end {
            break;
        }
    }
    longest
}

/// The outage in a span without a successful write. `attempts` are the writes that were waiting or
/// open in it, by due time.
fn gap(load: &LoadRecord, span: Range<u64>, attempts: &[&DueOperation<'_>]) -> Outage {
    let within = |time: u64| time.clamp(span.start, span.end);
    let failures = || attempts.iter().filter(|write| write.outcome != Outcome::Ok);
    let first_attempt = attempts.first().map_or(span.end, |write| within(write.due));
    let failed_until = failures().map(|write| within(write.end)).max().unwrap_or(first_attempt);
    let success = attempts.iter().find(|write| write.outcome == Outcome::Ok);
    let awaited_from = success.map_or(span.end, |write| within(write.due)).max(failed_until);
    // A stall of the harness can only have delayed the news that the outage was over.
    let last_failure = failures().next_back().map_or(span.start, |write| within(write.due));
    let stalled = load.stalled(last_failure..span.end);
    let length = span.end - span.start;
    Outage {
        start: span.start,
        time: length.saturating_sub(stalled),
        at_least: (failed_until - first_attempt + span.end - awaited_from).saturating_sub(stalled),
        at_most: Some(length),
    }
}

/// The node that leads in the highest term. None if several do, as in a system without a leader.
pub(crate) fn leader_of(sample: &RoleSample) -> Option<NodeId> {
    let leaders = || sample.nodes.iter().filter(|(_, it)| it.leads());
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
