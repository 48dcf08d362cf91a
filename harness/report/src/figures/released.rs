//! Figures for a function of earlier releases, whose callers have less than a whole run.

use record::FaultRecord;

use super::{FaultFigures, Measurement, Recording};
use crate::fixtures;
use crate::numbers::FaultWindow;
use crate::operations::TimedOperation;
use crate::results::RunFacts;

/// The figures of faults with these windows, in a run with default options.
pub(crate) fn of_windows(
    operations: &[TimedOperation<'_>],
    windows: &[FaultWindow],
) -> Vec<FaultFigures> {
    let events = operations.iter().flat_map(|it| [Some(it.invocation), it.completion]);
    let events = Vec::from_iter(events.flatten().cloned());
    let faults = Vec::from_iter(windows.iter().map(|window| FaultRecord {
        index: window.index,
        installed_time: Some(window.start),
        healed_time: Some(window.end),
        ..fixtures::fault(&window.kind, window.outcome)
    }));
    let end = events.iter().map(|event| event.time + 1).max().unwrap_or_default();
    let facts = RunFacts { end, ..RunFacts::default() };
    let run = fixtures::run(&[]);
    Measurement::new(Recording::new(&run, &facts, &events, &faults), None).figures.faults
}
