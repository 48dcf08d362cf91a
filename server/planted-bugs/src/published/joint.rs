//! The bug `joint-never-left`.

use server::replica::Replica;
use server::types::Term;

use super::Switch;
use super::replica::ReplicaBug;
use crate::benchmark::JOINT_NEVER_LEFT;
use crate::replica::leads;

/// A leader that leaves only the joint configurations that it has entered itself.
#[derive(Debug, Default)]
pub(super) struct InheritedJoint {
    election: Option<Election>,
}

#[derive(Debug, Clone, Copy)]
struct Election {
    term: Term,
    /// The last entry of earlier leaders. raft-rs takes it for a pending change of members, until
    /// this leader proposes one.
    inherited: u64,
}

impl ReplicaBug for InheritedJoint {
    fn after_step(&mut self, switch: &Switch, replica: &mut Replica) {
        if !leads(replica) {
            return;
        }
        let term = replica.term();
        let is_joint = replica.configuration().is_joint();
        let Some(raft) = replica.raft() else { return };
        let current = self.election.filter(|election| election.term == term);
        let election = current.unwrap_or(Election { term, inherited: raft.pending_conf_index });
        self.election = Some(election);
        if is_joint
            && raft.pending_conf_index == election.inherited
            && !raft.has_pending_conf()
            && switch.acts(JOINT_NEVER_LEFT)
        {
            // No change of members is proposed before this entry is applied.
            raft.pending_conf_index = u64::MAX;
        }
    }
}
