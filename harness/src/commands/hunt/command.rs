//! The subcommand `hunt`: its options, and the plan that follows from them.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use platform::output;
use report::exit_code;
use systems::{SystemEntry, system};

use super::archive::searches;
use super::driver::Hunt;
use super::search::Plan;
use super::state::State;
use crate::cli::World;
use crate::commands::suite::SuiteFolder;
use crate::run::options::random_seed;
use crate::sealed_world;
use crate::usage::{BadUsage, check_bug, duration, unknown};

/// Name of the folder in the results directory.
const GROUP: &str = "hunt";
/// Shorter runs have no room for the longest interval between faults that is drawn.
const SHORT_RUN: Duration = Duration::from_secs(12);
/// Most cores that are used without `--side-by-side`.
const CORES_MAX: usize = 8;
/// Time after the budget at which runs are stopped.
const GRACE: Duration = Duration::from_secs(30);

/// Options of `hunt`.
#[derive(Debug, Args)]
pub struct HuntArgs {
    /// The system under test; see `list systems`
    #[arg(long, default_value = "store", value_name = "NAME")]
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
    /// Duration of each run; 0s draws one of 10 to 30 s
    #[arg(long, default_value = "0s", value_parser = duration, value_name = "TIME")]
    pub time_limit: Duration,
    /// Make all runs in this world [default: both, if the system works in a sealed world]
    #[arg(long, value_enum)]
    pub world: Option<World>,
    /// Number of runs at the same time; 0 for about one on each core in each world
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=64))]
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
pub(crate) struct HuntExtras {
    /// Start with all that the latest search of this system in --out has learned, if there is one,
    /// and try its findings first; they count only if they occur again
    #[arg(long, conflicts_with_all = ["continued", "seed"])]
    from_latest: bool,
    /// Stop runs this long after the budget, and kill them after four times as long [default: 30s]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    grace: Option<Duration>,
}

/// Looks for violations until the time is up. Returns 1 if there are any. Must be called while the
/// process has one thread.
pub fn run(args: &HuntArgs) -> anyhow::Result<i32> {
    run_with(args, &HuntExtras::default())
}

pub(crate) fn run_with(args: &HuntArgs, extras: &HuntExtras) -> anyhow::Result<i32> {
    let results = SuiteFolder::new(&args.out, GROUP)?;
    let state = if let Some(folder) = &args.continued {
        State::read(folder)?
    } else if extras.from_latest
        && let Some((name, latest)) = searches(&results).find(|(_, state)| {
            state.system == args.system && state.exit_code() != exit_code::UNKNOWN
        })
    {
        output::note(&format!("starting from the search {name}"));
        latest.successor(name, args.bug.clone())
    } else {
        State::new(args.system.clone(), args.bug.clone(), args.seed.unwrap_or_else(random_seed))
    };
    let plan = plan(args, &state)?;
    let folder = if let Some(folder) = &args.continued {
        std::path::absolute(folder)?
    } else {
        let today = jiff::Timestamp::now().strftime("%Y-%m-%d").to_string();
        results.create(&today)?.path
    };
    let grace = extras.grace.unwrap_or(GRACE);
    Hunt::new(folder, state, plan).run(args.budget, grace, args.findings.map(usize::from))
}

fn plan(args: &HuntArgs, state: &State) -> anyhow::Result<Plan> {
    let system = usable_system(&state.system)?;
    check_bug(state.bug.as_deref())?;
    let world = match (sealed_world::check_system(system.name), args.world) {
        (Ok(()), world) => world,
        (Err(refusal), Some(World::Sealed)) => return Err(refusal.into()),
        (Err(_), _) => Some(World::Real),
    };
    let mut arguments = vec![format!("--system={}", system.name)];
    arguments.extend(state.bug.iter().map(|bug| format!("--bug={bug}")));
    let limit = args.time_limit;
    if !limit.is_zero() {
        arguments.push(format!("--time-limit={}", humantime::format_duration(limit)));
        arguments.extend((limit < SHORT_RUN).then(|| "--interval=2s".to_owned()));
    }
    let side_by_side = args.side_by_side.into();
    let mut plan = Plan { seed: state.seed, system, world, side_by_side, arguments };
    if side_by_side == 0 {
        let cores = std::thread::available_parallelism().map_or(1, usize::from).min(CORES_MAX);
        plan.side_by_side = plan.places_on(cores);
    }
    Ok(plan)
}

fn usable_system(name: &str) -> Result<&'static SystemEntry, BadUsage> {
    let known = || systems::SYSTEMS.iter().map(|entry| entry.name);
    let entry = system(name).ok_or_else(|| unknown("system", name, known()))?;
    entry.check_version().map_err(|reason| BadUsage(reason.to_string()))?;
    if entry.interfaces.is_empty() {
        return Err(BadUsage(format!(
            "the system {name} has no workloads of its own\nhint: `harness --adapter FILE`"
        )));
    }
    Ok(entry)
}
