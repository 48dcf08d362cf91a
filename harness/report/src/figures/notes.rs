//! Says where the harness, and not the system, has shaped the figures.

use super::phases::Situation;
use super::{DueOperation, LoadRecord, Measurement, Outcome, Pacing};
use crate::words;

/// Longest error in a note, in characters.
const ERROR_MAX: usize = 80;

/// Whether the usual answer without a fault took longer than the time between two operations of a
/// client. A client has one open operation, so the clients then cannot send the rate to any system.
pub(super) fn lacks_clients(
    operations: &[DueOperation<'_>],
    situations: &[Situation],
    load: &LoadRecord,
) -> bool {
    let is_usual = |operation: &&DueOperation<'_>| {
        operation.outcome.is_served() && situations[operation.situation] == Situation::Quiet
    };
    let mut answers = Vec::from_iter(operations.iter().filter(is_usual).map(|it| it.end - it.sent));
    if answers.is_empty() || operations.iter().all(|it| it.outcome != Outcome::Dropped) {
        return false;
    }
    let middle = answers.len() / 2;
    let median = *answers.select_nth_unstable(middle).1;
    let due: u64 = operations.iter().map(|operation| operation.count).sum();
    median as f64 * due as f64 > load.end as f64 * load.clients as f64
}

pub(super) fn notes(
    measurement: &Measurement<'_>,
    left_out: u64,
    dropped_sometime: u64,
) -> Vec<String> {
    let load = &measurement.load;
    let mut notes = Vec::new();
    if left_out > 0 {
        notes.push(format!(
            "the harness could not keep up: it was stalled for {} in all, as on a busy machine, so \
             the figures leave out {}",
            words::duration(load.stalled(0..u64::MAX)),
            words::counted(left_out, "operation"),
        ));
    }
    if measurement.lacks_clients {
        notes.push(format!(
            "the harness could not keep up: even without a fault, {} cannot send this rate, so the \
             figures show the queue in the harness; raise --concurrency or lower --rate",
            words::counted(load.clients as u64, "client"),
        ));
    }
    match load.pacing {
        Pacing::OpenLoop => {}
        Pacing::ClosedLoop => notes.push(
            "with --rate 0 a waiting client has no further operation due, so latency and \
             availability understate an outage"
                .to_owned(),
        ),
        Pacing::Commands => {
            notes.push("latency and availability are those of whole test commands".to_owned());
        }
    }
    if let Some(presumed) = measurement.operations.iter().find(|operation| operation.is_presumed) {
        notes.push(format!(
            "errors that only `cas` got, such as \"{}\", are presumed to be a correct \"no\" and \
             count as served; a client says so with \"served\": true",
            words::shorten(presumed.error.unwrap_or_default(), ERROR_MAX),
        ));
    }
    if load.clients == 0 {
        let mut note =
            "this run did not record the delays of the harness, or when operations were dropped"
                .to_owned();
        if dropped_sometime > 0 {
            let dropped = words::counted(dropped_sometime, "dropped operation");
            note += &format!(
                "; only the figures of all operations in the whole run count its {dropped}"
            );
        }
        notes.push(note);
    }
    notes
}
