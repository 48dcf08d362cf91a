//! The times in which clients that follow the leader knew a new leader, but were still starting.

use std::ops::Range;

use super::{LoadRecord, Outcome, ScheduledOperation, leader_of};
use crate::results::RoleSample;

/// The periods from the first sample of each new leader until a client sends it a request, in order.
pub(super) fn to_new_leaders(
    load: &LoadRecord,
    operations: &[ScheduledOperation<'_>],
    roles: &[RoleSample],
) -> Vec<Range<u64>> {
    if load.following.is_empty() || load.starts.is_empty() {
        return Vec::new();
    }
    let mut leaders = Vec::from_iter(roles.iter().filter_map(|it| Some((it.time, leader_of(it)?))));
    leaders.dedup_by_key(|(_, leader)| *leader);
    let mut sent = Vec::from_iter(operations.iter().filter(|it| it.outcome != Outcome::Dropped));
    sent.sort_by_key(|operation| operation.sent);
    let until_asked = |position: usize| {
        let (seen, leader) = leaders[position];
        let until = leaders.get(position + 1).map_or(load.end, |(next, _)| *next).max(seen);
        let later = sent[sent.partition_point(|it| it.sent < seen)..].iter();
        let leader = leader.to_string();
        let asked = later.take_while(|it| it.sent < until).find(|it| it.node == Some(&leader));
        seen..asked.map_or(until, |operation| operation.sent)
    };
    (1..leaders.len()).map(until_asked).collect()
}
