//! Limits for the long answers that sessions store.
//!
//! An answer contains the previous value, which may be large. A client repeats only its last write,
//! and does so soon; so only the latest long answers are stored in full. Of the others the outcome
//! is kept, but not the value.
//!
//! All replicas must use the same limits, so these numbers may change only with
//! [`COMMAND_VERSION`](crate::command::COMMAND_VERSION).

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;

use super::overlay::Overlay;
use super::store::{Session, StateStore, StateStoreError};
use crate::command::Outcome;

/// Size up to which a session's stored answer counts as short, and is never dropped.
const SHORT_BYTES: usize = 4 << 10;
/// Limit for an answer that is stored with its values.
const ANSWER_BYTES_MAX: usize = 4 << 20;
/// Maximum total size of the sessions with long answers.
const LONG_ANSWERS_BYTES_MAX: usize = 64 << 20;
/// Maximum number of long answers that one entry drops, which bounds its time. A state of an older version may have
/// many more than the limit allows.
const FORGOTTEN_AT_ONCE: usize = 16;

/// The sessions with long answers.
#[derive(Debug, Default)]
pub(super) struct LongAnswers {
    /// The last use and the size of each session, by id.
    sessions: BTreeMap<u64, (u64, usize)>,
    /// The sessions with long answers, ordered by (last use, id).
    by_last_use: BTreeSet<(u64, u64)>,
    bytes: usize,
}

/// The outcome as a session stores it: without the values read, if it is too large.
pub(super) fn stored_outcome(outcome: Outcome) -> Outcome {
    if outcome.encoded_len() > ANSWER_BYTES_MAX { outcome.without_findings() } else { outcome }
}

impl LongAnswers {
    /// Records a session's last use and its size in bytes; 0 bytes if the session is gone.
    pub(super) fn set(&mut self, id: u64, last_used: u64, bytes: usize) {
        if let Some((last_used, bytes)) = self.sessions.remove(&id) {
            self.by_last_use.remove(&(last_used, id));
            self.bytes -= bytes;
        }
        if bytes > SHORT_BYTES {
            self.sessions.insert(id, (last_used, bytes));
            self.by_last_use.insert((last_used, id));
            self.bytes += bytes;
        }
    }

    /// Forgets the oldest answers if there are too many.
    pub(super) fn make_room<S: StateStore>(
        &mut self,
        overlay: &mut Overlay<'_, S>,
    ) -> Result<(), StateStoreError> {
        for _ in 0..FORGOTTEN_AT_ONCE {
            let Some(&(last_used, id)) = self.by_last_use.first() else { break };
            if self.bytes <= LONG_ANSWERS_BYTES_MAX {
                break;
            }
            let stored = overlay.session(id)?.unwrap_or_default();
            let outcome = stored.outcome.map(Outcome::without_findings);
            let session = Session { outcome, ..stored };
            self.set(id, last_used, session.encoded_len());
            overlay.set_session(id, Some(session));
        }
        Ok(())
    }
}
