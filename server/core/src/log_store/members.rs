//! The members of a group, as its hard state records them.
//!
//! The configuration is a part of the state, but a node must know whether it has peers exactly when
//! its state is lost. So the hard state, and with it the promises, repeat the members in a protobuf
//! field that raft-rs and earlier versions ignore. They never decide an election.

use protobuf::Message;
use raft::eraftpb::HardState;

use crate::types::NodeId;

/// The number of the field. It begins with a 0, which tells an empty list from a missing one.
const MEMBERS: u32 = 104;

/// The recorded members: none if an earlier version wrote the hard state, and empty on a replica
/// that waits to be added.
pub(crate) fn recorded_members(hard_state: &HardState) -> Option<Vec<NodeId>> {
    let numbers = &hard_state.get_unknown_fields().get(MEMBERS)?.varint;
    Some(numbers.iter().skip(1).copied().map(NodeId).collect())
}

/// Records the members in a hard state.
pub(crate) fn record_members(hard_state: &mut HardState, members: &[NodeId]) {
    let fields = hard_state.mut_unknown_fields();
    fields.remove(MEMBERS);
    fields.add_varint(MEMBERS, 0);
    members.iter().for_each(|member| fields.add_varint(MEMBERS, member.0));
}

/// The reaction of a node to damage of its log or its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnDamage {
    /// It starts, and fetches the lost data from its peers.
    Repair,
    /// It does not start, and changes no file.
    Refuse,
    /// It refuses if it is the only member of the group. `has_peers` holds for a group without
    /// recorded members.
    RefuseIfAlone { node: NodeId, has_peers: bool },
}

impl OnDamage {
    /// Is the group with this hard state repaired?
    pub fn should_repair(self, hard_state: &HardState) -> bool {
        match self {
            OnDamage::Repair => true,
            OnDamage::Refuse => false,
            OnDamage::RefuseIfAlone { node, has_peers } => {
                recorded_members(hard_state).map_or(has_peers, |members| members != [node])
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_store::{Cause, Repair};
    use crate::types::Term;

    #[test]
    fn recorded_members_decide_and_the_options_only_without_them() {
        for has_peers in [false, true] {
            let on_damage = OnDamage::RefuseIfAlone { node: NodeId(1), has_peers };
            let mut hard_state = HardState::default();
            assert_eq!(on_damage.should_repair(&hard_state), has_peers);
            for members in [&[1, 2][..], &[1], &[2], &[]] {
                let recorded: Vec<NodeId> = members.iter().copied().map(NodeId).collect();
                record_members(&mut hard_state, &recorded);
                Repair::up_to_end_of(Term(1), Cause::Doubt).mark(&mut hard_state);
                let stored = hard_state.write_to_bytes().unwrap();
                let stored = HardState::parse_from_bytes(&stored).unwrap();
                assert_eq!(recorded_members(&stored), Some(recorded));
                assert_eq!(on_damage.should_repair(&stored), members != [1]);
            }
        }
    }
}
