//! The driver's part in a repair: gives replicas the intact entries of damaged files, replaces damaged
//! snapshots, and discards the files that were set aside when they are no last copy any more.

use std::collections::BTreeMap;

use server_core::log_store::{Fragments, LogStore};
use server_core::types::{GroupId, LogIndex, Term};

use super::core_thread::Outbox;
use super::group::{ApplyTask, LogTask};
use super::hosted::HostedGroups;

/// Gives each replica under repair the first pages of the fragments of its earlier log.
pub(super) fn add_fragments(log: &mut dyn LogStore, groups: &mut HostedGroups) {
    let damaged = groups.iter_mut().filter_map(|(group, hosted)| {
        let replica = hosted.replica();
        replica.is_under_repair().then(|| (group, replica.commit_index()))
    });
    let wanted: BTreeMap<GroupId, LogIndex> = damaged.collect();
    if !wanted.is_empty() {
        hand_over(log.fragments(wanted), groups);
    }
}

fn hand_over(fragments: Fragments, groups: &mut HostedGroups) {
    for (group, fragments) in fragments {
        if let Some(hosted) = groups.get_for_input(group) {
            hosted.replica().add_fragments(fragments);
        }
    }
}

/// The core thread's part in repairs. Files are set aside only at the start of a process.
#[derive(Debug, Default)]
pub(super) struct RepairKeeper {
    has_discarded: bool,
    /// The progress of each repair at its last read of fragments.
    read_at: BTreeMap<GroupId, Progress>,
    is_reading: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Progress {
    term: Term,
    last: LogIndex,
}

impl RepairKeeper {
    /// Reads the next pages of fragments for the replicas that have no leader and have made progress.
    fn read_fragments(&mut self, groups: &mut HostedGroups, outbox: &mut Outbox) {
        let mut wanted = BTreeMap::new();
        for (group, hosted) in groups.iter_mut() {
            let status = hosted.replica().status();
            let progress = Progress { term: status.term, last: status.last_index };
            if hosted.replica().is_under_repair()
                && status.leader.is_none()
                && status.persisted == status.last_index
                && self.read_at.insert(group, progress) != Some(progress)
            {
                wanted.insert(group, status.committed);
            }
        }
        if !wanted.is_empty() {
            self.is_reading = true;
            outbox.change_log(LogTask::ReadFragments(wanted));
        }
    }

    /// Gives the pages of fragments that were read to their replicas.
    pub(super) fn end_read(&mut self, fragments: Fragments, groups: &mut HostedGroups) {
        self.is_reading = false;
        hand_over(fragments, groups);
    }

    /// Starts the work that is due. Called once per tick.
    pub(super) fn tick(&mut self, groups: &mut HostedGroups, outbox: &mut Outbox) {
        for (_, hosted) in groups.iter_mut() {
            if hosted.snapshots.iter().any(|snapshot| snapshot.is_damaged()) {
                hosted.replica().want_snapshot();
            }
        }
        if !self.has_discarded && !self.is_reading {
            self.read_fragments(groups, outbox);
        }
        if !self.has_discarded && groups.iter_mut().all(|(_, hosted)| hosted.replica().is_whole()) {
            self.has_discarded = true;
            outbox.change_log(LogTask::DiscardSetAside);
            outbox.change_state(ApplyTask::DiscardSetAside);
        }
    }
}
