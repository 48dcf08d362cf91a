//! Leases: grant, keep alive, revoke. They live in the first group.

use std::time::Duration;

use proto::kv::{
    GrantLeaseRequest, GrantLeaseResponse, KeepAliveRequest, KeepAliveResponse, RevokeLeaseRequest,
    RevokeLeaseResponse,
};
use server_core::command::{Command, GrantLease, RevokeLease};
use server_core::shard::Shards;
use server_core::types::{GroupId, LogIndex};

use super::{
    Access, ApiConfig, Operation, Refusal, ReplyContext, ServedBy, check, mismatched, write,
};
use crate::config::Limits;
use crate::driver::{Answered, Ask};

impl Operation for GrantLeaseRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        let millis = |ttl: Duration| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        let (min, max) = (millis(limits.lease_ttl_min), millis(limits.lease_ttl_max));
        if self.ttl_ms < min {
            let asked = self.ttl_ms;
            let message = format!("a lease of {asked} ms is too short; the least is {min} ms");
            return Err(Refusal { message, ..Refusal::over_limit("lease-ttl-ms-min", min, asked) });
        }
        if self.ttl_ms > max {
            return Err(Refusal::over_limit("lease-ttl-ms", max, self.ttl_ms));
        }
        Ok(())
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.first_group())
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        Ok(write::to_node_request(self.context, Command::GrantLease(GrantLease::new(self.ttl_ms))))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<GrantLeaseResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        let lease = applied.outcome.revision;
        Ok(GrantLeaseResponse { header: applied.header, lease, ttl_ms: self.ttl_ms })
    }
}

/// A keep-alive changes only the leader's clock, so a repetition does no harm.
impl Operation for KeepAliveRequest {
    const ACCESS: Access = Access::Read;

    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, _limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        check::check_lease(self.lease)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.first_group())
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        Ok(Ask::KeepAlive { lease: self.lease })
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<KeepAliveResponse, Refusal> {
        let Answered::KeptAlive(kept) = answered else { return Err(mismatched()) };
        Ok(KeepAliveResponse {
            // A keep-alive is not in the log, so it has no revision.
            header: reply_context.header(LogIndex(0), kept.term),
            ttl_ms: kept.ttl_ms,
        })
    }
}

impl Operation for RevokeLeaseRequest {
    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, _limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        check::check_lease(self.lease)
    }

    fn served_by(&self) -> ServedBy {
        check::served_by(self.context.as_ref())
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.first_group())
    }

    fn ask(&self, _config: &ApiConfig) -> Result<Ask, Refusal> {
        let revoke = RevokeLease { lease: self.lease };
        Ok(write::to_node_request(self.context, Command::RevokeLease(revoke)))
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<RevokeLeaseResponse, Refusal> {
        let applied = write::translate_answer(self.context, answered, reply_context)?;
        Ok(RevokeLeaseResponse { header: applied.header })
    }
}
