//! The bug `peer-given-up`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use server::replica::{Effects, Input, Replica};
use server::types::NodeId;

use super::Switch;
use super::replica::ReplicaBug;
use crate::benchmark::PEER_GIVEN_UP;
use crate::replica::is_leader;

const PATIENCE: Duration = Duration::from_secs(15);

/// A leader that stops exchanging messages with a follower once it was silent for too long.
#[derive(Debug)]
pub(super) struct SilentPeers {
    tick: Duration,
    /// The time for which this replica has led without a message of each member.
    silences: BTreeMap<NodeId, Duration>,
    given_up: BTreeSet<NodeId>,
}

impl SilentPeers {
    pub(super) fn new(tick: Duration) -> SilentPeers {
        SilentPeers { tick, silences: BTreeMap::new(), given_up: BTreeSet::new() }
    }
}

impl ReplicaBug for SilentPeers {
    fn admits(&mut self, switch: &Switch, replica: &mut Replica, input: &Input) -> bool {
        if !is_leader(replica) {
            self.silences.clear();
            self.given_up.clear();
            return true;
        }
        match input {
            Input::Tick => {
                let members = replica.configuration().members();
                self.silences.retain(|peer, _| members.contains(peer));
                self.given_up.retain(|peer| members.contains(peer));
                for member in members {
                    *self.silences.entry(member).or_default() += self.tick;
                }
                true
            }
            // Until the follower is back, it makes no difference whether it was given up.
            Input::Message(message) => {
                let peer = NodeId(message.from);
                let silence = self.silences.remove(&peer).unwrap_or_default();
                if silence >= PATIENCE && switch.may_act(PEER_GIVEN_UP) {
                    self.given_up.insert(peer);
                }
                !self.given_up.contains(&peer)
            }
            _ => true,
        }
    }

    fn amend(&mut self, _switch: &Switch, _replica: &mut Replica, effects: &mut Effects) {
        effects.messages.retain(|message| !self.given_up.contains(&NodeId(message.to)));
    }
}
