//! The bug `old-leader-revokes`.

use std::collections::BTreeMap;
use std::mem;
use std::time::{Duration, Instant};

use raft::eraftpb::{Entry, Message, MessageType};
use raft::{Raft, Storage};
use server::command::{Command, LogCommand, RevokeLease};
use server::replica::{Effects, Input, Replica};
use server::state_machine::LeaseChange;

use super::Switch;
use super::replica::ReplicaBug;
use crate::benchmark::OLD_LEADER_REVOKES;
use crate::replica::is_leader;

/// Ticks after a lease's expiry by which a running leader has proposed to revoke it.
const GRACE_TICKS: u32 = 5;

/// Times leases by the monotonic clock, which goes on while the node stalls.
#[derive(Debug)]
pub(super) struct OldLeases {
    grace: Duration,
    leases: BTreeMap<u64, Lease>,
    is_leading: bool,
    /// The leases that had expired when the replica stopped leading.
    expired: Vec<u64>,
    proposals: Vec<Message>,
}

#[derive(Debug)]
struct Lease {
    ttl: Duration,
    renewed: Instant,
}

impl OldLeases {
    pub(super) fn new(tick: Duration) -> OldLeases {
        OldLeases {
            grace: tick * GRACE_TICKS,
            leases: BTreeMap::new(),
            is_leading: false,
            expired: Vec::new(),
            proposals: Vec::new(),
        }
    }

    fn record(&mut self, changes: &[LeaseChange]) {
        for change in changes {
            match *change {
                LeaseChange::Granted { id, ttl_ms } => {
                    let ttl = Duration::from_millis(ttl_ms);
                    self.leases.insert(id, Lease { ttl, renewed: Instant::now() })
                }
                LeaseChange::Resized { .. } => None,
                LeaseChange::Ended { id } => self.leases.remove(&id),
            };
        }
    }

    /// Asks the new leader to revoke those of the expired leases that still exist.
    fn propose(&mut self, switch: &Switch, raft: &Raft<impl Storage>) {
        if raft.leader_id == raft::INVALID_ID {
            return;
        }
        for lease in mem::take(&mut self.expired) {
            if self.leases.contains_key(&lease) && switch.may_act(OLD_LEADER_REVOKES) {
                let revoke = LogCommand::new(0, 0, Command::RevokeLease(RevokeLease { lease }));
                let entry = Entry { data: revoke.encode_entry().into(), ..Entry::default() };
                self.proposals.push(Message {
                    msg_type: MessageType::MsgPropose,
                    from: raft.id,
                    to: raft.leader_id,
                    entries: vec![entry].into(),
                    ..Message::default()
                });
            }
        }
    }
}

impl ReplicaBug for OldLeases {
    fn admits(&mut self, switch: &Switch, replica: &mut Replica, input: &Input) -> bool {
        match input {
            // Only this bug sends proposals between nodes; the store drops them.
            Input::Message(message) if message.msg_type == MessageType::MsgPropose => {
                if self.is_leading
                    && switch.is_on(OLD_LEADER_REVOKES)
                    && let Some(raft) = replica.raft()
                {
                    let _ = raft.step(message.clone());
                }
            }
            Input::KeepAlive { lease, .. } => {
                if let Some(lease) = self.leases.get_mut(lease)
                    && lease.renewed.elapsed() <= lease.ttl + self.grace
                {
                    lease.renewed = Instant::now();
                }
            }
            Input::Applied { leases, .. } => self.record(leases),
            Input::Installed { leases, .. } => {
                self.leases.clear();
                self.record(leases);
            }
            _ => {}
        }
        // A node that has caught up with its successor knows which leases are left.
        if let Input::Applied { index, .. } = input
            && !self.expired.is_empty()
            && let Some(raft) = replica.raft()
            && raft.raft_log.match_term(index.0, raft.term)
        {
            self.propose(switch, raft);
        }
        true
    }

    fn after_step(&mut self, _switch: &Switch, replica: &mut Replica) {
        if self.is_leading == is_leader(replica) {
            return;
        }
        self.is_leading = is_leader(replica);
        self.expired.clear();
        for (id, lease) in &mut self.leases {
            if self.is_leading {
                lease.renewed = Instant::now();
            } else if lease.renewed.elapsed() > lease.ttl + self.grace {
                self.expired.push(*id);
            }
        }
    }

    fn amend(&mut self, _switch: &Switch, _replica: &mut Replica, effects: &mut Effects) {
        effects.messages.append(&mut self.proposals);
    }
}
