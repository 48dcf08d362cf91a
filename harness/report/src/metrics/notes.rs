//! Says where the harness, and not the system, has shaped the metrics.

use std::collections::BTreeSet;

use super::phases::Situation;
use super::{Measurement, Pacing};
use crate::words;

/// Longest error in a note, in characters.
const ERROR_MAX: usize = 80;
/// The client utilisation from which a note is shown. About one operation in six then has to wait.
const CLIENT_LOAD_NOTED: f64 = 0.3;
/// The share of left-out operations from which a note is shown, because it can change a p99.
const LEFT_OUT_NOTED: f64 = 0.01;
const OVERLOAD: &str = "the load exceeded what the system served to these clients without faults";

impl super::Metrics {
    /// Whether operations were scheduled faster than they were answered, even without a fault.
    pub fn is_overloaded(&self) -> bool {
        self.notes.iter().any(|note| note == OVERLOAD)
    }
}
/// The wait for a new leader's clients from which a note is shown, because it affects a failover. In nanoseconds.
const MOVE_NOTED: u64 = 500_000_000;

pub(super) fn notes(
    measurement: &Measurement<'_>,
    left_out: u64,
    dropped_sometime: u64,
) -> Vec<String> {
    let load = &measurement.load;
    let mut notes = Vec::new();
    if measurement.warm_up > 0 {
        notes.push(format!(
            "latency and availability leave out a warm-up of {}",
            words::duration(measurement.warm_up)
        ));
    }
    if left_out > 0 && left_out as f64 >= LEFT_OUT_NOTED * measurement.operations.len() as f64 {
        notes.push(format!(
            "the harness itself was stalled for {} in total, as happens on a busy machine, so \
             latency and availability leave out {}",
            words::duration(load.stalled_time(0..u64::MAX)),
            words::format_count(left_out, "operation"),
        ));
    }
    if measurement.client_load >= CLIENT_LOAD_NOTED {
        notes.push(format!(
            "the harness could not keep up: even without a fault, this rate needs {:.0} % of the time \
             of {}, so operations queue in the harness; raise --concurrency or lower --rate",
            100.0 * measurement.client_load,
            words::format_count(load.clients as u64, "client"),
        ));
    }
    if measurement.client_load >= 1.0 || has_growing_queue(measurement) {
        notes.push(OVERLOAD.to_owned());
    }
    if let Some(longest) =
        load.moves.iter().map(|it| it.end - it.start).max().filter(|it| *it > MOVE_NOTED)
    {
        notes.push(format!(
            "clients needed up to {} to start at a new leader, which the metrics leave out; a client \
             program with `concurrent = true` is ready at once",
            words::duration(longest),
        ));
    }
    let unfamiliar = measurement.operations.iter().filter(|it| it.is_unfamiliar);
    let names = Vec::from_iter(
        BTreeSet::from_iter(unfamiliar.map(|it| it.f)).iter().map(|f| format!("`{f}`")),
    );
    if !names.is_empty() && load.pacing != Pacing::Commands {
        notes.push(format!(
            "operations without an `effect` count as writes: {}",
            words::shorten(&words::join_with_and(&names), ERROR_MAX),
        ));
    }
    match load.pacing {
        Pacing::OpenLoop => {}
        Pacing::ClosedLoop => notes.push(
            "with --rate 0, a client sends nothing while it waits for an answer, so latency and \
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
            let dropped = words::format_count(dropped_sometime, "dropped operation");
            note += &format!(
                "; only the metrics of all operations in the whole run count its {dropped}"
            );
        }
        notes.push(note);
    }
    notes
}

/// Whether responses before the first fault took ever longer, until operations timed out. Extra clients move the queue
/// from the harness into the system.
fn has_growing_queue(measurement: &Measurement<'_>) -> bool {
    const GROWTH: u64 = 4;
    let calm = measurement
        .operations
        .iter()
        .take_while(|it| measurement.situations[it.situation] == Situation::Quiet);
    let (served, missed): (Vec<_>, Vec<_>) = calm.partition(|it| it.outcome.is_served());
    let mut times = Vec::from_iter(served.iter().map(|it| it.end - it.sent));
    times.sort_unstable();
    let [fastest, .., slowest] = times[..] else { return false };
    let median = times[times.len() / 2];
    let timeouts = missed
        .iter()
        .filter(|it| (slowest..median * GROWTH).contains(&it.end.saturating_sub(it.sent)));
    median > fastest * GROWTH && timeouts.count() * GROWTH as usize > served.len()
}
