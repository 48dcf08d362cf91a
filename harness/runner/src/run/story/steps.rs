//! Chooses the recorded events that tell how a run led to a failure. Pure.

use record::FaultRecord;
use report::operations::{TimedOperation, pair_events};
use workloads::generator::only_reads;
use workloads::history::{Event, EventKind};

use super::Story;
use crate::failure::Kind;
use crate::node_journal::{Change, NodeEvent};

/// The other writes on the key of a counterexample are listed if there are at most this many.
const WRITES_MAX: usize = 8;
/// Maximum number of requests that are listed for a crash.
const UNANSWERED_MAX: usize = 3;
/// A client may notice a crash this long before the harness does, in nanoseconds.
const NOTICE_DELAY_MAX: u64 = 200_000_000;
/// Maximum number of faults, and of starts and exits of nodes. Earlier ones are only counted.
const FAULTS_MAX: usize = 12;
const NODE_EVENTS_MAX: usize = 40;

/// One recorded event.
pub struct Step<'a> {
    pub time: u64,
    pub happening: Happening<'a>,
}

pub enum Happening<'a> {
    FaultBegan(&'a FaultRecord),
    FaultEnded(&'a FaultRecord),
    Node(&'a NodeEvent),
    Request(TimedOperation<'a>),
}

/// The steps of a story, and the numbers of earlier events that they leave out.
pub struct Steps<'a> {
    /// In the order of time.
    pub list: Vec<Step<'a>>,
    pub other_requests: usize,
    pub earlier_faults: usize,
    pub earlier_node_events: usize,
}

impl<'a> Story<'a> {
    /// The steps in a run with this `history`.
    pub fn steps(&self, history: &'a [Event]) -> Steps<'a> {
        let operations = pair_events(history);
        let requests = self.requests(&operations);
        let is_early = |it: &&TimedOperation<'_>| it.invocation.time <= self.moment;
        let other_requests =
            operations.iter().filter(is_early).count() - requests.iter().filter(is_early).count();
        let step = |time, happening| Step { time, happening };
        let mut list = Vec::from_iter(
            requests.iter().map(|it| step(it.invocation.time, Happening::Request(*it))),
        );

        // The operations that prove a loss may come after its moment, and after the end of its faults.
        let last = list.iter().map(|step| step.time).fold(self.moment, u64::max);
        let earlier_faults = self.faults.len().saturating_sub(FAULTS_MAX);
        for &fault in &self.faults[earlier_faults..] {
            list.push(step(self.time_of(fault), Happening::FaultBegan(fault)));
            let end = fault.healed_time.filter(|end| *end <= last);
            list.extend(end.map(|end| step(end, Happening::FaultEnded(fault))));
        }

        let mut is_stopped = false;
        let mut of_nodes = Vec::from_iter(self.run.journal().iter().filter_map(|event| {
            is_stopped |= matches!(event.change, Change::Stopping);
            let time = event.time.filter(|time| self.tells(event, *time, last, is_stopped))?;
            Some(step(time, Happening::Node(event)))
        }));
        of_nodes.sort_by_key(|step| step.time);
        let first_shown =
            if earlier_faults > 0 { self.time_of(self.faults[earlier_faults]) } else { 0 };
        let earlier_node_events = (of_nodes.partition_point(|step| step.time < first_shown))
            .max(of_nodes.len().saturating_sub(NODE_EVENTS_MAX));
        list.extend(of_nodes.drain(earlier_node_events..));
        list.sort_by_key(|step| step.time);
        Steps { list, other_requests, earlier_faults, earlier_node_events }
    }

    /// Whether the steps, which go on until the time `last`, have this `event` of a node. The final stop of the
    /// nodes, after which the run `is_stopped`, is told only for a node that has failed on it.
    fn tells(&self, event: &NodeEvent, time: u64, last: u64, is_stopped: bool) -> bool {
        let is_own_crash = self.failure.crash().is_some()
            && self.failure.node == Some(event.node)
            && self.failure.span.exact().is_some_and(|span| span.end == time);
        let is_in_time = time <= self.moment
            || self.faults.iter().any(|fault| {
                fault.targets.contains(&event.node)
                    && fault.healed_time.is_some_and(|end| time <= end && end <= last)
            });
        match &event.change {
            Change::Started => is_in_time,
            // A kill is told as its fault.
            Change::Exited(exit) => {
                is_own_crash || is_in_time && !is_stopped && !exit.is_by_sigkill()
            }
            Change::HungAtStop { .. } => is_in_time,
            Change::ChildDied { .. } => is_own_crash || is_in_time && !is_stopped,
            Change::Stopping => {
                self.failure.node == Some(event.node)
                    && (matches!(self.failure.kind, Kind::Crash(_) | Kind::Logged(_))
                        || self.failure.signature.is_hang_at_stop())
                    && time <= self.failure.span.end()
                    && self.failure.span.exact().is_some()
            }
            _ => false,
        }
    }

    /// The operations of the counterexample, and the other successful writes on its keys if they are few. For a
    /// crash, the first requests that it left without an answer, one of which may have caused it.
    fn requests(&self, all: &[TimedOperation<'a>]) -> Vec<TimedOperation<'a>> {
        let (failure, moment) = (self.failure, self.moment);
        if let (Kind::Crash(_) | Kind::Logged(_), Some(node)) = (&failure.kind, failure.node) {
            let node = node.to_string();
            let is_cut_off = |it: &&TimedOperation<'_>| {
                self.act.is_some()
                    && it.node() == Some(&node)
                    && it.outcome() == EventKind::Info
                    && it.invocation.time <= moment
                    && it.end().is_none_or(|end| end.saturating_add(NOTICE_DELAY_MAX) >= moment)
            };
            return all.iter().filter(is_cut_off).take(UNANSWERED_MAX).copied().collect();
        }
        let is_of_proof = |operation: &TimedOperation<'_>| {
            failure.operations().iter().any(|it| it.invoke_index == operation.invocation.index)
        };
        let (mut shown, mut writes): (Vec<_>, Vec<_>) = all.iter().copied().partition(is_of_proof);
        writes.retain(|TimedOperation { invocation, completion, .. }| {
            invocation.time <= moment
                && completion.is_some_and(|completion| completion.kind == EventKind::Ok)
                && !only_reads(&invocation.f, &invocation.value)
                && shown.iter().any(|it| it.invocation.key == invocation.key)
        });
        if writes.len() <= WRITES_MAX {
            shown.extend(writes);
        }
        shown
    }
}
