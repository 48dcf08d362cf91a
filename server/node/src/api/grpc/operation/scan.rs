//! Scans of a range of keys.

use bytes::Bytes;
use proto::kv::{self, KeyValue, ReadMode, ScanRequest, ScanResponse};
use server_core::command::Versioned;
use server_core::shard::{Shards, SpansGroups};
use server_core::state_machine::{KeyRange, Query, QueryReply};
use server_core::types::GroupId;

use super::{Access, ApiConfig, Operation, Refusal, ReplyContext, ServedBy, check, mismatched};
use crate::config::Limits;
use crate::driver::{Answered, Ask};

impl Operation for ScanRequest {
    const ACCESS: Access = Access::Read;

    fn forbid_forwarding(&mut self) {
        check::forbid_forwarding(&mut self.context);
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        check::check_context(self.context.as_ref())?;
        if ReadMode::try_from(self.mode).is_err() {
            return Err(check::invalid(format!("read mode {} does not exist", self.mode)));
        }
        check::at_most("scan-keys", self.limit as usize, limits.scan_keys_max)?;
        key_range(self.range.as_ref(), self.prefix.as_ref(), limits).map(drop)
    }

    fn served_by(&self) -> ServedBy {
        match self.mode() {
            ReadMode::Linearizable => check::served_by(self.context.as_ref()),
            ReadMode::Local => check::served_by_replica(self.context.as_ref()),
        }
    }

    fn group(&self, shards: &Shards) -> Result<GroupId, Refusal> {
        Ok(shards.first_group())
    }

    fn is_for_all_groups(&self) -> bool {
        true
    }

    fn ask(&self, config: &ApiConfig) -> Result<Ask, Refusal> {
        let limits = &config.limits;
        let range = key_range(self.range.as_ref(), self.prefix.as_ref(), limits)?;
        let limit = page_keys(self, limits);
        let query = Query::Scan { range, limit, bytes_max: limits.scan_bytes_max };
        Ok(match self.mode() {
            ReadMode::Linearizable => Ask::Read(query),
            ReadMode::Local => Ask::ReadLocal(query),
        })
    }

    fn reply(
        &self,
        answered: Answered,
        reply_context: ReplyContext,
    ) -> Result<ScanResponse, Refusal> {
        let Answered::Read(reply) = answered else { return Err(mismatched()) };
        let (found, more) = match reply.reply {
            QueryReply::Scan { found, more } => (found, more),
            QueryReply::WrongGroup => return Err(Refusal::wrong_group()),
            _ => return Err(mismatched()),
        };
        Ok(ScanResponse {
            header: reply_context.header(reply.revision, reply_context.term),
            found: scanned(found),
            more,
        })
    }
}

/// The maximum number of keys in a page.
pub(in super::super) fn page_keys(request: &ScanRequest, limits: &Limits) -> usize {
    match request.limit {
        0 => limits.scan_keys_max,
        limit => limit as usize,
    }
}

/// The keys of a page, for the client.
pub(in super::super) fn scanned(found: Vec<(Bytes, Versioned)>) -> Vec<KeyValue> {
    let key_value = |(key, versioned)| {
        let Versioned { value, revision, version, lease } = versioned;
        KeyValue { key, value, revision, version, lease }
    };
    found.into_iter().map(key_value).collect()
}

/// The group of a range of keys. Keys that are close in order are not close on the ring, so a range
/// belongs to one group only if there is just one.
pub(in super::super) fn whole_range(shards: &Shards) -> Result<GroupId, Refusal> {
    let mut others = shards.groups().skip(1);
    match others.next() {
        None => Ok(shards.first_group()),
        Some(other) => Err(SpansGroups { first: shards.first_group(), other }.into()),
    }
}

/// The range of keys in the request of a scan or a watch.
pub(in super::super) fn key_range(
    range: Option<&kv::KeyRange>,
    prefix: Option<&Bytes>,
    limits: &Limits,
) -> Result<KeyRange, Refusal> {
    match (range, prefix) {
        (Some(_), Some(_)) => {
            Err(check::invalid("a request has a range or a prefix, but not both"))
        }
        (None, None) => Ok(KeyRange::all()),
        (None, Some(prefix)) => {
            check::check_key(prefix, limits)?;
            Ok(KeyRange::prefix(prefix))
        }
        (Some(range), None) => {
            for bound in [&range.start, &range.end].into_iter().flatten() {
                check::check_key(&bound.key, limits)?;
            }
            if let (Some(start), Some(end)) = (&range.start, &range.end)
                && start.key > end.key
            {
                return Err(check::invalid("the range ends before it begins"));
            }
            Ok(KeyRange::from_wire(range.start.as_ref(), range.end.as_ref()))
        }
    }
}
