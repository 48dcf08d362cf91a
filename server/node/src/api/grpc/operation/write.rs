//! Functions that all writes share.

use bytes::Bytes;
use proto::kv::{ErrorKind, KeyValue, RequestContext, ResponseHeader};
use server_core::command::{Command, LogCommand, Outcome, OutcomeKind, Versioned};
use server_core::replica::Rejection;
use server_core::types::LogIndex;

use super::{Access, Refusal, ReplyContext, check, mismatched};
use crate::driver::{Answered, Ask};

/// The result of a command that was applied.
pub(super) struct Applied {
    pub(super) header: Option<ResponseHeader>,
    /// Was the command's condition met?
    pub(super) held: bool,
    pub(super) outcome: Outcome,
}

/// The request to the node to apply a command.
pub(super) fn to_node_request(context: Option<RequestContext>, command: Command) -> Ask {
    Ask::Write(in_session(context, command))
}

/// A command in the session of its request.
pub(super) fn in_session(context: Option<RequestContext>, command: Command) -> LogCommand {
    let RequestContext { session, sequence, no_forward: _ } = context.unwrap_or_default();
    LogCommand::new(session, sequence, command)
}

/// Translates the node's answer to a write.
pub(super) fn translate_answer(
    context: Option<RequestContext>,
    answered: Answered,
    reply_context: ReplyContext,
) -> Result<Applied, Refusal> {
    let Answered::Write(reply) = answered else { return Err(mismatched()) };
    let RequestContext { session, sequence, .. } = context.unwrap_or_default();
    if reply.outcome.is_cut {
        let revision = reply.outcome.revision;
        let message = format!(
            "the write took effect at revision {revision}, but what it found is not remembered any more"
        );
        let refusal = Refusal::definite(ErrorKind::LimitExceeded, message);
        return Err(Refusal { indefinite: true, ..refusal });
    }
    let held = match reply.outcome.kind() {
        OutcomeKind::Done => true,
        OutcomeKind::Mismatch => false,
        OutcomeKind::SessionExpired => {
            let message = format!("session {session} does not exist, or was expired");
            return Err(Refusal::definite(ErrorKind::SessionExpired, message));
        }
        OutcomeKind::StaleSequence => {
            return Err(check::invalid(format!(
                "session {session} is already past sequence number {sequence}"
            )));
        }
        OutcomeKind::LeaseNotFound => {
            let message = "the lease does not exist, or has ended";
            return Err(Refusal::definite(ErrorKind::LeaseNotFound, message));
        }
        OutcomeKind::ValueTooLong if reply.outcome.exceeded_read_bytes != 0 => {
            let rejection = Rejection::ReadsTooMuch { max: reply.outcome.exceeded_read_bytes };
            return Err(Refusal::from_node(Access::Write, rejection.into()));
        }
        OutcomeKind::ValueTooLong => {
            let max = reply_context.config.limits.value_bytes_max as u64;
            let message = format!("the value would be longer than {max} bytes");
            return Err(Refusal { message, ..Refusal::over_limit("value-bytes", max, 0) });
        }
        OutcomeKind::WrongGroup => return Err(Refusal::wrong_group()),
        OutcomeKind::TooManySessions => {
            let max = reply_context.config.limits.sessions_max as u64;
            let message = format!("{max} sessions are open, and none has been silent for a minute");
            return Err(Refusal { message, ..Refusal::over_limit("sessions", max, max + 1) });
        }
    };
    let header = reply_context.header(LogIndex(reply.outcome.revision), reply.term);
    Ok(Applied { header, held, outcome: reply.outcome })
}

/// A key and its value for the client.
pub(in super::super) fn to_wire(key: &Bytes, found: Option<Versioned>) -> Option<KeyValue> {
    let Versioned { value, revision, version, lease } = found?;
    Some(KeyValue { key: key.clone(), value, revision, version, lease })
}
