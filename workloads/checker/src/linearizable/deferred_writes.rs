//! Deferred writes: open blind writes that the search need not place yet, because they may have
//! taken effect earlier, without being observed.
//!
//! Consider an explanation with a blind write whose value is not observed before the next change.
//! That change is a blind write too, because every other change observes the value. The first write
//! may therefore be moved directly before any blind write that took effect while it was open, or to
//! a point where the state already had its value. Once there was such a point, the write is
//! *optional*. The search may still use it later, for an operation that observes its value. If the
//! write was not used by its completion, it took effect at that earlier point.
//!
//! The remaining blind writes of an explanation are those that are followed by an observer, those
//! that are due before any other write could carry them, and those that carry others and leave the
//! state as it was. The observer of a write that is not due was invoked before the next completion,
//! because nothing lies between the two. The search only needs to try these.

use super::search::{DEFERRED, NONE, Search};
use super::timeline::Timeline;
use crate::model::Model;

/// The optional writes, and their places in the order.
pub(super) struct DeferredWrites {
    /// For each operation the position of the trail before which it can be inserted; [`NONE`]
    /// without a place.
    place: Vec<u32>,
    /// Operations with a place, in the order in which they got it.
    log: Vec<u32>,
}

impl DeferredWrites {
    /// No optional writes, for this number of operations.
    pub(super) fn new(operations: usize) -> Self {
        Self { place: vec![NONE; operations], log: Vec::new() }
    }

    /// Whether an acknowledged operation is optional.
    pub(super) fn is_optional(&self, op: u32) -> bool {
        self.place[op as usize] != NONE
    }

    /// Number of optional writes.
    pub(super) fn count(&self) -> usize {
        self.log.len()
    }

    /// Makes all but the first `count` of them required again.
    pub(super) fn undo(&mut self, count: usize) {
        for op in self.log.drain(count..) {
            self.place[op as usize] = NONE;
        }
    }

    fn make_optional(&mut self, op: u32, place: usize) {
        if !self.is_optional(op) {
            self.place[op as usize] = place as u32;
            self.log.push(op);
        }
    }

    /// The operations of a trail, with the deferred writes at their places.
    pub(super) fn insert_into_order(&self, trail: &[u32]) -> Vec<u32> {
        let deferred = trail.iter().filter(|&op| op & DEFERRED != 0).map(|op| op & !DEFERRED);
        let mut deferred: Vec<(u32, u32)> =
            deferred.map(|op| (self.place[op as usize], op)).collect();
        deferred.sort_unstable();
        let mut deferred = deferred.into_iter().peekable();
        let mut order = Vec::with_capacity(trail.len());
        for (&op, position) in trail.iter().zip(0..) {
            while let Some((_, write)) = deferred.next_if(|&(place, _)| place <= position) {
                order.push(write);
            }
            if op & DEFERRED == 0 {
                order.push(op);
            }
        }
        order
    }

    /// Memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        4 * (self.place.capacity() + self.log.capacity())
    }
}

impl<M: Model> Search<'_, M> {
    /// Lets all open blind writes except `op` take effect whose values no operation can observe any
    /// more.
    pub(super) fn take_unobserved_writes(&mut self, op: u32) {
        let mut node = self.timeline.first();
        while node != NONE && !Timeline::is_completion(node) {
            let other = Timeline::op_of(node);
            let fact = self.fact(other);
            if other != op && fact.is_blind() && self.may_observe[fact.writes as usize] == 0 {
                self.lift(other);
                node = self.timeline.after_lifted(node);
            } else {
                node = self.timeline.next_node(node);
            }
        }
    }

    /// Makes all other open blind writes optional, because a blind write is about to take effect.
    pub(super) fn make_others_optional(&mut self, op: u32) {
        let mut node = self.timeline.first();
        while node != NONE && !Timeline::is_completion(node) {
            let other = Timeline::op_of(node);
            if other != op && self.fact(other).is_blind() {
                self.deferred.make_optional(other, self.trail.len());
            }
            node = self.timeline.next_node(node);
        }
    }

    /// Makes open blind writes of the current value optional.
    pub(super) fn make_equals_optional(&mut self, state: &M::State) {
        let Some(held) = self.model.held(state) else { return };
        for &op in &self.open {
            let fact = self.fact(op);
            if fact.is_blind() && fact.writes == held {
                self.deferred.make_optional(op, self.trail.len());
            }
        }
    }

    /// Whether an operation may observe the value of an optional write that is due.
    ///
    /// Other open writes may take effect before it, and its observer directly follows it: before
    /// the completion of any operation that was invoked after its own.
    pub(super) fn is_wanted(&self, due: u32) -> bool {
        let value = self.fact(due).writes;
        if self.may_observe[value as usize] == 0 {
            return false;
        }
        let completed = self.entry(due).completed;
        let mut node = self.timeline.first();
        let mut end = u64::MAX;
        while node != NONE {
            let op = Timeline::op_of(node);
            if !Timeline::is_completion(node) {
                if self.fact(op).observes == value {
                    return true;
                }
            } else if self.entry(op).invoked > completed {
                end = self.entry(op).completed;
                break;
            }
            node = self.timeline.next_node(node);
        }
        self.crashed
            .groups()
            .iter()
            .filter_map(|group| group.next())
            .any(|op| self.fact(op).observes == value && self.entry(op).invoked < end)
    }
}
