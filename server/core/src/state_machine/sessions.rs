//! Sessions: each write of a session takes effect once, even if it is in the log several times.
//!
//! The table has the open sessions with their last sequence numbers, so that an ordinary write need
//! not read its session from the store. The last answer is needed for retries only, and is in the
//! store.
//!
//! If there is no room for a new session, others are expired, in this order:
//!
//! 1. those that were not used for a long time, if the command says so;
//! 2. those whose clients never sent a keep-alive, the least recently used one first;
//! 3. those whose last keep-alive is too old.
//!
//! Long answers are stored as long as there is room for them ([`answers`](super::answers)).

use std::collections::{BTreeSet, HashMap};

use prost::Message;

use super::answers::{LongAnswers, stored_outcome};
use super::overlay::Overlay;
use super::store::{Session, SessionHead, StateStore, StateStoreError};
use crate::command::{MovedSession, Outcome, OutcomeKind, SessionLimits};

/// The session of one of this many writes is compared with the store.
const WRITES_PER_SAMPLE: u64 = 64;

/// An index of the open sessions. It is derived from the stored sessions, and so from the log alone.
#[derive(Debug, Default)]
pub(super) struct SessionTable {
    /// The sessions by id. Never iterated, because the order differs between replicas.
    open: HashMap<u64, Progress>,
    /// Open sessions by (last keep-alive, last use, id).
    in_order: BTreeSet<(u64, u64, u64)>,
    /// Open sessions by (last use, id). A keep-alive is a use.
    by_use: BTreeSet<(u64, u64)>,
    long_answers: LongAnswers,
}

/// The progress of a session.
#[derive(Debug, Clone, Copy, Default)]
struct Progress {
    /// The last sequence number that was applied; 0 before the first.
    sequence: u64,
    /// Revision of the last use.
    last_used: u64,
    /// Revision of the session's last keep-alive; 0 if there was none.
    kept: u64,
}

/// The decision about a write of a session.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The write is new, and must be applied.
    New,
    /// The write was applied before, with this answer.
    Retry(Outcome),
    /// The write must not be applied.
    Refused(OutcomeKind),
}

impl SessionTable {
    /// The sessions of a store.
    pub(super) fn of<S: StateStore>(store: &S) -> Result<SessionTable, StateStoreError> {
        let mut table = SessionTable::default();
        store.visit_sessions(&mut |id, SessionHead { sequence, last_used, kept }, bytes| {
            table.set(id, Progress { sequence, last_used, kept });
            table.long_answers.set(id, last_used, bytes);
        })?;
        Ok(table)
    }

    /// The number of open sessions.
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    /// Decides about the write with this sequence number.
    pub(super) fn admit<S: StateStore>(
        &self,
        overlay: &Overlay<'_, S>,
        id: u64,
        sequence: u64,
    ) -> Result<Verdict, StateStoreError> {
        let progress = self.open.get(&id);
        let is_new = progress.is_some_and(|progress| sequence > progress.sequence);
        if !is_new || overlay.revision().is_multiple_of(WRITES_PER_SAMPLE) {
            self.assert_stored(overlay, id);
        }
        let Some(progress) = progress else {
            return Ok(Verdict::Refused(OutcomeKind::SessionExpired));
        };
        if sequence < progress.sequence {
            return Ok(Verdict::Refused(OutcomeKind::StaleSequence));
        }
        if sequence > progress.sequence {
            return Ok(Verdict::New);
        }
        let outcome = overlay.session(id)?.and_then(|session| session.outcome);
        Ok(outcome.map_or(Verdict::New, Verdict::Retry))
    }

    /// Stores the answer of the write with this sequence number. Does nothing if the write itself
    /// expired its session.
    pub(super) fn store_outcome<S: StateStore>(
        &mut self,
        overlay: &mut Overlay<'_, S>,
        id: u64,
        sequence: u64,
        outcome: &Outcome,
    ) -> Result<(), StateStoreError> {
        let Some(progress) = self.open.get(&id) else { return Ok(()) };
        let kept = progress.kept;
        let outcome = Some(stored_outcome(outcome.clone()));
        self.store(overlay, id, Session { sequence, outcome, last_used: 0, kept });
        self.long_answers.make_room(overlay)
    }

    /// Opens a session; id 0 means the entry's log index. An open session is kept, and counts as
    /// used. Returns false if there is no room, because no other client is silent for long enough.
    pub(super) fn open<S: StateStore>(
        &mut self,
        overlay: &mut Overlay<'_, S>,
        id: u64,
        limits: SessionLimits,
    ) -> Result<bool, StateStoreError> {
        let id = if id == 0 { overlay.revision() } else { id };
        let session = match self.open.contains_key(&id) {
            true => overlay.session(id)?.unwrap_or_default(),
            false if self.make_room(overlay, limits) => Session::default(),
            false => return Ok(false),
        };
        self.store(overlay, id, session);
        Ok(true)
    }

    /// Handles a keep-alive of a session. Returns false if the session is not open.
    pub(super) fn keep_alive<S: StateStore>(
        &mut self,
        overlay: &mut Overlay<'_, S>,
        id: u64,
    ) -> Result<bool, StateStoreError> {
        if !self.open.contains_key(&id) {
            return Ok(false);
        }
        let stored = overlay.session(id)?.unwrap_or_default();
        self.store(overlay, id, Session { kept: overlay.revision(), ..stored });
        Ok(true)
    }

    /// Ends a session, if it is open.
    pub(super) fn close<S: StateStore>(&mut self, overlay: &mut Overlay<'_, S>, id: u64) {
        if let Some(progress) = self.open.remove(&id) {
            self.in_order.remove(&(progress.kept, progress.last_used, id));
            self.by_use.remove(&(progress.last_used, id));
            self.long_answers.set(id, 0, 0);
            overlay.set_session(id, None);
        }
        self.assert_stored(overlay, id);
    }

    /// Adds a session of another group, unless it has a later sequence number here. There is always
    /// room for it, because its client may be alive.
    pub(super) fn merge<S: StateStore>(
        &mut self,
        overlay: &mut Overlay<'_, S>,
        MovedSession { id, sequence, outcome }: MovedSession,
        limits: SessionLimits,
    ) {
        let kept = match self.open.get(&id) {
            Some(progress) if progress.sequence >= sequence => return,
            Some(progress) => progress.kept,
            None => {
                self.make_room(overlay, limits);
                0
            }
        };
        self.store(overlay, id, Session { sequence, outcome, last_used: 0, kept });
    }

    /// The open sessions with a greater id, ascending.
    pub(super) fn ids_after(&self, after: u64) -> Vec<u64> {
        let ids = self.in_order.iter().map(|(_, _, id)| *id);
        let mut ids: Vec<u64> = ids.filter(|id| *id > after).collect();
        ids.sort_unstable();
        ids
    }

    /// Expires sessions until there is room for one more. Returns false if all their clients are still alive.
    fn make_room<S: StateStore>(
        &mut self,
        overlay: &mut Overlay<'_, S>,
        limits: SessionLimits,
    ) -> bool {
        while !limits.has_room(self.open.len()) {
            if limits.is_silent_first()
                && let Some(&(last_used, id)) = self.by_use.first()
                && last_used <= limits.silent_since()
            {
                self.expire(overlay, id, limits);
                continue;
            }
            match self.in_order.first() {
                Some(&(kept, _, id)) if limits.may_expire(kept) => self.expire(overlay, id, limits),
                Some(_) => return false,
                None => return true,
            }
        }
        true
    }

    fn expire<S: StateStore>(
        &mut self,
        overlay: &mut Overlay<'_, S>,
        id: u64,
        limits: SessionLimits,
    ) {
        if let Ok(Some(Session { kept, .. })) = overlay.session(id) {
            let limit = limits.silent_since();
            assert!(kept <= limit, "sessions: {id} expires, but was kept at {kept}, after {limit}");
        }
        self.close(overlay, id);
    }

    /// Asserts that the table has what the state has. A read that fails asserts nothing.
    fn assert_stored<S: StateStore>(&self, overlay: &Overlay<'_, S>, id: u64) {
        let Ok(stored) = overlay.session(id) else { return };
        let stored = stored.map(|it| (it.sequence, it.last_used, it.kept));
        let known = self.open.get(&id).map(|it| (it.sequence, it.last_used, it.kept));
        assert!(
            known == stored,
            "sessions: {id} is {known:?} in the table, but {stored:?} is stored"
        );
        let sizes = [self.open.len(), self.in_order.len(), self.by_use.len()];
        assert!(sizes == [sizes[0]; 3], "sessions: the indexes have {sizes:?} sessions");
    }

    /// Stores a session that is used now.
    fn store<S: StateStore>(&mut self, overlay: &mut Overlay<'_, S>, id: u64, session: Session) {
        let last_used = overlay.revision();
        let session = Session { last_used, ..session };
        let Session { sequence, kept, .. } = session;
        if self.open.get(&id).is_some_and(|before| before.sequence == sequence)
            && let Ok(Some(Session { outcome: Some(answer), .. })) = overlay.session(id)
        {
            assert!(
                session.outcome.as_ref() == Some(&answer),
                "sessions: session {id} loses the answer to its write {sequence}, which a retry needs"
            );
        }
        self.set(id, Progress { sequence, last_used, kept });
        self.long_answers.set(id, last_used, session.encoded_len());
        overlay.set_session(id, Some(session));
    }

    fn set(&mut self, id: u64, now: Progress) {
        if let Some(before) = self.open.insert(id, now) {
            self.in_order.remove(&(before.kept, before.last_used, id));
            self.by_use.remove(&(before.last_used, id));
        }
        self.by_use.insert((now.last_used, id));
        self.in_order.insert((now.kept, now.last_used, id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::MemoryStateStore;

    #[test]
    #[should_panic(expected = "7 expires, but was kept at 5, after 0")]
    fn a_session_whose_client_lives_never_expires() {
        let store = MemoryStateStore::default();
        let mut overlay = Overlay::new(&store, false);
        overlay.set_session(7, Some(Session { kept: 5, ..Session::default() }));
        SessionTable::default().expire(&mut overlay, 7, SessionLimits::default());
    }
}
