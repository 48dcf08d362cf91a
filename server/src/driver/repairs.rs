//! The driver's part in a repair: gives replicas the intact entries of damaged files, replaces damaged
//! snapshots, and discards the files that were set aside when they are no last copy any more.

use std::collections::BTreeMap;

use super::core_thread::Outbox;
use super::group::{ApplyTask, LogTask};
use super::hosted::HostedGroups;
use crate::log_store::LogStore;
use crate::types::{GroupId, LogIndex};

/// Gives each replica under repair the fragments of its earlier log.
pub(super) fn add_fragments(log: &mut dyn LogStore, groups: &mut HostedGroups) {
    let damaged = groups.iter_mut().filter_map(|(group, hosted)| {
        let replica = hosted.replica();
        replica.is_under_repair().then(|| (group, replica.committed()))
    });
    let wanted: BTreeMap<GroupId, LogIndex> = damaged.collect();
    if wanted.is_empty() {
        return;
    }
    for (group, fragments) in log.fragments(wanted) {
        if let Some(hosted) = groups.touch(group) {
            hosted.replica().add_fragments(fragments);
        }
    }
}

/// The work of the core thread. Files are set aside only at the start of a process.
#[derive(Debug, Default)]
pub(super) struct RepairKeeper {
    has_discarded: bool,
}

impl RepairKeeper {
    /// Starts the work that is due. Called once per tick.
    pub(super) fn tick(&mut self, groups: &mut HostedGroups, outbox: &mut Outbox) {
        for (_, hosted) in groups.iter_mut() {
            if hosted.snapshots.iter().any(|snapshot| snapshot.is_damaged()) {
                hosted.replica().want_snapshot();
            }
        }
        if !self.has_discarded && groups.iter_mut().all(|(_, hosted)| hosted.replica().is_whole()) {
            self.has_discarded = true;
            outbox.change_log(LogTask::DiscardSetAside);
            outbox.change_state(ApplyTask::DiscardSetAside);
        }
    }
}
