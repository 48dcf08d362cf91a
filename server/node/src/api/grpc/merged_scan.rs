//! Scans of several groups: the pages of all groups, merged in the order of their keys.
//!
//! A page is filled in rounds. In each round all groups read from the same position. The keys are
//! complete up to the least key at which one of the groups stopped early, and the next round begins
//! behind that key.
//!
//! Invariants:
//! - the shard map gives each position of the ring to one group, and a key is taken from that group
//!   only, so no key is listed twice;
//! - a group answers only while it serves all its positions, so no key is missed.

use std::ops::Bound;
use std::time::Instant;

use bytes::Bytes;
use futures_util::future::try_join_all;
use proto::kv::{ErrorKind, ReadMode, ResponseHeader, ScanRequest, ScanResponse};
use server_core::command::Versioned;
use server_core::shard::Shards;
use server_core::state_machine::{KeyRange, Page};
use server_core::types::GroupId;

use super::operation::{key_range, page_keys, scanned};
use super::refusal::Refusal;
use super::router::Api;
use crate::resharding::{PartError, PartQuery};

/// A group reads this many times its even share of a page, so that one round usually fills it.
const SHARE_FACTOR: usize = 2;
/// Share of the request's time that the groups get. The rest is for an error that names the group.
const TIME_SHARE: f32 = 0.9;

/// Memory for the parts and pages of all scans that run at once. Further scans wait.
pub(super) const MERGING_BYTES_MAX: usize = 128 << 20;

/// A page that is being filled.
struct Merged {
    found: Vec<(Bytes, Versioned)>,
    keys_left: usize,
    bytes_left: usize,
}

/// The result of a round.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    /// The page is finished.
    Done { more: bool },
    /// The page has all keys up to this one, and room for more.
    Reached(Bytes),
}

/// Reads one page of a scan from all groups.
pub(super) async fn scan(
    api: &Api,
    request: &ScanRequest,
    deadline: Instant,
) -> Result<ScanResponse, Refusal> {
    let limits = &api.config.limits;
    let mut range = key_range(request.range.as_ref(), request.prefix.as_ref(), limits)?;
    let now = Instant::now();
    let deadline = now + deadline.saturating_duration_since(now).mul_f32(TIME_SHARE);
    let shards = api.shards();
    // A part has at least one key, whatever its share is.
    let bytes = shards.groups().count() * limits.value_bytes_max
        + (SHARE_FACTOR + 1) * limits.scan_bytes_max;
    let room = api.merging.acquire_many(bytes.min(MERGING_BYTES_MAX) as u32);
    let room = tokio::time::timeout_at(deadline.into(), room).await;
    let _room =
        room.map_err(|_| Refusal::definite(ErrorKind::Busy, "too many scans are running"))?;
    let mut page = Merged::new(page_keys(request, limits), limits.scan_bytes_max);
    loop {
        let parts = read_parts(api, &shards, &range, &page, request.mode(), deadline).await?;
        match page.add(parts, |key| shards.group_of(key)) {
            Progress::Reached(key) => range.start = Bound::Excluded(key),
            Progress::Done { more } => {
                // No single revision, node or group stands for the page.
                let header = Some(ResponseHeader::default());
                return Ok(ScanResponse { header, found: scanned(page.found), more });
            }
        }
    }
}

/// Reads the beginning of a range from all groups at once.
async fn read_parts(
    api: &Api,
    shards: &Shards,
    range: &KeyRange,
    page: &Merged,
    mode: ReadMode,
    deadline: Instant,
) -> Result<Vec<(GroupId, Page)>, Refusal> {
    let mut groups: Vec<_> = shards.groups().map(|group| (group, shards.segments(group))).collect();
    // A group that is being added is not needed before it has keys.
    groups.retain(|(_, segments)| !segments.is_empty());
    let count = groups.len();
    let share = |left: usize| left.div_ceil(count).saturating_mul(SHARE_FACTOR).min(left);
    let mut reads = Vec::new();
    for (group, segments) in groups {
        let query = PartQuery::new(segments, range, share(page.keys_left), share(page.bytes_left));
        reads.push(async move {
            let part = api.resharding.scan_part(group, &query, mode, deadline).await;
            part.map(|part| (group, part)).map_err(|error| refusal(api, group, &error))
        });
    }
    try_join_all(reads).await
}

fn refusal(api: &Api, group: GroupId, error: &PartError) -> Refusal {
    let kind = match error {
        PartError::WrongGroup => {
            api.config.shards.mark_stale();
            return Refusal::wrong_group();
        }
        PartError::OldVersion => ErrorKind::SpansGroups,
        PartError::Unreached(_) => ErrorKind::NotLeader,
    };
    Refusal::definite(kind, format!("scan group {}: {error}", group.0))
}

impl Merged {
    fn new(keys_max: usize, bytes_max: usize) -> Merged {
        Merged { found: Vec::new(), keys_left: keys_max, bytes_left: bytes_max }
    }

    /// Adds the parts of a round.
    fn add(
        &mut self,
        parts: Vec<(GroupId, Page)>,
        group_of: impl Fn(&[u8]) -> GroupId,
    ) -> Progress {
        let unfinished = parts.iter().filter(|(_, part)| part.more);
        let reached = unfinished.filter_map(|(_, part)| Some(&part.found.last()?.0)).min().cloned();
        let mut found = Vec::new();
        for (group, part) in parts {
            found.extend(part.found.into_iter().filter(|(key, _)| group_of(key) == group));
        }
        found.retain(|(key, _)| reached.as_ref().is_none_or(|reached| key <= reached));
        found.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        for (key, held) in found {
            let bytes = key.len() + held.value.len();
            if self.keys_left == 0 || (bytes > self.bytes_left && !self.found.is_empty()) {
                return Progress::Done { more: true };
            }
            self.keys_left -= 1;
            self.bytes_left = self.bytes_left.saturating_sub(bytes);
            self.found.push((key, held));
        }
        match reached {
            None => Progress::Done { more: false },
            Some(_) if self.keys_left == 0 => Progress::Done { more: true },
            Some(key) => Progress::Reached(key),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Merges the parts of groups 0 and 1. Each letter is a key, and `+` means that there are more.
    /// The shard map gives `a`, `c`, `e` and so on to group 1.
    #[track_caller]
    fn check(parts: [&str; 2], mut page: Merged, keys: &str, progress: Progress) {
        let part = |text: &str| {
            let keys = text.bytes().filter(u8::is_ascii_lowercase);
            let found = keys.map(|key| (Bytes::from(vec![key]), Versioned::default())).collect();
            Page { found, more: text.ends_with('+') }
        };
        let parts = (0..).map(GroupId).zip(parts.map(part)).collect();
        assert_eq!(page.add(parts, |key| GroupId(u32::from(key[0] % 2))), progress);
        let found: String = page.found.iter().map(|(key, _)| char::from(key[0])).collect();
        assert_eq!(found, keys);
    }

    #[test]
    fn keys_are_merged_as_far_as_all_groups_have_read() {
        check(["bd", "ace"], Merged::new(9, 9), "abcde", Progress::Done { more: false });
        check(["bdf+", "ac+"], Merged::new(9, 9), "abc", Progress::Reached("c".into()));
    }

    #[test]
    fn copies_of_moving_keys_are_left_out() {
        check(["abc", "ac"], Merged::new(9, 9), "abc", Progress::Done { more: false });
        check(["ac+", "e"], Merged::new(9, 9), "", Progress::Reached("c".into()));
    }

    #[test]
    fn a_page_keeps_its_limits_but_has_one_key() {
        check(["bd", "ac"], Merged::new(3, 9), "abc", Progress::Done { more: true });
        check(["bd", "ac"], Merged::new(4, 9), "abcd", Progress::Done { more: false });
        check(["b+", "ac"], Merged::new(2, 9), "ab", Progress::Done { more: true });
        check(["bd", "ac"], Merged::new(9, 2), "ab", Progress::Done { more: true });
        check(["bd", "ac"], Merged::new(9, 0), "a", Progress::Done { more: true });
    }
}
