//! Flow control for the reads or the writes of one worker with extra clients, within their [`InFlightLimit`].

use std::collections::VecDeque;
use std::time::Duration;

use workloads::generator::Invocation;

use super::BACKLOG_MAX;
use super::slots::Sent;
use crate::run::load::spares::InFlightLimit;

/// Minimum time between two probes of a node that is overloaded.
const OVERLOADED_GAP: Duration = Duration::from_secs(1);

/// An operation that was generated and not sent yet.
pub(super) struct Waiting {
    pub(super) invocation: Invocation,
    pub(super) due: Duration,
    /// Whether it is a read in place of another operation; see `first_reads`.
    pub(super) is_first_read: bool,
    /// Whether it could not be sent at once.
    pub(super) is_held: bool,
}

pub(super) struct Flow {
    allowance: InFlightLimit,
    /// Probes are due at this time, plus multiples of their gap. It differs between the workers, so that
    /// together they probe evenly.
    phase: Duration,
    open: usize,
    /// The number of operations that may be unanswered: a full burst, or fewer while the node is overloaded.
    window: usize,
    /// The time of the fastest answer so far.
    fastest: Duration,
    /// The numbers of the latest operations after the last answer; at most a burst.
    unanswered: VecDeque<u64>,
    last_sent: Duration,
    /// The operations that wait to be sent, from at most the last [`BACKLOG_MAX`].
    waiting: VecDeque<Waiting>,
    /// The time since which operations have had to wait.
    held_since: Option<Duration>,
}

impl Flow {
    /// `share` is the position of the worker among all workers, from 0 to 1.
    pub(super) fn new(allowance: InFlightLimit, share: f64) -> Flow {
        Flow {
            allowance,
            phase: allowance.probe_gap.mul_f64(share),
            open: 0,
            window: allowance.burst,
            fastest: Duration::MAX,
            unanswered: VecDeque::new(),
            last_sent: Duration::ZERO,
            waiting: VecDeque::new(),
            held_since: None,
        }
    }

    pub(super) fn burst(&self) -> usize {
        self.allowance.burst
    }

    pub(super) fn unanswered_count(&self) -> usize {
        self.unanswered.len()
    }

    fn is_probing(&self) -> bool {
        self.unanswered.len() >= self.window
    }

    /// The time from which this flow may send an operation. `None` until an operation completes.
    pub(super) fn free_from(&self) -> Option<Duration> {
        let least =
            if self.window < self.allowance.burst { OVERLOADED_GAP } else { Duration::ZERO };
        let gap = self.allowance.probe_gap.max(least);
        let next_probe = || {
            let passed = (self.last_sent + gap - self.phase).as_nanos() / gap.as_nanos();
            self.phase + Duration::from_nanos((passed * gap.as_nanos()) as u64)
        };
        (self.open < self.allowance.open_max)
            .then(|| if self.is_probing() { next_probe() } else { Duration::ZERO })
    }

    /// The scheduled time of the next operation.
    pub(super) fn next_due(&self) -> Option<Duration> {
        self.waiting.front().map(|next| next.due)
    }

    pub(super) fn push(&mut self, operation: Waiting) {
        if operation.is_held {
            self.held_since.get_or_insert(operation.due);
        }
        self.waiting.push_back(operation);
    }

    pub(super) fn pop(&mut self) -> Option<Waiting> {
        let next = self.waiting.pop_front();
        if self.waiting.is_empty() && !self.is_probing() {
            self.held_since = None;
        }
        next
    }

    /// Takes out all operations but the newest, once they have been held up for too long.
    pub(super) fn take_overdue(&mut self, now: Duration) -> impl Iterator<Item = Waiting> {
        let is_overdue = self.held_since.is_some_and(|since| now > since + BACKLOG_MAX);
        let count = if is_overdue { self.waiting.len().saturating_sub(1) } else { 0 };
        self.waiting.drain(..count)
    }

    pub(super) fn take_all(&mut self) -> impl Iterator<Item = Waiting> {
        self.held_since = None;
        self.waiting.drain(..)
    }

    pub(super) fn record_sent(&mut self, Sent { number, time, .. }: Sent) {
        self.open += 1;
        self.last_sent = time;
        if self.is_probing() {
            self.unanswered.pop_front();
        }
        self.unanswered.push_back(number);
    }

    pub(super) fn record_completion(&mut self, sent: Sent, has_timed_out: bool) {
        self.open -= 1;
        if !(has_timed_out && self.allowance.counts_timeouts) {
            self.record_response(sent.number);
        }
    }

    /// Adapts the window to the time of a served operation. More operations would make an overloaded
    /// node miss every timeout. `is_quiet` is false if a fault may have delayed the operation.
    pub(super) fn adapt_window(&mut self, time: Duration, timeout: Duration, is_quiet: bool) {
        self.fastest = self.fastest.min(time);
        if time <= (timeout / 4).max(self.fastest * 3 / 2) {
            self.window = self.allowance.burst.min(self.window + 1);
        } else if is_quiet && time > (timeout / 2).max(self.fastest * 2) {
            self.window = self.window.div_ceil(2);
        }
    }

    /// Records a response from the flow's node. Older operations that are still open say nothing about that node now.
    pub(super) fn record_response(&mut self, number: u64) {
        self.unanswered.retain(|unanswered| *unanswered > number);
    }

    /// Lets the next probe go out at once.
    pub(super) fn probe_now(&mut self) {
        self.last_sent = Duration::ZERO;
    }

    /// Forgets the operations at a node that the worker has left.
    pub(super) fn move_on(&mut self) {
        self.open = 0;
        self.unanswered.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_answers_without_a_fault_narrow_the_window_until_answers_are_quick_again() {
        let ms = Duration::from_millis;
        let allowance =
            InFlightLimit { burst: 8, open_max: 16, probe_gap: ms(250), counts_timeouts: true };
        let mut flow = Flow::new(allowance, 0.0);
        let mut window_after = |time, is_quiet| {
            flow.adapt_window(ms(time), ms(2_000), is_quiet);
            flow.window
        };
        assert_eq!(window_after(1_200, true), 8, "a system may just be slow");
        assert_eq!(window_after(5, true), 8);
        assert_eq!(window_after(1_200, false), 8);
        assert_eq!([1_200, 1_200, 700, 5].map(|time| window_after(time, true)), [4, 2, 2, 3]);
    }
}
