//! The state of one worker in a schedule.

use std::collections::VecDeque;
use std::time::Duration;

use platform::NodeId;
use workloads::generator::Invocation;

use super::flow::Flow;
use super::slots::Slots;

pub(super) struct Worker {
    /// The position of the worker's workload.
    pub(super) source: usize,
    /// The worker's node. `None` if the caller has not named it.
    pub(super) node: Option<NodeId>,
    pub(super) slots: Slots,
    /// The flow control for reads and then for writes, if the worker has extra clients; empty otherwise.
    pub(super) flows: Vec<Flow>,
    /// Next scheduled start.
    pub(super) start: Duration,
    /// Start of its latest operation.
    pub(super) latest: Duration,
    /// The start of an operation outside its schedule, for a recovery.
    pub(super) extra: Duration,
    /// Operations of the final phase.
    pub(super) last: VecDeque<Invocation>,
    /// Number of its latest operations that did not succeed.
    pub(super) failures: usize,
}

impl Worker {
    pub(super) fn has_spares(&self) -> bool {
        !self.flows.is_empty()
    }

    /// Whether its next operation has to wait for an open operation.
    pub(super) fn is_blocked(&self) -> bool {
        !self.has_spares() && self.slots.is_busy()
    }

    /// The due time of the next operation that it generates.
    pub(super) fn next_start(&self) -> Duration {
        self.start.min(self.extra)
    }

    /// The time at which it can send a waiting operation, and the position of that operation's flow.
    pub(super) fn next_release(&self) -> Option<(Duration, usize)> {
        let release = |(position, flow): (usize, &Flow)| {
            let due = flow.next_due()?;
            self.slots.usable(due)?;
            Some((flow.free_from()?.max(due), position))
        };
        self.flows.iter().enumerate().filter_map(release).min()
    }

    /// Whether it has an operation that is sent, or that waits to be sent.
    pub(super) fn has_open_operation(&self) -> bool {
        self.slots.is_busy() || self.flows.iter().any(|flow| flow.next_due().is_some())
    }

    /// The time of its next step in the main phase; none while it waits for a slot. It generates no
    /// operation before `gate`.
    pub(super) fn next_time(&self, now: Duration, gate: Duration) -> Option<Duration> {
        let start = self.next_start().max(gate);
        if self.has_spares() {
            return Some(self.next_release().map_or(start, |(time, _)| time.min(start)));
        }
        (start > now || self.slots.usable(start).is_some()).then_some(start)
    }

    /// The due time of an operation of the main phase that needs a slot now.
    pub(super) fn waiting_due_time(&self, now: Duration) -> Option<Duration> {
        if !self.has_spares() {
            return Some(self.next_start()).filter(|start| *start <= now);
        }
        let is_free = |flow: &&Flow| flow.free_from().is_some_and(|time| time <= now);
        self.flows.iter().filter(is_free).filter_map(Flow::next_due).min()
    }
}
