//! Limits on the open connections of a port: their number, and the time that each may stay.
//!
//! ```text
//! accepted ── a free slot for a client? ──yes──> Client ───────┐
//!                       │                                      │ handshake of a peer
//!                       no                                     v
//!                       └──> Overflow ── handshake of a peer ──> Peer
//!                               ├── health check or metrics: served
//!                               └── any other request, or none: refused
//! ```
//!
//! Invariants:
//! - clients have at most `connections_max` slots, and peers have [`PEERS_MAX`] of their own;
//! - an overflow connection is closed within [`OVERFLOW_TIMEOUT`]. If there are too many, the
//!   oldest is closed at once, so that there is always room for the next one, which may be a peer
//!   or a health check;
//! - a connection returns its slot when it is dropped, in whichever part of the server that
//!   happens.

use std::collections::VecDeque;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::refusal_log::RefusalLog;
use crate::metrics::{Metrics, Refused};

/// Slots for peers, in addition to those for clients.
const PEERS_MAX: usize = 256;
/// Maximum number of connections over the limit that may wait to show whether they are a peer or a health check.
const OVERFLOW_MAX: usize = 64;
/// Maximum number of overflow connections, including those being closed. Further ones wait in the kernel's queue.
pub(crate) const OVERFLOW_SOCKETS_MAX: usize = OVERFLOW_MAX + 16;
/// Time limit of an overflow connection.
const OVERFLOW_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit for the first request of a client.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time that a refused connection has to read the refusal.
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(200);

/// The slots of a port, and its overflow connections.
#[derive(Debug)]
pub(super) struct ConnectionLimiter {
    connections_max: usize,
    clients: Arc<Semaphore>,
    peers: Arc<Semaphore>,
    overflow_sockets: Arc<Semaphore>,
    /// Overflow connections, oldest first. Some may have become peers.
    overflow: Mutex<VecDeque<Weak<Shared>>>,
    /// Time limit for an idle connection between two requests, if there is one.
    idle_max: Option<Duration>,
    metrics: Arc<Metrics>,
    log: Arc<RefusalLog>,
}

/// An open connection, as its requests see it. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ConnectionHandle(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limiter: Arc<ConnectionLimiter>,
    state: Mutex<State>,
    /// Notified when the deadline was changed to an earlier one.
    deadline_changed: Notify,
    unread: UnreadReplies,
}

/// The replies that wait for the client of a connection. The API counts them.
#[derive(Debug, Default)]
pub(crate) struct UnreadReplies {
    pub bytes: AtomicUsize,
    /// The encoded parts that the connection has not written yet.
    pub(crate) frames: AtomicUsize,
}

#[derive(Debug)]
struct State {
    class: Class,
    /// Is the connection counted already, as one that made a request or as one that was refused?
    is_settled: bool,
    lacks_certificate: bool,
    /// The time at which the connection is closed, if there is a limit.
    deadline: Option<Instant>,
}

#[derive(Debug)]
enum Class {
    Overflow(#[expect(dead_code, reason = "dropping it frees the room")] OwnedSemaphorePermit),
    Client(#[expect(dead_code, reason = "dropping it frees the slot")] Slot),
    Peer(#[expect(dead_code, reason = "dropping it frees the slot")] Slot),
    Closed,
}

/// A slot that is counted in the metrics.
#[derive(Debug)]
struct Slot {
    metrics: Arc<Metrics>,
    _permit: OwnedSemaphorePermit,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.metrics.connections.decrement();
    }
}

impl ConnectionLimiter {
    pub(super) fn new(
        connections_max: usize,
        idle_max: Option<Duration>,
        metrics: Arc<Metrics>,
        log: Arc<RefusalLog>,
    ) -> Arc<ConnectionLimiter> {
        Arc::new(ConnectionLimiter {
            connections_max,
            clients: Arc::new(Semaphore::new(connections_max)),
            peers: Arc::new(Semaphore::new(PEERS_MAX)),
            overflow_sockets: Arc::new(Semaphore::new(OVERFLOW_SOCKETS_MAX)),
            overflow: Mutex::default(),
            idle_max,
            metrics,
            log,
        })
    }

    /// Waits until there is room for one more socket, even if it is over the limit.
    pub(super) async fn wait_for_room(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.overflow_sockets).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Registers a new connection. Without a free slot it is an overflow connection.
    pub(super) fn admit(self: &Arc<Self>, room: OwnedSemaphorePermit) -> ConnectionHandle {
        let (class, timeout) = match self.take_slot(&self.clients) {
            Some(slot) => (Class::Client(slot), FIRST_REQUEST_TIMEOUT),
            None => (Class::Overflow(room), OVERFLOW_TIMEOUT),
        };
        let is_overflow = matches!(class, Class::Overflow(_));
        let deadline = Some(Instant::now() + timeout);
        let state =
            Mutex::new(State { class, is_settled: false, lacks_certificate: false, deadline });
        let shared = Shared {
            limiter: Arc::clone(self),
            state,
            deadline_changed: Notify::new(),
            unread: UnreadReplies::default(),
        };
        let handle = ConnectionHandle(Arc::new(shared));
        if is_overflow {
            self.add_overflow(&handle);
        }
        handle
    }

    fn add_overflow(&self, connection: &ConnectionHandle) {
        let mut overflow = self.overflow.lock().unwrap_or_else(PoisonError::into_inner);
        overflow.retain(|connection| connection.strong_count() > 0);
        overflow.push_back(Arc::downgrade(&connection.0));
        let oldest = if overflow.len() > OVERFLOW_MAX { overflow.pop_front() } else { None };
        drop(overflow);
        if let Some(oldest) = oldest.and_then(|oldest| oldest.upgrade()) {
            ConnectionHandle(oldest).expire();
        }
    }

    fn take_slot(&self, permits: &Arc<Semaphore>) -> Option<Slot> {
        let permit = Arc::clone(permits).try_acquire_owned().ok()?;
        self.metrics.connections.increment();
        Some(Slot { metrics: Arc::clone(&self.metrics), _permit: permit })
    }
}

impl ConnectionHandle {
    /// Is this connection over the limit? Then only peers, health checks and metrics are served.
    pub(crate) fn is_overflow(&self) -> bool {
        matches!(self.lock().class, Class::Overflow(_))
    }

    /// Has the client shown no certificate at a port that asks for one? Then only health checks are
    /// served, and they do not extend the connection's time.
    pub(crate) fn lacks_certificate(&self) -> bool {
        self.lock().lacks_certificate
    }

    pub(super) fn note_missing_certificate(&self) {
        self.lock().lacks_certificate = true;
    }

    /// Records that the connection made a request that is served, and restarts its idle time.
    pub(crate) fn request_started(&self) {
        let mut state = self.lock();
        state.is_settled = true;
        if matches!(state.class, Class::Client(_)) && !state.lacks_certificate {
            state.deadline = self.0.limiter.idle_max.map(|idle| Instant::now() + idle);
        }
    }

    /// Records that the client reads a response, and restarts the connection's idle time.
    pub(super) fn response_progressed(&self) {
        let Some(idle) = self.0.limiter.idle_max else { return };
        let mut state = self.lock();
        if state.is_settled && matches!(state.class, Class::Client(_)) && !state.lacks_certificate {
            state.deadline = Some(Instant::now() + idle);
        }
    }

    /// Makes this the connection of a peer, if there is a free slot for one.
    pub(crate) fn promote_to_peer(&self) {
        let mut state = self.lock();
        if matches!(state.class, Class::Overflow(_) | Class::Client(_))
            && let Some(slot) = self.0.limiter.take_slot(&self.0.limiter.peers)
        {
            *state = State { class: Class::Peer(slot), is_settled: true, deadline: None, ..*state };
        }
    }

    /// Refuses an overflow connection, which is closed shortly after.
    pub fn refuse(&self) {
        self.count_refusal();
        self.set_deadline(Instant::now() + REFUSAL_TIMEOUT);
    }

    pub(crate) fn unread_replies(&self) -> &UnreadReplies {
        &self.0.unread
    }

    /// Closes the connection of a client that reads too slowly. That of a peer also carries Raft's
    /// messages, and stays open.
    pub(crate) fn evict(&self) {
        if matches!(self.lock().class, Class::Client(_)) {
            self.0.limiter.log.warn("connection", "its unread replies leave no room for others");
            self.close();
            self.set_deadline(Instant::now());
        }
    }

    /// Closes the connection now if it is still over the limit.
    fn expire(&self) {
        if self.is_overflow() {
            self.set_deadline(Instant::now());
        }
    }

    fn set_deadline(&self, deadline: Instant) {
        self.lock().deadline = Some(deadline);
        self.0.deadline_changed.notify_one();
    }

    /// Returns at the connection's deadline.
    pub(super) async fn deadline_passed(self) {
        loop {
            let deadline = self.lock().deadline;
            let changed = self.0.deadline_changed.notified();
            match deadline {
                Some(deadline) if deadline <= Instant::now() => return,
                // The deadline may have been moved in both cases.
                Some(deadline) => drop(tokio::time::timeout_at(deadline, changed).await),
                None => changed.await,
            }
        }
    }

    /// Returns the slot of a connection that was closed.
    pub(super) fn close(&self) {
        self.count_refusal();
        self.lock().class = Class::Closed;
    }

    /// Counts and logs an overflow connection that was not served, once.
    fn count_refusal(&self) {
        let mut state = self.lock();
        if matches!(state.class, Class::Overflow(_)) && !state.is_settled {
            state.is_settled = true;
            let ConnectionLimiter { metrics, log, connections_max, .. } = &*self.0.limiter;
            metrics.refused(Refused::Connection);
            log.warn("connection", &format!("there are {connections_max} already, the limit"));
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code panics between two changes that belong together.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
