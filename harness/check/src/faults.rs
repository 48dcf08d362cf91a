//! Finds the faults during a history, for its page. Checkers never see them.

use std::path::Path;

use anyhow::ensure;
use report::html::RecordedFaults;
use report::{measure, recorded_run};
use workloads::history::{Event, EventKind, Operation, Process, rescale};

use crate::history::Source;

/// The time between two events of a history without times.
pub(crate) const EVENT_STEP: u64 = 1_000_000;

/// Whether the history has no times.
pub(crate) fn is_untimed(operations: &[Operation]) -> bool {
    operations.iter().all(|operation| operation.invoke_time == 0)
}

/// Reads the faults from the schedule of a harness run, or else from the nemesis events. For those, the history is read
/// again, up to the `count` events that were checked.
pub(crate) fn read(
    file: &Path,
    source: &Source,
    operations: &[Operation],
    count: u64,
) -> anyhow::Result<RecordedFaults> {
    if recorded_run::info(file).is_ok() {
        let end = operations.iter().map(|it| it.complete_time.unwrap_or(it.invoke_time)).max();
        let windows = measure::fault_windows(&recorded_run::faults(file)?, end.unwrap_or_default());
        return Ok(RecordedFaults::Windows(windows));
    }
    let can_be_read_again = file.as_os_str() != "-" && (file.is_file() || file.is_dir());
    ensure!(can_be_read_again, "the history is a stream; save it to a file first");
    let mut reader = source.events()?;
    let mut unit = reader.unit_of_time();
    let mut events: Vec<Event> = Vec::new();
    let (mut last_index, mut indexes_ascend, mut invocations) = (None, true, 0);
    for _ in 0..count {
        let Some(event) = reader.next().transpose()? else { break };
        let old = std::mem::replace(&mut unit, reader.unit_of_time());
        if old != unit {
            events.iter_mut().for_each(|event| event.time = rescale(event.time, old, unit));
        }
        indexes_ascend &= last_index.replace(event.index) < Some(event.index);
        if event.process == Process::Nemesis {
            events.push(event);
        } else if event.kind == EventKind::Invoke {
            invocations += 1;
        }
    }
    let can_be_placed = if is_untimed(operations) {
        events.iter_mut().for_each(|event| event.time = event.index.saturating_mul(EVENT_STEP));
        // Otherwise the operations got new indexes when they were read.
        indexes_ascend && invocations >= operations.len()
    } else {
        reader.is_timed() || events.iter().all(|event| event.time > 0)
    };
    ensure!(can_be_placed || events.is_empty(), "the events of the nemesis have no times");
    events.sort_by_key(|event| event.time);
    Ok(RecordedFaults::Events(events))
}
