//! The time after which the session of a silent client may be expired.
//!
//! The state machine has no clock. The leader counts the time, and writes into commands up to which
//! revision sessions are old enough.
//!
//! A replica that has just started has counted no time yet. It begins with the revision that an
//! earlier leader wrote into the log; otherwise a cluster whose sessions are all taken would refuse
//! new clients for a minute after each restart.

use std::collections::VecDeque;
use std::time::Duration;

use raft::eraftpb::{Entry, EntryType};

use super::input::AppliedEntry;
use super::leases::ttl_in_ticks;
use crate::command::LogCommand;

/// Time after which a session may be expired. Clients send keep-alives three times as often.
const SILENCE_MS: u64 = 60_000;
/// Number of revisions that are sampled within `SILENCE_MS`.
const MARKS: u64 = 6;
/// Number of entries at the end of the log that are searched at a start.
const SEARCHED_MAX: usize = 20_000;

/// Samples of the applied revision over time, from which the leader tells which sessions are idle.
#[derive(Debug, Clone, Hash)]
pub(super) struct SessionExpiry {
    /// Ticks between two samples.
    interval: u64,
    /// Tick and revision, ascending.
    marks: VecDeque<(u64, u64)>,
    /// A revision that an earlier leader already found old enough for expiry, before this replica started.
    inherited: u64,
    /// May a new session have to replace another one soon?
    pub(super) is_near_limit: bool,
}

impl SessionExpiry {
    pub(super) fn new(tick: Duration, log: &[Entry]) -> SessionExpiry {
        let latest = log.iter().rev().take(SEARCHED_MAX);
        let inherited = latest
            .filter(|entry| entry.get_entry_type() == EntryType::EntryNormal)
            .filter_map(|entry| LogCommand::decode_entry(entry.data.clone()).ok()?.session_limits)
            .map(|limits| limits.silent_since())
            .find(|revision| *revision > 0);
        SessionExpiry {
            interval: ttl_in_ticks(SILENCE_MS / MARKS, tick),
            marks: VecDeque::new(),
            inherited: inherited.unwrap_or(0),
            is_near_limit: true,
        }
    }

    /// Records the revision of entries that were just applied.
    pub(super) fn on_applied(&mut self, entries: &[AppliedEntry], now: u64) {
        let (last_tick, last_revision) = self.marks.back().copied().unwrap_or_default();
        if now - last_tick < self.interval {
            return;
        }
        // The answer to a retried write has the revision of the first attempt.
        let revisions = entries.iter().map(|entry| entry.outcome.revision);
        let Some(revision) = revisions.max() else { return };
        self.marks.push_back((now, revision.max(last_revision)));
        // Keeps one record that is old enough, as the first.
        while self.marks.get(1).is_some_and(|(tick, _)| self.is_past(*tick, now)) {
            self.marks.pop_front();
        }
    }

    /// The last revision that is old enough for sessions idle since then to expire; 0 if there is none.
    pub(super) fn expiry_revision(&self, now: u64) -> u64 {
        let past = self.marks.iter().rev().find(|(tick, _)| self.is_past(*tick, now));
        past.map_or(0, |(_, revision)| *revision).max(self.inherited)
    }

    fn is_past(&self, tick: u64, now: u64) -> bool {
        now - tick >= self.interval * MARKS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Outcome;
    use crate::types::{LogIndex, Term};

    #[test]
    fn a_revision_expires_after_a_minute_and_not_before() {
        let mut expiry = SessionExpiry::new(Duration::from_millis(100), &[]);
        for tick in 0..3_000_u64 {
            let outcome = Outcome { revision: tick, ..Outcome::default() };
            expiry.on_applied(&[AppliedEntry { index: LogIndex(1), term: Term(1), outcome }], tick);
            let since = expiry.expiry_revision(tick);
            assert!(since <= tick.saturating_sub(600), "{since} is not long past at {tick}");
            assert!(since + 700 >= tick, "{since} is known too late at {tick}");
            assert!(expiry.marks.len() as u64 <= MARKS + 2);
        }
    }
}
