//! The failures that the checks of a workload's history show. Pure.

use std::collections::BTreeSet;

use check::promise::Part;
use report::recorded_run::RecordedRun;
use workloads::checker::evidence::{Evidence, Outcome};
use workloads::checker::isolation::level_allows;
use workloads::checker::{Anomaly, Check, CheckOptions, CounterexampleOperation};
use workloads::history::{self, Event, EventKind};

use super::{LINEARIZABLE, wrong_data};
use crate::failure::{
    AGREEMENT, AGREEMENT_PREFIX, ASSERTIONS, Failure, IMPOSSIBLE_RESULT, Signature, VANISHED_WRITE,
};

/// The failures that the `invalid` checks of one workload show.
pub(super) fn failures(invalid: &[&Check], part: &Part, run: &RecordedRun) -> Vec<Failure> {
    let events = part.clients.events(&run.events);
    let mut found = wrong_data::classify(invalid, part, &events, run);
    verify(&mut found, part, &events);
    found
}

/// Lets the verifier, which shares no code with the checkers, compare each counterexample with the history.
pub(super) fn verify(failures: &mut [Failure], part: &Part, events: &[Event]) {
    let Ok(operations) = history::operations(events) else { return };
    let options = CheckOptions { total: part.workload.total, ..CheckOptions::default() };
    let expectations = part.expectations();
    for failure in failures {
        let own = expectations.iter().find(|expected| expected.property == failure.check.name);
        let Some(expected) = own.or(expectations.first()) else { continue };
        let evidence = Evidence::of(&failure.check, expected.model, expected.property, &options);
        failure.is_verified =
            match workloads::checker::evidence::verify(&evidence, &operations).outcome {
                Outcome::Confirmed => Some(true),
                Outcome::Refuted(_) => Some(false),
                Outcome::Unproved(_) => None,
            };
    }
}

/// Splits an invalid `check` into failures: one per kind of anomaly, or one per failed assertion.
pub(super) fn of_check(check: &Check, workload: Option<&str>) -> Vec<Failure> {
    if let Some(rule) = check.name.strip_prefix(AGREEMENT_PREFIX) {
        let signature = Signature { name: Some(rule.to_owned()), ..Signature::of_check(AGREEMENT) };
        let failure = Failure::shown_by(signature, check.clone());
        return vec![Failure { first_sign: failure.span.as_ref().map(|it| it.end), ..failure }];
    }
    let mut examples = Vec::from_iter(&check.anomalies);
    if examples.iter().any(|anomaly| !level_allows(&check.name, &anomaly.kind)) {
        examples.retain(|anomaly| !level_allows(&check.name, &anomaly.kind));
    }
    if examples.is_empty() {
        return vec![failure(
            check,
            workload,
            (check.name == LINEARIZABLE).then_some(IMPOSSIBLE_RESULT),
        )];
    }
    let has_vanished = |anomaly: &Anomaly| {
        anomaly.kind == "lost-element"
            && anomaly.operations.iter().any(|it| it.f == "add" && it.outcome == EventKind::Info)
    };
    let mut seen = BTreeSet::new();
    let kinds = Vec::from_iter(examples.iter().copied().filter(|it| seen.insert(&it.kind)));
    let of_example = |first: &Anomaly| {
        // The checker puts its clearest and most serious example first. Of the like ones, the earliest is
        // shown, so that a title does not name a fault which began after the failure.
        let shape = |it: &Anomaly| (it.operations.len(), has_vanished(it));
        let like = examples.iter().filter(|it| it.kind == first.kind && shape(it) == shape(first));
        let end = |it: &&&Anomaly| CounterexampleOperation::span(&it.operations).map(|it| it.1);
        let anomaly = like.min_by_key(end).map_or(first, |it| it);
        let alone = Check { anomalies: vec![anomaly.clone()], ..check.clone() };
        let kind = if has_vanished(anomaly) { VANISHED_WRITE } else { &anomaly.kind };
        let mut failure = failure(&alone, workload, Some(kind));
        if check.name == ASSERTIONS {
            failure.signature.name = failure.signature.anomaly.take();
            failure.check.summary.clone_from(anomaly.explanation.first().unwrap_or(&anomaly.kind));
        }
        failure
    };
    kinds.into_iter().map(of_example).collect()
}

pub(super) fn failure(check: &Check, workload: Option<&str>, anomaly: Option<&str>) -> Failure {
    let signature = Signature {
        workload: workload.map(str::to_owned),
        anomaly: anomaly.map(str::to_owned),
        ..Signature::of_check(&check.name)
    };
    Failure::shown_by(signature, check.clone())
}
