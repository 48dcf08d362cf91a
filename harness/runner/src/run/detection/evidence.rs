//! The [`Evidence`] of a run.

use std::collections::BTreeSet;

use nemesis::FaultClass;
use record::FaultRecord;
use report::checklist::{self, DISK_SPACE, DURABILITY, EXERCISED, WhenUnknown};
use report::exit_code::Exit;
use report::numbers::RecoveryOutcome;
use report::recorded_run::RecordedRun;
use report::results::Results;
use systems::own_load::is_final_check;
use workloads::checker::{Check, Omission, Verdict};
use workloads::history::EventKind;

use crate::failure::{
    AGREEMENT, COMMANDS, CRASH, EarlyFailure, Evidence, Failure, FaultsAndSettings, HARNESS,
    InconclusiveCheck, InconclusiveKind, RECOVERY, RunConditions, SPIN, Signature,
};
use crate::run::combined;
use crate::run::recorded::Run;
use crate::run::spec::unusual::unusual_options;

/// The [`Evidence`] of a finished `run`. Fails if the run has no results, unless the reason is that its cluster did
/// not start.
pub fn of_finished(run: &Run) -> anyhow::Result<Evidence> {
    if !run.has_not_started() {
        run.checked()?;
    }
    Ok(of(run))
}

/// The evidence of `run`, which may never have been checked.
pub fn of(run: &Run) -> Evidence {
    let (faults, failures, results) = (&run.faults, run.failures(), run.results.as_ref());
    let is_down = failures.iter().any(|it| [CRASH, RECOVERY, SPIN].contains(&&*it.signature.check));
    let mut inconclusive_checks =
        results.map(|it| inconclusive_checks(it, is_down)).unwrap_or_default();
    if results.is_none() && run.was_disk_too_full() {
        let reason = report::withdrawal::DISK_TOO_FULL.to_owned();
        inconclusive_checks.push(InconclusiveCheck::new(
            InconclusiveKind::Undecided,
            DISK_SPACE,
            reason,
        ));
    }
    for inconclusive in inconclusive_checks
        .iter_mut()
        .filter(|inconclusive| inconclusive.check == COMMANDS && has_hung_command(run))
    {
        inconclusive.kind = InconclusiveKind::Undecided;
    }
    let early = failures.iter().filter_map(|failure| early_failures(failure, faults)).collect();
    let mut evidence = Evidence { early, ..Evidence::default() };
    evidence.set_failures(failures);
    let failures = &mut evidence.failures;
    let unhealed = faults.iter().find(|fault| fault.was_injected() && fault.healed_time.is_none());
    let is_recovery = |failure: &Signature| failure.check == RECOVERY;
    if let Some(fault) = unhealed.filter(|_| failures.iter().any(is_recovery) && still_serves(run))
    {
        failures.retain(|failure| !is_recovery(failure));
        let reason = format!(
            "a node does not serve, but the fault `{}` could not be healed, which may be the \
             cause",
            fault.description
        );
        inconclusive_checks.push(InconclusiveCheck::new(
            InconclusiveKind::Undecided,
            RECOVERY,
            reason,
        ));
    } else if let Some(results) = results
        && results.recovery.outcome == RecoveryOutcome::NotRecovered
        && let Some(cause) = results.facts.harness_failures.first()
    {
        let reason =
            format!("{}, perhaps because the harness failed: {cause}", results.recovery.summary);
        inconclusive_checks.push(InconclusiveCheck::new(
            InconclusiveKind::Undecided,
            RECOVERY,
            reason,
        ));
    } else if failures.is_empty()
        && results
            .is_some_and(|results| matches!(results.exit(), Exit::Invalid | Exit::NotRecovered))
    {
        inconclusive_checks.push(InconclusiveCheck::new(
            InconclusiveKind::Undecided,
            HARNESS,
            "the run failed, but its list of failures is empty".to_owned(),
        ));
    }
    Evidence { conditions: conditions(run), inconclusive: inconclusive_checks, ..evidence }
}

/// Records which fault classes had begun when `failure` happened. `None` if all classes of the run
/// had begun, or if the time is unknown.
fn early_failures(failure: &Failure, faults: &[FaultRecord]) -> Option<EarlyFailure> {
    let moment = match failure.signature.check.as_str() {
        AGREEMENT => failure.span.exact()?.end,
        _ => failure.first_wrong_answer()?.end,
    };
    let classes_by = |time: u64| {
        let begun = faults.iter().filter(|fault| fault.had_begun_by(time));
        BTreeSet::from_iter(begun.filter_map(|fault| FaultClass::of(&fault.kind)))
    };
    let early = EarlyFailure { failure: failure.signature.clone(), faults: classes_by(moment) };
    (early.faults != classes_by(u64::MAX)).then_some(early)
}

/// Whether any operation succeeded after the final heal of `run`.
fn still_serves(run: &Run) -> bool {
    run.recorded().is_ok_and(|run| {
        let healed = run.facts.final_heal.unwrap_or(u64::MAX);
        run.events.iter().any(|event| event.time > healed && event.kind == EventKind::Ok)
    })
}

/// Whether a test command hung: either a final check has no result, or another command timed out
/// after the system should have recovered.
fn has_hung_command(run: &Run) -> bool {
    run.recorded().is_ok_and(|RecordedRun { facts, events, .. }| {
        let due = facts.final_heal.unwrap_or(u64::MAX).saturating_add(facts.recovery_limit);
        let mut unanswered = events
            .iter()
            .filter(|it| it.kind == EventKind::Info && it.f != record::commands::ASSERT);
        unanswered.any(|it| {
            it.time > due && !facts.interrupted || it.value.as_str().is_some_and(is_final_check)
        })
    })
}

/// The harness errors and the undecided checks in `results`, each classified by whether a retry can
/// replace the run. `is_down` tells whether a node has crashed or did not recover.
fn inconclusive_checks(results: &Results, is_down: bool) -> Vec<InconclusiveCheck> {
    let of_check = |check: &Check| {
        let row = checklist::row(&check.name);
        let when_unknown = row.map_or(WhenUnknown::UndecidedIfExamined, |row| row.when_unknown);
        let is_checker = when_unknown == WhenUnknown::UndecidedIfExamined;
        let workload = check.workload.as_deref();
        let is_idle = |other: &Check| {
            other.name == EXERCISED
                && other.verdict == Verdict::Unknown
                && other.workload.as_deref() == workload
        };
        let has_searched = check.partitions.as_ref().is_some_and(|counts| counts.unknown > 0);
        let had_nothing = check.is_vacuous() || !has_searched && results.checks.iter().any(is_idle);
        let kind = match check.verdict {
            // The checker has found a failure, but has not finished its search for others.
            Verdict::Invalid if is_checker && check.reason.is_some() => InconclusiveKind::Undecided,
            // Every key has lost a write, so a run with that accepted loss has checked nothing.
            Verdict::Invalid if check.name == DURABILITY && check.reason.is_some() => {
                InconclusiveKind::NothingTested
            }
            Verdict::Valid | Verdict::Invalid => return None,
            // A check that never got its turn has seen nothing. The reason is a failure of its own.
            Verdict::Unknown if check.omission == Some(Omission::NotChecked) => {
                InconclusiveKind::NothingTested
            }
            Verdict::Unknown => {
                let is_stopped = results.facts.interrupted;
                let has_other_cause = match when_unknown {
                    WhenUnknown::Retry => true,
                    WhenUnknown::Undecided => false,
                    WhenUnknown::UndecidedIfExamined => had_nothing,
                    WhenUnknown::UndecidedUnlessDown => is_stopped || is_down || had_nothing,
                    WhenUnknown::UndecidedIfStopped => !is_stopped && (is_down || had_nothing),
                };
                if has_other_cause {
                    InconclusiveKind::NothingTested
                } else {
                    InconclusiveKind::Undecided
                }
            }
        };
        let reason = check.with_workload(check.reason.as_ref().unwrap_or(&check.summary));
        Some(InconclusiveCheck {
            workload: workload.map(str::to_owned),
            ..InconclusiveCheck::new(kind, &check.name, reason)
        })
    };
    let of_harness = results.facts.harness_failures.iter().map(|reason| {
        InconclusiveCheck::new(InconclusiveKind::NothingTested, HARNESS, reason.clone())
    });
    of_harness.chain(results.checks.iter().filter_map(of_check)).collect()
}

fn conditions(run: &Run) -> RunConditions {
    let Run { info, faults, results, .. } = run;
    let system = &info.options.system;
    let begun = faults.iter().filter(|fault| fault.was_injected());
    let kinds = BTreeSet::from_iter(begun.map(|fault| fault.kind.clone()));
    // Earlier releases recorded all settings, or only those that were given.
    let recorded = [&system.chosen_settings, &system.settings, &info.options.settings];
    let settings = recorded.into_iter().find_map(Option::as_deref).unwrap_or_default();
    let settings = settings.split(',').map(str::trim).filter(|setting| !setting.is_empty());
    let options = run.spec().map(unusual_options).unwrap_or_default();
    let operations = results.iter().flat_map(|results| &results.operations);
    RunConditions {
        system: system.name.as_ref().unwrap_or(&info.system).clone(),
        nodes: Some(info.nodes),
        had: FaultsAndSettings {
            faults: kinds.iter().filter_map(|kind| FaultClass::of(kind)).collect(),
            settings: settings.map(str::to_owned).chain(options).collect(),
        },
        faults: kinds,
        workloads: combined::workload_names(&info.workload).map(str::to_owned).collect(),
        operations: operations.map(|counts| counts.f.clone()).collect(),
    }
}
