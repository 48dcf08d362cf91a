//! The threads of a node as step functions, which neither wait nor read a clock to decide.
//!
//! [`Node`](super::Node) gives each a thread that waits for its tasks. A simulation calls them itself, in the order and at
//! the times that its seed chooses.

use std::time::Instant;

use server_core::log_store::LogStoreError;
use server_core::replica::{Input, Replica};
use server_core::state_machine::{StateMachine, StateMachineError, StateStores};
use server_core::types::GroupId;

use super::apply_thread::ApplyThread;
use super::core_thread::CoreThread;
use super::housekeeping::Housekeeping;
use super::log_thread::LogThread;
use super::node::NodeHandle;
use super::storage_watch::Activity;
use super::tasks::Report;

/// The replicas of a node, and the states of the threads that run them.
pub struct Driver<S: StateStores> {
    pub(super) core: CoreThread,
    pub(super) log: LogThread,
    pub(super) apply: ApplyThread<S>,
    pub(super) housekeeping: Housekeeping<S>,
    pub(super) handle: NodeHandle,
}

/// A thread that performs tasks for the core thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Worker {
    /// Writes and reads the log.
    Log,
    /// Applies entries, and answers reads.
    Apply,
    /// Finishes snapshots, and deletes states.
    Housekeeping,
}

/// An error of a store, which ends the process.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// The log has failed.
    #[error(transparent)]
    Log(#[from] LogStoreError),
    /// A state has failed.
    #[error(transparent)]
    State(#[from] StateMachineError),
}

impl<S: StateStores> Driver<S> {
    /// The handle by which requests and messages reach the node.
    pub fn handle(&self) -> &NodeHandle {
        &self.handle
    }

    /// Whether inputs wait for a turn of the core thread.
    pub fn has_inputs(&self) -> bool {
        self.handle.inbox.has_any(self.core.intake())
    }

    /// The time of the core thread's next turn, unless inputs come earlier.
    pub fn next_turn(&self) -> Instant {
        self.core.next_turn()
    }

    /// One turn of the core thread.
    pub fn turn(&mut self, now: Instant) {
        let taken = self.handle.inbox.take_now(self.core.intake());
        self.core.turn(taken, now);
    }

    /// Whether `worker` has something to do.
    pub fn can_step(&mut self, worker: Worker) -> bool {
        match worker {
            Worker::Log => self.log.tasks.peek().is_some(),
            Worker::Apply => self.apply.can_step(),
            Worker::Housekeeping => self.housekeeping.chores.peek().is_some(),
        }
    }

    /// One step of `worker`. The core thread learns of it by [`Self::report`].
    pub fn step(&mut self, worker: Worker) -> Result<Report, StepError> {
        Ok(match worker {
            Worker::Log => self.log.step()?,
            Worker::Apply => self.apply.step()?,
            Worker::Housekeeping => self.housekeeping.step()?,
        })
    }

    /// Passes the result of a step to the next turn of the core thread.
    pub fn report(&self, report: Report) {
        self.handle.inbox.report(report);
    }

    /// Lets the core thread see `worker` wait for its storage, until the next call.
    pub fn toggle_storage_wait(&self, worker: Worker) {
        let activity = match worker {
            Worker::Log => Some(&self.log.activity),
            Worker::Apply => Some(&self.apply.activity),
            Worker::Housekeeping => None,
        };
        activity.into_iter().for_each(Activity::begin_or_end);
    }

    /// Gives one replica a tick ahead of the node's clock. The next turn performs its effects.
    pub fn tick_early(&mut self, group: GroupId) {
        if let Some(hosted) = self.core.groups.get_for_input(group) {
            hosted.step(Input::Tick);
        }
    }

    /// The replica of a group, if it is on this node.
    pub fn replica(&self, group: GroupId) -> Option<&Replica> {
        self.core.groups.replica(group)
    }

    /// The state machine of a group, if it is on this node.
    pub fn machine(&self, group: GroupId) -> Option<&StateMachine<S::Store>> {
        self.apply.machines.get(&group).map(|it| it.machine())
    }
}
