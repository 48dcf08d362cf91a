//! The runs that precede a single `run` of a user's system: the rate probe and the negative controls. Each becomes a
//! check of the main run, so their failures affect its verdict and its exit code.

use platform::output;
use report::checklist::{self, CONTROL, RATE_PROBE};
use report::exit_code::{Exit, Tally};
use runner::failure::InconclusiveKind;
use runner::failure::{RECOVERY, START, Signature};
use runner::run::prepare::resolved::ResolvedRun;
use runner::run::spec::random_seed;
use runner::run::{Finished, RunSpec, tally_of};
use runner::run::{command_line, start};
use workloads::checker::{Check, Verdict};

use super::child_runs::ChildRuns;
use super::pool::ChildRun;
use super::{controls, rate_probe};

/// Executes the preceding runs, and gives `run` their checks and its rate. Returns false if the user stopped them. Must
/// be called while the process has one thread.
pub fn execute_earlier_runs(run: &mut ResolvedRun) -> anyhow::Result<bool> {
    execute(run, &mut Vec::new())
}

/// Like [`execute_earlier_runs`], and adds the failures of those runs to `failures`.
fn execute(run: &mut ResolvedRun, failures: &mut Vec<Signature>) -> anyhow::Result<bool> {
    let needs_rate = run.spec.lacks_rate && run.adapter.is_some();
    let needs_control = run.needs_control() && run.checklist().waiver_of(CONTROL).is_none();
    // A traced run has no verdict that a control could support.
    if !needs_rate && !needs_control || run.spec.crash_stacks {
        return Ok(true);
    }
    let runs = ChildRuns::prepare()?;
    let mut checks = Vec::new();
    if needs_rate && let Some(probe) = one(&runs, run, rate_probe::spec(run)?, RATE_PROBE)? {
        run.spec.rate = rate_probe::choose_rate(run, &probe);
        command_line::add_rate(run.spec.rate);
        let summary = "the run that measured the rate had no failure".to_owned();
        failures.extend(probe.evidence().failures);
        let valid = Check::new(RATE_PROBE, Verdict::Valid, summary);
        checks.push(check_of(&probe, "the run without faults that measured the rate", valid));
    }
    if needs_control {
        let tests_disks = run.plan.iter().any(|planned| controls::tests_disks(planned.kind));
        let specs = std::slice::from_ref(&run.spec);
        for spec in controls::plan(&run.adapter_file(), specs, tests_disks)? {
            let mut last = None;
            controls::with_attempts(&spec, |spec| {
                let Some(child) = one(&runs, run, spec, CONTROL)? else {
                    return Ok((runner::run::phases::control::Observed::Missing, true));
                };
                let observed = child.control_result();
                let has_results = child.results().is_some();
                let child_has_failed = !child.evidence().failures.is_empty();
                failures.extend(child.evidence().failures);
                let check = check_of(&child, "the negative control", observed.check());
                let is_last = !has_results || child_has_failed;
                last = Some(check);
                Ok((observed, is_last))
            })?;
            checks.extend(last);
        }
    }
    for check in checks.iter().filter(|check| check.verdict == Verdict::Invalid) {
        output::note(&output::one_line(&check.summary));
    }
    run.earlier_checks = checks;
    runs.restore_signals()?;
    Ok(!platform::stop::is_requested())
}

/// Executes the preceding runs, and then `run` in this process. A failure of a preceding run counts even if the main
/// run is stopped or does not start.
pub fn and_main_run(mut run: ResolvedRun) -> anyhow::Result<(Option<Finished>, Tally)> {
    let mut failures = Vec::new();
    let goes_on = execute(&mut run, &mut failures)?;
    let checks = run.earlier_checks.clone();
    // If no cluster has started, the command ends as any run whose cluster does not start.
    let has_failed_later =
        failures.iter().any(|it| ![START, RECOVERY].contains(&it.check.as_str()));
    match if goes_on { start::run(run) } else { Ok(None) } {
        Ok(Some(finished)) => {
            let tally = tally_of(Some(&finished));
            return Ok((Some(finished), tally));
        }
        Ok(None) => {}
        Err(error) if has_failed_later => {
            output::note(&format!("error: {error:#}"));
        }
        Err(error) => return Err(error),
    }
    Ok((None, without_main_run(&checks)))
}

/// The tally of a command that has only the `checks` of its earlier runs.
pub fn without_main_run(checks: &[Check]) -> Tally {
    let mut tally = tally_of(None);
    let has_failed = checks.iter().any(|check| check.verdict == Verdict::Invalid);
    tally.extend(has_failed.then_some(Exit::Invalid));
    tally
}

/// Executes one run in a folder beside that of the `main` run. `None` if the user has already stopped the command.
fn one(
    runs: &ChildRuns,
    main: &ResolvedRun,
    spec: RunSpec,
    name: &str,
) -> anyhow::Result<Option<ChildRun>> {
    let out = main.spec.out.join(format!("{name}-{}", random_seed()));
    controls::execute(runs, &spec, &out)
}

/// Returns `otherwise`, unless the run has failed or is undecided. Only such a run keeps its files.
fn check_of(run: &ChildRun, what: &str, otherwise: Check) -> Check {
    let evidence = run.evidence();
    let folder = run.folder.as_deref().map(runner::run::relative_to_cwd).unwrap_or_default();
    let undecided = evidence.inconclusive.iter().find(|it| it.kind == InconclusiveKind::Undecided);
    if let Some(failure) = evidence.failures.first() {
        let found = run.recorded.as_ref().and_then(|it| it.find(failure));
        let found = found.map_or_else(|| failure.to_string(), |it| it.sentence().to_owned());
        let summary = format!("{what} failed the check `{}`: {found}; see {folder}", failure.check);
        // A failed recovery is no violation, and must not hide the exit code 3 of the main run.
        let is_violation = evidence.exit() == Exit::Invalid;
        let verdict = if is_violation { Verdict::Invalid } else { Verdict::Unknown };
        return Check::new(&otherwise.name, verdict, summary);
    }
    if let Some(it) = undecided.filter(|_| !run.interrupted) {
        let summary = format!("{what} is undecided; see {folder}");
        return checklist::unknown_check(
            &otherwise.name,
            summary,
            format!("{}: {}", it.check, it.reason),
        );
    }
    // Nothing in this new folder is the user's. The user may delete what cannot be deleted here.
    let _ = run.out.as_ref().map(std::fs::remove_dir_all);
    otherwise
}
