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
use report::operations::TimedOperation;
use report::recorded_run::RecordedRun;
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
    run: &'a RecordedRun,
    /// The checks of the workload that are invalid. Never empty.
    invalid: &'a [&'a Check],
    visibility: Option<Visibility<'a>>,
}

/// The failures that the `invalid` checks of one workload show.
pub(super) fn classify(
    invalid: &[&Check],
    part: &Part,
    events: &[Event],
    run: &RecordedRun,
) -> Vec<Failure> {
    let history =
        InvalidHistory { part, events, run, invalid, visibility: Visibility::of(part, events) };
    let workload = Some(part.workload.name);
    let mut of_checkers =
        Vec::from_iter(invalid.iter().flat_map(|check| of_check(check, workload)));
    let behind = history.visibility.iter().flat_map(Visibility::behind_reads);
    let (went_back, stale): (Vec<_>, Vec<_>) = behind.partition(|it| history.went_back(it));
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
    let StaleReadVerdict::Invalid(clearer) = verdict else {
        return unwritten.into_iter().chain(of_checkers).collect();
    };
    let checks =
        invalid.iter().map(|check| if check.name == LINEARIZABLE { &*clearer } else { *check });
    unwritten
        .into_iter()
        .chain(checks.flat_map(|check| of_check(check, workload)))
        .chain(proved_late())
        .collect()
}

impl InvalidHistory<'_> {
    /// The first lost write, and the first write that only some nodes never show.
    fn missing_writes(&self) -> Vec<Failure> {
        let facts = &self.run.facts;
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
            // A node that is down may have the write, and a node that has not recovered may lag.
            let nodes =
                BTreeSet::from_iter(self.events.iter().filter_map(|event| event.node.as_deref()));
            nowhere.retain(|last| last.behind.len() >= nodes.len());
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
        let restart = last_restart(
            &behind.read,
            &self.run.faults,
            behind.shown_by_node_at.filter(|_| stale_reads::is_empty(&behind.read)),
        );
        behind.write.end().is_some_and(|end| end < restart) && !behind.arrives_later
            || behind.shown_by_node_at.is_some_and(|time| time < restart)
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
            false => "No later read shows A, but A may have been overwritten first.",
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
            "A was acknowledged before B began, but B does not show A.".to_owned(),
            conclusion,
        ];
        let name = &self.invalid[0].name;
        let mut check = Check::new(name, Verdict::Invalid, summary);
        check.anomalies.push(example);
        let workload = Some(self.part.workload.name.to_owned());
        Failure::shown_by(
            Signature { workload, anomaly: Some(anomaly.to_owned()), ..Signature::of_check(name) },
            check,
        )
    }
}
