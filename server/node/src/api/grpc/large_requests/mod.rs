//! Admission control for large requests, by bytes and by waiting time.
//!
//! ```text
//! size is announced ──> reserve ──> read, decode ──> queue ──> window ──> work
//!                          │ no room, or a long queue  │ waited too long, or cannot finish in time
//!                          └─────> refusal <───────────┘
//! ```
//!
//! A limit on the number of requests says nothing about the time that they take. So large requests
//! take turns in a window of bytes, which follows the speed of the machine (`schedule`). Small
//! requests bypass all of this; their number is limited (`admission`).
//!
//! A client sends the body of its request without waiting for permission, so even a refusal costs
//! the time to receive that body. Clients that are refused at once, and try again, would keep the
//! network threads busy with bodies that are thrown away. Therefore the answers to refused requests
//! are paced. Their memory is freed at once.
//!
//! Invariants:
//! - a refused request had no effect, and is answered before its deadline;
//! - requests start in the order of their arrival;
//! - a client that stalls in the middle of a body holds no place in the window, and its reservation
//!   ends at its deadline.

mod body;
mod schedule;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use proto::kv::ErrorKind;
use tonic::Status;

use self::schedule::{Full, Schedule, Turn, WAITING_BYTES_MAX, give_up_time};
use super::refusal::Refusal;
use crate::config::Limits;

/// Size up to which a request is small.
const SMALL_BYTES_MAX: usize = 4 << 10;

/// Admission control for the large requests of a node. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct LargeRequests {
    schedule: Arc<Mutex<Schedule>>,
    message_bytes_max: usize,
    request_timeout: Duration,
}

/// Memory for a request that is not in the queue or the window, until this is dropped.
#[derive(Debug)]
pub(in crate::api) struct Reservation {
    requests: LargeRequests,
    bytes: usize,
}

/// A large request's place in the queue, and then in the window of running requests, until this is dropped.
#[derive(Debug)]
pub(super) struct Ticket {
    requests: LargeRequests,
    id: u64,
    bytes: usize,
    queued: Instant,
    deadline: Instant,
    /// See [`Ticket::step_aside`].
    aside: Option<Reservation>,
}

/// The refusal of a large request, and the time at which it is sent to the client.
#[derive(Debug)]
pub(in crate::api) struct Overload {
    pub(super) answer_at: Instant,
    pub(super) refusal: Refusal,
}

impl LargeRequests {
    pub(super) fn new(limits: &Limits) -> LargeRequests {
        LargeRequests {
            schedule: Arc::new(Mutex::new(Schedule::new(limits.request_timeout))),
            message_bytes_max: limits.message_bytes_max,
            request_timeout: limits.request_timeout,
        }
    }

    /// Reserves memory for a body of this size before it is read. A small one needs none, and one
    /// over the limit of a message is refused by its reader.
    pub(in crate::api) fn reserve(
        &self,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Option<Reservation>, Overload> {
        if bytes <= SMALL_BYTES_MAX || bytes > self.message_bytes_max {
            return Ok(None);
        }
        let reserved = self.lock().reserve(Instant::now(), bytes, deadline);
        reserved.map_err(|full| self.overload(full.into(), bytes, deadline))?;
        Ok(Some(Reservation { requests: self.clone(), bytes }))
    }

    /// Queues a request of this size. A small one needs no ticket.
    pub(super) fn enqueue(
        &self,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Option<Ticket>, Overload> {
        if bytes <= SMALL_BYTES_MAX {
            return Ok(None);
        }
        let queued = Instant::now();
        let id = self.lock().enqueue(queued, bytes, deadline);
        let id = id.map_err(|full| self.overload(full.into(), bytes, deadline))?;
        Ok(Some(Ticket { requests: self.clone(), id, bytes, queued, deadline, aside: None }))
    }

    /// Returns when a request of this size may start, or is refused.
    pub(super) async fn admit(
        &self,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Option<Ticket>, Overload> {
        let Some(ticket) = self.enqueue(bytes, deadline)? else { return Ok(None) };
        ticket.turn().await?;
        Ok(Some(ticket))
    }

    fn overload(&self, refusal: Refusal, bytes: usize, deadline: Instant) -> Overload {
        let answer_at = self.lock().refusal_time(Instant::now(), bytes, deadline);
        Overload { answer_at, refusal }
    }

    fn lock(&self) -> MutexGuard<'_, Schedule> {
        // No code panics between two changes that belong together.
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket {
    /// Polls whether the request may start. While it waits, `waker` is woken when that changes. The caller must also
    /// poll when the request has waited too long.
    pub(super) fn poll(&self, now: Instant, waker: Option<&Waker>) -> Poll<Result<(), Overload>> {
        let turn = self.requests.lock().poll_turn(now, self.id, waker);
        match turn {
            Turn::Start => Poll::Ready(Ok(())),
            Turn::Wait => Poll::Pending,
            Turn::Refused => {
                let allowed = give_up_time(self.queued, self.deadline) - self.queued;
                let refusal = too_late(allowed, now.saturating_duration_since(self.queued));
                Poll::Ready(Err(self.requests.overload(refusal, self.bytes, self.deadline)))
            }
        }
    }

    /// Frees the request's place in the window while it waits for a leader or for migrating keys. Its memory is still
    /// counted.
    pub(super) fn step_aside(&mut self) {
        if self.aside.is_none() {
            self.requests.lock().step_aside(Instant::now(), self.id);
            self.aside = Some(Reservation { requests: self.requests.clone(), bytes: self.bytes });
        }
    }

    async fn turn(&self) -> Result<(), Overload> {
        let give_up = give_up_time(self.queued, self.deadline);
        let turn = || poll_fn(|context| self.poll(Instant::now(), Some(context.waker())));
        match tokio::time::timeout_at(give_up.into(), turn()).await {
            Ok(decided) => decided,
            // The request does not wait beyond this time, so the answer comes at once.
            Err(_) => turn().await,
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.requests.lock().leave(Instant::now(), self.id);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.requests.lock().release(self.bytes);
    }
}

impl Overload {
    /// Waits until the refusal is due, and returns it.
    pub(super) async fn into_refusal(self) -> Refusal {
        tokio::time::sleep_until(self.answer_at.into()).await;
        self.refusal
    }

    /// Like `into_refusal`, but returns a gRPC status.
    pub(in crate::api) async fn into_status(self) -> Status {
        self.into_refusal().await.into_status(None)
    }
}

impl From<Full> for Refusal {
    fn from(full: Full) -> Refusal {
        match full {
            Full::Bytes => {
                let limit = Refusal::over_limit("waiting-bytes", WAITING_BYTES_MAX as u64, 0);
                busy("the node is overloaded: too many large requests are waiting", limit)
            }
            Full::Time { allowed, expected } => too_late(allowed, expected),
        }
    }
}

fn too_late(allowed: Duration, wait: Duration) -> Refusal {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let limit = Refusal::over_limit("waiting-ms", millis(allowed), millis(wait));
    busy("the node is overloaded: the request would not finish in time", limit)
}

fn busy(message: &str, limit: Refusal) -> Refusal {
    Refusal { kind: ErrorKind::Busy, message: message.to_owned(), ..limit }
}
