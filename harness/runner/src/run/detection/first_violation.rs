//! Finds the fault classes that began only after a history had violated linearizability, and so
//! cannot be the cause. A checker's counterexample cannot tell this, because it may show a later
//! violation than the first.

use std::collections::BTreeMap;

use check::budget::CheckBudget;
use check::promise::{self, Part};
use nemesis::FaultClass;
use record::FaultRecord;
use workloads::checker::Verdict;
use workloads::history::Event;

use super::{LINEARIZABLE, MEMORY_MAX, TIME_MAX};

/// For each fault class in `faults`, the earliest time at which a fault of that class may have had
/// an effect.
pub(crate) fn fault_class_starts(faults: &[FaultRecord]) -> BTreeMap<FaultClass, u64> {
    let mut fault_class_starts = BTreeMap::new();
    for fault in faults {
        let Some((class, installed)) = FaultClass::of(&fault.kind).zip(fault.installed_time) else {
            continue;
        };
        // A fault may act between its planned time and the time of its record.
        let time = installed.min(fault.planned_time);
        let first = fault_class_starts.entry(class).or_insert(time);
        *first = time.min(*first);
    }
    fault_class_starts
}

/// Checks the prefixes of the history that end just before a fault class began, and returns the end
/// of the shortest prefix that violates linearizability. Classes that began after `proved_at`, the
/// end of the checker's counterexample, are not tried.
pub(super) fn violated_by(
    part: &Part,
    events: &[Event],
    faults: &[FaultRecord],
    proved_at: u64,
) -> Option<u64> {
    let times = fault_class_starts(faults).into_values().filter(|time| *time <= proved_at);
    let mut moments = Vec::from_iter(times.filter_map(|time| time.checked_sub(1)));
    moments.sort_unstable();
    let budget = CheckBudget::start(TIME_MAX, MEMORY_MAX);
    let is_violated = |moment: &u64| {
        let count = events.iter().take_while(|event| event.time <= *moment).count();
        promise::checks(part.workload, part.promise, &events[..count], &budget)
            .iter()
            .any(|check| check.name == LINEARIZABLE && check.verdict == Verdict::Invalid)
    };
    moments.into_iter().rev().take_while(is_violated).last()
}

#[cfg(test)]
mod tests {
    use check::promise::Promise;
    use record::FaultOutcome;
    use report::combined::Clients;
    use systems::ReadMode;
    use workloads::history::notation;

    use super::*;

    #[test]
    fn a_violation_is_timed_by_the_first_class_of_fault_after_it() {
        // One event every 10 ns. The first stale read ends at 50 ns.
        let mut events = notation::parse("p0 w1 ; p0 w2 ; p1 r1 ; p0 w3 ; p1 r1").unwrap();
        events.iter_mut().for_each(|event| event.time = event.index * 10);
        let part = Part {
            workload: workloads::registry::workload("register").unwrap(),
            promise: Promise { read_mode: ReadMode::Linearizable, property: None },
            clients: Clients::all(2),
        };
        let fault = |kind, time| FaultRecord {
            planned_time: time,
            installed_time: Some(time),
            ..report::fixtures::fault(kind, FaultOutcome::Installed)
        };
        let faults = [fault("pause", 45), fault("kill", 55), fault("clock", 75)];
        assert_eq!(violated_by(&part, &events, &faults, 90), Some(54));
        assert_eq!(violated_by(&part, &events, &faults[..1], 90), None);
    }
}
