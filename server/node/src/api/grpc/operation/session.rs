//! Sessions: open, keep alive, close.

use proto::kv::{OpenSessionRequest, OpenSessionResponse, RequestContext, SessionStep};
use server_core::command::{CloseSession, Command, KeepSession, OpenSession};
use server_core::shard::Shards;
use server_core::types::GroupId;

use super::{ApiConfig, Operation, Refusal, ReplyContext, ServedBy, check, write};
use crate::config::Limits;
use crate::driver::{Answered, Ask};

/// Is this one group's part of a request that another node performs in all groups?
pub(super) fn is_part(request: &OpenSessionRequest) -> bool {
    match request.step() {
        SessionStep::Open => request.session != 0,
        SessionStep::Keep | SessionStep::Close => request.map_version != 0,
    }
}

/// Opening a session counts as a write: an unused session has no visible effect, but takes up a slot.
impl Operation for OpenSessionRequest {
    fn check(&self, _limits: &Limits) -> Result<(), Refusal> {
        if self.step() != SessionStep::Open && self.session == 0 {
            return Err(check::invalid("the request names no session"));
        }
        Ok(())
    }

    fn served_by(&self) -> ServedBy {
        ServedBy::of_leader(self.no_forward)
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        if !is_part(self) {
            return Ok(shards.first_group());
        }
        // The group may be too new for this node's map.
        let is_unknown = shards.members(GroupId(self.group)).is_empty();
        if is_unknown && self.map_version <= shards.map().version {
            return Err(check::invalid(format!("there is no group {}", self.group)));
        }
        Ok(GroupId(self.group))
    }

    fn is_for_all_groups(&self) -> bool {
        !is_part(self)
    }

    fn ask(&self, config: &ApiConfig) -> Result<Ask, Refusal> {
        let shards = config.shards.get();
        if !is_part(self) && !shards.is_one() {
            // The sender's map had one group only.
            return Err(Refusal::wrong_group());
        }
        let id = self.session;
        let command = match self.step() {
            SessionStep::Open => {
                let map_version = if id == 0 { shards.map().version } else { self.map_version };
                Command::OpenSession(OpenSession { id, map_version })
            }
            SessionStep::Keep => Command::KeepSession(KeepSession { id }),
            SessionStep::Close => Command::CloseSession(CloseSession { id }),
        };
        Ok(write::to_node_request(None, command))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<OpenSessionResponse, Refusal> {
        let context = RequestContext { session: self.session, ..RequestContext::default() };
        let applied = write::translate_answer(Some(context), answered, reply_context)?;
        let session = match self.session {
            0 => applied.outcome.revision,
            chosen => chosen,
        };
        Ok(OpenSessionResponse { header: applied.header, session })
    }

    fn forbid_forwarding(&mut self) {
        self.no_forward = true;
    }
}
