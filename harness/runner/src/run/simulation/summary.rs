//! The facts about a simulation that its summary and its report show.

use std::collections::{BTreeMap, BTreeSet};

use report::words;
use tracer::Outcome;

use crate::failure::{RECOVERY, START, is_history_check};

/// Calls that every C library tries, and does without.
const HARMLESS: [&str; 1] = ["rseq"];
/// Calls that only make a program faster. The simulation refuses them as a kernel without the feature does, and
/// programs then take their ordinary path.
const OPTIMISATIONS: [&str; 4] = ["SO_ZEROCOPY", "TCP_ULP", "UDP segmentation", "MSG_FASTOPEN"];
/// Features that most programs only probe for, as Node.js does for io_uring. A program that requires
/// one may crash or stop serving, but the clean error is no excuse for a wrong answer.
const USUALLY_OPTIONAL: [&str; 7] = [
    "io_uring_setup",
    "openat2",
    "futex_waitv",
    "perf_event_open",
    "userfaultfd",
    "timestamps of packets",
    "a copy by the kernel",
];
/// Maximum number of places that are named as read-only.
const PLACES_MAX: usize = 8;

/// One sentence for each fact.
pub(super) fn sentences(outcome: &Outcome) -> Vec<String> {
    let processors = words::format_count(outcome.processors, "processor");
    let mut sentences = vec![format!("simulated; programs saw {processors}")];
    sentences.extend(limits(outcome));
    sentences.extend(preemption(outcome));
    sentences
}

/// Says why the run may not repeat, if a thread was preempted.
pub(super) fn preemption(outcome: &Outcome) -> Option<String> {
    let spin = outcome.preempted.as_ref()?;
    let owner = if spin.node == 0 { "a client".to_owned() } else { format!("n{}", spin.node) };
    let moment = match outcome.began.and_then(|began| spin.since.checked_sub(began)) {
        Some(time) => format!("at {}", words::format_time(time.as_nanos() as u64)),
        None => "before the first operation".to_owned(),
    };
    Some(format!(
        "a replay may differ: {owner} was preempted {moment}, after seconds without a system call in {}",
        super::spin::place(spin)
    ))
}

/// The system calls that the simulation refused and Linux would have performed, each with its program.
pub(super) fn refused_calls(outcome: &Outcome) -> BTreeSet<String> {
    let refused = outcome.refused.iter().filter(|refused| !HARMLESS.contains(&&*refused.call));
    refused.map(|refused| format!("{} of {}", refused.call, refused.program)).collect()
}

/// Whether an entry of [`refused_calls`] can make a correct system fail this check.
pub(super) fn may_cause(call: &str, check: &str) -> bool {
    let is_among = |names: &[&str]| names.iter().any(|name| call.starts_with(name));
    let is_anomaly = is_history_check(check) && ![START, RECOVERY].contains(&check);
    !(is_among(&OPTIMISATIONS) || is_among(&USUALLY_OPTIONAL) && is_anomaly)
}

/// The limitations of the simulation that its programs have hit, or may have hit.
pub(super) fn limits(outcome: &Outcome) -> Vec<String> {
    let mut calls: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for refused in outcome.refused.iter().filter(|refused| !HARMLESS.contains(&&*refused.call)) {
        let times = words::format_count(refused.count, "time");
        calls.entry(&refused.program).or_default().push(format!("{} ({times})", refused.call));
    }
    let refusal = |(program, calls): (&str, Vec<String>)| {
        format!("unsupported system calls of {program}: {}", words::join_with_and(&calls))
    };
    let mut sentences: Vec<String> = calls.into_iter().map(refusal).collect();
    if !outcome.read_only.is_empty() {
        let mut places = outcome.read_only.clone();
        if places.len() > PLACES_MAX {
            let others = places.split_off(PLACES_MAX - 1).len();
            places.push(format!("{others} others"));
        }
        let places = words::join_with_and(&places);
        sentences.push(format!(
            "read-only in the simulation, because no overlay file system could be mounted: \
             {places}"
        ));
    }
    sentences
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::CRASH;

    #[test]
    fn a_refusal_excuses_only_the_failures_that_it_can_cause() {
        let excused =
            |call| ["linearizable", CRASH, RECOVERY, START].map(|check| may_cause(call, check));
        assert_eq!(excused("SO_ZEROCOPY of server"), [false; 4]);
        assert_eq!(excused("io_uring_setup of node"), [false, true, true, true]);
        assert_eq!(excused("multicast of java"), [true; 4]);
    }
}
