//! Examines a part of a stream, which is judged as it comes and therefore cannot be repaired.

use rustc_hash::FxHashSet;

use super::{Collector, EventOrder, RecordingError, RecordingOptions, order, pairs};
use crate::plural::format_count;
use crate::{Event, EventKind, Operation, Process, ProcessReuse};

/// The operations in a part of a stream.
#[derive(Debug)]
pub struct StreamPart {
    /// The operations, in the order of their invocations.
    pub operations: Vec<Operation>,
    /// Notes for the user, one sentence each.
    pub notes: Vec<String>,
    /// Whether [`record`](super::record) would put the events in another order than the lines.
    pub is_out_of_order: bool,
}

/// Looks for the mistakes that [`record`](super::record) refuses or repairs, in consecutive events
/// whose indexes ascend. The part may begin while operations are open.
pub fn check_stream_part(
    events: &[Event],
    order: EventOrder,
) -> Result<StreamPart, RecordingError> {
    let options = RecordingOptions { reuse: ProcessReuse::Rename, order, completions_alone: false };
    let mut collector = Collector::new(options);
    let (mut seen, mut begun_before) = (FxHashSet::default(), 0_u64);
    for event in events {
        let Process::Client(process) = event.process else { continue };
        if seen.insert(process) && event.kind != EventKind::Invoke {
            begun_before += 1;
        } else {
            collector.push(event.clone(), false)?;
        }
    }
    if let Some(index) = collector.answers.without_argument() {
        return Err(RecordingError::NoArgument { index });
    }
    let operations = collector.pairing.finish();
    let mut repaired = operations.clone();
    if pairs::split_key_value_pairs(&mut repaired).is_some() {
        return Err(RecordingError::PairsInStream);
    }
    let is_timed = events.iter().skip(1).all(|event| event.time > 0);
    let of_order = order::sort_events(&mut repaired, &collector.indexes, is_timed, order)?;
    let is_out_of_order = repaired != operations;
    let mut notes = Vec::from_iter(of_order.filter(|_| !is_out_of_order));
    if begun_before > 0 {
        let completions = format_count(begun_before, "completion");
        notes.push(format!("the stream lacks the invocations of its first {completions}"));
    }
    notes.extend(collector.answers.note());
    notes.extend(pairs::note_of_types(&operations));
    Ok(StreamPart { operations, notes, is_out_of_order })
}
