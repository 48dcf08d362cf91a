//! The thread for slow work on states, such as snapshots, so that no group has to wait for it.

use std::sync::{Arc, Mutex, PoisonError};

use server_core::state_machine::{
    CompactionWork, ScrubProgress, ScrubWork, SnapshotWork, StateMachineError, StateStoreError,
    StateStores,
};
use server_core::types::GroupId;

use super::apply_thread::Machine;
use super::group::Completion;
use super::inbox::Inbox;
use super::scrub::ScrubbedDirectory;
use super::tasks::{Report, Tasks};
use crate::metrics::Metrics;

/// A task of the thread. Tasks are performed in order.
pub(super) enum HousekeepingTask<S: StateStores> {
    /// Finish a snapshot that a state machine has begun.
    TakeSnapshot { group: GroupId, work: SnapshotWork },
    /// Compact a part of a state.
    Compact(CompactionWork),
    /// Verify a part of a state or of a snapshot.
    Scrub(ScrubWork),
    /// Verify the small files of the data directory.
    ScrubFiles,
    /// End the process, so that its next start repairs the log and these states.
    EndForRepair(Vec<GroupId>),
    /// Delete the states that were set aside.
    DiscardSetAside,
    /// Close and delete a state.
    Remove { group: GroupId, machine: Option<Box<Machine<S>>> },
}

/// The state of the thread.
pub(super) struct Housekeeping<S: StateStores> {
    pub(super) chores: Tasks<HousekeepingTask<S>>,
    pub(super) states: Arc<Mutex<S>>,
    pub(super) directory: Option<Box<dyn ScrubbedDirectory>>,
    pub(super) metrics: Arc<Metrics>,
}

impl<S: StateStores> Housekeeping<S> {
    /// Runs until the apply thread has ended and all tasks are done.
    pub(super) fn run(mut self, inbox: &Inbox) -> Result<(), StateMachineError> {
        while self.chores.wait() {
            inbox.report(self.step()?);
        }
        Ok(())
    }

    /// Performs one task.
    pub(super) fn step(&mut self) -> Result<Report, StateMachineError> {
        let Some(chore) = self.chores.take() else { return Ok(Report::urgent(None)) };
        let completion = match chore {
            HousekeepingTask::TakeSnapshot { group, work } => self.take_snapshot(group, work)?,
            HousekeepingTask::Compact(work) => Completion::Compacted(work()),
            HousekeepingTask::Scrub(work) => Completion::Scrubbed(work()?),
            HousekeepingTask::ScrubFiles => {
                let damaged = self.directory.as_ref().map_or(0, |data| data.mend_small_files());
                Completion::Scrubbed(ScrubProgress { damaged, ..ScrubProgress::COMPLETE })
            }
            HousekeepingTask::EndForRepair(states) => {
                if let Some(directory) = &self.directory {
                    directory.prepare_repair(&states);
                }
                let reason =
                    "the scrub has found damage, and the next start repairs it from a peer";
                return Err(StateStoreError::Corrupt(reason.to_owned()).into());
            }
            HousekeepingTask::DiscardSetAside => {
                self.states.lock().unwrap_or_else(PoisonError::into_inner).discard_set_aside();
                return Ok(Report::urgent(None));
            }
            HousekeepingTask::Remove { group, machine } => {
                drop(machine);
                self.states.lock().unwrap_or_else(PoisonError::into_inner).remove(group)?;
                Completion::StateRemoved { group }
            }
        };
        Ok(Report::urgent(Some(completion)))
    }

    /// Fails if the state is damaged: the next start repairs it.
    fn take_snapshot(
        &self,
        group: GroupId,
        work: SnapshotWork,
    ) -> Result<Completion, StateStoreError> {
        Ok(match work() {
            Err(error @ StateStoreError::Corrupt(_)) => return Err(error),
            Ok(snapshots) => {
                self.metrics.snapshots_taken.increment();
                Completion::SnapshotTaken { group, snapshots }
            }
            Err(error) => {
                // The state is unchanged, and the log is kept as long as the last snapshot needs
                // it.
                self.metrics.snapshots_failed.increment();
                tracing::warn!(group = group.0, "take a snapshot: {error}");
                Completion::SnapshotFailed { group }
            }
        })
    }
}
