//! The bug `read-before-commit`.

use raft::eraftpb::MessageType;
use server::replica::{Effects, Input, Replica};
use server::types::{LogIndex, RequestId, Term};

use super::Switch;
use super::replica::ReplicaBug;
use crate::benchmark::READ_BEFORE_COMMIT;
use crate::replica::is_leader;

/// A new leader that takes its commit index for the read index, although its predecessor may have
/// committed more.
#[derive(Debug, Default)]
pub(super) struct ReadsBeforeCommit {
    /// The last term in which leadership was transferred to this replica. A transfer needs no fault, so the bug does
    /// not act then.
    succeeds_in: Option<Term>,
    /// The reads that wait. Bounded by the node's limit of concurrent requests.
    waiting: Vec<EarlyRead>,
}

#[derive(Debug)]
struct EarlyRead {
    request: RequestId,
    index: LogIndex,
}

impl ReplicaBug for ReadsBeforeCommit {
    fn admits(&mut self, switch: &Switch, replica: &mut Replica, input: &Input) -> bool {
        match input {
            Input::Message(message) if message.msg_type == MessageType::MsgTimeoutNow => {
                self.succeeds_in = Some(Term(message.term + 1));
            }
            Input::Read { request }
                if is_leader(replica)
                    && self.succeeds_in != Some(replica.term())
                    && has_inherited_entries(replica)
                    && switch.may_act(READ_BEFORE_COMMIT) =>
            {
                self.waiting.push(EarlyRead { request: *request, index: replica.commit_index() });
                return false;
            }
            _ => {}
        }
        true
    }

    fn amend(&mut self, _switch: &Switch, replica: &mut Replica, effects: &mut Effects) {
        if !self.waiting.is_empty() {
            let applied = replica.status().applied;
            let ready = self.waiting.extract_if(.., |read| read.index <= applied);
            effects.reads.extend(ready.map(|read| read.request));
        }
    }
}

/// Does an entry of an earlier term follow the commit index?
fn has_inherited_entries(replica: &mut Replica) -> bool {
    replica.raft().is_some_and(|raft| {
        let log = &raft.raft_log;
        log.committed < log.last_index() && !log.match_term(log.committed + 1, raft.term)
    })
}
