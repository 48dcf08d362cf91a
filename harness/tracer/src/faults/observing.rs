//! Records the events of nodes, and passes them on to the triggered faults.

use std::collections::BTreeMap;

use crate::WorldError;
use crate::events::{Call, Event, Kind, Observe, Observed};
use crate::faults::triggered_faults::Occurrence;
use crate::tracer::files::Key;
use crate::tracer::world::World;

/// Maximum number of recorded calls, and separately of other recorded events.
const RECORDS_MAX: usize = 500_000;
/// Maximum number of bytes of a log line that are inspected.
const LINE_MAX: usize = 4_000;

/// The records of a world. Their times are those of the world until [`World::finish_observing`].
#[derive(Default)]
pub(crate) struct Observing {
    /// None if nothing is recorded.
    pub(crate) wanted: Option<Observe>,
    pub(crate) observed: Observed,
    /// The log file of each node with its pipe, and the beginning of its unfinished line.
    logs: BTreeMap<u16, ([Key; 2], Vec<u8>)>,
    /// Number of each node's changes to files.
    changes: BTreeMap<u16, u64>,
}

impl Observing {
    pub(crate) fn new(wanted: Option<Observe>) -> Observing {
        Observing { wanted, ..Observing::default() }
    }

    pub(crate) fn note_start(&mut self, node: u16, log: [Key; 2]) {
        self.logs.insert(node, (log, Vec::new()));
    }

    pub(crate) fn is_log(&self, node: u16, file: Key) -> bool {
        self.logs.get(&node).is_some_and(|(log, _)| log.contains(&file))
    }

    /// The lines that these bytes complete in the log of a node.
    pub(crate) fn take_complete_lines(&mut self, node: u16, bytes: &[u8]) -> Vec<String> {
        let Some((_, open)) = self.logs.get_mut(&node) else { return Vec::new() };
        let mut lines = Vec::new();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            open.extend(part.iter().take(LINE_MAX.saturating_sub(open.len())));
            if part.ends_with(b"\n") {
                lines.push(String::from_utf8_lossy(&std::mem::take(open)).trim_end().to_owned());
            }
        }
        lines.retain(|line| !line.is_empty());
        lines
    }

    pub(crate) fn note_change(&mut self, node: u16) {
        if self.wanted.is_some() {
            *self.changes.entry(node).or_default() += 1;
        }
    }

    pub(crate) fn note_call(&mut self, now: u64, node: u16, function: u64) {
        if self.observed.calls.len() == RECORDS_MAX {
            self.observed.is_cut_short = true;
            return;
        }
        let changes = self.changes.get(&node).copied().unwrap_or(0);
        self.observed.calls.push(Call { time: now.cast_signed(), node, function, changes });
    }
}

impl World {
    /// Whether events of this kind are needed now. Each write to a socket costs a ptrace stop, so only triggered faults
    /// ask for those.
    pub(crate) fn needs_events(&self, is_wanted: impl Fn(Kind) -> bool) -> bool {
        self.observing.wanted.is_some() && (is_wanted(Kind::Log) || is_wanted(Kind::Sync))
            || self.triggered_faults.is_waiting_for(self.clock.now, is_wanted)
    }

    /// Notes an event that is about to happen, and performs a triggered fault that comes before it.
    /// Returns the triggered fault that must follow it.
    pub(crate) fn observe(&mut self, event: Occurrence) -> Result<Option<usize>, WorldError> {
        if event.node == 0 {
            return Ok(None);
        }
        if event.kind.is_of_file() {
            self.observing.note_change(event.node);
        }
        let due = self.triggered_faults.count_event(self.clock.now, &event);
        self.record_occurrence(event, due.is_some());
        match due {
            Some(index) if !self.triggered_faults.is_after(index) => {
                self.trigger_fault(index).map(|()| None)
            }
            due => Ok(due),
        }
    }

    fn record_occurrence(&mut self, event: Occurrence, triggers_fault: bool) {
        let Some(wanted) = &self.observing.wanted else { return };
        // No fault could hit such an event.
        if self.triggered_faults.is_in_setup {
            return;
        }
        if self.observing.observed.events.len() == RECORDS_MAX {
            self.observing.observed.is_cut_short = true;
            return;
        }
        let Occurrence { node, thread, kind, name } = event;
        let thread = thread.filter(|_| wanted.has_details);
        let stack =
            thread.map(|id| self.own_functions_of(id, kind == Kind::Call)).unwrap_or_default();
        let time = self.clock.now.cast_signed();
        let event = Event { time, node, kind, name, stack, is_struck: triggers_fault };
        self.observing.observed.events.push(event);
    }

    /// The records at the end of the world, if any were wanted.
    pub(crate) fn finish_observing(&mut self) -> Result<Option<Observed>, WorldError> {
        if self.observing.wanted.is_none() {
            return Ok(None);
        }
        let mut observed = std::mem::take(&mut self.observing.observed);
        if let Some(capture) = self.network.capture.take() {
            observed.is_cut_short |= capture.is_full();
            observed.messages = capture.finish().map_err(WorldError::Log)?;
        }
        let began = self.triggered_faults.began.unwrap_or(0).cast_signed();
        let calls = observed.calls.iter_mut().map(|call| &mut call.time);
        let events = observed.events.iter_mut().map(|event| &mut event.time);
        let messages = observed.messages.iter_mut();
        let messages =
            messages.flat_map(|message| message.arrival.iter_mut().chain([&mut message.time]));
        calls.chain(events).chain(messages).for_each(|time| *time -= began);
        Ok(Some(observed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_may_be_written_in_parts() {
        let mut observing = Observing::default();
        observing.note_start(1, [(0, 0); 2]);
        assert_eq!(observing.take_complete_lines(1, b"one\r\n\ntw"), ["one"]);
        assert_eq!(observing.take_complete_lines(1, b"o\nthree\n"), ["two", "three"]);
        assert!(observing.take_complete_lines(1, &[b'x'; 5_000]).is_empty());
        assert_eq!(observing.take_complete_lines(1, b"\n")[0].len(), LINE_MAX);
    }
}
