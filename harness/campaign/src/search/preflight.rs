//! Short runs without faults that precede the search of a user's system.
//!
//! A system that does not start, or does not work in a simulation, would otherwise fail in every
//! run, and its failures there would look like findings.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nemesis::fault::fault_kind;
use nix::sys::signal::Signal;
use platform::output;
use record::program;
use report::exit_code::Exit;
use runner::failure::{CRASH, Evidence, FaultEffects, RECOVERY, SPIN, START, Signature};
use runner::run::load_source;
use runner::run::nodes::cluster::{REPORT_INTERVAL, WAITING};
use runner::run::prepare::fit::refusal_reason;
use runner::run::records::own_files;
use runner::run::simulation::repetition;
use runner::run::spec::SpareClients;
use runner::run::spec::random_seed;
use runner::run::{RunSpec, World};
use runner::usage::BadUsage;

use super::chain::RESTARTS;
use super::measured::Measured;
use super::plan::Plan;
use super::trial::INTERVAL_MIN;
use crate::evaluation::Untested;
use crate::executor::child_runs::ChildRuns;
use crate::executor::folder::RUNS;
use crate::executor::jobs::Job;
use crate::executor::machine::Machine;
use crate::executor::pool::{ChildRun, Pool, Request};
use crate::outcome::{GeneratedCase, RunOutcome, RunPurpose};
use crate::scheduling::{FinishedRun, RunPlan, note_start, read_outcome, remove_note};

const TIME_LIMIT: Duration = Duration::from_secs(2);
/// Operations per second, unless the adapter file has rates.
const RATE: f64 = 40.0;
/// Wall-clock time after which the simulated preflight run is killed, if the search can do without simulated runs.
const SIMULATED_TIMEOUT: Duration = Duration::from_secs(40);
/// The simulated run also gets this many times the real start time, because all its processes share one core.
const SIMULATED_SLOWDOWN: u32 = 10;
/// Maximum number of seeds for a system whose nodes exit. A defect rarely shows with all of them, and a system that
/// cannot run in this world always does.
const SEEDS_MAX: usize = 10;
/// The same if the search would go on in the other world, and so would miss a defect that has shown with all seeds.
const SEEDS_BEFORE_FALLBACK: usize = 20;
/// No further seed is tried after this time.
const SEEDS_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of lines of stderr that explain a run without results.
const STDERR_LINES: usize = 12;

/// Refuses a plan whose runs would all be refused.
pub(super) fn check(plan: &Plan) -> Result<(), BadUsage> {
    let world = plan.world.unwrap_or(World::Real);
    let needed = INTERVAL_MIN + nemesis::plan::MARGIN;
    let too_short = plan.space.time_limits().find(|limit| *limit < needed);
    if let Some(limit) = too_short.filter(|_| !plan.space.faults(world).is_empty()) {
        let [limit, needed] = [limit, needed].map(humantime::format_duration);
        return Err(BadUsage(format!(
            "runs of {limit} leave no time for a fault\nhint: a time limit of {needed} or more"
        )));
    }
    let mut first = spec(plan, &fault_free_case(plan, plan.space.workloads[0], world));
    first.upgrade_to.clone_from(&plan.common.upgrade_to);
    if first.upgrade_to.is_some()
        && !plan.space.faults(world).iter().any(|kind| RESTARTS.contains(kind))
    {
        return Err(BadUsage(format!(
            "--upgrade-to needs a fault that restarts nodes\nhint: one of {}",
            RESTARTS.join(", ")
        )));
    }
    refusal_reason(&first).map_or(Ok(()), |reason| Err(BadUsage(reason)))
}

/// Removes from the plan what the machine cannot do, and records the parts that no run can test then. Returns whether
/// any run is still possible.
pub(super) fn fit_to(machine: &Machine, plan: &mut Plan, untested: &mut Untested) -> bool {
    let [real, simulated] = [World::Real, World::Sealed]
        .map(|world| spec(plan, &fault_free_case(plan, plan.space.workloads[0], world)));
    let system = plan.space.adapter_file.clone();
    for (tried, other) in [(&simulated, World::Real), (&real, World::Sealed)] {
        if let Some(lack) = machine.missing_for_run(tried, &system).filter(|_| plan.world.is_none())
        {
            output::note(&format!(
                "warning: the search cannot use --world {}: {}\nhint: {}",
                tried.world, lack.reason, lack.remedy
            ));
            plan.world = Some(other);
        }
    }
    if !untested.check_run(
        machine,
        if plan.world == Some(World::Sealed) { &simulated } else { &real },
        &system,
    ) {
        return false;
    }
    let kinds = plan.space.faults(World::Real).into_iter().flat_map(fault_kind);
    let lacking = kinds.filter(|kind| match plan.world {
        Some(World::Real) => !untested.check_fault(machine, &real, kind),
        _ => machine.missing_for_fault(&real, kind).is_some(),
    });
    plan.space.only_simulated = lacking.map(|kind| kind.name).collect();
    true
}

/// Makes a run in each world of the plan, and adapts the plan to what they show. Returns their
/// violations, also if the user stops the command.
///
/// # Errors
/// Fails if the system does not work in the world that the search cannot do without.
pub(super) fn run(
    runs: &ChildRuns,
    folder: &Path,
    plan: &mut Plan,
    measured: &mut Measured,
) -> anyhow::Result<Vec<RunOutcome>> {
    let world = plan.world.unwrap_or(World::Real);
    let Some(first) = try_seeds(runs, folder, plan, measured, world, None)? else {
        return Ok(Vec::new());
    };
    if !first.works {
        remove_note(&first.slot)?;
        let reason = &first.summary;
        let message = format!(
            "the system does not work in a short {world} run without faults: {reason}\n\
             hint: `{} doctor --adapter FILE` names the part that fails; the run was\n{}",
            program::command(),
            first.command
        );
        return Err(BadUsage(message).into());
    }
    if plan.world.is_some() {
        return Ok(first.found);
    }
    let timeout = SIMULATED_TIMEOUT + measured.start() * SIMULATED_SLOWDOWN;
    let Some(simulated) = try_seeds(runs, folder, plan, measured, World::Sealed, Some(timeout))?
    else {
        return Ok(first.found);
    };
    if simulated.is_spoilt_by_its_world(&first) {
        remove_note(&simulated.slot)?;
        let reason = &simulated.summary;
        output::note(&format!(
            "the system does not work under simulation, so all runs are real: {reason}\n\
             hint: `sealed = \"REASON\"` in [node] skips this test; the run was\n{}",
            simulated.command
        ));
        plan.world = Some(World::Real);
        return Ok(first.found);
    }
    Ok([first.found, simulated.found].concat())
}

/// A run without faults, with options that the search may draw.
pub(super) fn fault_free_case(plan: &Plan, workload: &str, world: World) -> GeneratedCase {
    let spec = RunSpec::default().workload(workload).faults("none").rate(RATE);
    // Each client may be a process.
    let spec = if plan.space.adapter_file.has_process_per_client() {
        spec.keys(1).spares(SpareClients::None)
    } else {
        spec
    };
    let spec = plan.space.plain(spec);
    plan.space.with_fewest_nodes(GeneratedCase::new(spec.duration(TIME_LIMIT).world(world)))
}

pub(super) fn spec(plan: &Plan, trial: &GeneratedCase) -> RunSpec {
    plan.common.run(trial).duration(TIME_LIMIT).waive(report::checklist::EXPIRY)
}

/// The result of a short preflight run.
struct Attempt {
    is_made: bool,
    evidence: Evidence,
    /// Whether the run tested anything.
    works: bool,
    has_met_limits: bool,
    summary: String,
    command: String,
    /// The folder of the run's process.
    slot: PathBuf,
    /// The outcomes of this run and of earlier seeds that have failed or are undecided.
    found: Vec<RunOutcome>,
}

impl Attempt {
    fn new(command: String, slot: PathBuf, run: &ChildRun) -> Attempt {
        let evidence = run.evidence_of_history(FaultEffects::Optional);
        let is_made = run.results().is_some() && run.exit != Exit::HarnessFailure;
        let results = run.results();
        let mut operations = results.iter().flat_map(|results| &results.operations);
        let has_success = operations.any(|counts| counts.ok > 0);

        Attempt {
            works: evidence.exit() == Exit::Invalid || has_success && is_made,
            is_made,
            evidence,
            summary: results.map_or_else(
                || format!("\n{}", run.stderr_tail(STDERR_LINES).trim_end()),
                |results| report::shown::shortened_line(&results.summary),
            ),
            command,
            slot,
            has_met_limits: run.folder.as_deref().is_some_and(repetition::has_met_limits),

            found: Vec::new(),
        }
    }

    /// Whether a node has crashed or exited at its start, and nothing else has failed but the recovery.
    fn has_only_exits(&self) -> bool {
        let failures = || self.found.iter().flat_map(|run| &run.evidence.failures);
        let is_exit =
            |it: &Signature| it.check == CRASH || it.check == START && !it.is_slow_start();
        failures().any(is_exit) && failures().all(|it| is_exit(it) || it.check == RECOVERY)
    }

    /// Whether this simulated run shows that the system needs something that the simulation lacks. A violated history
    /// or assertion never shows that: it is the system's own defect. A node that fails only in the simulation does, if
    /// it spins or the simulation refused it something.
    fn is_spoilt_by_its_world(&self, real: &Attempt) -> bool {
        let failed = || self.evidence.failures.iter().map(|failure| failure.check.as_str());
        if self.works && !failed().all(|check| [CRASH, RECOVERY, SPIN].contains(&check)) {
            return false;
        }
        let is_new =
            failed().any(|check| real.evidence.failures.iter().all(|other| other.check != check));
        let spins = failed().any(|check| check == SPIN);
        !self.works || is_new && (self.has_met_limits || spins)
    }
}

/// Repeats a run whose nodes exit with further seeds. If one of them works, the exits were the system's own, and
/// the result has them too. Otherwise the result is the first run.
fn try_seeds(
    runs: &ChildRuns,
    root: &Path,
    plan: &Plan,
    measured: &mut Measured,
    world: World,
    timeout: Option<Duration>,
) -> anyhow::Result<Option<Attempt>> {
    let began = Instant::now();
    let mut failed: Vec<Attempt> = Vec::new();
    let seeds = if timeout.is_some() { SEEDS_BEFORE_FALLBACK } else { SEEDS_MAX };
    while failed.len() < seeds && (failed.is_empty() || began.elapsed() < SEEDS_TIMEOUT) {
        let Some(mut attempt) = attempt(runs, root, plan, measured, world, timeout)? else {
            // The notes stay, so the command that continues reports the exits.
            return Ok(None);
        };
        let may_be_world = !attempt.works || timeout.is_some() && attempt.has_met_limits;
        let is_repeated = may_be_world && attempt.has_only_exits();
        if attempt.works && !is_repeated {
            attempt.found.splice(..0, failed.into_iter().flat_map(|it| it.found));
            return Ok(Some(attempt));
        }
        failed.push(attempt);
        // Another kind of failure does not explain the exit with the first seed.
        if !is_repeated && failed.len() == 1 {
            break;
        }
    }
    let mut failed = failed.into_iter();
    let first = failed.next();
    for Attempt { slot, .. } in failed {
        remove_note(&slot)?;
        // A folder that cannot be deleted does no harm, and the user can delete it.
        let _ = own_files::delete_recorded_files(&slot);
    }
    Ok(first)
}

/// Executes the run, and keeps its files unless it is valid. `None` if the user stopped it before it showed a
/// violation.
fn attempt(
    runs: &ChildRuns,
    root: &Path,
    plan: &Plan,
    measured: &mut Measured,
    world: World,
    timeout: Option<Duration>,
) -> anyhow::Result<Option<Attempt>> {
    if runs.is_stopped() {
        return Ok(None);
    }
    let trial = fault_free_case(plan, plan.space.workloads[0], world);
    // A continued search keeps the folders of its earlier findings.
    let seed = random_seed();
    let spec = spec(plan, &trial).seed(seed);
    let command = spec.shell_command()?;
    let name = format!("preflight-{world}-{seed}");
    let mut job = Job::new(&name, spec.clone(), seed, name.clone());
    let generated = Some(trial.clone());
    let run_plan = RunPlan { purpose: RunPurpose::Preflight, generated, ..RunPlan::default() };
    let run_plan = note_start(root, &mut job, run_plan)?;
    let out = root.join(RUNS).join(job.slot);

    let mut deadline = timeout.map(|timeout| Instant::now() + timeout);
    let mut pool = Pool::new(runs, 1);
    pool.start((), Request::new(spec.clone(), &out))?;
    let mut awaited = String::new();
    let run = loop {
        let next_look = Instant::now() + REPORT_INTERVAL / 4;
        pool.wait(Some(deadline.map_or(next_look, |deadline| deadline.min(next_look))))?;
        if let Ok(line) = std::fs::read_to_string(out.join("latest").join(WAITING))
            && line != awaited
        {
            output::note(&line);
            awaited = line;
        }
        if let Some(((), run)) = pool.take_ended(|_| false) {
            break run;
        }
        if deadline.take_if(|deadline| *deadline <= Instant::now()).is_some() {
            pool.signal(Signal::SIGKILL);
        }
    };
    measured.add_start(&run, &trial.spec);
    if timeout.is_none() {
        measured.preflight_cpu = Some(run.cpu);
    }
    let mut attempt = Attempt::new(command, out, &run);
    // Services without assertions can still crash.
    attempt.works |= attempt.is_made && !load_source::of(&plan.space.adapter_file).is_steady();
    // A cluster that did not start has no history, but a failure.
    let mut evidence = run.evidence();
    evidence.inconclusive.clone_from(&attempt.evidence.inconclusive);
    let is_undecided = attempt.works && !run.interrupted && evidence.is_undecided();
    if !evidence.failures.is_empty() || evidence.was_disk_too_full() || is_undecided {
        let finished = FinishedRun {
            spec: &spec,
            child: &run,
            evidence: &evidence,
            error: "",
            was_cut_short: false,
        };
        attempt.found.push(read_outcome(root, run_plan, &finished));
    }
    if let Some(timeout) = timeout.filter(|_| deadline.is_none()) {
        attempt.summary = format!("a short run did not end within {} s", timeout.as_secs());
    }
    if attempt.evidence.exit() == Exit::Valid {
        run.remove();
    } else if attempt.found.is_empty() && run.results().is_some() {
        remove_note(&attempt.slot)?;
    }
    Ok(Some(attempt)
        .filter(|attempt| !pool.is_stopped() || attempt.works && !attempt.found.is_empty()))
}
