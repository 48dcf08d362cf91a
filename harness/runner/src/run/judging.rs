//! Checks the history of a run with the checkers of its workloads, and with the check `durability`.

pub mod exercised;
pub(in crate::run) mod serving;
pub mod test_commands;

use check::anomalies::{self, History};
use check::durability::{self, Durability};
use check::promise::{self, Part};
use check::visibility::Visibility;
use nemesis::record::FaultRecord;
use report::checklist;
use report::effects::RunEffects;
use report::results::RunFacts;
use workloads::checker::{Budget, Check, Verdict};
use workloads::history::{Event, EventKind};

/// The checks of each workload, on its own operations, with their anomalies named.
pub fn checks(
    parts: &[Part],
    effects: &RunEffects,
    events: &[Event],
    faults: &[FaultRecord],
    facts: &RunFacts,
    budget: &dyn Budget,
) -> Vec<Check> {
    let mut all = verdicts(parts, effects, events, faults, facts, budget);
    let of_part = |part: &Part| {
        let own = all.extract_if(.., |it| it.workload.as_deref() == part.label()).collect();
        let (events, effects) = (&part.clients.events(events), effects.of(part.workload.name));
        anomalies::name(own, History { part, events, effects, faults, facts, limit: None })
    };
    parts.iter().flat_map(of_part).collect()
}

/// Like [`checks`], without the time that it takes to name the anomalies.
pub(super) fn verdicts(
    parts: &[Part],
    effects: &RunEffects,
    events: &[Event],
    faults: &[FaultRecord],
    facts: &RunFacts,
    budget: &dyn Budget,
) -> Vec<Check> {
    let mut all = Vec::new();
    for part in parts {
        let events = part.clients.events(events);
        let mut checks = promise::checks(part.workload, part.promise, &events, budget);
        if events.iter().all(|event| event.kind != EventKind::Ok) {
            // Every property holds for operations that all failed.
            for check in checks.iter_mut().filter(|check| check.verdict == Verdict::Valid) {
                *check = checklist::not_checked(&check.name, "no operation succeeded");
            }
        }
        let effects = effects.of(part.workload.name);
        exercised::downgrade_if_underexercised(
            &mut checks,
            part.workload,
            effects,
            &events,
            faults,
            facts,
        );
        if durability::applies_to(part.workload)
            && let Some(visibility) = Visibility::of(part, &events)
        {
            checks.push(Durability::of(&visibility, &events, faults, facts).check());
        }
        if parts.len() > 1 {
            checks.extend(exercised::beside_others(&events, faults, facts));
        }
        all.extend(checks.into_iter().map(|check| part.labelled(check)));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use check::budget::CheckBudget;
    use report::fixtures;
    use workloads::checker::Verdict;
    use workloads::history::{EventKind, Process, Value};

    use super::*;
    use crate::run::RunSpec;
    use crate::run::prepare::resolved::ResolvedRun;

    #[test]
    fn the_successes_of_one_workload_are_no_evidence_for_another() {
        let spec = RunSpec::default().workload("counter+set").keys(1);
        let parts = ResolvedRun::resolve(spec).unwrap().parts;
        let mut events = Vec::new();
        for (process, outcome) in [(0, EventKind::Ok), (5, EventKind::Fail)] {
            for f in ["add", "read"] {
                for kind in [EventKind::Invoke, outcome] {
                    events.push(Event {
                        index: events.len() as u64,
                        time: events.len() as u64,
                        scheduled: None,
                        process: Process::Client(process),
                        kind,
                        f: f.into(),
                        key: Some(process.into()),
                        value: Value::from(1),
                        error: None,
                        node: None,
                    });
                }
            }
        }
        let budget = CheckBudget::start(Duration::from_secs(60), 2 << 30);
        let facts = RunFacts { final_heal: Some(0), recovery: Some(0), ..fixtures::facts() };
        let checks = checks(&parts, &RunEffects::default(), &events, &[], &facts, &budget);
        let worst = |name| {
            let own = checks.iter().filter(|check| check.workload.as_deref() == Some(name));
            own.map(|check| check.verdict).max()
        };
        assert_eq!(["counter", "set"].map(worst), [Verdict::Valid, Verdict::Unknown].map(Some));
    }
}
