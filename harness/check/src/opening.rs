//! Validates the first events of a stream as `check` validates a whole file. A mistake in the format of a history
//! affects all of its events, so the later events only go to the checker.

use record::output;
use workloads::history::{Event, EventOrder, Outcome, RecordingError, check_stream_part};

/// Number of events that are examined together.
const EVENTS: usize = 10_000;

/// Examines parts of a stream, until one has an operation that succeeded.
pub(crate) struct Opening {
    /// The name of the stream in notes.
    name: String,
    order: EventOrder,
    events: Vec<Event>,
    /// The number of events that were examined first. An early violation makes that part short.
    pub(crate) first_part: Option<usize>,
    /// The reason why the events so far are inconclusive.
    vacuous: Option<String>,
    is_out_of_order: bool,
}

impl Opening {
    pub(crate) fn new(name: String, order: EventOrder) -> Opening {
        Opening {
            name,
            order,
            events: Vec::new(),
            first_part: None,
            vacuous: Some("no operation was recorded".to_owned()),
            is_out_of_order: false,
        }
    }

    /// Takes the next event.
    pub(crate) fn push(&mut self, event: &Event) -> Result<(), RecordingError> {
        if self.vacuous.is_some() {
            self.events.push(event.clone());
        }
        if self.events.len() < EVENTS { Ok(()) } else { self.examine() }
    }

    /// Examines the events that wait, and prints the notes about the first ones. Must be called
    /// before a violation is printed, and at the end.
    pub(crate) fn examine(&mut self) -> Result<(), RecordingError> {
        let events = std::mem::take(&mut self.events);
        if events.is_empty() {
            return Ok(());
        }
        let mut examined = check_stream_part(&events, self.order)?;
        if examined.is_out_of_order && !std::mem::replace(&mut self.is_out_of_order, true) {
            examined.notes.push(
                "times go back, but a stream is checked in the order of its lines; `check` orders \
                 a file by time, and --order lines says that the lines are right"
                    .to_owned(),
            );
        }
        if self.first_part.is_none() {
            self.first_part = Some(events.len());
            for note in examined.notes {
                output::note(&format!("{}: {note}", self.name));
            }
        }
        if !examined.operations.is_empty() {
            let has_success = examined.operations.iter().any(|it| it.outcome == Outcome::Ok);
            self.vacuous = (!has_success).then(|| "no operation succeeded".to_owned());
        }
        Ok(())
    }

    /// The reason why a stream without violations is not known to be valid.
    pub(crate) fn unknown_reason(self) -> Option<String> {
        let order = || "the lines are not in the order of the times".to_owned();
        self.vacuous.or_else(|| self.is_out_of_order.then(order))
    }
}
