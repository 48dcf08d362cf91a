//! Reads the files of a finished run, once, into a [`RunOutcome`].

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use record::{EVENT, FaultRecord};
use report::assertions::Assertions;
use report::results::{ADAPTER_FILE, LIMITS};
use report::{disk_losses, recorded_run, terminal};
use runner::failure::{
    CRASH, Evidence, Failure, FaultEffects, HARNESS, START, Signature, USAGE, is_limit, title,
};
use runner::run::command_line::scenario_command;
use runner::run::simulation::repetition;
use runner::run::{RunSpec, combined, detection};
use workloads::checker::{Verdict, checker};

use super::{RequiredFaults, RunPlan};
use crate::acceptance::known;
use crate::executor::pool::ChildRun;
use crate::executor::run_record::relative;
use crate::explain::kept_test::KeptTest;
use crate::grouping::group_failures;
use crate::outcome::assertions::AssertionCounts;
use crate::outcome::test_commands::TestCommands;
use crate::outcome::{Observations, RunFailure, RunId, RunOutcome, RunPurpose};
use crate::render::portable_command;

/// A run whose process has ended, and whose files still exist.
pub(crate) struct FinishedRun<'a> {
    pub spec: &'a RunSpec,
    pub child: &'a ChildRun,
    pub evidence: &'a Evidence,
    /// The error message of the run, in case it left no results.
    pub error: &'a str,
    /// Whether the run was stopped early because the campaign's budget was used up.
    pub(crate) was_cut_short: bool,
}

/// The outcome of a run of the campaign in the folder `root`.
pub(crate) fn read_outcome(root: &Path, plan: RunPlan, run: &FinishedRun<'_>) -> RunOutcome {
    let folder = run.child.folder.as_deref();
    let faults = folder.and_then(|it| recorded_run::faults(it).ok()).unwrap_or_default();
    let evidence = evidence(run, &plan.required_faults, &faults);
    let mut observations = plan.expected;
    if let Some(folder) = folder.filter(|_| !plan.purpose.is_follow_up()) {
        observations.add(&read_observations(folder));
    }
    if plan.purpose == RunPurpose::Preflight {
        // A preflight run waives what would take long, and the user has not asked for that.
        observations.waived.clear();
    }
    let has_error =
        evidence.inconclusive.iter().any(|it| [HARNESS, USAGE].contains(&it.check.as_str()));
    let mut outcome = RunOutcome {
        id: plan.id.unwrap_or_else(RunId::random),
        seed: run.spec.seed.unwrap_or_default(),
        is_simulated: run.spec.is_simulated(),
        was_cut_short: run.was_cut_short,
        failures: read_failures(folder, &evidence, &plan.purpose),
        observations,
        folder: folder.and_then(|folder| relative(root, folder)),
        error: if has_error { run.error.to_owned() } else { String::new() },
        purpose: plan.purpose,
        evidence,
        ..RunOutcome::default()
    };
    let own_command = || run.spec.shell_command().unwrap_or_default();
    if let Some(primary) = outcome.failures.first() {
        // A command with all steps of a generated case would fill the screen.
        let is_short = plan
            .generated
            .as_ref()
            .is_some_and(|it| it.spec.steps.is_empty() || primary.signature.check == START);
        outcome.command = folder.filter(|_| !is_short).map_or_else(own_command, scenario_command);
        // A fresh checkout lacks the campaign's folder, and so any scenario file in it.
        let is_portable = run.spec.scenario.as_ref().is_none_or(|file| !file.starts_with(root));
        let of_options = is_portable.then(|| record::program::portable(&own_command()));
        let of_scenario =
            folder.and_then(|folder| portable_scenario_command(folder, &primary.signature));
        outcome.portable_command =
            of_options.into_iter().chain(of_scenario).min_by_key(String::len).unwrap_or_default();
        outcome.generated = plan.generated.map(Box::new);
        outcome.cpu_seconds = Some(runner::host::cpu_time().as_secs_f64());
    } else if !outcome.evidence.inconclusive.is_empty() {
        outcome.portable_command = record::program::portable(&own_command());
    }
    outcome
}

/// The outcome of the run in `folder`, which `shrink` or an experiment has produced from a larger run.
/// `None` if the run does not have the failure `wanted`.
pub(super) fn read_smaller_run(
    root: &Path,
    folder: &Path,
    wanted: &Signature,
) -> Option<RunOutcome> {
    let failure = detection::find(folder, &wanted.in_any_workload())?;
    let below_root = relative(root, &folder.canonicalize().ok()?)?;
    let folder = root.join(&below_root);
    Some(RunOutcome {
        id: RunId::random(),
        seed: recorded_run::info(&folder).map_or(0, |info| info.seed),
        is_simulated: repetition::read_simulation_end(&folder).is_some(),
        failures: vec![describe(
            &folder,
            &failure,
            &recorded_run::faults(&folder).unwrap_or_default(),
        )],
        command: scenario_command(&folder),
        evidence: detection::evidence::of_run(&folder).unwrap_or_default(),
        portable_command: portable_scenario_command(&folder, &failure.signature)
            .unwrap_or_default(),
        folder: Some(below_root),
        ..RunOutcome::default()
    })
}

fn evidence(run: &FinishedRun<'_>, required: &RequiredFaults, faults: &[FaultRecord]) -> Evidence {
    let has_crashed_at = |event: &str| {
        faults.iter().any(|it| it.parameters[EVENT] == event && it.installed_time.is_some())
    };
    let effects = match required {
        RequiredFaults::None => FaultEffects::Optional,
        RequiredFaults::CrashAt(event) if has_crashed_at(event) => FaultEffects::Optional,
        RequiredFaults::All | RequiredFaults::CrashAt(_) => FaultEffects::Required,
    };
    let mut evidence = run.evidence.clone();
    evidence.inconclusive.retain(|it| effects.requires_check(&it.check));
    // A run that was refused has written no files, but still counts as an attempt for its workloads.
    if evidence.conditions.workloads.is_empty() {
        evidence
            .conditions
            .workloads
            .extend(combined::workload_names(&run.spec.workload).map(str::to_owned));
    }
    evidence
}

/// Describes the failures of `evidence`, and numbers their groups.
pub(crate) fn read_failures(
    folder: Option<&Path>,
    evidence: &Evidence,
    purpose: &RunPurpose,
) -> Vec<RunFailure> {
    // Experiments change the load, the settings and the kind of run. The user has not promised that the
    // system starts under those, or that it keeps the limits of the original case.
    let is_defect = |it: &&Signature| match purpose {
        RunPurpose::Experiment(_) => !is_limit(&it.check) && it.allows_experiments(),
        RunPurpose::RealWorldCheck(_) => !is_limit(&it.check),
        _ => true,
    };
    let Some(folder) = folder.filter(|_| !evidence.failures.is_empty()) else { return Vec::new() };
    let recorded = detection::read(folder);
    let faults = &recorded_run::faults(folder).unwrap_or_default();
    let failures = evidence.failures.iter().filter(is_defect).map(|signature| {
        let same = recorded.iter().find(|it| it.signature == *signature).cloned();
        same.unwrap_or_else(|| Failure::new(signature.clone(), None, signature.to_string()))
    });
    let mut all: Vec<RunFailure> = Vec::new();
    let groups = group_failures(failures.collect());
    for group in &groups {
        // The same failure in two workloads of the run is one defect.
        let number =
            groups.iter().position(|it| it.lead.signature.resembles(&group.lead.signature));
        let described =
            [&group.lead].into_iter().chain(&group.others).map(|it| describe(folder, it, faults));
        all.extend(described.map(|it| RunFailure { group: number.unwrap_or(groups.len()), ..it }));
    }
    all.sort_by_key(|failure| failure.group);
    all
}

fn describe(folder: &Path, failure: &Failure, faults: &[FaultRecord]) -> RunFailure {
    let check = &failure.signature.check;
    let can_stop_early =
        failure.signature.workload.is_some() && repetition::read_simulation_end(folder).is_some();
    let end = failure.span.as_ref().filter(|_| can_stop_early).map(|span| span.end);
    let until = failure.span.as_ref().map_or(u64::MAX, |span| span.end);
    let before = faults.iter().filter(|it| it.installed_time.is_some_and(|time| time <= until));
    // Wrong data may come from any node's disk, but a node crashes because of its own.
    let node = failure.node.filter(|_| check == CRASH).map(|node| node.to_string());
    let lost_files = disk_losses::lost_paths(&Vec::from_iter(before.cloned()), node.as_deref());
    RunFailure {
        known_as: known::matching(folder, &failure.signature, &lost_files),
        lost_files,
        function: failure
            .stack
            .as_ref()
            .filter(|_| failure.signature.is_silent_crash())
            .and_then(|it| it.function.clone()),
        title: title::of(failure, faults),
        summary: failure.sentence().to_owned(),
        guarantee: guarantee(folder, check).to_owned(),
        operations: failure.operations().iter().map(terminal::operation_line).collect(),
        explanation: failure.explanation().to_vec(),
        refused_calls: repetition::suspect_calls(folder, check),
        is_endless: failure.is_endless,
        visible_at: end.map(|nanoseconds| Duration::from_millis(nanoseconds.div_ceil(1_000_000))),
        ..RunFailure::of(failure.signature.clone())
    }
}

/// The guarantee that a failure of `check` violates, in the run in `folder`.
fn guarantee(folder: &Path, check: &str) -> &'static str {
    if let Some(row) = report::checklist::row(check) {
        return row.guarantee;
    }
    let expected = ::check::promise::expectations_of_run(folder).unwrap_or_default();
    let expected = expected.iter().find(|expected| expected.property == check);
    let checker = expected.and_then(|it| checker(it.model, Some(it.property)));
    checker.map_or("The model of the workload explains every result.", |checker| checker.about)
}

fn read_observations(folder: &Path) -> Observations {
    let waived = recorded_run::info(folder).ok().map(|info| info.options["waive"].clone());
    let waived = waived.iter().flat_map(|names| names.as_str()).flat_map(|names| names.split(','));
    Observations {
        assertions: AssertionCounts::of_run(&Assertions::read(folder)),
        test_commands: TestCommands::of_run(folder),
        checked_limits: checked_limits(folder),
        waived: waived.map(str::to_owned).collect(),
        refused_calls: repetition::refused_calls(folder),
        has_own_load: false,
    }
}

/// For each limit in the adapter file, whether the run in `folder` has decided it.
fn checked_limits(folder: &Path) -> BTreeMap<String, bool> {
    let Ok(info) = recorded_run::info(folder) else { return BTreeMap::new() };
    let Some(limits) = info.options[ADAPTER_FILE][LIMITS].as_array() else {
        return BTreeMap::new();
    };
    let checks = recorded_run::results(folder).map(|it| it.checks).unwrap_or_default();
    let decided = Vec::from_iter(checks.iter().filter(|it| it.verdict != Verdict::Unknown));
    let has_check =
        |limit: &str| decided.iter().any(|it| it.name.strip_prefix("limit ") == Some(limit));
    limits.iter().filter_map(|it| it.as_str()).map(|it| (it.to_owned(), has_check(it))).collect()
}

fn portable_scenario_command(folder: &Path, failure: &Signature) -> Option<String> {
    let test = KeptTest::of_run(folder, std::slice::from_ref(failure)).ok()?;
    Some(portable_command::of_scenario(test.scenario))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_without_a_check_is_recorded_as_unchecked() {
        let folder = tempfile::tempdir().unwrap();
        let mut info = report::fixtures::run(&[]);
        info.options[ADAPTER_FILE][LIMITS] = ["failover under 5s"].into();
        report::files::write_run(folder.path(), &info).unwrap();
        assert_eq!(checked_limits(folder.path()), [("failover under 5s".to_owned(), false)].into());
    }

    #[test]
    fn one_defect_with_several_messages_is_one_group() {
        let groups = |failures: &[&str]| {
            let evidence = Evidence::example(&["kill"], failures);
            let failures =
                read_failures(Some("/nowhere".as_ref()), &evidence, &RunPurpose::Generated);
            Vec::from_iter(failures.iter().map(|failure| failure.group))
        };
        let [one, similar, other] = ["missing user xq", "missing user zv", "sum is wrong"]
            .map(|text| format!("check = 'commands', name = 'audit', message = '{text}'"));
        assert_eq!(groups(&[&one, &other, &similar]), [0, 0, 1]);
        let child = "check = 'crash', ended = 'SIGSEGV', name = 'db'";
        assert_eq!(groups(&["check = 'crash', ended = 'SIGSEGV'", child]), [0, 0]);
        assert_eq!(groups(&["check = 'crash', ended = 'SIGABRT'", child]), [0, 1]);
    }
}
