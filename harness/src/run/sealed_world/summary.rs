//! The facts about a world that its summary and its report show.

use std::collections::{BTreeMap, BTreeSet};

use report::words;
use sealed::Outcome;

/// Calls that every C library tries, and does without.
const HARMLESS: [&str; 1] = ["rseq"];
/// Most places that are named as read-only.
const PLACES_MAX: usize = 8;

/// One sentence for each fact.
pub(super) fn sentences(outcome: &Outcome) -> Vec<String> {
    let processors = words::counted(outcome.processors, "processor");
    let mut sentences = vec![format!("sealed; programs saw {processors}")];
    sentences.extend(limits(outcome));
    sentences
}

/// The calls that Linux would have performed, each with its program.
pub(super) fn refused_calls(outcome: &Outcome) -> BTreeSet<String> {
    let refused = outcome.refused.iter().filter(|refused| !HARMLESS.contains(&&*refused.call));
    refused.map(|refused| format!("{} of {}", refused.call, refused.program)).collect()
}

/// The limits of the world that its programs have met, or may have.
pub(super) fn limits(outcome: &Outcome) -> Vec<String> {
    let mut calls: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for refused in outcome.refused.iter().filter(|refused| !HARMLESS.contains(&&*refused.call)) {
        let times = words::counted(refused.count, "time");
        calls.entry(&refused.program).or_default().push(format!("{} ({times})", refused.call));
    }
    let refusal = |(program, calls): (&str, Vec<String>)| {
        format!("refused calls of {program}: {}", words::list(&calls))
    };
    let mut sentences: Vec<String> = calls.into_iter().map(refusal).collect();
    if !outcome.read_only.is_empty() {
        let mut places = outcome.read_only.clone();
        if places.len() > PLACES_MAX {
            let others = places.split_off(PLACES_MAX - 1).len();
            places.push(format!("{others} others"));
        }
        let places = words::list(&places);
        sentences.push(format!("read-only, because no overlay could be mounted: {places}"));
    }
    sentences
}
