//! Single keys: get, put, delete, compare-and-set, append.

use proto::kv::{
    AppendRequest, AppendResponse, CompareAndSetRequest, CompareAndSetResponse, DeleteRequest,
    DeleteResponse, GetRequest, GetResponse, PutRequest, PutResponse, ReadMode,
};
use server_core::command::{Append, Command, CompareAndSet, Delete, Put};
use server_core::shard::Shards;
use server_core::state_machine::{Query, QueryReply};
use server_core::types::GroupId;

use super::{
    Access, ApiConfig, Operation, Refusal, ReplyContext, ServedBy, check, mismatched, to_wire,
    write,
};
use crate::config::Limits;
use crate::driver::{Answered, Ask};

impl Operation for GetRequest {
    const ACCESS: Access = Access::Read;

    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        if ReadMode::try_from(self.mode).is_err() {
            return Err(check::invalid(format!("read mode {} does not exist", self.mode)));
        }
        check::check_key(&self.key, limits)
    }

    fn served_by(&self) -> ServedBy {
        match self.mode() {
            ReadMode::Linearizable => check::served_by(self.context.as_ref()),
            ReadMode::Local => check::served_by_replica(self.context.as_ref()),
        }
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.group_of(&self.key))
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        let query = Query::Get { key: self.key.clone() };
        Ok(match self.mode() {
            ReadMode::Linearizable => Ask::Read(query),
            ReadMode::Local => Ask::ReadLocal(query),
        })
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<GetResponse, Refusal> {
        let Answered::Read(reply) = answered else { return Err(mismatched()) };
        let found = match reply.reply {
            QueryReply::Get(found) => found,
            QueryReply::WrongGroup => return Err(Refusal::wrong_group()),
            _ => return Err(mismatched()),
        };
        let header = reply_context.header(reply.revision, reply_context.term);
        Ok(GetResponse { header, found: to_wire(&self.key, found) })
    }
}

impl Operation for PutRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        check::check_key(&self.key, limits)?;
        check::check_value(&self.value, limits)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        check::group_with_lease(shards.group_of(&self.key), self.lease, shards)
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        let put = Put { key: self.key.clone(), value: self.value.clone(), lease: self.lease };
        Ok(write::to_node_request(self.context, Command::Put(put)))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<PutResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        let previous = to_wire(&self.key, applied.outcome.previous);
        Ok(PutResponse { header: applied.header, previous })
    }
}

impl Operation for DeleteRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        check::check_key(&self.key, limits)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.group_of(&self.key))
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        let delete = Delete { key: self.key.clone() };
        Ok(write::to_node_request(self.context, Command::Delete(delete)))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<DeleteResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        let previous = to_wire(&self.key, applied.outcome.previous);
        Ok(DeleteResponse { header: applied.header, previous })
    }
}

impl Operation for CompareAndSetRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        check::check_key(&self.key, limits)?;
        self.expected.as_ref().map_or(Ok(()), |expected| check::check_value(expected, limits))?;
        check::check_value(&self.value, limits)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.group_of(&self.key))
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        let compare_and_set = CompareAndSet {
            key: self.key.clone(),
            expected: self.expected.clone(),
            value: self.value.clone(),
        };
        Ok(write::to_node_request(self.context, Command::CompareAndSet(compare_and_set)))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<CompareAndSetResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        Ok(CompareAndSetResponse {
            header: applied.header,
            swapped: applied.held,
            previous: to_wire(&self.key, applied.outcome.previous),
        })
    }
}

impl Operation for AppendRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        check::check_key(&self.key, limits)?;
        check::check_value(&self.suffix, limits)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.group_of(&self.key))
    }

    fn ask(&self, config: &ApiConfig) -> Result<Ask, Refusal> {
        let append = Append {
            key: self.key.clone(),
            suffix: self.suffix.clone(),
            value_bytes_max: config.limits.value_bytes_max as u64,
        };
        Ok(write::to_node_request(self.context, Command::Append(append)))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<AppendResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        let previous = to_wire(&self.key, applied.outcome.previous);
        Ok(AppendResponse { header: applied.header, previous })
    }
}
