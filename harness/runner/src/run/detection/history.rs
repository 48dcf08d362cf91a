//! Turns the named anomalies in the checks of a history into failures. Pure.

use std::collections::BTreeSet;

use check::anomalies::{self, History};
use check::promise::Part;
use check::visibility::real_time_property;
use report::recorded_run::RecordedRun;
use workloads::checker::evidence::{self, Evidence, Outcome};
use workloads::checker::{Anomaly, Check, CheckOptions, kinds};
use workloads::history::{self, Operation};

use crate::failure::{
    AGREEMENT, AGREEMENT_PREFIX, ASSERTIONS, DURABILITY, Failure, Kind, Signature,
};

/// The failures that the `invalid` checks of one workload show.
pub(super) fn failures(invalid: &[&Check], part: &Part, run: &RecordedRun) -> Vec<Failure> {
    let events = &part.clients.events(&run.events);
    let mut checks = Vec::from_iter(invalid.iter().copied().cloned());
    // Earlier releases stored the results of the checkers without naming their anomalies.
    if checks.iter().any(|check| check.named_in.is_none()) {
        let effects = &run.info.options.effects;
        let (effects, faults, facts) = (effects.of(part.workload.name), &run.faults, &run.facts);
        checks =
            anomalies::name(checks, History { part, events, effects, faults, facts, limit: None });
    }
    let operations = history::operations(events).unwrap_or_default();
    let of_own = |check: &Check| {
        // Accepted findings know a missing write by the property that it violates.
        let name = match real_time_property(part) {
            Some(property) if check.name == DURABILITY => property,
            _ => &check.name,
        };
        of_check(&Check { name: name.to_owned(), ..check.clone() }, Some(part.workload.name))
    };
    let failures = checks.iter().filter(|check| !check.is_named_elsewhere()).flat_map(of_own);
    failures
        .map(|it| Failure {
            kind: Kind::Anomaly { is_verified: verify(&it.check, part, &operations) },
            ..it
        })
        .collect()
}

/// Lets the verifier, which shares no code with the checkers, compare the example of `check` with the history.
fn verify(check: &Check, part: &Part, operations: &[Operation]) -> Option<bool> {
    let options = CheckOptions { total: part.workload.total, ..CheckOptions::default() };
    let expectations = part.expectations();
    let own = expectations.iter().find(|expected| expected.property == check.name);
    let expected = own.or(expectations.first()).filter(|_| !operations.is_empty())?;
    let evidence = Evidence::of(check, expected.model, expected.property, &options);
    match evidence::verify(&evidence, operations).outcome {
        Outcome::Confirmed => Some(true),
        Outcome::Refuted(_) => Some(false),
        Outcome::Unproved(_) => None,
    }
}

/// Splits an invalid `check` into failures: one per kind of anomaly, or one per failed assertion.
pub(super) fn of_check(check: &Check, workload: Option<&str>) -> Vec<Failure> {
    if let Some(rule) = check.name.strip_prefix(AGREEMENT_PREFIX) {
        let signature = Signature { name: Some(rule.to_owned()), ..Signature::of_check(AGREEMENT) };
        return vec![Failure::shown_by(signature, check.clone())];
    }
    let whole =
        Signature { workload: workload.map(str::to_owned), ..Signature::of_check(&check.name) };
    if check.anomalies.is_empty() {
        return vec![Failure::shown_by(whole, check.clone())];
    }
    let of_anomaly = |anomaly: &Anomaly| {
        let kind = Some(anomaly.kind.clone());
        let (signature, summary) = if check.name == ASSERTIONS {
            let summary = anomaly.explanation.first().unwrap_or(&anomaly.kind).clone();
            (Signature { name: kind, ..whole.clone() }, summary)
        } else if check.named_in.is_some() {
            (Signature { anomaly: kind, ..whole.clone() }, kinds::describe(&anomaly.kind))
        } else {
            (Signature { anomaly: kind, ..whole.clone() }, check.summary.clone())
        };
        let counterexamples = Vec::from_iter(check.counterexample_of(anomaly).cloned());
        let anomalies = vec![anomaly.clone()];
        let named_in = None;
        Failure::shown_by(
            signature,
            Check { summary, anomalies, counterexamples, named_in, ..check.clone() },
        )
    };
    let mut seen = BTreeSet::new();
    check.anomalies.iter().filter(|it| seen.insert(&it.kind)).map(of_anomaly).collect()
}

#[cfg(test)]
mod tests {
    use check::anomalies::restarts::{MAY_DESTROY, RESTARTS};
    use nemesis::FaultClass;

    #[test]
    fn the_names_of_anomalies_know_each_fault_that_may_cost_a_node_its_state() {
        for kind in nemesis::fault::FAULTS.iter().map(|kind| kind.name) {
            let class = FaultClass::of(kind).unwrap();
            let restarts = [FaultClass::Restart, FaultClass::Shutdown, FaultClass::PowerLoss];
            assert_eq!(RESTARTS.contains(&kind), restarts.contains(&class), "{kind}");
            let may_destroy = class >= FaultClass::Command && !restarts.contains(&class);
            assert_eq!(MAY_DESTROY.contains(&kind), may_destroy, "{kind}");
        }
    }
}
