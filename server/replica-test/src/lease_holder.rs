//! Clients that hold leases: each gets a lease, keeps it alive for a while, and lets it end.

use rand::RngExt;

use super::client::{Function, Request, Response};
use super::coverage::Counter;
use super::event::Event;
use super::world::World;

/// Timeout of a request (microseconds).
const PATIENCE: u64 = 200_000;

/// State of a lease holder.
#[derive(Debug, Default)]
pub(super) struct LeaseHolder {
    /// The lease and its time to live (ms).
    lease: Option<(u64, u64)>,
    /// Number of keep-alives before it lets the lease end.
    keep_alives: u32,
    /// The open request, with the time at which it was sent.
    awaiting: Option<(Function, u64)>,
    /// Number of the current request or wait.
    attempt: u64,
    /// The node that it asks, from 0.
    node: usize,
}

impl World {
    /// Schedules the next step of this holder.
    pub(super) fn lease_holder_waits(&mut self, holder: usize, delay: u64) {
        self.holders[holder].attempt += 1;
        let attempt = self.holders[holder].attempt;
        self.schedule(delay, Event::LeaseHolder { holder, attempt });
    }

    /// The holders without an open request send their next one to this node at once.
    pub(super) fn hurry_lease_holders(&mut self, node: usize) {
        for holder in 0..self.holders.len() {
            if self.holders[holder].awaiting.is_none() {
                self.holders[holder].node = node;
                self.lease_holder_waits(holder, 0);
            }
        }
    }

    /// A wait has ended; if a request was open, it got no answer.
    pub(super) fn lease_holder_wakes(&mut self, holder: usize, attempt: u64) {
        if self.holders[holder].attempt != attempt {
            return;
        }
        if self.holders[holder].awaiting.take().is_some() {
            let node = self.holders[holder].node;
            self.holders[holder].node = self.another_node(node);
        }
        let function = match self.holders[holder].lease {
            // All leases must end after the heal.
            _ if self.healed_at.is_some() => return,
            Some((lease, _)) if self.holders[holder].keep_alives > 0 => Function::KeepAlive(lease),
            Some(_) => {
                self.holders[holder].lease = None;
                let pause = self.client_rng.random_range(200_000..1_500_000);
                return self.lease_holder_waits(holder, pause);
            }
            None => {
                self.holders[holder].keep_alives = self.client_rng.random_range(0..20);
                Function::Grant(self.client_rng.random_range(50..600))
            }
        };
        self.holders[holder].awaiting = Some((function, self.now));
        self.lease_holder_waits(holder, PATIENCE);
        let LeaseHolder { attempt, node, .. } = self.holders[holder];
        let client = self.clients.len() + holder;
        let request = Request {
            client,
            attempt,
            key: 0,
            function,
            session: 0,
            sequence: 0,
            no_forward: true,
        };
        if let Some(delay) = self.network.client_delay() {
            self.schedule(delay, Event::Request { node, request });
        }
    }

    pub(super) fn lease_response(&mut self, holder: usize, attempt: u64, response: Response) {
        let slot = &mut self.holders[holder];
        if slot.attempt != attempt {
            return;
        }
        let Some((function, sent_at)) = slot.awaiting.take() else { return };
        match (function, response) {
            (Function::Grant(ttl_ms), Response::Done(lease)) => {
                slot.lease = Some((lease, ttl_ms));
                self.lease_promised(lease, sent_at, ttl_ms);
                self.coverage.count(Counter::LeasesGranted);
            }
            (Function::KeepAlive(lease), Response::KeptAlive(ttl_ms)) => {
                slot.keep_alives -= 1;
                self.lease_promised(lease, sent_at, ttl_ms);
                self.coverage.count(Counter::LeasesKeptAlive);
            }
            (Function::KeepAlive(lease), Response::LeaseGone) => {
                slot.lease = None;
                let result = self.lease_kept.on_refused(lease, self.now);
                self.must_hold(result);
                self.coverage.count(Counter::LeasesTooLate);
            }
            (_, Response::Refused(Some(leader))) => slot.node = leader.0 as usize - 1,
            _ => {
                let node = slot.node;
                self.holders[holder].node = self.another_node(node);
            }
        }
        let pause = match self.holders[holder].lease {
            // About a third of the time to live.
            Some((_, ttl_ms)) => ttl_ms * 1_000 / 3 + self.client_rng.random_range(0..20_000),
            None => self.client_rng.random_range(5_000..50_000),
        };
        self.lease_holder_waits(holder, pause);
    }

    fn lease_promised(&mut self, lease: u64, sent_at: u64, ttl_ms: u64) {
        let result = self.lease_kept.on_promised(lease, sent_at + ttl_ms * 1_000);
        self.must_hold(result);
    }
}
