//! The slots of one worker. Each is a connection with its own process in the history, and has one open
//! operation at a time. A worker without spares has one slot.
//!
//! ```text
//! Closed ──> Opening ──> Idle <──> Busy ──> Closed, if its client has to start again
//!                └─────> Refused ──> Busy: the operation that waited for it gets the error
//! ```

use std::time::Duration;

/// An extra client that opens on demand does so once an operation has waited this long.
pub(super) const DEMAND: Duration = Duration::from_millis(20);

/// An operation in a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Sent {
    /// The operation's position among all operations of the run.
    pub(super) number: u64,
    pub(super) time: Duration,
    pub(super) is_write: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Closed,
    /// The slot's client has been opening since this time.
    Opening(Duration),
    /// The slot's client failed to open at this time.
    Refused(Duration),
    Idle,
    Busy(Sent),
}

struct Slot {
    state: State,
    /// None until its first operation, and after an `info`.
    process: Option<u64>,
    /// Whether the slot's client talks to a node that its worker has left.
    is_stale: bool,
}

pub(super) struct Slots {
    slots: Vec<Slot>,
    slots_max: usize,
    next_process: u64,
    /// The number of workers. A process, modulo this number, is its worker.
    workers: u64,
    /// Whether the latest attempt to open failed. The next attempt then waits for an operation.
    was_refused: bool,
    /// Whether extra clients are opened only when needed, instead of keeping one ready.
    pub(super) opens_on_demand: bool,
}

impl Slots {
    /// The first slot starts open, and so does one extra client, unless those open on demand.
    pub(super) fn new(
        worker: usize,
        workers: usize,
        slots_max: usize,
        opens_on_demand: bool,
    ) -> Slots {
        let idle = |_| Slot { state: State::Idle, process: None, is_stale: false };
        Slots {
            slots: (0..slots_max.min(if opens_on_demand { 1 } else { 2 })).map(idle).collect(),
            slots_max,
            next_process: worker as u64,
            workers: workers as u64,
            was_refused: false,
            opens_on_demand,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.slots.iter().any(|slot| matches!(slot.state, State::Busy(_)))
    }

    /// The slot for an operation that has been due since this time.
    pub(super) fn usable(&self, due: Duration) -> Option<usize> {
        let find = |fits: &dyn Fn(State) -> bool| self.slots.iter().position(|it| fits(it.state));
        find(&|state| state == State::Idle)
            .or_else(|| find(&|state| matches!(state, State::Refused(time) if time >= due)))
    }

    /// Begins an operation in a slot, and returns the process of the operation.
    pub(super) fn begin(&mut self, position: usize, sent: Sent) -> u64 {
        let slot = &mut self.slots[position];
        slot.state = State::Busy(sent);
        *slot.process.get_or_insert_with(|| {
            self.next_process += self.workers;
            self.next_process - self.workers
        })
    }

    /// Ends the operation of a slot, and returns it unless it went to a node that the worker has left.
    pub(super) fn end(&mut self, position: usize, ends_process: bool) -> Option<Sent> {
        let slot = &mut self.slots[position];
        slot.process.take_if(|_| ends_process);
        let next = if slot.is_stale { State::Closed } else { State::Idle };
        match std::mem::replace(&mut slot.state, next) {
            State::Busy(sent) if !slot.is_stale => Some(sent),
            _ => None,
        }
    }

    /// Notes that the client of a free slot has to open again.
    pub(super) fn close(&mut self, position: usize) {
        self.slots[position].state = State::Closed;
    }

    /// Notes that the worker has moved to another node.
    pub(super) fn close_all(&mut self) {
        self.was_refused = false;
        for slot in &mut self.slots {
            match slot.state {
                State::Opening(_) | State::Busy(_) => slot.is_stale = true,
                State::Closed | State::Refused(_) | State::Idle => slot.state = State::Closed,
            }
        }
    }

    /// Begins to open a slot if none is ready for the next operation. `waiting` is the due time of an
    /// operation that waits.
    pub(super) fn open(&mut self, waiting: Option<Duration>, now: Duration) -> Option<usize> {
        let is_opening = |slot: &Slot| matches!(slot.state, State::Opening(_)) && !slot.is_stale;
        if self.usable(waiting.unwrap_or(Duration::MAX)).is_some()
            || self.was_refused && waiting.is_none()
            || self.opens_on_demand
                && self.is_busy()
                && waiting.is_none_or(|due| now < due + DEMAND)
            || self.slots.iter().any(is_opening)
        {
            return None;
        }
        let is_closed = |slot: &Slot| matches!(slot.state, State::Closed | State::Refused(_));
        let position = self.slots.iter().position(is_closed).or_else(|| {
            (self.slots.len() < self.slots_max).then(|| {
                self.slots.push(Slot { state: State::Closed, process: None, is_stale: false });
                self.slots.len() - 1
            })
        })?;
        self.slots[position].state = State::Opening(now);
        self.slots[position].is_stale = false;
        Some(position)
    }

    /// Ends an attempt to open, and returns its start.
    pub(super) fn record_open_result(
        &mut self,
        position: usize,
        is_open: bool,
        now: Duration,
    ) -> Duration {
        let slot = &mut self.slots[position];
        let next = match is_open {
            _ if slot.is_stale => State::Closed,
            true => State::Idle,
            false => State::Refused(now),
        };
        self.was_refused = matches!(next, State::Refused(_));
        match std::mem::replace(&mut slot.state, next) {
            State::Opening(since) => since,
            _ => now,
        }
    }
}
