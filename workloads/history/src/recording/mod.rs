//! Collects the operations of histories that other programs recorded.
//!
//! ```text
//! EventReader ── answers: does each completion fit its invocation?
//!             ── Pairing ──> operations ── order: which event came first?
//!                                       └─ pairs: are the values pairs of key and value?
//! ```
//!
//! Such histories are less strict than those of the harness. Each repair leaves a note.

mod answers;
mod order;
mod pairs;
mod stored;
mod stream;
#[cfg(test)]
mod tests;

use rustc_hash::FxHashSet;
use thiserror::Error;

use super::plural::format_count;
use super::times::rescale;
use super::{
    Event, EventKind, EventReader, HistoryError, Operation, Pairing, ProcessReuse, ReadError, Value,
};
use answers::Answers;
pub use order::EventOrder;
use order::Indexes;
pub use stream::{StreamPart, check_stream_part};

/// Options for collecting operations.
#[derive(Debug, Clone, Copy)]
pub struct RecordingOptions {
    /// Treatment of a process that continues after `info`.
    pub reuse: ProcessReuse,
    /// The order of the events.
    pub order: EventOrder,
    /// Whether completions without an invocation count as operations. These have no order in real
    /// time, so the property must not need one.
    pub completions_alone: bool,
}

/// A recorded history.
#[derive(Debug, Default)]
pub struct Recording {
    /// All operations, in the order of their invocations.
    pub operations: Vec<Operation>,
    /// Number of events.
    pub events: u64,
    /// Notes for the user, one sentence each.
    pub notes: Vec<String>,
}

/// A history whose operations cannot be collected.
#[derive(Debug, Error)]
pub enum RecordingError {
    /// The text cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The events do not form a history.
    #[error(transparent)]
    History(HistoryError),
    /// Operations overlap, but their events name no process.
    #[error(
        "event {index} begins an operation while that of event {open} is open, and they name no \
        process\nhint: operations that overlap need :process, to tell which completion is whose"
    )]
    NoProcess {
        /// Index of the offending event.
        index: u64,
        /// Index of the invocation that is still open.
        open: u64,
    },
    /// A completion has no invocation, and the property needs one.
    #[error(
        "event {index}: process {process} completes {f} that it never invoked\n\
         hint: completions alone do not show which operations overlapped; a property that needs \
         no times, such as serializable, can be checked"
    )]
    NoInvocation {
        /// Index of the offending event.
        index: u64,
        /// Its process.
        process: u64,
        /// Its function.
        f: String,
    },
    /// An operation is completed twice.
    #[error(
        "event {index}: process {process} completes {f} again, after event {before}\nhint: each \
        operation has one completion; of two, leave out the one that is wrong, or was written twice"
    )]
    CompletedTwice {
        /// Index of the offending event.
        index: u64,
        /// Its process.
        process: u64,
        /// Its function.
        f: String,
        /// Index of the completion before it.
        before: u64,
    },
    /// The first event of a history is a completion.
    #[error(
        "the history begins with a completion: process {process} completes {f} that it never \
         invoked\n\
         hint: completions alone do not show which operations overlapped; a property that needs \
         no times, such as serializable, can be checked\n\
         hint: if the newest event comes first, `tac FILE` turns the order; pipe it into `check -`"
    )]
    BeginsWithCompletion {
        /// The process.
        process: u64,
        /// The function.
        f: String,
    },
    /// All writes have their value only in the completion, not in the invocation.
    #[error(
        "event {index}: this write has no value, and its completion has one\nhint: the value belongs \
        to the invocation, because a write may take effect without a completion"
    )]
    NoArgument {
        /// Index of the invocation.
        index: u64,
    },
    /// A completion does not have the steps of its invocation.
    #[error("event {index}: the answer does not fit event {open}: {why}")]
    OtherAnswer {
        /// Index of the completion.
        index: u64,
        /// Index of the invocation.
        open: u64,
        /// The difference.
        why: String,
    },
    /// The times do not order the events.
    #[error(
        "the events cannot be ordered by time: {why}\nhint: --order lines takes them as they are"
    )]
    NoOrder {
        /// The reason.
        why: String,
    },
    /// The values of a stream are pairs with a key, but the reader was not told so.
    #[error(
        "values are pairs of a key and a value, as in Jepsen's independent workloads\n\
        hint: --independent"
    )]
    PairsInStream,
}

/// Collects the operations of a history. `go_on` gets the number of events from time to time, and
/// returns false to stop there.
pub fn record(
    reader: &mut EventReader<'_>,
    options: &RecordingOptions,
    mut go_on: impl FnMut(u64) -> bool,
) -> Result<Recording, RecordingError> {
    const EVENTS_PER_QUESTION: u64 = 4096;
    let mut collector = Collector::new(*options);
    let mut events = 0;
    let mut unit = reader.unit_of_time();
    while let Some(event) = reader.next() {
        let old = std::mem::replace(&mut unit, reader.unit_of_time());
        if old != unit {
            collector.pairing.change_times(|time| rescale(time, old, unit));
        }
        collector.push(event?, reader.without_process() > 0)?;
        events += 1;
        if events % EVENTS_PER_QUESTION == 0 && !go_on(events) {
            break;
        }
    }
    let mut notes = reader.notes();
    let operations = collector.finish(reader.is_timed(), &mut notes)?;
    Ok(Recording { operations, events, notes })
}

/// The operations so far.
struct Collector {
    options: RecordingOptions,
    pairing: Pairing,
    indexes: Indexes,
    answers: Answers,
    /// Number of completions without an invocation.
    completions_alone: u64,
    /// The processes of the completions without an invocation.
    alone: FxHashSet<u64>,
}

impl Collector {
    fn new(options: RecordingOptions) -> Self {
        Self {
            pairing: Pairing::new(options.reuse),
            indexes: Indexes::default(),
            answers: Answers::default(),
            completions_alone: 0,
            alone: FxHashSet::default(),
            options,
        }
    }

    fn push(&mut self, mut event: Event, is_without_process: bool) -> Result<(), RecordingError> {
        event.index = self.indexes.next(event.index);
        let position = match self.pairing.push(&event) {
            Err(HistoryError::CompletionWithoutInvocation { index, process, f, .. }) => {
                let latest = self.pairing.latest(process);
                if let Some(before) = latest.and_then(|operation| operation.complete_index)
                    && !self.alone.contains(&process)
                {
                    return Err(RecordingError::CompletedTwice { index, process, f, before });
                }
                if !self.options.completions_alone {
                    return Err(match self.pairing.operations().is_empty() {
                        true => RecordingError::BeginsWithCompletion { process, f },
                        false => RecordingError::NoInvocation { index, process, f },
                    });
                }
                self.alone.insert(process);
                self.completions_alone += 1;
                self.complete_alone(event)?;
                return Ok(());
            }
            Err(HistoryError::DoubleInvocation { index, open, .. }) if is_without_process => {
                return Err(RecordingError::NoProcess { index, open });
            }
            position => position.map_err(RecordingError::History)?,
        };
        match position.map(|position| &self.pairing.operations()[position]) {
            Some(operation) if event.kind == EventKind::Ok => {
                self.answers.check(operation).map_err(|why| RecordingError::OtherAnswer {
                    index: event.index,
                    open: operation.invoke_index,
                    why,
                })
            }
            _ => Ok(()),
        }
    }

    /// Adds an operation that consists of its completion.
    fn complete_alone(&mut self, mut event: Event) -> Result<(), RecordingError> {
        const WITHOUT_ARGUMENT: &[&str] = &["read", "generate"];
        let value = match event.f.as_str() {
            f if WITHOUT_ARGUMENT.contains(&f) => Value::Null,
            _ => event.value.clone(),
        };
        let index = self.indexes.insert();
        let invocation = Event { index, kind: EventKind::Invoke, value, ..event.clone() };
        self.pairing.push(&invocation).map_err(RecordingError::History)?;
        event.index = self.indexes.insert();
        self.pairing.push(&event).map_err(RecordingError::History)?;
        Ok(())
    }

    fn finish(
        self,
        is_timed: bool,
        notes: &mut Vec<String>,
    ) -> Result<Vec<Operation>, RecordingError> {
        let renamed = self.pairing.renamed() as u64;
        if renamed > 0 {
            notes.push(format!(
                "{} continued after an info; later operations are assigned to new processes",
                format_count(renamed, "process")
            ));
        }
        if self.completions_alone > 0 {
            notes.push(format!(
                "{} without an invocation: which operations overlapped is unknown",
                format_count(self.completions_alone, "completion")
            ));
        }
        if let Some(index) = self.answers.without_argument() {
            return Err(RecordingError::NoArgument { index });
        }
        let other_answers = self.answers.note();
        let position = notes.len();
        let mut operations = self.pairing.finish();
        if self.completions_alone == 0 {
            let order = self.options.order;
            notes.extend(order::sort_events(&mut operations, &self.indexes, is_timed, order)?);
        }
        notes.extend(pairs::split_key_value_pairs(&mut operations));
        notes.splice(
            position..position,
            stored::adopt_completion_values(&mut operations).or(other_answers),
        );
        notes.extend(pairs::note_of_types(&operations));
        Ok(operations)
    }
}
