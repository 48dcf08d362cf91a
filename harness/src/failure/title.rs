//! Builds the title of a failure: what happened, on which node, and under which fault. A title
//! claims no cause. Pure.

use std::collections::BTreeSet;

use nemesis::FaultClass;
use record::FaultRecord;
use report::words;

use crate::failure::{
    ASSERTIONS, COMMANDS, CRASH, Failure, LOSSES, NOT_LINEARIZABLE, RECOVERY, REPLICAS, SPIN,
    STALE_READ, START, TERMS, VANISHED_WRITE,
};

/// Maximum number of characters that a title quotes from a message of the system under test.
const QUOTE_MAX: usize = 90;

/// The title of `failure`, such as `Stale read on n2 during a partition`. `faults` are all faults
/// of its run.
pub(crate) fn of(failure: &Failure, faults: &[FaultRecord]) -> String {
    let node = |preposition: &str| {
        failure.node.map(|node| format!(" {preposition} {node}")).unwrap_or_default()
    };
    let signature = &failure.signature;
    let what = match (signature.check.as_str(), signature.anomaly.as_deref()) {
        (CRASH, _) => format!("Crash{}", node("of")),
        (START, _) => format!("No start{}", node("of")),
        (RECOVERY, _) => format!("No recovery{}", node("of")),
        (REPLICAS, _) => "Replicas differ".to_owned(),
        (TERMS, _) => "Two leaders of one term".to_owned(),
        (ASSERTIONS, _) => "Failed assertion".to_owned(),
        (COMMANDS, _) => "Failed test command".to_owned(),
        (SPIN, _) => format!("Endless loop{}", node("on")),
        (_, Some(VANISHED_WRITE)) => "Unacknowledged write that came and went".to_owned(),
        (_, Some(STALE_READ)) => format!("Stale read{}", node("on")),
        (_, Some(NOT_LINEARIZABLE)) => format!("Result that is not linearizable{}", node("on")),
        (_, Some(anomaly)) if LOSSES.contains(&anomaly) => "Lost write".to_owned(),
        (check, Some(anomaly)) if anomaly != check => {
            format!("Anomaly “{anomaly}” of {check}{}", node("on"))
        }
        (check, _) => format!("Violation of {check}{}", node("on")),
    };
    let quote = [&signature.name, &signature.message, &signature.ended]
        .into_iter()
        .flatten()
        .find(|text| !text.is_empty() && *text != crate::failure::ANY);
    let quote = quote.map(|text| format!(": {}", words::shorten(text, QUOTE_MAX)));
    format!("{what} {}{}", fault_phrase(failure, faults), quote.unwrap_or_default())
}

/// The part of a title that describes the faults, such as `during a partition`. To avoid blaming
/// the wrong fault, a kind is named only if the run had no other kind, or if only that kind was
/// active during a stale read.
fn fault_phrase(failure: &Failure, faults: &[FaultRecord]) -> String {
    let begun = || faults.iter().filter(|fault| fault.installed_time.is_some());
    let kinds = BTreeSet::from_iter(begun().map(|fault| fault.kind.as_str()));
    let stale = failure.wrong_operation().filter(|_| failure.signature.is_stale_read());
    let is_active = |fault: &&FaultRecord| {
        stale.is_some_and(|read| {
            fault.installed_time <= read.complete_time
                && fault.healed_time.is_none_or(|end| end >= read.invoke_time)
        })
    };
    let active = BTreeSet::from_iter(begun().filter(is_active).map(|fault| fault.kind.as_str()));
    let end = failure
        .span
        .as_ref()
        .map(|span| span.end)
        .or((failure.signature.check == RECOVERY).then_some(u64::MAX));
    match (&Vec::from_iter(active)[..], &Vec::from_iter(kinds)[..]) {
        (_, []) => "without faults".to_owned(),
        ([kind], _) => format!("during {}", noun(kind)),
        (_, [kind]) if begun().any(|fault| fault.installed_time <= end) => {
            format!("after {}", noun(kind))
        }
        (_, [kind]) => format!("in a run with {}", noun(kind)),
        (_, kinds) => format!("in a run with {} kinds of fault", kinds.len()),
    }
}

fn noun(kind: &str) -> String {
    match FaultClass::of(kind) {
        _ if ["partition", "pause", "kill"].contains(&kind) => format!("a {kind}"),
        Some(FaultClass::Outage) | None => format!("the fault {kind}"),
        Some(class) => class.words().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use record::FaultOutcome;
    use report::fixtures;

    use super::*;
    use crate::failure::Signature;

    #[test]
    fn a_loss_of_an_early_write_is_not_without_faults() {
        let mut unseen = Failure::new(
            Signature::example("check = 'kafka', anomaly = 'unseen'"),
            None,
            String::new(),
        );
        unseen.span = Some(0..1);
        let faults =
            ["power-loss", "pause"].map(|kind| fixtures::fault(kind, FaultOutcome::Installed));
        assert!(of(&unseen, &faults[..1]).ends_with("in a run with a power loss"));
        assert!(of(&unseen, &faults).ends_with("in a run with 2 kinds of fault"));
        assert!(of(&unseen, &[]).ends_with("without faults"));
    }
}
