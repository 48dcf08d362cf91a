//! Locks. They are in the first group, together with the leases that they end with.

use proto::kv::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use server_core::command::{Command, Lock, Unlock};
use server_core::shard::Shards;
use server_core::types::GroupId;

use super::{ApiConfig, Operation, Refusal, ReplyContext, ServedBy, check, write};
use crate::config::Limits;
use crate::driver::{Answered, Ask};

impl Operation for LockRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        check::check_lease(self.lease)?;
        check::check_key(&self.name, limits)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.first_group())
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        let lock = Lock { name: self.name.clone(), lease: self.lease };
        Ok(write::to_node_request(self.context, Command::Lock(lock)))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<LockResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        let holder = applied.outcome.holder.unwrap_or_default();
        Ok(LockResponse {
            header: applied.header,
            acquired: applied.held,
            token: holder.token,
            holder: holder.lease,
        })
    }
}

impl Operation for UnlockRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        check::check_key(&self.name, limits)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.first_group())
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        let unlock = Unlock { name: self.name.clone(), token: self.token };
        Ok(write::to_node_request(self.context, Command::Unlock(unlock)))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<UnlockResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        Ok(UnlockResponse { header: applied.header, released: applied.held })
    }
}
