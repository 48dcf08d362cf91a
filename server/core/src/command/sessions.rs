//! Commands for sessions, and their limits.

use prost::Message;

use super::{Command, LogCommand, ShardCommand, ShardStep};

/// The default limit on sessions, for entries that contain no limit.
const SESSIONS_MAX_UNSAID: u64 = 10_000;
/// The command version from which idle sessions are expired before all others.
pub(super) const SILENT_FIRST_VERSION: u32 = 2;

/// See [`Command::OpenSession`].
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct OpenSession {
    /// The session's id, the same in every group; 0: the entry's log index.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The version of the shard map with which the session is opened in all groups. A group that
    /// has given keys away since then refuses, because the session would be unknown in their new
    /// group.
    #[prost(uint64, tag = "2")]
    pub map_version: u64,
}

/// See [`Command::KeepSession`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct KeepSession {
    /// The session.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// See [`Command::CloseSession`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct CloseSession {
    /// The session. Closing one that is not open is not an error.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// The limits for sessions in a group. The leader adds them to each command that can open a
/// session, because all replicas must decide alike, also when they replay their logs. No other
/// command opens sessions, so no setting of a node influences the state machine.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct SessionLimits {
    /// Sessions that may be open at once; 0: 10,000.
    #[prost(uint64, tag = "1")]
    sessions_max: u64,
    /// Sessions without a keep-alive after this revision may be expired. It comes from the leader's
    /// clock.
    #[prost(uint64, tag = "2")]
    silent_since: u64,
    /// Are sessions that were not used after `silent_since` expired before all others? Needs
    /// command version 2.
    #[prost(bool, tag = "3")]
    silent_first: bool,
}

impl SessionLimits {
    /// Whether one more session can be opened when `open` are open.
    pub fn has_room(&self, open: usize) -> bool {
        let max = if self.sessions_max == 0 { SESSIONS_MAX_UNSAID } else { self.sessions_max };
        (open as u64) < max
    }

    /// A session whose last keep-alive is at or before this revision may be expired.
    pub(crate) fn silent_since(&self) -> u64 {
        self.silent_since
    }

    /// Are silent sessions expired before all others?
    pub(crate) fn is_silent_first(&self) -> bool {
        self.silent_first
    }

    /// Whether a session may be expired, given the revision of its last keep-alive (0 if it never sent one).
    pub(crate) fn may_expire(&self, kept: u64) -> bool {
        kept == 0 || kept <= self.silent_since
    }
}

impl LogCommand {
    /// Adds the limits to a command that can open a session. Called by the leader.
    pub(crate) fn limit_sessions(&mut self, sessions_max: u64, silent_since: u64) {
        let opens = match &self.command {
            Some(Command::OpenSession(_)) => true,
            Some(Command::Shards(ShardCommand { step })) => {
                matches!(step, Some(ShardStep::Ingest(ingest)) if !ingest.sessions.is_empty())
            }
            _ => false,
        };
        let limits = SessionLimits { sessions_max, silent_since, silent_first: false };
        self.session_limits = opens.then_some(limits);
    }

    /// Lets the command expire silent sessions first, if all members understand that. `version` is
    /// their common command version.
    pub(crate) fn expire_silent_sessions_first(&mut self, version: u32) {
        if let Some(limits) = &mut self.session_limits {
            limits.silent_first = limits.silent_since > 0 && version >= SILENT_FIRST_VERSION;
        }
    }
}
