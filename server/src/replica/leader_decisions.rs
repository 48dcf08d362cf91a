//! Values that the leader adds to the commands of clients, so that all replicas decide alike:
//! limits from its configuration, and times of its clock. A state machine must not take them from
//! its own node.

use super::core::Replica;
use super::leases::ticks;
use crate::command::{Command, LogCommand};

impl Replica {
    pub(super) fn add_leader_decisions(&mut self, command: &mut LogCommand) {
        let silent_since = self.session_expiry.since(self.ticks);
        command.limit_sessions(self.config.sessions_max, silent_since);
        if command.session_limits.is_some() {
            command.expire_silent_sessions_first(self.versions.common(&self.engine));
        }
        command.needs = command.version();
        if let Some(Command::GrantLease(grant)) = &mut command.command
            && grant.ttl_ms != 0
        {
            // Replicas of an older version read this field only.
            grant.ttl_ticks = ticks(grant.ttl_ms, self.config.tick);
        }
    }
}
