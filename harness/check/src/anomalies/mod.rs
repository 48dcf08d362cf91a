//! Names the anomalies in the invalid history of one workload: tells lost writes, stale reads and other
//! wrong data apart. Pure, but for its time limits. Naming never changes a verdict.
//!
//! 1. A write that stays missing is a `lost-write` or a `replica-behind`, or has the name that a checker
//!    of the workload has for a loss.
//! 2. The keys of those writes are left out, and the rest is checked again, so that a loss neither hides
//!    another defect nor counts twice.
//! 3. A read of a value that nobody wrote is an `unwritten-value`.
//! 4. A read that missed a write is a `went-back`, a `stale-read` or a `possible-loss`.
//! 5. What old values do not explain keeps its checker's name, or is a `vanished-write` or an
//!    `impossible-result`.
//! 6. If the history was not linearizable even before its earliest anomaly, the example of that anomaly
//!    also shows the first wrong operation.
//!
//! The first anomaly of each kind in a check is the earliest that is known. Accepted findings rely on
//! that, because a fault that began later cannot be the cause.
//!
//! | file | job |
//! |---|---|
//! | `old_reads.rs` | rule 4 |
//! | `stale_reads.rs` | decides whether old values explain a whole history |
//! | `unwritten.rs` | rule 3, and the reads of writes whose outcome is unknown |
//! | `earliest.rs` | finds the first violation of linearizability |
//! | `examples.rs` | builds examples, and chooses among those of a checker |
//! | `restarts.rs` | the faults after which a node may have an older state |
//! | `of_job.rs` | names the anomalies for the subcommand `check` |

mod earliest;
pub mod examples;
pub(crate) mod of_job;
mod old_reads;
pub mod restarts;
mod stale_reads;
#[cfg(test)]
mod tests;
mod unwritten;

use std::collections::BTreeSet;
use std::time::Duration;

use record::FaultRecord;
use report::checklist::{self, DURABILITY};
use report::operations::pair_events;
use report::results::RunFacts;
use workloads::checker::kinds::{
    self, COUNTER_TOO_LOW, FALSE_REFUSAL, IMPOSSIBLE_RESULT, LOSSES, POSSIBLE_LOSS, STALE_READ,
    VANISHED_WRITE, WENT_BACK,
};
use workloads::checker::{Anomaly, Budget, Check, Verdict};
use workloads::history::effect::Effects;
use workloads::history::{Event, OTHER_VALUE, Value};

use self::stale_reads::StaleReadVerdict;
use crate::budget::CheckBudget;
use crate::checker::LINEARIZABLE;
use crate::durability::Durability;
use crate::promise::{self, Part};
use crate::visibility::{
    BehindRead, ObjectKind, ObjectName, Visibility, forbids_stale_reads, real_time_property,
};

/// Time limit for each question to a checker about a modified copy of the history.
const TIME_MAX: Duration = Duration::from_secs(30);
const MEMORY_MAX: usize = 1 << 30;
/// The anomaly of an acknowledged message that no consumer received, which may or may not be lost.
const UNSEEN: &str = "unseen";
/// The cycle that a stale read forms with the transaction that it has missed.
const CYCLE_OF_STALE_READ: &str = "G-single-realtime";

/// The history of one workload, with what is known about its run.
#[derive(Clone, Copy)]
pub struct History<'a> {
    /// The workload.
    pub part: &'a Part,
    /// The events of the workload's clients.
    pub events: &'a [Event],
    /// Which operations of the workload only read.
    pub effects: &'a Effects,
    /// The faults of the run.
    pub faults: &'a [FaultRecord],
    /// When the run had recovered.
    pub facts: &'a RunFacts,
    /// A limit on all the work, beside the limit of each step.
    pub limit: Option<&'a dyn Budget>,
}

/// An anomaly, and the name of the check that it belongs to.
struct Found {
    check: String,
    anomaly: Anomaly,
}

/// Returns the `checks` of `history` with their anomalies named.
pub fn name(checks: Vec<Check>, history: History<'_>) -> Vec<Check> {
    if !checks.iter().any(has_wrong_data) {
        return checks;
    }
    // A false refusal has its name already, and must not change the names of wrong reads.
    let mut events = history.events.to_vec();
    for event in &mut events {
        event.error.take_if(|error| *error == OTHER_VALUE);
    }
    let is_of_refusals = |check: &Check| check.anomalies.iter().any(|it| it.kind == FALSE_REFUSAL);
    let invalid = checks.iter().filter(|it| has_wrong_data(it) && it.name != DURABILITY);
    let invalid = Vec::from_iter(invalid.filter(|it| !is_of_refusals(it)));
    let found = find(&invalid, History { events: &events, ..history });
    let named = |check| if has_wrong_data(&check) { with_anomalies(check, &found) } else { check };
    checks.into_iter().map(named).collect()
}

/// Whether `check` examines the history of a workload, and has found a violation.
pub fn has_wrong_data(check: &Check) -> bool {
    check.verdict == Verdict::Invalid
        && (!checklist::is_of_run(&check.name) || check.name == DURABILITY)
}

fn find(invalid: &[&Check], history: History<'_>) -> Vec<Found> {
    let History { part, events, faults, facts, .. } = history;
    let Some(visibility) = Visibility::of(part, events) else {
        return without_loss(invalid, history, &[]);
    };
    let durability = Durability::of(&visibility, events, faults, facts);
    let keys = BTreeSet::from_iter(durability.missing().map(|state| &state.name));
    if keys.is_empty() {
        return without_loss(invalid, history, &[]);
    }
    // Accepted findings know a loss by the property that it violates.
    let holder = match (real_time_property(part), invalid.first()) {
        (Some(_), Some(first)) => &first.name,
        _ => DURABILITY,
    };
    let missing = missing_writes(&durability, invalid, holder);

    let rest = without_keys(events, &keys, visibility.kind);
    let again = history.checks(&rest);
    // If the budget ends, the other keys count as invalid too.
    let is_undecided = |old: &&&Check| {
        let own = again.iter().filter(|it| it.name == old.name);
        own.filter_map(|it| it.partitions).any(|keys| keys.unknown > 0)
    };
    let undecided = invalid.iter().filter(is_undecided).flat_map(|check| of_checker(check));
    let still_invalid = Vec::from_iter(again.iter().filter(|it| has_wrong_data(it)));

    // A read of a key that is left out is still stale if the write that it missed arrives for good.
    let writes = durability.missing().flat_map(|state| &state.behind);
    let writes = BTreeSet::from_iter(writes.map(|it| it.write.invocation.index));
    let is_late =
        |it: &BehindRead<'_>| it.arrives_later && !writes.contains(&it.write.invocation.index);
    let late = match forbids_stale_reads(part) {
        true => Vec::from_iter(visibility.behind_reads().into_iter().filter(is_late)),
        false => Vec::new(),
    };
    let others = match still_invalid[..] {
        [] => held_by(holder, old_reads::examples(&late, faults)),
        _ => without_loss(&still_invalid, History { events: &rest, ..history }, &late),
    };
    // A bank, a log or a watched range cannot be left out, so its reads still miss the known writes.
    let is_known_loss = |it: &Found| it.anomaly.kind == POSSIBLE_LOSS && rest == events;
    let others = others.into_iter().filter(|it| !is_known_loss(it));
    let unwritten = held_by(holder, unwritten::find(part, events));
    missing.into_iter().chain(unwritten).chain(others).chain(undecided).collect()
}

/// Rule 1. A checker that has a name for a loss tells its other anomalies from that loss by itself, so
/// those are returned too.
fn missing_writes(durability: &Durability<'_>, invalid: &[&Check], holder: &str) -> Vec<Found> {
    let is_missing = |it: &Found| is_loss(&it.anomaly) || it.anomaly.kind == UNSEEN;
    let own = invalid.iter().map(|check| of_checker(check));
    let own = Vec::from_iter(own.filter(|all| all.iter().any(is_missing)).flatten());
    let missing = durability.anomalies();
    let write = |it: &Anomaly| it.operations.first().map(|write| write.invoke_index);
    let named = |anomaly: &Anomaly| {
        let is_same = |it: &&Found| {
            is_loss(&it.anomaly) || is_missing(it) && write(&it.anomaly) == write(anomaly)
        };
        let (check, kind) = match own.iter().find(is_same) {
            Some(same) if is_loss(anomaly) => (same.check.as_str(), &same.anomaly.kind),
            _ => (holder, &anomaly.kind),
        };
        Found {
            check: check.to_owned(),
            anomaly: Anomaly { kind: kind.clone(), ..anomaly.clone() },
        }
    };
    let named = Vec::from_iter(missing.iter().map(named));
    // What a checker takes for a loss may be on another node.
    let has_loss = missing.iter().any(is_loss);
    named.into_iter().chain(own.into_iter().filter(|it| has_loss || !is_missing(it))).collect()
}

/// Rule 2: the history without the operations and the steps of transactions that use these keys.
fn without_keys(events: &[Event], keys: &BTreeSet<&ObjectName>, kind: ObjectKind) -> Vec<Event> {
    // The only register of a history may have no key.
    let is_keyless = kind == ObjectKind::Register && keys.contains(&(None, None));
    let whole = BTreeSet::from_iter(keys.iter().filter_map(|(key, _)| key.as_ref()));
    let mut rest = Vec::new();
    for operation in pair_events(events) {
        let mut own =
            Vec::from_iter([operation.invocation].into_iter().chain(operation.completion).cloned());
        for event in own.iter_mut().filter(|event| event.f == "txn") {
            let steps = event.value.as_list().unwrap_or_default().iter().cloned();
            event.value =
                Value::list(steps.filter(|it| !keys.contains(&(None, Some(it[1].clone())))));
        }
        let Event { f, key, value, .. } = &own[0];
        let is_left_out = key.as_ref().map_or(is_keyless, |key| whole.contains(key));
        if !(is_left_out || f == "txn" && value[0].is_null()) {
            rest.extend(own);
        }
    }
    rest.sort_by_key(|event| event.index);
    rest
}

/// Rules 3 to 6, for a history in which no write is known to stay missing. `late` are the stale reads of
/// the keys that were left out.
fn without_loss(invalid: &[&Check], history: History<'_>, late: &[BehindRead<'_>]) -> Vec<Found> {
    let Some(first) = invalid.first() else { return Vec::new() };
    let visibility = Visibility::of(history.part, history.events);
    let behind = visibility.iter().flat_map(Visibility::behind_reads).chain(late.iter().copied());
    let behind = Vec::from_iter(behind);
    let own = Vec::from_iter(invalid.iter().flat_map(|check| of_checker(check)));
    let has_vanished = own.iter().any(|it| it.anomaly.kind == VANISHED_WRITE);
    let found = match stale_reads::check(history, &[]) {
        StaleReadVerdict::Valid if !has_vanished => {
            // Without the final reads, only the checker can tell that an element is lost.
            let may_be_lost = behind.iter().any(|it| !it.arrives_later);
            let losses = own.into_iter().filter(|it| may_be_lost && is_loss(&it.anomaly));
            let kind = visibility.as_ref().map(|it| it.kind);
            losses.chain(only_old_values(first, history, &behind, kind)).collect()
        }
        verdict => beyond_old_values(first, history, &behind, own, verdict),
    };
    with_first_violation(found, history)
}

/// Rule 4, if old values explain everything that the check `first` has found.
fn only_old_values(
    first: &Check,
    history: History<'_>,
    behind: &[BehindRead<'_>],
    object: Option<ObjectKind>,
) -> Vec<Found> {
    let old = old_reads::examples(behind, history.faults);
    let of_checker = |kind| held_by(&first.name, earliest_of(first, history, kind));
    match old.first() {
        Some(_) if forbids_stale_reads(history.part) => held_by(&first.name, old),
        Some(back) if back.kind == WENT_BACK => held_by(&first.name, [back.clone()]),
        // A weaker property allows most stale reads, so only its checker knows one that is wrong.
        Some(read) => of_checker(&read.kind),
        None if object == Some(ObjectKind::Register) => of_checker(POSSIBLE_LOSS),
        None => match stale_reads::check(history, history.faults) {
            StaleReadVerdict::Invalid(example) => {
                held_by(&first.name, [examples::of_counterexample(WENT_BACK, &example)])
            }
            StaleReadVerdict::Valid | StaleReadVerdict::Unknown => of_checker(STALE_READ),
        },
    }
}

/// Rules 3 to 5, if old values are not known to explain everything. `own` are the anomalies of the checkers.
fn beyond_old_values(
    first: &Check,
    history: History<'_>,
    behind: &[BehindRead<'_>],
    own: Vec<Found>,
    verdict: StaleReadVerdict,
) -> Vec<Found> {
    let unwritten = unwritten::find(history.part, history.events);
    let doubtful = unwritten::unacknowledged_reads(history.part, history.events);
    if unwritten.is_none()
        && !doubtful.is_empty()
        && stale_reads::verdicts_without(history, &doubtful).all(|it| it == Verdict::Valid)
    {
        return held_by(&first.name, earliest_of(first, history, VANISHED_WRITE));
    }
    let old = match forbids_stale_reads(history.part) {
        true => old_reads::examples(behind, history.faults),
        false => Vec::new(),
    };
    let has_stale_read = old.iter().any(|it| it.kind == STALE_READ);
    let late = behind.iter().filter(|it| it.arrives_later);
    let late = BTreeSet::from_iter(late.map(|it| it.read.invocation.index));
    let is_old_read = |anomaly: &Anomaly| match anomaly.kind.as_str() {
        // A counter whose low reads have all caught up has lost nothing.
        COUNTER_TOO_LOW => !old.is_empty() && behind.iter().all(|it| it.arrives_later),
        CYCLE_OF_STALE_READ => {
            has_stale_read && anomaly.operations.iter().any(|it| late.contains(&it.invoke_index))
        }
        _ => false,
    };
    let impossible = own.iter().find(|it| it.anomaly.kind == IMPOSSIBLE_RESULT).and_then(|it| {
        let example = match &verdict {
            StaleReadVerdict::Invalid(example) => example.clone(),
            _ => earliest::violation(history, history.events)?,
        };
        let anomaly = examples::of_counterexample(IMPOSSIBLE_RESULT, &example);
        Some(Found { check: it.check.clone(), anomaly })
    });
    let is_replaced = |it: &Found| it.anomaly.kind == IMPOSSIBLE_RESULT && impossible.is_some();
    let own =
        Vec::from_iter(own.into_iter().filter(|it| !is_old_read(&it.anomaly) && !is_replaced(it)));
    // Beside a proved loss or an impossible result, a missed write is no sign of a further defect.
    let has_other_cause = matches!(verdict, StaleReadVerdict::Invalid(_))
        || own.iter().any(|it| is_loss(&it.anomaly) || it.anomaly.kind == VANISHED_WRITE);
    let old = old.into_iter().filter(|it| it.kind != POSSIBLE_LOSS || !has_other_cause);
    let unwritten = held_by(&first.name, unwritten);
    unwritten.into_iter().chain(impossible).chain(own).chain(held_by(&first.name, old)).collect()
}

/// Rule 6.
fn with_first_violation(found: Vec<Found>, history: History<'_>) -> Vec<Found> {
    let moments = found.iter().enumerate().filter(|(_, it)| it.check == LINEARIZABLE);
    let moments = moments.filter_map(|(position, it)| Some((it.anomaly.moment()?, position)));
    let Some((moment, earliest)) = moments.min() else { return found };
    let count = history.events.iter().take_while(|event| event.time < moment).count();
    let Some(first) = earliest::violation_within(history, history.events, count) else {
        return found;
    };
    let with_sign = |(position, Found { check, anomaly })| match position == earliest {
        true => Found { check, anomaly: examples::with_earlier_sign(anomaly, &first) },
        false => Found { check, anomaly },
    };
    found.into_iter().enumerate().map(with_sign).collect()
}

/// The earliest example that the checker of `check` can give, as an anomaly of this `kind`.
fn earliest_of(check: &Check, history: History<'_>, kind: &str) -> Option<Anomaly> {
    if check.name == LINEARIZABLE
        && let Some(example) = earliest::violation(history, history.events)
    {
        return Some(examples::of_counterexample(kind, &example));
    }
    let earliest = earliest::anomaly(history, check)?;
    let wrong = match earliest.wrong.is_empty() {
        true => Vec::from_iter(examples::last_to_end(&earliest.operations)),
        false => earliest.wrong.clone(),
    };
    Some(Anomaly { kind: kind.to_owned(), wrong, ..earliest })
}

fn of_checker(check: &Check) -> Vec<Found> {
    held_by(&check.name, examples::of_checker(check))
}

fn held_by(check: &str, anomalies: impl IntoIterator<Item = Anomaly>) -> Vec<Found> {
    anomalies.into_iter().map(|anomaly| Found { check: check.to_owned(), anomaly }).collect()
}

fn is_loss(anomaly: &Anomaly) -> bool {
    LOSSES.contains(&anomaly.kind.as_str())
}

/// The invalid `check` with its share of all that was `found`: one example of each kind, the most
/// serious kind first, and then the further examples.
fn with_anomalies(check: Check, found: &[Found]) -> Check {
    let mut own = Vec::from_iter(
        found.iter().filter(|it| it.check == check.name).map(|it| it.anomaly.clone()),
    );
    if own.is_empty() {
        match found.iter().min_by_key(|it| kinds::severity(&it.anomaly.kind)) {
            Some(cause) => return Check { named_in: Some(cause.check.clone()), ..check },
            None => own = examples::of_checker(&check),
        }
    }
    let mut seen = BTreeSet::new();
    let (mut anomalies, further): (Vec<_>, Vec<_>) =
        own.into_iter().partition(|it| seen.insert(it.kind.clone()));
    anomalies.sort_by_key(|it| kinds::severity(&it.kind));
    let names = Vec::from_iter(anomalies.iter().map(|it| kinds::in_words(&it.kind))).join(", ");
    let summary = if check.name == DURABILITY || anomalies.is_empty() {
        check.summary.clone()
    } else if check.anomalies.is_empty() {
        format!("{names}; {}", check.summary)
    } else if seen == check.anomalies.iter().map(|it| it.kind.clone()).collect() {
        check.summary.clone()
    } else {
        names
    };
    let mut shown = BTreeSet::from_iter(anomalies.iter().map(examples::identity));
    anomalies.extend(further.into_iter().filter(|it| shown.insert(examples::identity(it))));
    Check { named_in: Some(check.name.clone()), summary, anomalies, ..check }
}

impl History<'_> {
    /// The checks of the workload on a modified copy of its history.
    fn checks(&self, events: &[Event]) -> Vec<Check> {
        promise::checks(self.part.workload, self.part.promise, events, &self.step_budget())
    }

    fn step_budget(&self) -> StepBudget<'_> {
        StepBudget { own: CheckBudget::start(TIME_MAX, MEMORY_MAX), limit: self.limit }
    }
}

struct StepBudget<'a> {
    own: CheckBudget,
    limit: Option<&'a dyn Budget>,
}

impl Budget for StepBudget<'_> {
    fn exhausted(&self, bytes: usize) -> Option<String> {
        self.own.exhausted(bytes).or_else(|| self.limit?.exhausted(bytes))
    }
}
