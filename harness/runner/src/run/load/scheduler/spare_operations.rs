//! The main phase of a worker with extra clients. The worker generates each operation at its scheduled time, and sends
//! it alongside the open operations as far as its flow control allows.

use std::time::Duration;

use report::metrics::Backlog;
use workloads::generator::Invocation;

use super::flow::{Flow, Waiting};
use super::slots::Sent;
use super::{BACKLOG_MAX, Decision, Scheduler, nanoseconds};

/// A node with this many unanswered operations of one worker may be about to lose writes. One in `LONE_KEY_EVERY`
/// writes to it then gets a key of its own, on which a loss stays visible.
const HUNG_MIN: usize = 2;
const LONE_KEY_EVERY: u64 = 3;

impl Scheduler {
    /// Sends a waiting operation of a worker, or else generates its next operation.
    pub(super) fn step_with_spares(&mut self, worker: usize, now: Duration) -> Option<Decision> {
        self.drop_overdue(worker, now);
        let state = &mut self.workers[worker];
        if let Some((_, position)) = state.next_release().filter(|(time, _)| *time <= now) {
            let mut operation = state.flows[position].pop()?;
            let unanswered: usize = state.flows.iter().map(Flow::unanswered_count).sum();
            if unanswered >= HUNG_MIN && self.sent.is_multiple_of(LONE_KEY_EVERY) {
                let Invocation { f, key, .. } = &mut operation.invocation;
                *key = self.sources[state.source].generator.lone_key(f).or(key.take());
            }
            return self.send(worker, operation, now);
        }
        if state.next_start() > now {
            return None;
        }
        // Only a stall of the harness puts it behind.
        self.drop_backlog(worker, now);
        let is_extra = self.workers[worker].extra < self.workers[worker].start;
        let mut operation = self.generate(worker, now);
        let is_write = self.is_write(worker, &operation.invocation);
        let state = &mut self.workers[worker];
        let flow = &mut state.flows[usize::from(is_write)];
        operation.is_held = flow.next_due().is_some()
            || flow.free_from().is_none_or(|time| time > now)
            || state.slots.usable(operation.due).is_none();
        // A recovery repeats its extra operation soon.
        if !(is_extra && operation.is_held) {
            flow.push(operation);
        }
        None
    }

    /// Frees the flows that an operation has held up. A served operation does so for all workers of its node.
    pub(super) fn note_answer(
        &mut self,
        worker: usize,
        sent: Sent,
        is_served: bool,
        now: Duration,
    ) {
        let state = &mut self.workers[worker];
        let source = &self.sources[state.source];
        let Some(spares) = source.spares else { return };
        let has_timed_out = !is_served && now >= sent.time + spares.timeout;
        let flow = &mut state.flows[usize::from(sent.is_write)];
        flow.record_completion(sent, has_timed_out);
        if is_served {
            let is_quiet = self.active_faults == 0 && sent.time >= self.last_heal;
            flow.adapt_window(now - sent.time, spares.timeout, is_quiet);
        }
        let node = state.node.filter(|_| is_served);
        let all = &mut self.workers[source.workers.clone()];
        for other in all.iter_mut().filter(|other| node.is_some() && other.node == node) {
            // A node that writes can read too, but not the other way round.
            let flows = &mut other.flows[..=usize::from(sent.is_write)];
            flows.iter_mut().for_each(|flow| flow.record_response(sent.number));
        }
    }

    /// Lets every worker probe at once, so that a quick recovery does not have to wait for a probe.
    pub(crate) fn note_heal(&mut self) {
        self.last_heal = self.now;
        self.workers.iter_mut().flat_map(|worker| &mut worker.flows).for_each(Flow::probe_now);
    }

    fn drop_overdue(&mut self, worker: usize, now: Duration) {
        for is_write in [false, true] {
            let flow = &mut self.workers[worker].flows[usize::from(is_write)];
            for operation in Vec::from_iter(flow.take_overdue(now)) {
                self.note_dropped(worker, &operation, is_write);
            }
        }
    }

    /// Drops the waiting writes, which must not overtake the first reads after an outage of all nodes.
    pub(super) fn drop_waiting_writes(&mut self) {
        for worker in 0..self.workers.len() {
            let Some(writes) = self.workers[worker].flows.last_mut() else { continue };
            for operation in Vec::from_iter(writes.take_all()) {
                self.note_dropped(worker, &operation, true);
            }
        }
    }

    /// Forgets the waiting operations at the end of a phase. They count only if they are overdue.
    pub(super) fn end_flows(&mut self, now: Duration) {
        for worker in 0..self.workers.len() {
            for position in 0..self.workers[worker].flows.len() {
                let waiting = Vec::from_iter(self.workers[worker].flows[position].take_all());
                for operation in waiting.iter().filter(|it| now > it.due + BACKLOG_MAX) {
                    self.note_dropped(worker, operation, position == 1);
                }
            }
        }
    }

    fn note_dropped(&mut self, worker: usize, operation: &Waiting, is_write: bool) {
        if operation.due >= self.load_end {
            return;
        }
        let due = nanoseconds(operation.due);
        let is_write = (!operation.is_first_read).then_some(is_write);
        let mut recent = self.dropped.iter_mut().rev().take(2 * self.workers.len());
        let own = recent.find(|backlog| backlog.client == worker && backlog.is_write == is_write);
        // A backlog spreads its operations evenly, which is only exact enough over a short time.
        match own.filter(|backlog| due < backlog.due.start + nanoseconds(BACKLOG_MAX / 4)) {
            Some(backlog) => {
                backlog.due.end = due;
                backlog.count += 1;
            }
            None => {
                let mut backlog = Backlog::new(worker, due..due, 1);
                backlog.is_write = is_write;
                self.dropped.push(backlog);
            }
        }
    }
}
