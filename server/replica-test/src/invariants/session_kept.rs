//! The session of a client that recently sent a keep-alive does not end, however many other
//! sessions are opened.

use std::collections::BTreeSet;

use super::violation::{InvariantViolation, Subject, ensure};

/// Sessions with an acknowledged keep-alive. A run is shorter than the time for which a keep-alive
/// counts.
#[derive(Debug, Default)]
pub(crate) struct SessionKept(BTreeSet<u64>);

impl SessionKept {
    /// A client learns that its session is kept.
    pub(crate) fn on_promised(&mut self, session: u64) {
        self.0.insert(session);
    }

    /// A client learns that its session is not open.
    pub(crate) fn on_refused(&self, session: u64) -> Result<(), InvariantViolation> {
        let subject = Subject::default().at(session);
        ensure(!self.0.contains(&session), "session-kept", subject, || {
            format!("session {session} ended, although its client sent a keep-alive")
        })
    }
}
