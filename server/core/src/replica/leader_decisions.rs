//! Values that the leader adds to the commands of clients, so that all replicas decide alike:
//! limits from its configuration, and times of its clock. A state machine must not take them from
//! its own node.

use super::core::Replica;
use super::leases::ttl_in_ticks;
use crate::command::{Command, LogCommand, READ_LIMIT_VERSION};

impl Replica {
    /// Records the number of open sessions. Until the first call, the replica assumes that they are near the limit.
    pub fn set_open_sessions(&mut self, count: u64) {
        self.session_expiry.is_near_limit = count >= self.config.sessions_max / 2;
    }

    pub(super) fn add_leader_decisions(&mut self, command: &mut LogCommand) {
        let silent_since = self.session_expiry.expiry_revision(self.ticks);
        command.limit_sessions(self.config.sessions_max, silent_since);
        // Far from the limit no session is expired, and the entry needs no newer version.
        if command.session_limits.is_some() && self.session_expiry.is_near_limit {
            command.expire_silent_sessions_first(self.versions.common_version(&self.engine));
        }
        // A member that ignored the limit would perform a transaction that the others refuse.
        if command.read_bytes_max != 0
            && self.versions.common_version(&self.engine) < READ_LIMIT_VERSION
        {
            command.read_bytes_max = 0;
        }
        command.needs = command.version();
        if let Some(Command::GrantLease(grant)) = &mut command.command
            && grant.ttl_ms != 0
        {
            // Replicas of an older version read this field only.
            grant.ttl_ticks = ttl_in_ticks(grant.ttl_ms, self.config.tick);
        }
    }
}
