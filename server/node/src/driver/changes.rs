//! Adds groups to this node and removes them while the node runs.
//!
//! ```text
//! add     ──> log: bootstrap, load ──> state: open empty ──> replica ──> hosted
//! remove  ──> not hosted any more ──> log: remove ──> state: remove
//! ```
//!
//! After a restart the node hosts the groups in the log store. So the log is changed first in both
//! cases: a crash between the steps leaves either a group that is hosted completely, or a state
//! without a log, which is deleted when the group is added again.

use std::collections::BTreeMap;
use std::sync::Arc;

use server_core::log_store::RecoveredLog;
use server_core::membership::Configuration;
use server_core::replica::{AppliedState, Replica, ReplicaConfig};
use server_core::shard::{SHARDS_MAX, mix};
use server_core::types::GroupId;

use super::core_thread::Outbox;
use super::directory::Directory;
use super::group::{
    AddedState, ApplyTask, ChangeReply, Completion, GroupChange, GroupError, LogTask,
};
use super::hosted::{Hosted, HostedGroups};
use crate::layers::Layers;

/// Maximum number of groups on a node. This is more than a map can have, because a group may still await its removal.
pub(super) const GROUPS_MAX: usize = 2 * SHARDS_MAX as usize;

/// The additions and removals that are in progress.
pub(super) struct Changes {
    /// The configuration that all replicas of this node share.
    pub(super) replica: ReplicaConfig,
    pub(super) layers: Arc<dyn Layers>,
    pub(super) directory: Arc<Directory>,
    /// Addresses of nodes that are missing in a group's first configuration.
    pub(super) addresses: BTreeMap<u64, String>,
    pub(super) under_way: BTreeMap<GroupId, Change>,
}

pub(super) enum Change {
    Adding {
        recovered: Option<RecoveredLog>,
        reply: ChangeReply,
    },
    /// The group is being removed. `answer` is the result for the requests that end with this removal.
    Removing {
        answer: Result<(), GroupError>,
        reply: ChangeReply,
    },
}

impl Changes {
    pub(super) fn begin(
        &mut self,
        change: GroupChange,
        groups: &mut HostedGroups,
        outbox: &mut Outbox,
    ) {
        match change {
            GroupChange::Add { group, configuration, reply } => {
                if let Err(error) = self.may_add(group, groups) {
                    // An error means that the caller is gone.
                    return drop(reply.send(Err(error)));
                }
                self.under_way.insert(group, Change::Adding { recovered: None, reply });
                outbox.change_log(LogTask::Add { group, configuration });
            }
            GroupChange::Remove { group, reply } => {
                if self.under_way.contains_key(&group) {
                    return drop(reply.send(Err(GroupError::Changing(group))));
                }
                if !groups.remove(group) {
                    return drop(reply.send(Err(GroupError::NotHosted(group))));
                }
                self.directory.remove(group);
                self.remove(group, Ok(()), reply, outbox);
            }
        }
    }

    /// Starts the next step of a change after another thread has completed one.
    pub(super) fn go_on(
        &mut self,
        completion: Completion,
        groups: &mut HostedGroups,
        outbox: &mut Outbox,
    ) {
        match completion {
            Completion::LogAdded { group, result } => {
                let Some(Change::Adding { reply, .. }) = self.under_way.remove(&group) else {
                    return;
                };
                match result {
                    Ok(recovered) => {
                        let recovered = Some(recovered);
                        self.under_way.insert(group, Change::Adding { recovered, reply });
                        outbox.change_state(ApplyTask::Add { group });
                    }
                    Err(error) => self.give_up(group, &error, reply, outbox),
                }
            }
            Completion::StateAdded { group, result } => {
                let Some(Change::Adding { recovered, reply }) = self.under_way.remove(&group)
                else {
                    return;
                };
                let AddedState { mut state, watches, snapshots, staging } = match result {
                    Ok(added) => *added,
                    Err(error) => return self.give_up(group, &error, reply, outbox),
                };
                let config = replica_config(&self.replica, group);
                let recovered = recovered.unwrap_or_default();
                complete_configuration(&mut state, &recovered, &self.addresses);
                match Replica::new(config, recovered, &state) {
                    Ok(replica) => {
                        let layer = self.layers.replica(group);
                        let election_ticks = self.replica.election_ticks;
                        let mut hosted = Hosted::new(group, replica, layer, election_ticks);
                        hosted.snapshots = snapshots;
                        self.directory.insert(group, hosted.subscribe_status(), watches, staging);
                        groups.insert(group, hosted);
                        tracing::info!(node = self.replica.id.0, group = group.0, "added");
                        drop(reply.send(Ok(())));
                    }
                    Err(error) => self.give_up(group, &error, reply, outbox),
                }
            }
            Completion::LogRemoved { group } => outbox.change_state(ApplyTask::Remove { group }),
            Completion::StateRemoved { group } => {
                if let Some(Change::Removing { answer, reply }) = self.under_way.remove(&group) {
                    tracing::info!(node = self.replica.id.0, group = group.0, "removed");
                    drop(reply.send(answer));
                }
            }
            Completion::Persisted { .. }
            | Completion::Applied { .. }
            | Completion::Installed { .. }
            | Completion::SnapshotTaken { .. }
            | Completion::SnapshotFailed { .. }
            | Completion::FragmentsRead(_)
            | Completion::SnapshotSent { .. }
            | Completion::Measured(_)
            | Completion::DryRun { .. }
            | Completion::Awaited(_)
            | Completion::Compacted(_)
            | Completion::Scrubbed(_)
            | Completion::LogRead { .. } => {
                unreachable!("they are completions of replicas, not of changes")
            }
        }
    }

    fn may_add(&self, group: GroupId, groups: &HostedGroups) -> Result<(), GroupError> {
        if self.under_way.contains_key(&group) {
            return Err(GroupError::Changing(group));
        }
        if groups.contains(group) {
            return Err(GroupError::Hosted(group));
        }
        if groups.len() + self.under_way.len() >= GROUPS_MAX {
            return Err(GroupError::TooMany { max: GROUPS_MAX });
        }
        Ok(())
    }

    /// Removes the partial state of a group that could not be added.
    fn give_up(
        &mut self,
        group: GroupId,
        error: &dyn std::error::Error,
        reply: ChangeReply,
        outbox: &mut Outbox,
    ) {
        let reason = error.to_string();
        tracing::warn!(node = self.replica.id.0, group = group.0, "not added: {reason}");
        self.remove(group, Err(GroupError::Failed { group, reason }), reply, outbox);
    }

    fn remove(
        &mut self,
        group: GroupId,
        answer: Result<(), GroupError>,
        reply: ChangeReply,
        outbox: &mut Outbox,
    ) {
        self.under_way.insert(group, Change::Removing { answer, reply });
        outbox.change_log(LogTask::Remove { group });
    }
}

/// Completes the recovered configuration: as long as no entry has changed it, the group's first
/// configuration applies, which is in the log.
pub(super) fn complete_configuration(
    state: &mut AppliedState,
    recovered: &RecoveredLog,
    addresses: &BTreeMap<u64, String>,
) {
    if state.configuration == Configuration::default()
        && let Some(first) = &recovered.configuration
    {
        state.configuration = Configuration::from_conf_state(first, addresses);
    }
}

/// The configuration of one group's replica. Each group has its own sequence of election timeouts,
/// so that the groups do not all elect the same node at the same time. Group 0 uses the node's seed
/// itself.
pub(super) fn replica_config(common: &ReplicaConfig, group: GroupId) -> ReplicaConfig {
    ReplicaConfig { seed: common.seed ^ mix(u64::from(group.0)), ..common.clone() }
}
