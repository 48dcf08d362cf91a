//! Tells lost writes, stale reads and other wrong data apart, in the invalid history of one workload.
//!
//! | anomaly | evidence |
//! |---|---|
//! | `lost-write` | after the time to catch up, no node shows an acknowledged write |
//! | `replica-behind` | after that time, some nodes show the write and another node does not |
//! | `stale-read` | the history is linearizable if reads may return old values |
//! | `went-back` | as `stale-read`, but a restarted node returned a value from before its restart |
//! | `impossible-result` | the history is not linearizable even with old values |
//!
//! One history can have several of these.

use std::collections::BTreeSet;

use check::budget::CheckBudget;
use check::promise::Part;
use record::FaultRecord;
use report::operations::TimedOperation;
use report::recorded_run::RecordedRun;
use report::results::RunFacts;
use report::words;
use workloads::checker::{Check, Verdict};
use workloads::history::Event;

use super::stale_reads::{self, StaleReadVerdict, last_restart};
use super::{LINEARIZABLE, MEMORY_MAX, TIME_MAX, failure, of_check, unwritten};
use crate::failure::{
    COUNTER_TOO_LOW, Failure, IMPOSSIBLE_RESULT, LOST_WRITE, REPLICA_BEHIND, STALE_READ, Signature,
    VANISHED_WRITE, WENT_BACK,
};
use crate::run::phases::test_commands::one_operation;
use crate::run::visibility::{BehindRead, LastReads, ObjectKind, Visibility};

/// Minimum time in nanoseconds from the recovery to a read that proves a loss. `convergence` waits
/// longer than this, so a run with only earlier reads was cut short or is of an earlier release.
pub(super) const WAITED_MIN: u64 = 900_000_000;

/// The invalid history of one workload.
struct InvalidHistory<'a> {
    part: &'a Part,
    events: &'a [Event],
    facts: &'a RunFacts,
    faults: &'a [FaultRecord],
    /// The name of the check that the failures are reported under.
    check: &'a str,
    visibility: Option<Visibility<'a>>,
}

/// The failures that the `invalid` checks of one workload show.
pub(super) fn classify(
    invalid: &[&Check],
    part: &Part,
    events: &[Event],
    run: &RecordedRun,
) -> Vec<Failure> {
    let visibility = Visibility::of(part, events);
    let history = InvalidHistory {
        part,
        events,
        facts: &run.facts,
        faults: &run.faults,
        check: &invalid[0].name,
        visibility,
    };
    let behind = Vec::from_iter(history.visibility.iter().flat_map(Visibility::behind_reads));
    let mut failures = kinds(&history, &behind, invalid, run);
    // A fault that began after the first sign of a failure cannot be its cause.
    for failure in &mut failures {
        let is_missing =
            failure.signature.is_loss() || failure.signature.has_anomaly(&[REPLICA_BEHIND]);
        let is_sign = |it: &&BehindRead<'_>| match it.arrives_later {
            true => failure.signature.is_stale_read(),
            false => is_missing,
        };
        failure.first_sign = behind.iter().find(is_sign).and_then(|it| it.read.end());
    }
    failures
}

/// If reads may be stale, the checker takes a write that never appears for a very old read. This returns
/// an invalid version of that `check` if the repeated final reads prove a loss.
pub(in crate::run) fn loss_behind_stale_reads(
    check: &Check,
    part: &Part,
    events: &[Event],
    faults: &[FaultRecord],
    facts: &RunFacts,
) -> Option<Check> {
    if check.name != "bounded-staleness" || check.verdict != Verdict::Valid {
        return None;
    }
    let visibility = Visibility::of(part, events);
    let history = InvalidHistory { part, events, facts, faults, check: &check.name, visibility };
    history.missing_writes().into_iter().find(|it| it.signature.is_loss()).map(|it| it.check)
}

/// One failure for each kind of wrong data. `behind` has the reads that missed an acknowledged write.
fn kinds(
    history: &InvalidHistory<'_>,
    behind: &[BehindRead<'_>],
    invalid: &[&Check],
    run: &RecordedRun,
) -> Vec<Failure> {
    let InvalidHistory { part, events, .. } = *history;
    let workload = Some(part.workload.name);
    let mut of_checkers =
        Vec::from_iter(invalid.iter().flat_map(|check| of_check(check, workload)));
    // Once a restart has set a node back, its other reads of a state before that restart are no second defect.
    let has_gone_back = behind.iter().any(|it| history.went_back(it));
    let (went_back, stale): (Vec<BehindRead<'_>>, Vec<_>) = behind
        .iter()
        .partition(|it| history.went_back(it) || has_gone_back && history.is_before_restart(it));
    let proved = |anomaly, reads: &[BehindRead<'_>]| {
        reads.iter().find(|it| it.arrives_later).map(|it| history.late(anomaly, it))
    };
    let proved_late =
        || proved(WENT_BACK, &went_back).into_iter().chain(proved(STALE_READ, &stale));
    let unwritten = unwritten::find(part, events, &invalid[0].name);

    // The checkers of sets, queues and logs find losses by themselves.
    let has_loss = of_checkers.iter().any(|it| {
        it.signature.is_loss() && it.signature.anomaly.as_deref() != Some(COUNTER_TOO_LOW)
    });
    let has_vanished =
        of_checkers.iter().any(|it| it.signature.anomaly.as_deref() == Some(VANISHED_WRITE));
    let missing = if has_loss { Vec::new() } else { history.missing_writes() };
    if has_loss || !missing.is_empty() {
        // A missing write explains why the history is not linearizable, and why a counter is too low.
        let is_explained = |it: &Failure| {
            [Some(IMPOSSIBLE_RESULT), Some(COUNTER_TOO_LOW)]
                .contains(&it.signature.anomaly.as_deref())
        };
        of_checkers.retain(|it| !is_explained(it));
        return missing
            .into_iter()
            .chain(of_checkers)
            .chain(unwritten)
            .chain(proved_late())
            .collect();
    }

    let mut verdict = stale_reads::check(part, events, run, &run.faults);
    let is_only_stale = matches!(verdict, StaleReadVerdict::Valid);
    if let StaleReadVerdict::Invalid(across_restart) = &verdict
        && !has_vanished
    {
        match stale_reads::check(part, events, run, &[]) {
            StaleReadVerdict::Valid if history.visibility.is_none() => {
                return vec![failure(across_restart, workload, Some(WENT_BACK))];
            }
            StaleReadVerdict::Valid if !went_back.is_empty() => {
                let back = proved(WENT_BACK, &went_back)
                    .unwrap_or_else(|| history.late(WENT_BACK, &went_back[0]));
                return [back].into_iter().chain(proved(STALE_READ, &stale)).collect();
            }
            // A replica that was already behind when it was restarted has not gone back.
            StaleReadVerdict::Valid if !stale.is_empty() => verdict = StaleReadVerdict::Valid,
            StaleReadVerdict::Invalid(check) => verdict = StaleReadVerdict::Invalid(check),
            StaleReadVerdict::Valid | StaleReadVerdict::Unknown => {}
        }
    }
    if matches!(verdict, StaleReadVerdict::Valid) && !has_vanished {
        let behind = || stale.iter().chain(went_back.iter().filter(|_| is_only_stale));
        // Without a read behind an acknowledged write, the reads only contradict each other.
        let is_ambiguous = behind().next().is_some() && behind().all(|it| !it.arrives_later);
        return vec![Failure {
            may_be_loss: is_ambiguous,
            ..failure(invalid[0], workload, Some(STALE_READ))
        }];
    }

    let unacknowledged = unwritten::unacknowledged_reads(part, events);
    let budget = CheckBudget::start(TIME_MAX, MEMORY_MAX);
    if unwritten.is_none()
        && !unacknowledged.is_empty()
        && stale_reads::verdicts_without(part, events, &unacknowledged, &budget)
            .all(|it| it == Verdict::Valid)
    {
        return vec![failure(invalid[0], workload, Some(VANISHED_WRITE))];
    }
    if let StaleReadVerdict::Invalid(clearer) = verdict {
        let checks =
            invalid.iter().map(|check| if check.name == LINEARIZABLE { &*clearer } else { *check });
        of_checkers = checks.flat_map(|check| of_check(check, workload)).collect();
    }
    // A counter whose low reads have all caught up has lost nothing.
    let has_caught_up = !behind.is_empty() && behind.iter().all(|it| it.arrives_later);
    of_checkers.retain(|it| !(has_caught_up && it.signature.has_anomaly(&[COUNTER_TOO_LOW])));
    unwritten.into_iter().chain(of_checkers).chain(proved_late()).collect()
}

impl InvalidHistory<'_> {
    /// The first lost write, and the first write that only some nodes never show.
    fn missing_writes(&self) -> Vec<Failure> {
        let facts = self.facts;
        let Some((visibility, healed)) = self.visibility.as_ref().zip(facts.final_heal) else {
            return Vec::new();
        };
        let recovered = healed + facts.recovery.unwrap_or(0);
        let has_waited = |last: &LastReads<'_>| {
            let waited = |it: &BehindRead<'_>| {
                it.read.invocation.time.saturating_sub(recovered.max(it.write.end().unwrap_or(0)))
            };
            last.behind.iter().any(|it| waited(it) >= WAITED_MIN.min(facts.recovery_limit))
        };
        let all = visibility.last_reads(|read| read.time >= healed).into_iter().filter(has_waited);
        let (mut nowhere, mut partly): (Vec<_>, Vec<_>) =
            all.partition(|last| last.current.is_empty());
        if facts.recovery.is_none() {
            // A node that has not recovered may lag, and a node that is down may have the write. But a
            // majority that has accepted new writes since the last fault would have that write too.
            let nodes =
                BTreeSet::from_iter(self.events.iter().filter_map(|event| event.node.as_deref()));
            let last_heal = self.faults.iter().filter_map(|it| it.healed_time).max().unwrap_or(0);
            let needed = if visibility.has_write_since(last_heal) {
                nodes.len() / 2 + 1
            } else {
                nodes.len()
            };
            nowhere.retain(|last| last.behind.len() >= needed);
            partly.clear();
        }
        let lost =
            if visibility.kind == ObjectKind::Counter { COUNTER_TOO_LOW } else { LOST_WRITE };
        let first = |anomaly, all: &[LastReads<'_>], which: &str| {
            // The newest state is the one that lacks the fewest writes.
            let newest = all
                .iter()
                .filter_map(|last| last.behind.iter().max_by_key(|it| it.write.invocation.index));
            let behind = newest.min_by_key(|it| it.write.invocation.index)?;
            let after = words::duration(behind.read.invocation.time - healed);
            let keys = words::counted(all.len() as u64, "key");
            let summary = format!(
                "{which} an acknowledged write, in {keys}, even {after} after the last fault"
            );
            Some(self.failure(
                anomaly,
                behind,
                summary,
                format!("The final reads were repeated, and {which} A."),
            ))
        };
        first(lost, &nowhere, "no node shows")
            .into_iter()
            .chain(first(REPLICA_BEHIND, &partly, "not every node shows"))
            .collect()
    }

    /// Whether the read's node was restarted after the missed write, and either had already shown that
    /// write or no node shows it any more.
    fn went_back(&self, behind: &BehindRead<'_>) -> bool {
        self.is_before_restart(behind) && !behind.arrives_later
            || behind.shown_by_node_at.is_some_and(|time| time < self.restart(behind))
    }

    fn is_before_restart(&self, behind: &BehindRead<'_>) -> bool {
        behind.write.end().is_some_and(|end| end < self.restart(behind))
    }

    fn restart(&self, behind: &BehindRead<'_>) -> u64 {
        let filled = behind.shown_by_node_at.filter(|_| stale_reads::is_empty(&behind.read));
        last_restart(&behind.read, self.faults, filled)
    }

    /// A stale read, or a read that went back.
    fn late(&self, anomaly: &str, behind: &BehindRead<'_>) -> Failure {
        let summary = match anomaly {
            WENT_BACK => {
                "after a restart, a read missed a write that was acknowledged before the restart"
            }
            _ => "a read missed a write that was acknowledged before the read began",
        };
        let conclusion = match behind.arrives_later {
            true => "A later read shows the missing data, so it was not lost.",
            false => "No later read shows the write A, but A may have been overwritten first.",
        };
        Failure {
            may_be_loss: !behind.arrives_later,
            ..self.failure(anomaly, behind, summary.to_owned(), conclusion.to_owned())
        }
    }

    fn failure(
        &self,
        anomaly: &str,
        behind: &BehindRead<'_>,
        summary: String,
        conclusion: String,
    ) -> Failure {
        let shown = |operation: &TimedOperation<'_>| {
            one_operation(anomaly, operation, operation.text(), String::new())
        };
        let mut example = shown(&behind.write);
        example.operations.extend(shown(&behind.read).operations);
        "B".clone_into(&mut example.operations[1].label);
        example.wrong = vec![1];
        example.explanation = vec![
            "The write A was acknowledged before the read B began, but B does not show A."
                .to_owned(),
            conclusion,
        ];
        let name = self.check;
        let mut check = Check::new(name, Verdict::Invalid, summary);
        check.anomalies.push(example);
        let workload = Some(self.part.workload.name.to_owned());
        Failure::shown_by(
            Signature { workload, anomaly: Some(anomaly.to_owned()), ..Signature::of_check(name) },
            check,
        )
    }
}

#[cfg(test)]
mod tests {
    use check::promise::Promise;
    use report::combined::Clients;
    use systems::ReadMode;

    use super::*;
    use crate::run::visibility::tests::history;

    #[test]
    fn permitted_stale_reads_do_not_excuse_a_write_that_never_appears() {
        let part = Part {
            workload: workloads::registry::workload("set").unwrap(),
            promise: Promise { read_mode: ReadMode::Local, property: None },
            clients: Clients::all(9),
        };
        let check = Check::new("bounded-staleness", Verdict::Valid, String::new());
        let facts = RunFacts {
            final_heal: Some(0),
            recovery: Some(0),
            recovery_limit: u64::MAX,
            ..RunFacts::default()
        };
        let is_lost = |last_read: &str| {
            let events = history(&format!(
                "n1 add 1; n1 add 2; n1 read null [1]; n2 read null [1]; n1 read null {last_read}"
            ));
            loss_behind_stale_reads(&check, &part, &events, &[], &facts).is_some()
        };
        assert!(is_lost("[1]") && !is_lost("[1,2]"));
    }
}
