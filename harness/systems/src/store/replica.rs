//! Reads the state of one node, and its position in each log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Bound;

use proto::client::{Client, ClientOptions, Keys, ReadMode};

use crate::{ReplicaState, STATUS_PATIENCE};

/// The last applied entry of each group that has a replica on this node.
pub(super) async fn applied(address: SocketAddr) -> Option<BTreeMap<String, u64>> {
    let options = ClientOptions::single_attempt(STATUS_PATIENCE);
    let mut client = Client::new(vec![address.to_string()], options);
    let mut positions = BTreeMap::new();
    for group in client.status().await.ok()?.groups {
        let status = client.status_of_group(group).await.ok()?;
        positions.insert(format!("group {group}, entry"), status.applied);
    }
    Some(positions)
}

/// None if the state changes between two pages, or if the store has several groups and therefore no
/// single revision. The caller limits the time.
pub(super) async fn read(address: SocketAddr) -> Option<ReplicaState> {
    let mut client = Client::new(vec![address.to_string()], ClientOptions::new());
    let mut page = client.scan_page(Keys::all(), 0, ReadMode::Local).await.ok()?;
    let mut state = ReplicaState { revision: page.header.revision, ..ReplicaState::default() };
    while !page.is_merged() && page.header.revision == state.revision {
        for (key, it) in &page.found {
            state.insert(key, it.revision, (&it.value, it.version, it.lease));
        }
        if !page.more {
            return Some(state);
        }
        let rest = Keys::range((Bound::Excluded(page.found.pop()?.0), Bound::Unbounded));
        page = client.scan_page(rest, 0, ReadMode::Local).await.ok()?;
    }
    None
}
