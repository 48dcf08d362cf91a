//! Reads the state of one node, its lists of members, and its position in each log.

use std::collections::BTreeMap;
use std::ops::Bound;

use proto::admin::StatusResponse;
use proto::client::{Client, ClientError, Keys, ReadMode};

use crate::{MemberList, ReplicaState};

/// The last applied entry of each group that has a replica on this node.
pub(super) fn applied_indexes(statuses: &[StatusResponse]) -> BTreeMap<String, u64> {
    let position =
        |status: &StatusResponse| (format!("group {}, entry", status.group), status.applied);
    statuses.iter().map(position).collect()
}

pub(super) fn member_lists(statuses: &[StatusResponse]) -> Vec<MemberList> {
    statuses.iter().filter_map(member_list).collect()
}

/// A change of members takes effect between its commit and its application, so the list belongs to
/// an entry only while the two agree. A replica that waits for its state has no list.
fn member_list(status: &StatusResponse) -> Option<MemberList> {
    let StatusResponse { group, applied, committed, voters, learners, .. } = status;
    let members = format!("the voters {voters:?} and the learners {learners:?}");
    let is_settled = *applied > 0 && applied == committed && !voters.is_empty();
    is_settled.then(|| MemberList::new(*group, *applied, members))
}

/// None if the state changes between two pages, or if the store has several groups and therefore no
/// single revision. The caller limits the time.
pub(super) async fn read(client: &mut Client) -> Result<Option<ReplicaState>, ClientError> {
    let mut page = client.scan_page(Keys::all(), 0, ReadMode::Local).await?;
    let mut state = ReplicaState { revision: page.header.revision, ..ReplicaState::default() };
    while !page.is_merged() && page.header.revision == state.revision {
        for (key, it) in &page.found {
            state.insert(key, it.revision, (&it.value, it.version, it.lease));
        }
        if !page.more {
            return Ok(Some(state));
        }
        let Some((last, _)) = page.found.pop() else { break };
        let rest = Keys::range((Bound::Excluded(last), Bound::Unbounded));
        page = client.scan_page(rest, 0, ReadMode::Local).await?;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_told_only_while_all_committed_entries_are_applied() {
        let list = |applied, committed| {
            let voters = vec![1, 2];
            member_list(&StatusResponse { applied, committed, voters, ..Default::default() })
        };
        assert_eq!(list(7, 7).map(|list| list.position), Some(7));
        assert_eq!([list(6, 7), list(0, 0)], [None, None]);
    }
}
