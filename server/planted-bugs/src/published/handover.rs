//! The bug `handover-never-ends`.

use server::replica::{Effects, Input, Rejection, Replica, Reply};
use server::types::{RequestId, Term};

use super::Switch;
use super::replica::ReplicaBug;
use crate::benchmark::HANDOVER_NEVER_ENDS;
use crate::replica::is_leader;

/// A leader that refuses writes from the start of a transfer until it stops leading.
#[derive(Debug, Default)]
pub(super) struct EndlessHandover {
    /// The last term in which this replica began a transfer.
    began_in: Option<Term>,
    refused: Vec<RequestId>,
}

impl ReplicaBug for EndlessHandover {
    fn admits(&mut self, switch: &Switch, replica: &mut Replica, input: &Input) -> bool {
        if let Input::Write { request, .. } = input
            && self.began_in == Some(replica.term())
            && is_leader(replica)
            && !is_handing_over(replica)
            && switch.may_act(HANDOVER_NEVER_ENDS)
        {
            self.refused.push(*request);
            return false;
        }
        true
    }

    fn after_step(&mut self, _switch: &Switch, replica: &mut Replica) {
        if is_handing_over(replica) {
            self.began_in = Some(replica.term());
        }
    }

    fn amend(&mut self, _switch: &Switch, _replica: &mut Replica, effects: &mut Effects) {
        let refusal = |request| (request, Reply::Rejected(Rejection::Busy));
        effects.replies.extend(self.refused.drain(..).map(refusal));
    }
}

fn is_handing_over(replica: &mut Replica) -> bool {
    replica.raft().is_some_and(|raft| raft.lead_transferee.is_some())
}
