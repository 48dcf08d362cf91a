//! Clients that each write once in their own session and vanish before the answer, like many short
//! calls of a command line. They continue until the end of the run.

use proto::kv::pipelined_request::Request;
use proto::kv::{OpenSessionRequest, PutRequest, RequestContext, SessionStep};
use rand::RngExt;

use super::calls::Caller;
use super::coverage::Counter;
use super::event::Event;
use super::requests::key_of;
use super::setup;
use super::world::World;

/// The keys that visitors write, which follow those of the registers.
const KEYS: std::ops::Range<u64> = 1_000..1_040;

impl World {
    pub(super) fn send_visitor_request(&mut self) {
        let pause = 1_000_000 / self.setup.get(&setup::VISITORS).max(1);
        let pause = self.client_rng.random_range(pause / 2..=pause * 3 / 2);
        self.schedule(pause, Event::Visit);
        let key = key_of(self.client_rng.random_range(KEYS));
        let session = (self.client_rng.random::<u64>() >> 1).max(1);
        // Any running node knows roughly where to send a request.
        let node = self.client_rng.random_range(0..self.nodes.len());
        let shards = self.nodes[node].view.get();
        let group = shards.group_of(&key);
        let Some(leader) = self.leader(group) else { return };
        self.coverage.count(Counter::Visits);
        let map_version = shards.map().version;
        let step = SessionStep::Open.into();
        let group = group.0;
        let open = OpenSessionRequest { no_forward: true, session, group, map_version, step };
        let context = Some(RequestContext { session, sequence: 1, no_forward: true });
        self.value_last += 1;
        let value = self.padded_value(self.value_last);
        let put = PutRequest { context, key, value, lease: 0 };
        for request in [Request::from(open), Request::from(put)] {
            self.begin_call(leader, Caller::Nobody, request);
        }
    }
}
