//! Decides when large requests start, and which are refused. Reads no clock.
//!
//! The window is the number of bytes that are worked on at once. It shrinks while requests take
//! longer than a target, and grows while they are faster and others wait. So a request that has
//! started ends well before its deadline, and small requests and heartbeats never queue behind more
//! than a moment's work.

use std::collections::BTreeMap;
use std::task::Waker;
use std::time::{Duration, Instant};

/// Maximum total size of the large requests that are being received or are queued.
pub(super) const WAITING_BYTES_MAX: usize = 64 << 20;
/// The smallest window, in bytes of running requests. A disk with slow syncs needs large batches.
pub(super) const WINDOW_BYTES_MIN: usize = 4 << 20;
/// The largest window, in bytes of running requests.
pub(super) const WINDOW_BYTES_MAX: usize = 32 << 20;
/// The target for a request's time in the window is this fraction (1/n) of the request timeout.
const TARGET_SHARE: u32 = 8;
/// Rate limit for refusals, in bytes of refused requests per second.
const REFUSED_BYTES_PER_SECOND: f64 = (64 << 20) as f64;

/// The queue of large requests, and the window of those that are running.
#[derive(Debug)]
pub(super) struct Schedule {
    request_timeout: Duration,
    window_bytes: usize,
    /// Moving average of the time from a request's start to its end.
    service_time: Duration,
    running: BTreeMap<u64, Running>,
    running_bytes: usize,
    /// The queued requests by id, which is the order of arrival.
    waiting: BTreeMap<u64, Waiting>,
    /// Total size of the queued requests and of the reservations.
    waiting_bytes: usize,
    last_id: u64,
    /// The time by which all refusals so far will have been sent, given their rate limit.
    refusals_end: Option<Instant>,
}

#[derive(Debug)]
struct Running {
    bytes: usize,
    started: Instant,
}

#[derive(Debug)]
struct Waiting {
    bytes: usize,
    give_up: Instant,
    deadline: Instant,
    waker: Option<Waker>,
}

/// The state of a queued request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    Start,
    Wait,
    Refused,
}

/// The reason why a request is refused at its arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Full {
    /// The queue's limit in bytes is reached.
    Bytes,
    /// It would have to wait too long.
    Time { allowed: Duration, expected: Duration },
}

/// The time at which a queued request is refused: halfway to its deadline.
pub(super) fn give_up_time(queued: Instant, deadline: Instant) -> Instant {
    queued + deadline.saturating_duration_since(queued) / 2
}

impl Schedule {
    pub(super) fn new(request_timeout: Duration) -> Schedule {
        Schedule {
            request_timeout,
            window_bytes: WINDOW_BYTES_MIN,
            service_time: Duration::ZERO,
            running: BTreeMap::new(),
            running_bytes: 0,
            waiting: BTreeMap::new(),
            waiting_bytes: 0,
            last_id: 0,
            refusals_end: None,
        }
    }

    /// Counts the bytes of a request as waiting until they are released.
    pub(super) fn reserve(
        &mut self,
        now: Instant,
        bytes: usize,
        deadline: Instant,
    ) -> Result<(), Full> {
        if self.waiting_bytes + bytes > WAITING_BYTES_MAX {
            return Err(Full::Bytes);
        }
        // Little's law: one window of bytes ends in each service time.
        let expected =
            self.service_time.mul_f64(self.waiting_bytes as f64 / self.window_bytes as f64);
        let allowed = give_up_time(now, deadline) - now;
        if !self.waiting.is_empty() && expected > allowed {
            return Err(Full::Time { allowed, expected });
        }
        self.waiting_bytes += bytes;
        Ok(())
    }

    pub(super) fn release(&mut self, bytes: usize) {
        self.waiting_bytes -= bytes;
    }

    /// Adds a request, and returns its id.
    pub(super) fn enqueue(
        &mut self,
        now: Instant,
        bytes: usize,
        deadline: Instant,
    ) -> Result<u64, Full> {
        self.reserve(now, bytes, deadline)?;
        self.last_id += 1;
        let give_up = give_up_time(now, deadline);
        self.waiting.insert(self.last_id, Waiting { bytes, give_up, deadline, waker: None });
        self.advance(now);
        Ok(self.last_id)
    }

    /// The state of a request. If it waits, `waker` is woken when it starts or is refused.
    pub(super) fn poll_turn(&mut self, now: Instant, id: u64, waker: Option<&Waker>) -> Turn {
        match self.waiting.get_mut(&id) {
            Some(waiting) if now < waiting.give_up => {
                if let Some(waker) = waker {
                    waiting.waker = Some(waker.clone());
                }
                Turn::Wait
            }
            Some(_) => {
                self.leave(now, id);
                Turn::Refused
            }
            None if self.running.contains_key(&id) => Turn::Start,
            None => Turn::Refused,
        }
    }

    /// Removes a request that has ended, or does not wait any longer.
    pub(super) fn leave(&mut self, now: Instant, id: u64) {
        if let Some(waiting) = self.waiting.remove(&id) {
            self.waiting_bytes -= waiting.bytes;
        } else if let Some(Running { bytes, started }) = self.running.remove(&id) {
            self.running_bytes -= bytes;
            let time = now.saturating_duration_since(started);
            self.service_time = (self.service_time * 3 + time) / 4;
            // The requests of one window together change it by a half.
            if time > self.request_timeout / TARGET_SHARE {
                self.window_bytes = self.window_bytes.saturating_sub(bytes / 2);
            } else if !self.waiting.is_empty() {
                self.window_bytes += bytes / 2;
            }
            self.window_bytes = self.window_bytes.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
        }
        self.advance(now);
    }

    /// Turns a running request into a reservation. Its duration is not sampled, because it says nothing about the load.
    pub(super) fn step_aside(&mut self, now: Instant, id: u64) {
        if let Some(Running { bytes, .. }) = self.running.remove(&id) {
            self.running_bytes -= bytes;
            self.waiting_bytes += bytes;
            self.advance(now);
        }
    }

    /// The time at which a refused request is answered: soon if few are refused, and shortly before
    /// its deadline if many are.
    pub(super) fn refusal_time(
        &mut self,
        now: Instant,
        bytes: usize,
        deadline: Instant,
    ) -> Instant {
        let start = self.refusals_end.map_or(now, |end| end.max(now));
        let end = start + Duration::from_secs_f64(bytes as f64 / REFUSED_BYTES_PER_SECOND);
        let end = end.min(now + self.request_timeout);
        self.refusals_end = Some(end);
        end.min(now + deadline.saturating_duration_since(now) / 8 * 7)
    }

    /// Starts the oldest requests while they fit, and refuses those that would be late.
    fn advance(&mut self, now: Instant) {
        while let Some(entry) = self.waiting.first_entry() {
            let first = entry.get();
            // With an empty window one request always starts, which also renews the service time.
            let is_idle = self.running.is_empty();
            let is_late =
                now >= first.give_up || (!is_idle && now + self.service_time > first.deadline);
            if !is_late && !is_idle && self.running_bytes + first.bytes > self.window_bytes {
                return;
            }
            let (id, Waiting { bytes, waker, .. }) = entry.remove_entry();
            self.waiting_bytes -= bytes;
            if !is_late {
                self.running.insert(id, Running { bytes, started: now });
                self.running_bytes += bytes;
            }
            if let Some(waker) = waker {
                waker.wake();
            }
        }
    }
}
