//! Sums up a finished run in a [`RunOutcome`], which outlives the files of the run.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use record::{EVENT, FaultOutcome, FaultRecord};
use report::assertions::Assertions;
use report::{disk_losses, terminal};
use runner::failure::{
    CRASH, Evidence, Failure, FaultEffects, HARNESS, START, Signature, USAGE, is_limit, title,
};
use runner::run::Run;
use runner::run::command_line::scenario_command;
use runner::run::simulation::repetition;
use runner::run::story::Story;
use runner::run::{RunSpec, combined, detection};
use workloads::checker::Verdict;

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
    let recorded = run.child.recorded.as_ref();
    let evidence = evidence(run, &plan.required_faults, recorded.map_or(&[], |it| &it.faults));
    let mut observations = plan.expected;
    if let Some(recorded) = recorded.filter(|_| !plan.purpose.is_follow_up()) {
        observations.add(&read_observations(recorded));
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
        failures: read_failures(recorded, &evidence, &plan.purpose),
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
        let of_scenario = recorded.and_then(|it| portable_scenario_command(it, &primary.signature));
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
    let below_root = relative(root, &folder.canonicalize().ok()?)?;
    let run = Run::read(&root.join(&below_root)).ok()?;
    let failure = run.find(&wanted.in_any_workload())?;
    Some(RunOutcome {
        id: RunId::random(),
        seed: run.info.seed,
        is_simulated: run.is_simulated(),
        failures: vec![describe(&Story::new(&run, failure))],
        command: scenario_command(run.folder()),
        evidence: detection::evidence::of(&run),
        portable_command: portable_scenario_command(&run, &failure.signature).unwrap_or_default(),
        folder: Some(below_root),
        ..RunOutcome::default()
    })
}

fn evidence(run: &FinishedRun<'_>, required: &RequiredFaults, faults: &[FaultRecord]) -> Evidence {
    let has_crashed_at =
        |event: &str| faults.iter().any(|it| it.parameters[EVENT] == event && it.was_injected());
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
    run: Option<&Run>,
    evidence: &Evidence,
    purpose: &RunPurpose,
) -> Vec<RunFailure> {
    // A limit is promised for the load and the kind of run of its case, which these runs change.
    let has_limits = !matches!(purpose, RunPurpose::Experiment(_) | RunPurpose::RealWorldCheck(_));
    let is_defect = |it: &&Signature| has_limits || !is_limit(&it.check);
    let recorded = run.filter(|_| !evidence.failures.is_empty()).map_or(&[][..], Run::failures);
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
        let described = [&group.lead].into_iter().chain(&group.others).map(|it| match run {
            Some(run) => describe(&Story::new(run, it)),
            // The files of the run are gone, and with them its faults.
            None => RunFailure { title: title::of(it, ""), ..RunFailure::of(it.signature.clone()) },
        });
        all.extend(described.map(|it| RunFailure { group: number.unwrap_or(groups.len()), ..it }));
    }
    all.sort_by_key(|failure| failure.group);
    all
}

fn describe(story: &Story<'_>) -> RunFailure {
    let Story { run, failure, .. } = *story;
    let check = &failure.signature.check;
    let can_stop_early = failure.signature.workload.is_some() && run.is_simulated();
    let end = failure.span.exact().filter(|_| can_stop_early).map(|span| span.end);
    // Wrong data may come from any node's disk, but a node crashes because of its own.
    let node = failure.node.filter(|_| check == CRASH).map(|node| node.to_string());
    let faults = Vec::from_iter(story.faults.iter().copied().cloned());
    let lost_files = disk_losses::lost_paths(&faults, node.as_deref());
    let stack = failure.stack().filter(|_| failure.signature.is_silent_crash());
    RunFailure {
        known_as: known::matching(run, &failure.signature, &lost_files),
        lost_files,
        function: stack.and_then(|it| it.function.clone()),
        title: story.title(),
        faults: Some(story.fault_kinds()),
        summary: failure.sentence().to_owned(),
        guarantee: story.guarantee().to_owned(),
        operations: failure.operations().iter().map(terminal::operation_line).collect(),
        explanation: failure.explanation().to_vec(),
        refused_calls: repetition::suspect_calls(run.folder(), check),
        is_endless: failure.is_endless(),
        visible_at: end.map(|nanoseconds| Duration::from_millis(nanoseconds.div_ceil(1_000_000))),
        ..RunFailure::of(failure.signature.clone())
    }
}

fn read_observations(run: &Run) -> Observations {
    let confirmed = run.faults.iter().filter(|fault| fault.outcome == FaultOutcome::Installed);
    Observations {
        confirmed_faults: confirmed.map(|fault| fault.kind.clone()).collect(),
        assertions: AssertionCounts::of_run(&Assertions::read(run.folder())),
        test_commands: TestCommands::of_run(run.folder()),
        checked_limits: checked_limits(run),
        waived: run.info.options.waived.iter().cloned().collect(),
        refused_calls: repetition::refused_calls(run.folder()),
        has_own_load: false,
    }
}

/// For each limit in the adapter file, whether `run` has decided it.
fn checked_limits(run: &Run) -> BTreeMap<String, bool> {
    let limits = run.info.options.system.limits.iter();
    let checks = run.results.iter().flat_map(|results| &results.checks);
    let decided = Vec::from_iter(checks.filter(|it| it.verdict != Verdict::Unknown));
    let has_check =
        |limit: &str| decided.iter().any(|it| it.name.strip_prefix("limit ") == Some(limit));
    limits.map(|it| (it.to_owned(), has_check(it))).collect()
}

fn portable_scenario_command(run: &Run, failure: &Signature) -> Option<String> {
    let test = KeptTest::of_run(run, std::slice::from_ref(failure)).ok()?;
    Some(portable_command::of_scenario(test.scenario))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_without_a_check_is_recorded_as_unchecked() {
        let folder = tempfile::tempdir().unwrap();
        let mut info = report::fixtures::run(&[]);
        info.options =
            serde_json::json!({ "description": { "limits": ["failover under 5s"] } }).into();
        report::files::write_run(folder.path(), &info).unwrap();
        assert_eq!(
            checked_limits(&Run::read(folder.path()).unwrap()),
            [("failover under 5s".to_owned(), false)].into()
        );
    }

    #[test]
    fn one_defect_with_several_messages_is_one_group() {
        let groups = |failures: &[&str]| {
            let evidence = Evidence::example(&["kill"], failures);
            let failures = read_failures(None, &evidence, &RunPurpose::Generated);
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
