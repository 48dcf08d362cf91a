//! The version of this program that each command needs.
//!
//! A replica that ignored a command or a field would differ from the others for ever, and one that
//! refused an entry could not continue. So a leader writes no command that a member does not
//! understand, or does not allow yet (`data_dir/command_version.rs`).

use super::sessions::SILENT_FIRST_VERSION;
use super::{Command, LogCommand, ShardCommand, ShardStep};

/// The command version of this build. It increases with each release that adds a command, adds a
/// field that replicas must not ignore, or changes the effect of a command:
///
/// - 0: everything up to [`Command::Shards`];
/// - 1: [`Command::KeepSession`], [`Command::CloseSession`];
/// - 2: silent sessions are expired before all others;
/// - 3: no new command, but the node refuses a log or a state without an identity (`cluster_id.rs`);
/// - 4: [`LogCommand::read_bytes_max`].
pub const COMMAND_VERSION: u32 = 4;

/// The command version from which replicas enforce [`LogCommand::read_bytes_max`].
pub(crate) const READ_LIMIT_VERSION: u32 = 4;

impl LogCommand {
    /// The lowest [`COMMAND_VERSION`] that understands the whole command.
    pub fn version(&self) -> u32 {
        if self.read_bytes_max != 0 {
            return READ_LIMIT_VERSION;
        }
        if self.session_limits.is_some_and(|limits| limits.is_silent_first()) {
            return SILENT_FIRST_VERSION;
        }
        match &self.command {
            None
            | Some(
                Command::OpenSession(_)
                | Command::Put(_)
                | Command::Delete(_)
                | Command::CompareAndSet(_)
                | Command::Append(_)
                | Command::Txn(_)
                | Command::GrantLease(_)
                | Command::RevokeLease(_)
                | Command::Lock(_)
                | Command::Unlock(_),
            ) => 0,
            Some(Command::Shards(ShardCommand { step })) => match step {
                None
                | Some(
                    ShardStep::ChangeMap(_)
                    | ShardStep::Reserve(_)
                    | ShardStep::Freeze(_)
                    | ShardStep::Ingest(_)
                    | ShardStep::Activate(_)
                    | ShardStep::Forget(_),
                ) => 0,
            },
            Some(Command::KeepSession(_) | Command::CloseSession(_)) => 1,
        }
    }
}
