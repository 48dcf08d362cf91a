//! Reads the [`Evidence`] of a run from its files.

use std::collections::BTreeSet;
use std::path::Path;

use nemesis::FaultClass;
use record::FaultRecord;
use report::exit_code::Exit;
use report::numbers::RecoveryOutcome;
use report::recorded_run::{self, RecordedRun};
use report::results::{DESCRIPTION, Results, RunInfo};
use systems::own_load::is_final_check;
use workloads::checker::{Check, Verdict};
use workloads::history::EventKind;

use super::pool::ChildRun;
use crate::failure::{
    ASSERTIONS, CLUSTER, COMMANDS, Conditions, ENDS, EarlyFailure, Evidence, Failure, Faults, Gap,
    GapKind, Needs, RECOVERY, START, STARVED, Signature, judges_history,
};
use crate::run::{RunSpec, SETTINGS, combined, failures};

/// The options that change the system under test.
pub(crate) const SYSTEM_OPTIONS: [&str; 7] =
    ["disk-model", "first-start", "fsync", "setup", "shards", "snapshot-entries", "storage"];
/// The check of the gap of a run that ended without results, or whose harness failed.
pub(crate) const HARNESS: &str = "harness";
/// The same for a run whose options were refused.
pub(crate) const USAGE: &str = "usage";
const EXERCISED: &str = "exercised";
/// Lines of stderr that explain a run without results.
const STDERR_LINES: usize = 4;

impl ChildRun {
    pub(crate) fn evidence(&self) -> Evidence {
        let mut evidence = self
            .folder
            .as_deref()
            .map(|folder| read(folder, self.results.as_ref()))
            .unwrap_or_default();
        let reason =
            || format!("exit code {}: {}", self.exit.code(), self.stderr_tail(STDERR_LINES));
        if !self.has_results() {
            let check = if self.exit == Exit::BadUsage { USAGE } else { HARNESS };
            evidence.gaps.push(Gap::new(GapKind::Missed, check, reason()));
        }
        if self
            .folder
            .as_deref()
            .is_some_and(|run| has_load(run) && (self.results.is_none() || !has_ended(run)))
        {
            let reason =
                format!("the run ended before its cluster was seen to recover; {}", reason());
            evidence.gaps.insert(0, Gap::new(GapKind::Undecided, RECOVERY, reason));
        }
        evidence
    }

    /// The evidence for a command that asks about a history. A run without results has only gaps.
    pub(crate) fn evidence_of_history(&self, faults: Faults) -> Evidence {
        let mut evidence = self.evidence();
        evidence.failures.retain(|_| self.has_results());
        evidence.gaps.retain(|gap| faults.require(&gap.check));
        evidence
    }
}

/// Whether the load of the run in this folder has begun.
pub(super) fn has_load(run: &Path) -> bool {
    run.join("history.jsonl").metadata().is_ok_and(|history| history.len() > 0)
}

/// Whether the run in this folder has stopped its nodes, so that only the judging is left.
pub(super) fn has_ended(run: &Path) -> bool {
    run.join("facts.json").exists()
}

/// The evidence of the run in this folder.
pub(crate) fn of_run(run: &Path) -> Result<Evidence, recorded_run::ReadRunError> {
    recorded_run::info(run)?;
    match recorded_run::results(run) {
        Ok(results) => Ok(read(run, Some(&results))),
        // A cluster that did not start leaves no results.
        Err(_) if failures::has_not_started(run) => Ok(read(run, None)),
        Err(error) => Err(error),
    }
}

fn read(run: &Path, results: Option<&Results>) -> Evidence {
    let faults = recorded_run::faults(run).unwrap_or_default();
    let mut failures = failures::read(run);
    let mut gaps = results.map(gaps).unwrap_or_default();
    for gap in gaps.iter_mut().filter(|gap| gap.check == COMMANDS && has_hung_command(run)) {
        gap.kind = GapKind::Undecided;
    }
    // A busy machine can delay a start. A night allows for that, and makes a failure of this gap.
    let is_slow_start = |failure: &mut Failure| {
        failure.signature.check == START && failure.signature.ended.is_none()
    };
    gaps.extend(
        failures
            .extract_if(.., is_slow_start)
            .map(|failure| Gap::new(GapKind::Missed, START, failure.check.summary)),
    );
    let early = failures.iter().flat_map(|failure| early(failure, &faults)).collect();
    let mut failures = Vec::from_iter(failures.into_iter().map(|failure| failure.signature));
    let unhealed =
        faults.iter().find(|fault| fault.installed_time.is_some() && fault.healed_time.is_none());
    let is_recovery = |failure: &Signature| failure.check == RECOVERY;
    if let Some(fault) = unhealed.filter(|_| failures.iter().any(is_recovery) && still_serves(run))
    {
        failures.retain(|failure| !is_recovery(failure));
        let reason =
            format!("a node does not serve, but `{}` could not be healed", fault.description);
        gaps.push(Gap::new(GapKind::Undecided, RECOVERY, reason));
    } else if let Some(results) = results
        && results.recovery.outcome == RecoveryOutcome::NotRecovered
        && let Some(cause) = results.facts.harness_failures.first()
    {
        let reason =
            format!("{}, perhaps because the harness failed: {cause}", results.recovery.summary);
        gaps.push(Gap::new(GapKind::Undecided, RECOVERY, reason));
    } else if failures.is_empty()
        && results
            .is_some_and(|results| matches!(results.exit(), Exit::Invalid | Exit::NotRecovered))
    {
        gaps.push(Gap::new(
            GapKind::Undecided,
            HARNESS,
            "the run failed, but its list of failures is empty".to_owned(),
        ));
    }
    let conditions = recorded_run::info(run).map(|info| conditions(run, &info, &faults, results));
    Evidence { conditions: conditions.unwrap_or_default(), failures, early, gaps }
}

fn early(failure: &Failure, faults: &[FaultRecord]) -> Vec<EarlyFailure> {
    let beginnings = failures::beginnings(faults);
    let begun_by = |time: u64| {
        let begun = beginnings.iter().filter(|(_, beginning)| **beginning <= time);
        BTreeSet::from_iter(begun.map(|(class, _)| *class))
    };
    let at = |signature: Option<Signature>, time: Option<u64>| {
        let early = EarlyFailure { failure: signature?, faults: begun_by(time?) };
        (early.faults.len() < beginnings.len()).then_some(early)
    };
    let proved = at(Some(failure.signature.clone()), failure.proved_at());
    proved.into_iter().chain(at(failure.signature.as_stale_read(), failure.violated_by)).collect()
}

/// Whether an operation has succeeded since the end of the faults.
fn still_serves(run: &Path) -> bool {
    RecordedRun::read(run).is_ok_and(|run| {
        let healed = run.facts.final_heal.unwrap_or(u64::MAX);
        run.events.iter().any(|event| event.time > healed && event.kind == EventKind::Ok)
    })
}

/// Whether a final check has no result, or another test command still hung when the system had to serve.
fn has_hung_command(run: &Path) -> bool {
    RecordedRun::read(run).is_ok_and(|RecordedRun { facts, events, .. }| {
        let due = facts.final_heal.unwrap_or(u64::MAX).saturating_add(facts.recovery_limit);
        let mut unanswered = events
            .iter()
            .filter(|it| it.kind == EventKind::Info && it.f != record::commands::ASSERT);
        unanswered.any(|it| {
            it.time > due && !facts.interrupted || it.value.as_str().is_some_and(is_final_check)
        })
    })
}

fn gaps(results: &Results) -> Vec<Gap> {
    let of_check = |check: &Check| {
        let is_checker = judges_history(&check.name) || check.name == ASSERTIONS;
        let workload = report::combined::workload_of(check);
        let is_idle = |other: &Check| {
            other.name == EXERCISED
                && other.verdict == Verdict::Unknown
                && report::combined::workload_of(other) == workload
        };
        let has_searched = check.partitions.as_ref().is_some_and(|counts| counts.unknown > 0);
        let had_nothing = check.is_vacuous() || !has_searched && results.checks.iter().any(is_idle);
        let kind = match check.verdict {
            // The checker has found a failure, but has not finished its search for others.
            Verdict::Invalid if is_checker && check.reason.is_some() => GapKind::Undecided,
            Verdict::Valid | Verdict::Invalid => return None,
            Verdict::Unknown if is_checker && !had_nothing => GapKind::Undecided,
            // The service that has ended may have crashed.
            Verdict::Unknown if check.name == ENDS => GapKind::Undecided,
            // Another run cannot show that this cluster had formed, or would have recovered.
            Verdict::Unknown if [CLUSTER, STARVED].contains(&check.name.as_str()) => {
                GapKind::Undecided
            }
            // A stopped run does not wait for final reads that fail.
            Verdict::Unknown if check.name == "final-reads" && results.facts.interrupted => {
                GapKind::Undecided
            }
            Verdict::Unknown => GapKind::Missed,
        };
        let reason = check.reason.as_ref().unwrap_or(&check.summary).clone();
        Some(Gap { workload: workload.map(str::to_owned), ..Gap::new(kind, &check.name, reason) })
    };
    let of_harness = results
        .facts
        .harness_failures
        .iter()
        .map(|reason| Gap::new(GapKind::Missed, HARNESS, reason.clone()));
    of_harness.chain(results.checks.iter().filter_map(of_check)).collect()
}

fn conditions(
    run: &Path,
    info: &RunInfo,
    faults: &[FaultRecord],
    results: Option<&Results>,
) -> Conditions {
    let description = &info.options[DESCRIPTION];
    let begun = faults.iter().filter(|fault| fault.installed_time.is_some());
    let kinds = BTreeSet::from_iter(begun.map(|fault| fault.kind.clone()));
    // Earlier releases recorded only the settings that were given.
    let settings =
        description[SETTINGS].as_str().or(info.options[SETTINGS].as_str()).unwrap_or_default();
    let settings = settings.split(',').map(str::trim).filter(|setting| !setting.is_empty());
    let options = RunSpec::from_run(run).map(|spec| unusual_options(&spec)).unwrap_or_default();
    let operations = results.iter().flat_map(|results| &results.operations);
    Conditions {
        system: description["name"].as_str().unwrap_or(&info.system).to_owned(),
        nodes: info.options["nodes"].as_u64().and_then(|nodes| nodes.try_into().ok()),
        had: Needs {
            faults: kinds.iter().filter_map(|kind| FaultClass::of(kind)).collect(),
            settings: settings.map(str::to_owned).chain(options).collect(),
        },
        faults: kinds,
        workloads: combined::parts(&info.workload).map(str::to_owned).collect(),
        operations: operations.map(|counts| counts.f.clone()).collect(),
    }
}

/// A run with the usual value of each of the [`SYSTEM_OPTIONS`].
pub(crate) fn usual_options() -> RunSpec {
    RunSpec::default().disk_model(platform::disk::DiskModel::default())
}

/// Such as `--fsync=off`. Every seed gives another setup, so `--setup` has no value.
pub(crate) fn unusual_options(spec: &RunSpec) -> Vec<String> {
    let usual = usual_options();
    let unusual = |name: &&str| {
        let value = spec.text(name).filter(|value| Some(value) != usual.text(name).as_ref())?;
        Some(if *name == "setup" { "--setup".to_owned() } else { format!("--{name}={value}") })
    };
    SYSTEM_OPTIONS.iter().filter_map(unusual).collect()
}
