//! The check `clients`: whether the user's client program crashed or replied wrongly. Pure.
//!
//! The harness records such an operation as failed or in doubt, which is sound. But the program may
//! have died of the very answer that shows a defect.

use nemesis::record::FaultRecord;
use report::numbers::FaultWindow;
use report::{measure, words};
use systems::ClientFailure;
use workloads::checker::{Check, Verdict};
use workloads::history::{Event, EventKind};

const NAME: &str = report::checklist::CLIENTS;
/// Time after a heal in which connections may still break, in nanoseconds.
const AFTERMATH: u64 = 5_000_000_000;

pub(super) fn check(events: &[Event], faults: &[FaultRecord], end: u64) -> Check {
    let windows = measure::fault_windows(faults, end);
    let mut explained: u64 = 0;
    let mut unexplained: Vec<&Event> = Vec::new();
    for (position, event) in events.iter().enumerate() {
        match event.error.as_deref().and_then(ClientFailure::from_error) {
            None => {}
            Some(ClientFailure::Ended)
                if follows_fault(event, &events[..position], faults, &windows) =>
            {
                explained += 1;
            }
            Some(_) => unexplained.push(event),
        }
    }
    let Some(first) = unexplained.first() else {
        let times = words::format_count(explained, "time");
        let summary = match explained {
            0 => "the client program answered every request properly".to_owned(),
            _ => format!("the client program ended {times}, but only during or after faults"),
        };
        return Check::new(NAME, Verdict::Valid, summary);
    };
    let summary = format!(
        "the client program replied wrongly, or ended without a fault, in {}",
        words::format_count(unexplained.len() as u64, "operation")
    );
    let reason = format!(
        "first in `{}` at {}: {}; clients.log has its output, and the client must answer `fail` \
         or `info` where it expects an error",
        first.f,
        words::format_time(first.time),
        first.error.as_deref().unwrap_or_default()
    );
    report::checklist::unknown_check(NAME, summary, reason)
}

/// Whether a fault may have broken the connection: it is recent, or the node has not served since.
fn follows_fault(
    failure: &Event,
    earlier: &[Event],
    faults: &[FaultRecord],
    windows: &[FaultWindow],
) -> bool {
    // A fault acts before it is recorded as installed.
    let has_begun = |window: &&FaultWindow| {
        let fault = faults.iter().find(|fault| fault.index == window.index);
        fault.map_or(window.start, |fault| fault.planned_time.min(window.start)) <= failure.time
    };
    let Some(end) = windows.iter().filter(has_begun).map(|window| window.end).max() else {
        return false;
    };
    let mut since = earlier.iter().rev().take_while(|event| event.time > end);
    failure.time <= end + AFTERMATH
        || !since.any(|event| event.kind == EventKind::Ok && event.node == failure.node)
}

#[cfg(test)]
mod tests {
    use nemesis::record::FaultOutcome;
    use report::fixtures;
    use workloads::history::{Process, Value};

    use super::*;

    const SECOND: u64 = 1_000_000_000;
    const ENDED: Option<&str> = Some("the client program ended (unexpected end of file)");

    fn completion(second: u64, error: Option<&str>) -> Event {
        Event {
            index: 0,
            time: second * SECOND,
            scheduled: None,
            process: Process::Client(0),
            kind: if error.is_some() { EventKind::Fail } else { EventKind::Ok },
            f: "read".into(),
            key: None,
            value: Value::Null,
            error: error.map(Into::into),
            node: Some("n1".into()),
        }
    }

    /// The verdict with a fault from second 10 to second 12.
    fn verdict(events: &[Event]) -> Verdict {
        let fault = FaultRecord {
            planned_time: 10 * SECOND,
            installed_time: Some(10 * SECOND + 1),
            healed_time: Some(12 * SECOND),
            ..fixtures::fault("kill", FaultOutcome::Installed)
        };
        check(events, &[fault], 60 * SECOND).verdict
    }

    #[test]
    fn only_a_fault_explains_the_end_of_a_client_program() {
        assert_eq!(
            verdict(&[completion(1, None), completion(2, Some("no leader"))]),
            Verdict::Valid
        );
        assert_eq!(verdict(&[completion(2, ENDED)]), Verdict::Unknown);
        assert_eq!(verdict(&[completion(10, ENDED)]), Verdict::Valid);
        assert_eq!(verdict(&[completion(13, None), completion(14, ENDED)]), Verdict::Valid);
        assert_eq!(verdict(&[completion(1, None), completion(30, ENDED)]), Verdict::Valid);
        assert_eq!(verdict(&[completion(13, None), completion(30, ENDED)]), Verdict::Unknown);
    }

    #[test]
    fn nothing_explains_a_wrong_reply() {
        let wrong = Some("the client program answered read by `ok` without `value`");
        assert_eq!(verdict(&[completion(11, wrong)]), Verdict::Unknown);
    }
}
