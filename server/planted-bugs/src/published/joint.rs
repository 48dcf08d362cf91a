//! The bug `joint-not-restored`.

use server::replica::{Effects, Input, Replica};
use server::types::LogIndex;

use super::Switch;
use super::replica::ReplicaBug;
use crate::benchmark::JOINT_NOT_RESTORED;

/// A replica that cannot resume from a log which ends between the two steps of a change of voters.
#[derive(Debug, Default)]
pub(super) enum JointAtStart {
    #[default]
    Starting,
    Replaying {
        /// The end of the log at the start.
        last: LogIndex,
        is_joint: bool,
    },
    Running,
}

impl ReplicaBug for JointAtStart {
    fn admits(&mut self, _switch: &Switch, replica: &mut Replica, _input: &Input) -> bool {
        if let JointAtStart::Starting = self {
            let is_joint = replica.configuration().is_joint();
            *self = JointAtStart::Replaying { last: replica.status().last_index, is_joint };
        }
        true
    }

    fn amend(&mut self, switch: &Switch, _replica: &mut Replica, effects: &mut Effects) {
        let JointAtStart::Replaying { last, is_joint } = self else { return };
        for entry in effects.committed.iter().filter(|entry| entry.index <= *last) {
            if let Some(configuration) = &entry.configuration {
                *is_joint = configuration.is_joint();
            }
        }
        if effects.install.is_some() {
            *self = JointAtStart::Running;
        } else if effects.committed.last().is_some_and(|entry| entry.index >= *last) {
            let fails = *is_joint && switch.may_act(JOINT_NOT_RESTORED);
            assert!(!fails, "the restored configuration has outgoing voters");
            *self = JointAtStart::Running;
        }
    }
}
