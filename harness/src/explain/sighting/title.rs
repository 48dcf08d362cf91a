//! The title of a violation: what happened, on which node, and at which fault. Pure.

use record::FaultRecord;
use report::{assertions, words};

use super::Sighting;
use crate::campaign::outcome::{CRASH, RECOVERY};
use crate::run::phases::replicas;
use crate::run::phases::test_commands;
use crate::scenario::{Damage, FaultClass};

/// Most characters of the system's own words.
const QUOTE_MAX: usize = 90;

pub(super) fn of(sighting: &Sighting, faults: &[FaultRecord]) -> String {
    let node = |preposition: &str| {
        sighting.node.map(|node| format!(" {preposition} {node}")).unwrap_or_default()
    };
    let check = sighting.check.name.as_str();
    let anomaly = sighting.check.anomalies.first().map(|anomaly| anomaly.kind.as_str());
    let what = match (check, sighting.symptom.damage, anomaly) {
        (CRASH, ..) => format!("Crash{}", node("of")),
        (RECOVERY, ..) => format!("No recovery{}", node("of")),
        (replicas::NAME, ..) => "Replicas differ".to_owned(),
        (assertions::NAME, ..) => "Failed assertion".to_owned(),
        (test_commands::NAME, ..) => "Failed test command".to_owned(),
        _ if sighting.is_spin() => format!("Endless loop{}", node("on")),
        (_, Some(Damage::Lost), _) => "Lost write".to_owned(),
        (_, Some(Damage::Stale), _) => format!("Stale read{}", node("on")),
        (_, None, Some(anomaly)) if anomaly != check => {
            format!("Anomaly “{anomaly}” of {check}{}", node("on"))
        }
        ("linearizable", ..) => format!("Result that is not linearizable{}", node("on")),
        _ => format!("Violation of {check}{}", node("on")),
    };
    format!("{what} {}{}", occasion(sighting, faults), quote(sighting).unwrap_or_default())
}

/// Such as `during a partition`.
fn occasion(sighting: &Sighting, faults: &[FaultRecord]) -> String {
    let time = sighting.span.as_ref().map_or(u64::MAX, |span| span.end);
    let from = sighting.wrong_operation().map_or(time, |wrong| wrong.invoke_time);
    // A loss or a crash shows only after its fault.
    let lasts = sighting.symptom.damage != Some(Damage::Lost) && !sighting.operations().is_empty();
    let is_in_force =
        |fault: &FaultRecord| lasts && fault.healed_time.is_none_or(|end| end >= from);
    let begun =
        faults.iter().filter(|fault| fault.installed_time.is_some_and(|start| start <= time));
    let telling = begun.max_by_key(|fault| {
        (is_in_force(fault), FaultClass::of(&fault.kind), fault.installed_time)
    });
    let Some(fault) = telling else { return "without faults".to_owned() };
    let noun = match (fault.kind.as_str(), FaultClass::of(&fault.kind)) {
        (kind @ ("partition" | "pause" | "kill"), _) => format!("a {kind}"),
        (kind, FaultClass::Outage) => format!("the fault {kind}"),
        (_, class) => class.words().to_owned(),
    };
    format!("{} {noun}", if is_in_force(fault) { "during" } else { "after" })
}

/// The words of a panic or an assertion, after a colon.
fn quote(sighting: &Sighting) -> Option<String> {
    let cause = sighting.summary.split_once(": ")?.1;
    let text = match sighting.check.name.as_str() {
        CRASH => cause.split_once(": ")?.1,
        assertions::NAME | test_commands::NAME => cause,
        _ => return None,
    };
    Some(format!(": {}", words::shorten(text, QUOTE_MAX)))
}
