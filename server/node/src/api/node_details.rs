//! The facts about a node that `Admin.Status` sends in a header, because its message is released
//! and cannot get new fields.

use std::collections::BTreeMap;

use proto::admin::StatusResponse;
use proto::repairs::{NODE_HEADER, WithRepairs};
use serde::{Deserialize, Serialize};
use server_core::cluster_id::ClusterId;
use tonic::Response;

use crate::driver::NodeHandle;

/// The content of the header. All fields are empty for a node of an earlier version.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeDetails {
    pub cluster_id: Option<String>,
    pub command_version: Option<u64>,
    /// The groups of which the node has a replica, although it is no member any more.
    pub removed_from: Vec<u32>,
    /// The groups whose leader the node knows.
    pub groups: BTreeMap<u32, GroupSize>,
}

/// The number of a group's voters, as of a log index.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct GroupSize {
    pub voters: usize,
    pub applied: u64,
}

impl NodeDetails {
    pub(super) fn of(node: &NodeHandle, cluster: &ClusterId, command_version: u64) -> NodeDetails {
        let mut details = NodeDetails {
            cluster_id: cluster.is_known().then(|| cluster.to_string()),
            command_version: Some(command_version),
            ..NodeDetails::default()
        };
        for group in node.groups() {
            let Some(replica) = node.status(group) else { continue };
            if replica.removed {
                details.removed_from.push(group.0);
            } else if replica.is_up_to_date() && !replica.voters.is_empty() {
                let size = GroupSize { voters: replica.voters.len(), applied: replica.applied.0 };
                details.groups.insert(group.0, size);
            }
        }
        details
    }

    pub fn read(status: &WithRepairs<StatusResponse>) -> NodeDetails {
        let json = status.node_details.as_deref();
        json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    pub(super) fn add_to<T>(&self, mut response: Response<T>) -> Response<T> {
        if let Some(header) = serde_json::to_string(self).ok().and_then(|json| json.parse().ok()) {
            response.metadata_mut().insert(NODE_HEADER, header);
        }
        response
    }
}
