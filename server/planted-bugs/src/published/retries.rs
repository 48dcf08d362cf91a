//! The bug `retry-after-election`.

use std::collections::BTreeMap;

use server::command::LogCommand;
use server::types::Term;

use super::Switch;
use crate::benchmark::RETRY_AFTER_ELECTION;

/// Maximum number of sessions whose last write is remembered.
const SESSIONS_MAX: usize = 1 << 16;

/// Tells a retry from a new write only within one term.
#[derive(Debug, Default)]
pub(super) struct LateRetries {
    /// The last write of each session.
    writes: BTreeMap<u64, Write>,
}

#[derive(Debug)]
struct Write {
    sequence: u64,
    term: Term,
}

impl LateRetries {
    /// Is this command a retry that is applied again?
    pub(super) fn is_taken_for_new(
        &mut self,
        switch: &Switch,
        term: Term,
        command: &LogCommand,
    ) -> bool {
        if command.session == 0 {
            return false;
        }
        if self.writes.len() >= SESSIONS_MAX {
            self.writes.pop_first();
        }
        let sequence = command.sequence;
        let last = self.writes.insert(command.session, Write { sequence, term });
        last.is_some_and(|last| last.sequence == sequence && last.term < term)
            && switch.may_act(RETRY_AFTER_ELECTION)
    }
}
