//! The pending requests of a stream.

use std::collections::HashMap;
use std::time::Instant;

use proto::kv::pipelined_request::Request;
use server_core::types::{GroupId, NodeId};

use super::super::large_requests::Ticket;
use super::super::routing::RetryBudget;

/// A request in flight on a pipeline.
#[derive(Debug)]
pub(super) struct Flight {
    /// The client's id for the request. Clients may use an id twice.
    pub(super) id: u64,
    pub(super) request: Request,
    pub(super) group: GroupId,
    pub(super) budget: RetryBudget,
    /// The time at which it was read.
    pub(super) began: Instant,
    pub(super) state: FlightState,
    /// The place of a large request in the node's window.
    pub(super) ticket: Option<Ticket>,
}

/// The state of a pending request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FlightState {
    /// Waiting for the next attempt.
    Parked,
    /// The reply was dropped for lack of buffer memory. The read is repeated once this many bytes are available.
    Unread { bytes: usize },
    /// In progress on this node.
    Here,
    /// Forwarded to this leader.
    Leader(NodeId),
    /// In progress in all groups.
    Everywhere,
}

/// The pending requests of a stream by tag. A tag is never used twice, so a late answer cannot
/// match another request.
#[derive(Debug, Default)]
pub(super) struct Flights {
    last_tag: u64,
    by_tag: HashMap<u64, Flight>,
}

impl Flights {
    pub(super) fn len(&self) -> usize {
        self.by_tag.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_tag.is_empty()
    }

    pub(super) fn insert(&mut self, flight: Flight) -> u64 {
        self.last_tag += 1;
        self.by_tag.insert(self.last_tag, flight);
        self.last_tag
    }

    pub(super) fn get_mut(&mut self, tag: u64) -> Option<&mut Flight> {
        self.by_tag.get_mut(&tag)
    }

    pub(super) fn remove(&mut self, tag: u64) -> Option<Flight> {
        self.by_tag.remove(&tag)
    }

    /// The tags of the requests that have timed out, in order.
    pub(super) fn timed_out_tags(&self, now: Instant) -> Vec<u64> {
        let late = self.by_tag.iter().filter(|(_, flight)| flight.budget.deadline <= now);
        let mut late: Vec<u64> = late.map(|(tag, _)| *tag).collect();
        late.sort_unstable();
        late
    }

    /// The tags of the parked requests, and of the unread ones with the bytes that they need, both
    /// in order.
    pub(super) fn parked_and_unread(&self) -> (Vec<u64>, Vec<(u64, usize)>) {
        let (mut parked, mut unread) = (Vec::new(), Vec::new());
        for (tag, flight) in &self.by_tag {
            match flight.state {
                FlightState::Parked => parked.push(*tag),
                FlightState::Unread { bytes } => unread.push((*tag, bytes)),
                FlightState::Here | FlightState::Leader(_) | FlightState::Everywhere => {}
            }
        }
        parked.sort_unstable();
        unread.sort_unstable();
        (parked, unread)
    }
}
