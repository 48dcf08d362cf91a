//! Checks that several operations share.

use proto::kv::{ErrorKind, RequestContext};
use server_core::shard::{Shards, SpansGroups};
use server_core::types::GroupId;

use super::{Refusal, ServedBy};
use crate::config::Limits;

pub(super) fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::definite(ErrorKind::InvalidRequest, message)
}

pub(super) fn check_context(context: Option<&RequestContext>) -> Result<(), Refusal> {
    let Some(context) = context else { return Err(invalid("the request has no context")) };
    if context.session != 0 && context.sequence == 0 {
        return Err(invalid("sequence numbers of a session begin with 1"));
    }
    Ok(())
}

pub(super) fn served_by(context: Option<&RequestContext>) -> ServedBy {
    ServedBy::of_leader(context.is_some_and(|context| context.no_forward))
}

/// The node for a read that any replica may answer.
pub(super) fn served_by_replica(context: Option<&RequestContext>) -> ServedBy {
    match served_by(context) {
        ServedBy::Leader => ServedBy::Member,
        ServedBy::LeaderHere | ServedBy::Member | ServedBy::Here => ServedBy::Here,
    }
}

/// The group of a write with a lease. Leases are in the first group, together with the keys and
/// locks that end with them.
pub(super) fn group_with_lease(
    group: GroupId,
    lease: u64,
    shards: &Shards,
) -> Result<GroupId, Refusal> {
    if lease != 0 && group != shards.first_group() {
        return Err(SpansGroups { first: shards.first_group(), other: group }.into());
    }
    Ok(group)
}

pub(super) fn forbid_forwarding(context: &mut Option<RequestContext>) {
    if let Some(context) = context {
        context.no_forward = true;
    }
}

pub(super) fn check_key(key: &[u8], limits: &Limits) -> Result<(), Refusal> {
    at_most("key-bytes", key.len(), limits.key_bytes_max)
}

pub(super) fn check_value(value: &[u8], limits: &Limits) -> Result<(), Refusal> {
    at_most("value-bytes", value.len(), limits.value_bytes_max)
}

pub(super) fn check_lease(lease: u64) -> Result<(), Refusal> {
    if lease == 0 {
        return Err(invalid("the request names no lease"));
    }
    Ok(())
}

/// Refuses a value beyond a limit.
pub(super) fn at_most(limit: &'static str, asked: usize, max: usize) -> Result<(), Refusal> {
    if asked > max {
        return Err(Refusal::over_limit(limit, max as u64, asked as u64));
    }
    Ok(())
}
