//! Applies the conditions of shaped links to frames, and decides when each frame is delivered.
//! Pure: time is a parameter.
//!
//! ```text
//! offer(frame) ──> lane of its link: lose? reset? hold back? twice? ──> heap by due time ──> take_due()
//! ```
//!
//! Invariants: each lane has its own random stream, so the same frames meet the same fate. Frames
//! of a lane leave in order, except those that are held back. The number of waiting frames is
//! bounded.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::segment::{Connection, Segment, turn_bit};
use crate::NodeId;
use crate::{Connections, Link, LinkConditions, LinkCounters};

/// Time for which a frame is held back so that others overtake it.
const HELD_BACK: Duration = Duration::from_millis(20);
/// Queue of a link with limited rate: this much time, but at least two full frames.
const QUEUE: Duration = Duration::from_millis(200);
const QUEUE_BYTES_MIN: u64 = 3_000;
/// Maximum number of queued frames on all links together.
const WAITING_MAX: usize = 16_384;
/// Maximum number of connections that are remembered as new, on all links together.
const OPENED_MAX: usize = 16_384;

/// A frame that is waiting for delivery.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Outgoing {
    /// The receiving node.
    pub(super) to: NodeId,
    /// The frame.
    pub(super) frame: Vec<u8>,
}

/// All shaped links. Times are nanoseconds since an arbitrary moment.
#[derive(Debug, Default)]
pub(super) struct Shaper {
    lanes: BTreeMap<Link, Lane>,
    cut: BTreeSet<Link>,
    waiting: BinaryHeap<Reverse<Waiting>>,
    held: BTreeSet<Link>,
    /// The frames on held links whose delivery time has passed.
    overdue: Vec<Waiting>,
    offered: u64,
    opened: BTreeSet<Connection>,
    carried: LinkCounters,
}

#[derive(Debug)]
struct Lane {
    conditions: LinkConditions,
    rng: ChaCha8Rng,
    /// Time at which earlier frames have left a link with limited rate.
    free_at: u64,
    /// Delivery time of the last frame that is not held back.
    last_due: u64,
}

/// Position of a frame in its lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum QueuePosition {
    InOrder,
    HeldBack,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    due: u64,
    /// Keeps frames with the same delivery time in the order of their arrival.
    number: u64,
    link: Link,
    to: NodeId,
    frame: Vec<u8>,
}

impl Shaper {
    /// Shapes exactly these links from now on. Waiting frames are still delivered when they are
    /// due.
    pub(super) fn set_conditions(
        &mut self,
        conditions: &BTreeMap<Link, LinkConditions>,
        seed: u64,
    ) {
        self.lanes.retain(|link, lane| conditions.get(link) == Some(&lane.conditions));
        if !conditions.values().any(|conditions| conditions.connections == Connections::New) {
            self.opened.clear();
        }
        for (&link, &conditions) in conditions {
            self.lanes.entry(link).or_insert_with(|| Lane::new(link, conditions, seed));
        }
    }

    /// Drops the frames of exactly these links from now on, including those that wait.
    pub(super) fn cut(&mut self, links: &BTreeSet<Link>) {
        self.waiting.retain(|Reverse(waiting)| !links.contains(&waiting.link));
        self.overdue.retain(|waiting| !links.contains(&waiting.link));
        self.cut.clone_from(links);
    }

    /// Keeps the frames of exactly these links back.
    pub(super) fn hold(&mut self, links: &BTreeSet<Link>) {
        self.held.clone_from(links);
        self.waiting.extend(self.overdue.drain(..).map(Reverse));
    }

    /// Packet counters so far.
    pub(super) fn packet_counters(&self) -> LinkCounters {
        self.carried
    }

    /// Counts frames that were lost before they reached the shaper.
    pub(super) fn count_overflow(&mut self, frames: u64) {
        self.carried.overflowed += frames;
    }

    /// Takes a frame from `link.0` to `link.1`. Frames of cut or unshaped links are ignored,
    /// because the bridge has dropped or carried them.
    pub(super) fn accept_frame(&mut self, now: u64, link: Link, frame: &[u8]) {
        if self.cut.contains(&link) {
            return;
        }
        let Some(lane) = self.lanes.get_mut(&link) else { return };
        self.carried.packets += 1;
        let conditions = lane.conditions;
        let segment = Segment::of(frame);
        if let (Connections::New, Some(segment)) = (conditions.connections, segment) {
            let connection = segment.connection();
            if segment.is_opening() && self.opened.len() < OPENED_MAX {
                self.opened.insert(connection);
            }
            if !self.opened.contains(&connection) {
                self.carried.forgotten += 1;
                return;
            }
        }
        if lane.chance(conditions.loss) {
            self.carried.lost += 1;
            return;
        }
        if let Some(segment) = segment
            && lane.chance(conditions.resets)
        {
            let resets =
                [(link.0, segment.reset_to_sender()), (link.1, segment.reset_to_receiver())];
            self.carried.reset += 1;
            for (to, frame) in resets {
                if let Some(frame) = frame {
                    self.push(now, link, to, frame);
                }
            }
            return;
        }
        let mut frame = frame.to_vec();
        if lane.chance(conditions.corruption) {
            let at = lane.rng.random();
            turn_bit(&mut frame, at);
            self.carried.corrupted += 1;
        }
        let copy = lane.chance(conditions.duplication).then(|| frame.clone());
        let Some((due, place)) = lane.due(now, frame.len()) else {
            self.carried.overflowed += 1;
            return;
        };
        self.carried.reordered += u64::from(place == QueuePosition::HeldBack);
        self.push(due, link, link.1, frame);
        if let Some(copy) = copy {
            self.carried.duplicated += 1;
            self.push(due, link, link.1, copy);
        }
    }

    /// Time at which the next frame is due.
    pub(super) fn next_due(&self) -> Option<u64> {
        self.waiting.peek().map(|Reverse(waiting)| waiting.due)
    }

    /// Takes the next frame that is due.
    pub(super) fn take_due(&mut self, now: u64) -> Option<Outgoing> {
        while self.next_due()? <= now {
            let Reverse(next) = self.waiting.pop()?;
            if !self.held.contains(&next.link) {
                return Some(Outgoing { to: next.to, frame: next.frame });
            }
            if self.overdue.len() < WAITING_MAX {
                self.overdue.push(next);
            } else {
                self.carried.overflowed += 1;
            }
        }
        None
    }

    fn push(&mut self, due: u64, link: Link, to: NodeId, frame: Vec<u8>) {
        if self.waiting.len() >= WAITING_MAX {
            self.carried.overflowed += 1;
            return;
        }
        self.offered += 1;
        self.waiting.push(Reverse(Waiting { due, number: self.offered, link, to, frame }));
    }
}

impl Lane {
    fn new(link: Link, conditions: LinkConditions, seed: u64) -> Lane {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(u64::from(link.0.0) << 16 | u64::from(link.1.0));
        Lane { conditions, rng, free_at: 0, last_due: 0 }
    }

    /// Returns true with this probability. Draws no random number if it is zero, so that one kind of fault does not
    /// shift the random stream of another.
    fn chance(&mut self, probability: f64) -> bool {
        probability > 0.0 && self.rng.random_bool(probability.min(1.0))
    }

    /// Delivery time of a frame of `bytes` bytes that arrives now. None if the queue is full.
    fn due(&mut self, now: u64, bytes: usize) -> Option<(u64, QueuePosition)> {
        let LinkConditions { delay, jitter, reordering, rate, .. } = self.conditions;
        let mut due = now;
        if let Some(rate) = rate {
            let nanos = |bytes: u64| bytes.saturating_mul(8_000_000_000) / rate.max(1);
            let start = self.free_at.max(now);
            let queue = nanos(QUEUE_BYTES_MIN).max(QUEUE.as_nanos() as u64);
            if start - now > queue {
                return None;
            }
            self.free_at = start + nanos(bytes as u64);
            due = self.free_at;
        }
        let (delay, jitter) = (delay.as_nanos() as u64, jitter.as_nanos() as u64);
        let shift = if jitter == 0 { 0 } else { self.rng.random_range(0..=2 * jitter) };
        due += (delay + shift).saturating_sub(jitter);
        if self.chance(reordering) {
            return Some((due + HELD_BACK.as_nanos() as u64, QueuePosition::HeldBack));
        }
        self.last_due = self.last_due.max(due);
        Some((self.last_due, QueuePosition::InOrder))
    }
}

#[cfg(test)]
mod tests;
