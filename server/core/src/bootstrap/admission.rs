//! Admits a peer only if it belongs to this node's cluster, and lets a new node learn its cluster.

use super::{Founders, Greeting, MeetError, Standing, State};
use crate::cluster_id::ClusterId;
use crate::types::NodeId;

/// The side that opened a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// This node, to an address that it has for the peer.
    Outgoing,
    Incoming,
}

/// The reason why a peer is not admitted.
#[derive(Debug, thiserror::Error)]
pub enum NotAdmitted {
    #[error(
        "node {peer} and node {node} belong to different clusters with the same name\n\
         hint: check the addresses in --peers and in `ctl member list`, and whether one of the two \
         was started with an empty or a wrong data directory"
    )]
    OtherCluster { peer: NodeId, node: NodeId },
    /// This node is new and does not know its cluster yet. Any cluster may connect to it, if a former member had the
    /// same address.
    #[error("this node is new, and has not reached the cluster in its --peers yet")]
    ClusterUnknown,
    #[error(transparent)]
    Meet(#[from] MeetError),
}

impl Founders {
    /// Checks a peer and the cluster that it names, and stores the founders that are new to this
    /// node. Waits for the disk.
    ///
    /// A new node names no cluster. Earlier releases name theirs only in a `Meet` request, or never.
    pub fn admit(
        &self,
        peer: Greeting,
        named: &ClusterId,
        direction: Direction,
    ) -> Result<(), NotAdmitted> {
        let mut state = self.lock();
        let standing = state.record.standing;
        let own = match standing {
            // Its cluster can only be one that has this directory among its founders.
            Standing::Bootstrapping => {
                ClusterId { founders: [(self.node.0, self.incarnation)].into() }
            }
            Standing::Founder | Standing::Joined => {
                state.record.cluster_id(self.node, self.incarnation)
            }
        };
        let is_unknown_founder = peer.standing == Standing::Founder
            && !named.is_known()
            && !own.founders.contains_key(&peer.node.0);
        // A founder knows all other founders.
        if own.is_foreign_to(named) || (is_unknown_founder && standing == Standing::Founder) {
            return Err(NotAdmitted::OtherCluster { peer: peer.node, node: self.node });
        }
        if direction == Direction::Outgoing {
            state.reached.insert(peer.node, peer.incarnation);
        }
        let is_reached = state.reached.get(&peer.node) == Some(&peer.incarnation);
        if !own.is_known() && (named.is_known() || is_unknown_founder) && !is_reached {
            return Err(NotAdmitted::ClusterUnknown);
        }
        // A foreign founder must not become a part of the identity. Its own request names its cluster.
        let awaits_request = is_unknown_founder
            && direction == Direction::Outgoing
            && standing == Standing::Joined
            && own.is_known();
        if standing == Standing::Joined {
            self.inherit(&mut state, named)?;
        }
        if !awaits_request {
            self.recognise(&mut state, peer)?;
        }
        state.heard.insert(peer.node, peer.incarnation);
        Ok(())
    }

    /// Stores the founders that a peer reports, even if they have all left the cluster.
    fn inherit(&self, state: &mut State, named: &ClusterId) -> Result<(), MeetError> {
        let mut record = state.record.clone();
        for (&node, &incarnation) in &named.founders {
            record.incarnations.entry(node).or_insert(incarnation);
        }
        if record != state.record {
            (self.keep)(&record).map_err(|source| MeetError::Keep { node: self.node, source })?;
            state.record = record;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Direction::{Incoming, Outgoing};
    use super::*;
    use crate::bootstrap::FoundersRecord;

    fn id(text: &str) -> ClusterId {
        ClusterId::parse(text).unwrap_or_default()
    }

    /// Node 9, with incarnation 9.
    fn node(standing: Standing, founders: &str) -> Founders {
        let record = FoundersRecord { standing, incarnations: id(founders).founders };
        Founders::new(NodeId(9), 9, [NodeId(1)].into(), record, Box::new(|_| Ok(()))).unwrap()
    }

    fn peer(standing: Standing) -> Greeting {
        Greeting { node: NodeId(2), incarnation: 0xb, standing }
    }

    #[test]
    fn another_cluster_is_refused_in_all_roles_and_both_directions() {
        for standing in [Standing::Bootstrapping, Standing::Founder, Standing::Joined] {
            let own = node(standing, "1:a");
            for (other, named) in
                [(Standing::Joined, "1:f"), (Standing::Joined, "5:f"), (Standing::Founder, "2:b")]
            {
                for direction in [Incoming, Outgoing] {
                    let found = own.admit(peer(other), &id(named), direction);
                    std::assert_matches!(found, Err(NotAdmitted::OtherCluster { .. }));
                }
            }
            own.admit(peer(Standing::Joined), &id("1:a,9:9"), Incoming).unwrap();
        }
    }

    #[test]
    fn a_new_node_takes_its_cluster_only_from_a_peer_that_it_has_reached() {
        let new = node(Standing::Joined, "");
        let found = new.admit(peer(Standing::Joined), &id("1:a"), Incoming);
        std::assert_matches!(found, Err(NotAdmitted::ClusterUnknown));
        // The answer of an earlier release names no cluster.
        new.admit(peer(Standing::Joined), &id(""), Outgoing).unwrap();
        new.admit(peer(Standing::Joined), &id("1:a"), Incoming).unwrap();
        assert_eq!(new.cluster_id(), id("1:a"));
    }

    #[test]
    fn the_answer_of_an_earlier_release_does_not_extend_the_identity() {
        let joined = node(Standing::Joined, "1:a");
        joined.admit(peer(Standing::Founder), &id(""), Outgoing).unwrap();
        assert!(joined.admit(peer(Standing::Founder), &id("2:b"), Incoming).is_err());
        joined.admit(peer(Standing::Founder), &id("1:a,2:b"), Incoming).unwrap();
        assert_eq!(joined.cluster_id(), id("1:a,2:b"));
    }
}
