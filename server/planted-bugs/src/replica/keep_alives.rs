//! Leaders that answer keep-alives of leases wrongly.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft::ReadOnlyOption;
use server::layers::ReplicaLayer;
use server::replica::{Effects, Input, Replica, Reply};
use server::state_machine::LeaseChange;
use server::types::RequestId;

use super::{is_leader, merge};
use crate::planted::Shared;

/// A leader that renews leases without asking a majority whether it still leads.
#[derive(Debug, Default)]
pub(super) struct UnconfirmedKeepAlives {
    waiting: Vec<Input>,
}

impl ReplicaLayer for UnconfirmedKeepAlives {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        match input {
            Input::KeepAlive { .. } if is_leader(replica) => self.waiting.push(input),
            input => replica.step(input),
        }
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        // The reads are asked for first, because they are confirmed as they should be.
        let mut effects = replica.take_effects();
        if !self.waiting.is_empty() {
            self.waiting.drain(..).for_each(|input| replica.step(input));
            confirm_reads_by(replica, ReadOnlyOption::LeaseBased);
            merge(&mut effects, replica.take_effects());
            confirm_reads_by(replica, ReadOnlyOption::Safe);
        }
        effects
    }
}

fn confirm_reads_by(replica: &mut Replica, option: ReadOnlyOption) {
    if let Some(raft) = replica.raft() {
        raft.read_only.option = option;
    }
}

/// A leader that answers keep-alives, and ends the leases as if there had been none.
#[derive(Debug)]
pub(super) struct IgnoredKeepAlives {
    shared: Arc<Shared>,
    replies: Vec<(RequestId, Reply)>,
    /// The time to live of each lease (milliseconds).
    leases: BTreeMap<u64, u64>,
}

impl IgnoredKeepAlives {
    pub(super) fn new(shared: Arc<Shared>) -> IgnoredKeepAlives {
        IgnoredKeepAlives { shared, replies: Vec::new(), leases: BTreeMap::new() }
    }
}

impl ReplicaLayer for IgnoredKeepAlives {
    fn step(&mut self, replica: &mut Replica, input: Input) {
        match &input {
            Input::KeepAlive { request, lease } if is_leader(replica) => {
                if let Some(ttl_ms) = self.leases.get(lease).copied() {
                    let tick_ms = self.shared.tick.as_millis().max(1) as u64;
                    let reply = Reply::KeptAlive { ttl_ticks: ttl_ms.div_ceil(tick_ms), ttl_ms };
                    self.replies.push((*request, reply));
                    return;
                }
            }
            Input::Applied { leases, .. } | Input::Installed { leases, .. } => {
                for change in leases {
                    match *change {
                        LeaseChange::Granted { id, ttl_ms } => self.leases.insert(id, ttl_ms),
                        LeaseChange::Resized { .. } => None,
                        LeaseChange::Ended { id } => self.leases.remove(&id),
                    };
                }
            }
            _ => {}
        }
        replica.step(input);
    }

    fn take_effects(&mut self, replica: &mut Replica) -> Effects {
        let mut effects = replica.take_effects();
        effects.replies.append(&mut self.replies);
        effects
    }
}
