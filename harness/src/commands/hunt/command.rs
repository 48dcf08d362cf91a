//! The subcommand `hunt`: its options, and the plan that follows from them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use nemesis::fault::fault_kind;
use platform::output;
use report::exit_code;
use systems::seed::stream;

use super::archive::searches;
use super::driver::{Budget, Hunt};
use super::preflight;
use super::search::Plan;
use super::space::Space;
use super::state::State;
use crate::cli::World;
use crate::commands::shards::privileges::Needs;
use crate::commands::shards::{ShardArgs, ShardRecord, ShardRun};
use crate::commands::suite::{End, SuiteFolder, system_arguments};
use crate::run::child_runs::ChildRuns;
use crate::run::options::random_seed;
use crate::run::pool::cores;
use crate::run::subject::{DEFAULT_SYSTEM, Subject};
use crate::usage::{BadUsage, check_bug, duration};

/// Name of the folder in the results directory.
pub(crate) const GROUP: &str = "hunt";
/// Shorter runs have no room for the longest interval between faults that is drawn.
const SHORT_RUN: Duration = Duration::from_secs(14);
/// Most cores that are used without `--jobs`.
const CORES_MAX: usize = 8;
/// Time after the budget at which runs are stopped.
const GRACE: Duration = Duration::from_secs(30);
/// Least time for explaining the findings, unless another is given.
const EXPLAINING_MIN: Duration = Duration::from_secs(60);

/// Options of `hunt`.
#[derive(Debug, Args)]
pub struct HuntArgs {
    /// The system under test; see `list systems`
    #[arg(long, default_value = DEFAULT_SYSTEM, value_name = "NAME")]
    pub system: String,
    /// Time for the search
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Start no further runs after so many findings
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    pub findings: Option<u16>,
    /// Continue the search in this folder, with its system, its findings and all that it has learned
    #[arg(long = "continue", value_name = "FOLDER", conflicts_with_all = ["system", "seed", "bug", "out"])]
    pub continued: Option<PathBuf>,
    /// Duration of each run; 0s draws one of 9 to 30 s
    #[arg(long, default_value = "0s", value_parser = duration, value_name = "TIME")]
    pub time_limit: Duration,
    /// Make all runs in this world [default: both, if the system works in a sealed world]
    #[arg(long, value_enum)]
    pub world: Option<World>,
    /// Number of runs at the same time; 0 for about one on each core in each world
    #[arg(long = "jobs", alias = "side-by-side", value_name = "JOBS", default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=64))]
    pub side_by_side: u8,
    /// Seed of the search [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Plant a defect in the store; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Folder for results
    #[arg(long, default_value = "results", value_name = "FOLDER")]
    pub out: PathBuf,
}

// Further options of `hunt`; see `invocation`.
#[derive(Debug, Default, Args)]
#[command(group = clap::ArgGroup::new("part").args(["shard"]).conflicts_with("continued"))]
pub(crate) struct HuntExtras {
    /// TOML file that describes your system; see docs/adapters.md
    #[arg(long, value_name = "FILE")]
    adapter: Option<PathBuf>,
    /// Settings that all runs have, NAME=VALUE separated by commas; the search draws the others
    #[arg(long, value_name = "SETTINGS", conflicts_with = "continued")]
    settings: Option<String>,
    /// Start with all that the latest search of this system in --out has learned, if there is one,
    /// and try its findings first; they count only if they occur again
    #[arg(long, conflicts_with_all = ["continued", "seed"])]
    from_latest: bool,
    /// Stop runs this long after the budget, and kill them after four times as long [default: 30s]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    grace: Option<Duration>,
    /// Time after the search for shrinking its findings and gathering their causes [default: a
    /// quarter of the budget, at least 1m]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    explain_budget: Option<Duration>,
    /// Draw every run at random, and only measure what it reaches; for comparisons
    #[arg(long, hide = true)]
    unguided: bool,
    #[command(flatten)]
    shard: ShardArgs,
}

/// Looks for violations until the time is up. Returns 1 if there are any. Must be called while the
/// process has one thread.
pub fn run(args: &HuntArgs) -> anyhow::Result<i32> {
    run_with(args, &HuntExtras::default())
}

pub(crate) fn run_with(args: &HuntArgs, extras: &HuntExtras) -> anyhow::Result<i32> {
    let earlier = SuiteFolder::new(extras.shard.earlier(&args.out), GROUP)?;
    let (subject, mut state) = match &args.continued {
        Some(folder) => continued(folder, extras.adapter.as_deref(), &args.out)?,
        None => begin(args, extras, &earlier)?,
    };
    let shard = extras.shard.shard.map(|shard| {
        let plan = format!("{} {} {:?} {:?}", state.system, state.settings, state.bug, args.world);
        ShardRecord::new(GROUP, shard, plan, Some(&subject.description))
    });
    let home = shard.as_ref().map_or_else(|| Ok(earlier.clone()), |shard| shard.home(&args.out))?;
    let existing = match &shard {
        Some(shard) => become_shard(shard, &home, &mut state)?,
        None => args.continued.as_deref().map(std::path::absolute).transpose()?,
    };
    let mut plan = plan(args, &subject, &state)?;
    plan.is_guided = !extras.unguided;
    preflight::check(&plan)?;
    if shard.is_some() && subject.description.external.is_none() {
        needs(&plan).check(&args.out)?;
    }
    let folder = match existing {
        Some(folder) => folder,
        None => home.create_today()?.path,
    };
    if shard.is_some() && state.runs == 0 {
        state.write(&folder)?;
    }
    let shard = shard.map(|shard| ShardRun::begin(&folder, shard)).transpose()?;
    let runs = ChildRuns::prepare()?;
    // The descriptions of built-in systems state what these runs would show.
    let found = match subject.adapter {
        Some(_) => preflight::run(&runs, &folder, &mut plan)?,
        None => Some(Vec::new()),
    };
    let Some(found) = found else {
        return shard
            .map_or(Ok(exit_code::UNKNOWN), |shard| shard.end(End::Stopped, exit_code::UNKNOWN));
    };
    if plan.side_by_side == 0 {
        plan.side_by_side = plan.places_on(cores().min(CORES_MAX));
    }
    let budget = Budget {
        search: shard.as_ref().map_or(args.budget, |shard| shard.left_of(args.budget)),
        grace: extras.grace.unwrap_or(GRACE),
        explaining: extras.explain_budget.unwrap_or((args.budget / 4).max(EXPLAINING_MIN)),
        findings: args.findings.map(usize::from),
    };
    let origin = state.origin.as_ref().map(|origin| match &args.continued {
        Some(_) => folder.with_file_name(&origin.name),
        None => earlier.run(&origin.name).path,
    });
    // Shards may share their --out.
    let links_latest = args.continued.is_none() && shard.is_none();
    let hunt = Hunt::new(folder, state, plan, shard, origin);
    let code = hunt.run(&runs, found, budget)?;
    if let Some(run) = hunt.first_failed_run().filter(|_| links_latest) {
        report::files::link_latest(&std::path::absolute(&args.out)?, &run)?;
    }
    Ok(code)
}

/// Gives a new search the seed of a shard, or replaces it by the shard's unfinished one. Returns the
/// folder of that.
fn become_shard(
    shard: &ShardRecord,
    home: &SuiteFolder,
    state: &mut State,
) -> Result<Option<PathBuf>, BadUsage> {
    state.seed = stream(state.seed, &format!("shard {}", shard.shard));
    let Some(folder) = shard.unfinished(home) else { return Ok(None) };
    output::note(&format!("continuing {}", folder.display()));
    *state = State::read(&folder)?;
    Ok(Some(folder))
}

/// The parts of the machine that the runs of a plan use.
fn needs(plan: &Plan) -> Needs {
    let mut needs = Needs::default();
    if plan.world != Some(World::Real) {
        needs.add_sealed_runs();
    }
    if plan.world != Some(World::Sealed) {
        needs.add_real_runs(plan.space.faults(World::Real).into_iter().flat_map(fault_kind));
    }
    needs
}

/// The system and the state of a new search.
fn begin(
    args: &HuntArgs,
    extras: &HuntExtras,
    results: &SuiteFolder,
) -> Result<(Subject, State), BadUsage> {
    let subject = Subject::resolve(&args.system, extras.adapter.as_deref(), &args.out)?;
    let seed = args.seed.unwrap_or_else(random_seed);
    let mut state = State::new(subject.name().to_owned(), args.bug.clone(), seed);
    state.adapter = subject.adapter.as_deref().map(canonical);
    state.settings = extras.settings.clone().unwrap_or_default();
    if extras.from_latest
        && let Some((name, latest)) = searches(results).find(|(_, earlier)| {
            earlier.has_system_of(&state) && earlier.exit_code_of_runs() != exit_code::UNKNOWN
        })
    {
        output::note(&format!("starting from the search {name}"));
        state = latest.successor(name, args.bug.clone());
    }
    Ok((subject, state))
}

/// The system and the state of the search in this folder. `given` may be the new place of its
/// description.
fn continued(
    folder: &Path,
    given: Option<&Path>,
    out: &Path,
) -> Result<(Subject, State), BadUsage> {
    let mut state = State::read(folder)?;
    let subject = match given.or(state.adapter.as_deref()) {
        Some(path) => Subject::of_file(path, out)?,
        None => Subject::resolve(&state.system, None, out)?,
    };
    let adapter = subject.adapter.as_deref().map(canonical);
    let has_moved = state.adapter.as_ref().is_some_and(|path| !path.exists());
    if subject.name() != state.system || adapter != state.adapter && !has_moved {
        let source = |path: &Option<PathBuf>| {
            path.as_ref().map_or("built in".to_owned(), |path| path.display().to_string())
        };
        return Err(BadUsage(format!(
            "{} is a search of {} ({}), not of {} ({})\n\
             hint: leave out --continue to start a new search",
            folder.display(),
            state.system,
            source(&state.adapter),
            subject.name(),
            source(&adapter),
        )));
    }
    state.adapter = adapter;
    Ok((subject, state))
}

/// The one path of a file, whichever way leads to it.
fn canonical(path: &Path) -> PathBuf {
    std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

fn plan(args: &HuntArgs, subject: &Subject, state: &State) -> Result<Plan, BadUsage> {
    check_bug(state.bug.as_deref())?;
    let mut space = Space::new(subject, &state.settings)?;
    let only_real = subject.description.sealed_refusal().map(|_| World::Real);
    let mut arguments = system_arguments(subject);
    arguments.extend(state.bug.iter().map(|bug| format!("--bug={bug}")));
    let limit = args.time_limit;
    if !limit.is_zero() {
        let text = humantime::format_duration(limit).to_string();
        arguments.push(format!("--time-limit={text}"));
        arguments.extend((limit < SHORT_RUN).then(|| "--interval=2s".to_owned()));
        space.fix("time-limit", text);
    }
    let side_by_side = args.side_by_side.into();
    Ok(Plan {
        seed: state.seed,
        space,
        world: args.world.or(only_real),
        side_by_side,
        arguments,
        is_guided: true,
    })
}
