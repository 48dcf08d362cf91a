//! Short runs without faults that precede the search of a user's system.
//!
//! A system that does not start, or does not work in a sealed world, would otherwise fail in every
//! run, and its failures there would look like findings.

use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use platform::output;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use record::program;
use report::words;

use super::finding::Finding;
use super::search::Plan;
use super::trial::Trial;
use crate::cli::World;
use crate::commands::suite::{Job, refusal};
use crate::run::child_runs::ChildRuns;
use crate::run::command_line;
use crate::run::options::random_seed;
use crate::run::outcome::{Faults, Outcome};
use crate::run::pool::{ChildRun, Output, Pool, Request};
use crate::usage::BadUsage;

const TIME_LIMIT: &str = "2s";
/// A cluster that needs so long to start gets longer runs, and none in a sealed world.
const SLOW_START: Duration = Duration::from_secs(10);
/// Real time after which the sealed run is killed, if the search can do without that world.
const SEALED_TIMEOUT: Duration = Duration::from_secs(40);
/// Number of lines of stderr that explain a run without results.
const STDERR_LINES: usize = 12;

/// Refuses a plan whose runs would all be refused.
pub(super) fn check(plan: &Plan) -> Result<(), BadUsage> {
    let (_, job) = job(plan, plan.world.unwrap_or(World::Real));
    refusal(&job.case)?.map_or(Ok(()), |reason| Err(BadUsage(reason)))
}

/// Makes a run in each world of the plan, and adapts the plan to what they show. Returns the
/// violations of the first run; none if the user stopped the command.
///
/// # Errors
/// Fails if the system does not work in the world that the search cannot do without.
pub(super) fn run(
    runs: &ChildRuns,
    folder: &Path,
    plan: &mut Plan,
) -> anyhow::Result<Option<Vec<Finding>>> {
    let world = plan.world.unwrap_or(World::Real);
    let Some(first) = attempt(runs, folder, plan, world, None)? else {
        return Ok(None);
    };
    if !first.works {
        let reason = &first.summary;
        let message = format!(
            "the system does not work in a short {world} run without faults: {reason}\n\
             hint: `{} doctor --adapter FILE` names the part that fails; the run was\n{}",
            program::command(),
            first.command
        );
        return Err(BadUsage(message).into());
    }
    if world == World::Real && first.start >= SLOW_START {
        output::note(&format!(
            "the cluster needs {} to start, so all runs are real, and longer",
            words::duration(first.start.as_nanos() as u64)
        ));
        plan.space.slow_start = Some(first.start);
        plan.world = Some(World::Real);
    }
    if plan.world.is_some() {
        return Ok(Some(first.found));
    }
    let Some(sealed) = attempt(runs, folder, plan, World::Sealed, Some(SEALED_TIMEOUT))? else {
        return Ok(None);
    };
    if sealed.is_worse_than(&first) {
        let reason = &sealed.summary;
        output::note(&format!(
            "the system does not work in a sealed world, so all runs are real: {reason}\n\
             hint: `sealed = \"REASON\"` in [node] skips this test; the run was\n{}",
            sealed.command
        ));
        plan.world = Some(World::Real);
    }
    Ok(Some(first.found))
}

fn job(plan: &Plan, world: World) -> (Trial, Job) {
    let mut options = plan.space.draw(&mut ChaCha8Rng::seed_from_u64(0), &[("setup", "plain")]);
    options.entry("rate".to_owned()).or_insert("40".to_owned());
    options.insert("time-limit".to_owned(), TIME_LIMIT.to_owned());
    options.insert("world".to_owned(), world.to_string());
    let trial = Trial { workload: plan.space.workloads[0].to_owned(), options, ..Trial::default() };
    let mut case = trial.case(&plan.arguments);
    case.arguments.retain(|argument| !argument.starts_with("--time-limit="));
    case.arguments.push(format!("--time-limit={TIME_LIMIT}"));
    // A continued search keeps the folders of its earlier findings.
    let seed = random_seed();
    (trial, Job { case, seed, repetition: false, slot: format!("preflight-{world}-{seed}") })
}

/// The result of a short run.
struct Attempt {
    outcome: Outcome,
    /// Whether it tested anything.
    works: bool,
    summary: String,
    command: String,
    /// Time until the nodes served and the clients were open.
    start: Duration,
    found: Vec<Finding>,
}

impl Attempt {
    fn new(job: &Job, run: &ChildRun, started: jiff::Timestamp) -> Attempt {
        let outcome = run.outcome(Faults::Optional);
        let results = run.results.as_ref();
        let mut operations = results.iter().flat_map(|results| &results.operations);
        let has_success = operations.any(|counts| counts.ok > 0);
        let began = results.and_then(|results| results.facts.began_at).map_or(0, i128::from);
        let arguments: Vec<String> =
            job.arguments().iter().map(|word| command_line::quoted(word)).collect();
        Attempt {
            works: matches!(outcome, Outcome::Invalid(_)) || has_success && !outcome.is_failure(),
            outcome,
            summary: results.map_or_else(
                || format!("\n{}", run.stderr_tail(STDERR_LINES).trim_end()),
                |results| report::shown::line(&results.summary),
            ),
            command: command_line::with_arguments(&arguments),
            start: Duration::from_nanos((began - started.as_nanosecond()).try_into().unwrap_or(0)),
            found: Vec::new(),
        }
    }

    /// Whether this run failed in a way in which the other did not.
    fn is_worse_than(&self, other: &Attempt) -> bool {
        let is_new = match &self.outcome {
            Outcome::Invalid(checks) => {
                !checks.chunks(1).all(|check| other.outcome.fails_any(check))
            }
            Outcome::NotRecovered => other.outcome != Outcome::NotRecovered,
            Outcome::Valid | Outcome::Undecided(_) => false,
        };
        is_new || !self.works
    }
}

/// Makes the run, and keeps its files unless it is valid. None if the user stopped it.
fn attempt(
    runs: &ChildRuns,
    root: &Path,
    plan: &Plan,
    world: World,
    timeout: Option<Duration>,
) -> std::io::Result<Option<Attempt>> {
    let (trial, job) = job(plan, world);
    let out = root.join("runs").join(&job.slot);
    let started = jiff::Timestamp::now();
    let mut deadline = timeout.map(|timeout| Instant::now() + timeout);
    let mut pool = Pool::new(runs, 1);
    pool.start((), Request { arguments: job.arguments(), output: Output::Folder(out) })?;
    let run = loop {
        pool.wait(deadline)?;
        if let Some(((), run)) = pool.take_ended() {
            break run;
        }
        if deadline.take_if(|deadline| *deadline <= Instant::now()).is_some() {
            pool.signal(Signal::SIGKILL);
        }
    };
    let mut attempt = Attempt::new(&job, &run, started);
    let root = std::fs::canonicalize(root)?;
    if let Some(folder) = run.folder.as_ref().and_then(|folder| folder.strip_prefix(&root).ok()) {
        let folder = folder.to_string_lossy();
        let found = Finding::of_run(&root, &folder, &attempt.command, job.seed, &attempt.outcome);
        attempt.found = found.into_iter().map(|one| one.of_trial(trial.clone(), false)).collect();
    }
    if let Some(timeout) = timeout.filter(|_| deadline.is_none()) {
        attempt.summary = format!("a short run did not end within {} s", timeout.as_secs());
    }
    if attempt.outcome == Outcome::Valid {
        run.remove();
    }
    Ok((!pool.is_stopped()).then_some(attempt))
}
