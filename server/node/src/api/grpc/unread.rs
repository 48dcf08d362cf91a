//! Limits the memory of replies that clients have not read.
//!
//! ```text
//! answer ──room?──> Charge ──encoded──> frame with a Charge ──written to the socket──> free
//!            └─no─> dropped: a read is repeated when there is room, a write's outcome is unknown
//! ```
//!
//! The size of an answer is unknown until it exists, so it is counted in the thread that makes it.
//! A reply has room while the count is below a limit, and so may exceed that limit by its own size.
//!
//! Invariants:
//! - the reads of one connection take no more than its share;
//! - one connection cannot take all room: the last part is kept for connections that have nearly
//!   nothing waiting, and for small replies;
//! - a slow client only waits. But when the node has no room for a reply, it closes the connections
//!   whose frames are overdue, so that no client holds up the others for long.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::Semaphore;
use tonic::Status;

use super::refusal::{Access, Refusal};
use crate::security::ConnectionHandle;

/// Limit on the unread replies of one connection, in bytes.
const CONNECTION_BYTES_MAX: usize = 48 << 20;
/// A large reply to a read is admitted while the node's unread bytes are below this.
const READ_BYTES_MAX: usize = 96 << 20;
/// A large reply to a write is admitted while the node's unread bytes are below this. Writes cannot be repeated.
const WRITE_BYTES_MAX: usize = 112 << 20;
/// A large reply to a connection with almost nothing unread is admitted while the node's unread bytes are below this.
pub(super) const LARGE_BYTES_MAX: usize = 144 << 20;
/// A small reply is admitted while the node's unread bytes are below this.
const ALL_BYTES_MAX: usize = 192 << 20;
/// Size up to which a reply is small. A connection with no more than this waiting always has room
/// for a small reply.
pub(super) const SMALL_BYTES: usize = 16 << 10;
/// Memory overhead of an answer, besides its keys and values.
const ANSWER_OVERHEAD_BYTES: usize = 256;
/// Memory overhead of a frame, which keeps the buffers of its stream alive.
const FRAME_OVERHEAD_BYTES: usize = 8 << 10;
/// Maximum number of calls that wait for reply memory. They must not take all request slots.
const WAITING_MAX: usize = 1_024;
/// Minimum time after which an unsent frame is overdue.
const FRAME_TIME: Duration = Duration::from_secs(2);
/// Maximum extra time before a frame is overdue; it grows as the connection's share of memory fills.
const FULL_SHARE_TIME: Duration = Duration::from_secs(3);
/// Maximum interval between two checks for free reply memory.
pub(super) const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Counts the memory of a node's replies that clients have not read yet. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Unread(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    bytes: AtomicUsize,
    waiting: Semaphore,
    frames: Mutex<Frames>,
}

#[derive(Debug, Default)]
struct Frames {
    last_id: u64,
    /// The connection of each unsent frame, by the time at which the frame is overdue.
    by_due: BTreeMap<(Instant, u64), ConnectionHandle>,
}

/// Counts the unread replies of one connection, or of a call from within the process. Cheap to clone.
#[derive(Debug, Clone)]
pub(in crate::api) struct Account {
    node: Arc<Shared>,
    pub(super) connection: Option<ConnectionHandle>,
    is_patient: bool,
}

/// A guard that counts bytes against an `Account` until it is dropped.
#[derive(Debug)]
pub(super) struct Charge {
    account: Account,
    pub(super) bytes: usize,
}

/// The owner of encoded bytes, which the connection drops when it has written them.
struct Frame {
    data: Bytes,
    charge: Charge,
    due: (Instant, u64),
}

impl Default for Unread {
    fn default() -> Unread {
        let waiting = Semaphore::new(WAITING_MAX);
        Unread(Arc::new(Shared { bytes: AtomicUsize::new(0), waiting, frames: Mutex::default() }))
    }
}

impl Unread {
    pub(in crate::api) fn account(&self, connection: Option<ConnectionHandle>) -> Account {
        Account { node: Arc::clone(&self.0), connection, is_patient: false }
    }
}

impl Shared {
    fn close_overdue(&self) {
        let (mut frames, now) = (self.frames(), Instant::now());
        while let Some(first) = frames.by_due.first_entry().filter(|first| first.key().0 <= now) {
            first.remove().evict();
        }
    }

    fn frames(&self) -> MutexGuard<'_, Frames> {
        // No code panics between two changes that belong together.
        self.frames.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Account {
    fn bytes(&self) -> usize {
        self.connection.as_ref().map_or(0, |it| it.unread_replies().bytes.load(Relaxed))
    }

    /// The account for replies without a deadline, which leave the last reserve of memory to requests.
    pub(super) fn without_deadline(&self) -> Account {
        Account { is_patient: true, ..self.clone() }
    }

    /// Has the connection used up its share?
    pub(super) fn is_full(&self) -> bool {
        self.bytes() >= CONNECTION_BYTES_MAX
    }

    /// Whether there is memory for a reply of this size. If the node has none, it closes the overdue connections.
    pub(super) fn has_room(&self, access: Access, bytes: usize) -> bool {
        let is_light = self.bytes() <= SMALL_BYTES;
        let limit = match (bytes <= SMALL_BYTES, is_light) {
            (true, true) => return true,
            (true, false) => ALL_BYTES_MAX,
            _ if is_light && !self.is_patient => LARGE_BYTES_MAX,
            _ if access == Access::Write => WRITE_BYTES_MAX,
            _ if self.is_full() => return false,
            _ => READ_BYTES_MAX,
        };
        let has_room = self.node.bytes.load(Relaxed) < limit;
        if !has_room {
            self.node.close_overdue();
        }
        has_room
    }

    /// May a stream make its next frame? Always if its client has read the earlier ones, because
    /// answers are freed only by being sent.
    pub(super) fn may_send(&self) -> bool {
        self.connection.as_ref().is_none_or(|it| it.unread_replies().frames.load(Relaxed) == 0)
            || self.has_room(Access::Read, 0)
    }

    /// Counts an answer if there is room, or if enough was `reserved` for it.
    pub(super) fn admit(
        &self,
        (access, bytes): (Access, usize),
        reserved: Option<Charge>,
    ) -> Option<Charge> {
        let reserved = reserved.filter(|reserved| reserved.bytes >= bytes);
        reserved.or_else(|| self.has_room(access, bytes).then(|| self.charge(bytes)))
    }

    /// Counts an answer, whether there is room or not.
    pub(super) fn charge(&self, bytes: usize) -> Charge {
        let bytes = bytes + ANSWER_OVERHEAD_BYTES;
        self.node.bytes.fetch_add(bytes, Relaxed);
        if let Some(connection) = &self.connection {
            connection.unread_replies().bytes.fetch_add(bytes, Relaxed);
        }
        Charge { account: self.clone(), bytes }
    }

    /// Returns when there is room for a read of this size.
    pub(super) async fn wait_for_room(&self, bytes: usize) {
        let mut pause = Duration::from_millis(2);
        while !self.has_room(Access::Read, bytes) {
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Waits for room for a call's answer, and reserves it. The error is definite.
    pub(super) async fn reserve(&self, bytes: usize, until: Instant) -> Result<Charge, Refusal> {
        if let Ok(_place) = self.node.waiting.try_acquire()
            && Instant::now() < until
            && tokio::time::timeout_at(until.into(), self.wait_for_room(bytes)).await.is_ok()
        {
            return Ok(self.charge(bytes));
        }
        Err(Refusal::reply_dropped(Access::Read, bytes))
    }

    /// Wraps the bytes so that they are counted until the connection has written them.
    pub(super) fn send(&self, data: Bytes) -> Bytes {
        let Some(connection) = &self.connection else { return data };
        let charge = self.charge(data.len() + FRAME_OVERHEAD_BYTES);
        connection.unread_replies().frames.fetch_add(1, Relaxed);
        let share = (self.bytes() as f64 / CONNECTION_BYTES_MAX as f64).min(1.0);
        let mut frames = self.node.frames();
        frames.last_id += 1;
        let due = (Instant::now() + FRAME_TIME + FULL_SHARE_TIME.mul_f64(share), frames.last_id);
        frames.by_due.insert(due, connection.clone());
        Bytes::from_owner(Frame { data, charge, due })
    }

    /// Like [`Self::send`], for a whole reply, which is dropped if there is no room.
    pub(in crate::api) fn send_if_room(
        &self,
        is_write: bool,
        data: Bytes,
    ) -> Result<Bytes, Status> {
        let access = if is_write { Access::Write } else { Access::Read };
        if self.has_room(access, data.len()) {
            Ok(self.send(data))
        } else {
            Err(Refusal::reply_dropped(access, data.len()).into_status(None))
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.account.node.bytes.fetch_sub(self.bytes, Relaxed);
        if let Some(connection) = &self.account.connection {
            connection.unread_replies().bytes.fetch_sub(self.bytes, Relaxed);
        }
    }
}

impl AsRef<[u8]> for Frame {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl Drop for Frame {
    fn drop(&mut self) {
        let Account { node, connection, .. } = &self.charge.account;
        node.frames().by_due.remove(&self.due);
        if let Some(connection) = connection {
            connection.unread_replies().frames.fetch_sub(1, Relaxed);
        }
    }
}
