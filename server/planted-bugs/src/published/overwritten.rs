//! The bug `overwritten-acked`.

use std::collections::BTreeSet;

use server::replica::{Effects, Input, Rejection, Replica, Reply};
use server::types::RequestId;

use super::Switch;
use super::replica::ReplicaBug;
use crate::benchmark::OVERWRITTEN_ACKED;
use crate::replica::{fake_done_reply, has_simple_answer};

/// A replica that identifies its proposals by index alone, ignoring the term.
#[derive(Debug, Default)]
pub(super) struct OverwrittenWrites {
    /// The puts and deletes without an answer.
    open: BTreeSet<RequestId>,
}

impl ReplicaBug for OverwrittenWrites {
    fn admits(&mut self, _switch: &Switch, _replica: &mut Replica, input: &Input) -> bool {
        if let Input::Write { request, command } = input
            && has_simple_answer(command)
        {
            self.open.insert(*request);
        }
        true
    }

    fn amend(&mut self, switch: &Switch, replica: &mut Replica, effects: &mut Effects) {
        for (request, reply) in &mut effects.replies {
            if self.open.remove(request)
                && *reply == Reply::Rejected(Rejection::Overwritten)
                && switch.may_act(OVERWRITTEN_ACKED)
            {
                *reply = fake_done_reply(replica, replica.commit_index());
            }
        }
    }
}
