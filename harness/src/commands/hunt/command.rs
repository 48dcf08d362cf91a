//! The subcommand `hunt`.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use clap::Args;
use platform::output;
use report::recorded_run::RecordedRun;
use report::{exit_code, files, words};
use systems::system;

use super::behaviour::behaviour;
use super::findings::{Finding, Findings};
use super::page;
use super::search::Search;
use crate::cli::World;
use crate::commands::suite::{Limits, RunRecord, SuiteFolder, execute};
use crate::run::child_runs::ChildRuns;
use crate::sealed_world;
use crate::usage::{BadUsage, check_bug, duration, unknown};

/// Name of the folder in the results directory.
const GROUP: &str = "hunt";
/// Parts of the time for which new behaviours are counted.
const PARTS: usize = 10;
/// Shorter runs have no room for the longest interval between faults that is drawn.
const SHORT_RUN: Duration = Duration::from_secs(12);

/// Options of `hunt`.
#[derive(Debug, Args)]
pub struct HuntArgs {
    /// The system under test; see `list systems`
    #[arg(long, default_value = "store", value_name = "NAME")]
    pub system: String,
    /// Time for the search
    #[arg(long, default_value = "10m", value_parser = duration, value_name = "TIME")]
    pub budget: Duration,
    /// Duration of each run
    #[arg(long, default_value = "20s", value_parser = duration, value_name = "TIME")]
    pub time_limit: Duration,
    /// Make all runs in this world [default: most in a sealed world, if the system works there]
    #[arg(long, value_enum)]
    pub world: Option<World>,
    /// Number of runs at the same time
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=64))]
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

/// The state that the simulation shares with the real runs.
struct Hunt {
    began: Instant,
    findings: Mutex<Findings>,
    has_ended: AtomicBool,
    simulated: AtomicU64,
}

impl Hunt {
    fn findings(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a violation, and prints it if its kind is new. Returns whether it is.
    fn tell(&self, finding: Finding) -> bool {
        let text = self.findings().add(finding, self.began.elapsed());
        text.inspect(|text| output::result(text)).is_some()
    }
}

/// Looks for violations until the time is up. Returns 1 if there are any. Must be called while the
/// process has one thread.
pub fn run(args: &HuntArgs) -> anyhow::Result<i32> {
    let known = || systems::SYSTEMS.iter().map(|entry| entry.name);
    let entry = system(&args.system).ok_or_else(|| unknown("system", &args.system, known()))?;
    entry.check_version().map_err(|reason| BadUsage(reason.to_string()))?;
    check_bug(args.bug.as_deref())?;
    if entry.interfaces.is_empty() {
        return Err(BadUsage(format!(
            "the system {} has no workloads of its own\nhint: `harness --adapter FILE`",
            entry.name
        ))
        .into());
    }
    let world = match (sealed_world::check_system(entry.name), args.world) {
        (Ok(()), world) => world,
        (Err(refusal), Some(World::Sealed)) => return Err(refusal.into()),
        (Err(_), _) => Some(World::Real),
    };
    let started = jiff::Timestamp::now().strftime("%Y-%m-%d").to_string();
    let folder = SuiteFolder::new(&args.out, GROUP)?.create(&started)?;
    let seed = args.seed.unwrap_or_else(crate::run::options::random_seed);
    let runs = ChildRuns::prepare()?;
    let hunt = Hunt {
        began: Instant::now(),
        findings: Mutex::default(),
        has_ended: AtomicBool::new(false),
        simulated: AtomicU64::new(0),
    };
    let mut arguments = vec![
        format!("--system={}", entry.name),
        format!("--time-limit={}", humantime::format_duration(args.time_limit)),
    ];
    arguments.extend(args.bug.iter().map(|bug| format!("--bug={bug}")));
    if args.time_limit < SHORT_RUN {
        arguments.push("--interval=2s".to_owned());
    }
    let search = RefCell::new(Search::new(seed, entry, world, arguments));
    let mut news = [0_usize; PARTS];
    let (mut number, mut failed) = (0, 0);
    let made = std::thread::scope(|scope| {
        #[cfg(feature = "simulation")]
        if entry.name == "store" {
            scope.spawn(|| simulate(&hunt, seed, args));
        }
        #[cfg(not(feature = "simulation"))]
        let _ = scope;
        let limits = Limits {
            side_by_side: usize::from(args.side_by_side),
            deadline: Some(hunt.began + args.budget),
            reruns: 0,
        };
        let more = || vec![search.borrow_mut().next()];
        let made = execute(&runs, &folder.path, Vec::new(), limits, more, |run| {
            number += 1;
            if matches!(run.exit_code, exit_code::HARNESS_FAILURE | exit_code::BAD_USAGE) {
                failed += 1;
                if number == 1 && world.is_none() {
                    output::note("the first sealed run failed; all further runs are real");
                    search.borrow_mut().world = Some(World::Real);
                }
            }
            let new = learn(&mut search.borrow_mut(), &hunt, &folder.path, &run);
            let part = hunt.began.elapsed().as_secs_f64() / args.budget.as_secs_f64();
            news[((part * PARTS as f64) as usize).min(PARTS - 1)] += new;
            Ok(())
        });
        hunt.has_ended.store(true, Ordering::Relaxed);
        made
    });
    made?;
    let simulated = words::counted(hunt.simulated.load(Ordering::Relaxed), "simulated cluster");
    let runs = format!("{number}, of which {failed} could not be made; {simulated}");
    let findings = hunt.findings();
    conclude(&folder.path, entry.name, &runs, &findings, &search.borrow(), &news)?;
    Ok(match findings.0.len() {
        0 if number > 0 && failed == number => exit_code::HARNESS_FAILURE,
        0 => exit_code::VALID,
        _ => exit_code::INVALID,
    })
}

/// Writes the files of the search, and prints its summary.
fn conclude(
    folder: &Path,
    system: &str,
    runs: &str,
    findings: &Findings,
    search: &Search,
    news: &[usize],
) -> Result<(), files::WriteError> {
    let (gaps, index) = (search.gaps(), folder.join("index.html"));
    files::write_json(&folder.join("findings.json"), findings)?;
    files::write_atomically(&index, page::render(system, runs, findings, news, &gaps).as_bytes())?;
    let news: Vec<String> = news.iter().map(usize::to_string).collect();
    let (never, acted): (Vec<_>, Vec<_>) = gaps.iter().partition(|gap| gap.never_acted.is_some());
    let missing: usize = acted.iter().map(|gap| gap.workloads.len() + gap.events.len()).sum();
    output::result(&format!(
        "\nruns        {runs}\n\
        behaviours  {}, new in each tenth of the time: {}\n\
        not reached {} of {} kinds of fault, and {missing} combinations of the others\n\
        findings    {}\n{}results     {}\nindex       {}\n",
        words::count(search.behaviours() as u64),
        news.join(" "),
        never.len(),
        gaps.len(),
        findings.0.len(),
        findings.summary(),
        folder.display(),
        index.display(),
    ));
    Ok(())
}

/// Reads a run: its violation, and its behaviour. Returns the number of new behaviours.
fn learn(search: &mut Search, hunt: &Hunt, root: &Path, run: &RunRecord) -> usize {
    let found = Finding::of_run(root, run);
    if run.repetition {
        hunt.findings().add_repetition(run.seed, found.as_ref());
    } else if found.is_some_and(|found| hunt.tell(found)) {
        let report = root.join(run.folder.as_deref().unwrap_or_default()).join("report.html");
        output::result(&format!("  report  {}\n", report.display()));
        search.confirm(run.seed);
    }
    let Some(folder) = run.folder.as_ref().map(|folder| root.join(folder)) else { return 0 };
    let Ok(read) = RecordedRun::read(&folder) else { return 0 };
    search.coverage.add(&read.info.workload, &read.faults, &read.facts.roles);
    let new = search.learn(run.seed, read.info.setup.clone(), behaviour(&folder, &read));
    if run.repetition || matches!(run.exit_code, exit_code::VALID | exit_code::UNKNOWN) {
        // Only runs with a violation or a failure are of use later.
        let _ = std::fs::remove_dir_all(folder);
    }
    new
}

/// Simulates clusters of the store on one core until the search ends.
#[cfg(feature = "simulation")]
fn simulate(hunt: &Hunt, seed: u64, args: &HuntArgs) {
    use crate::simulation::{SimulationOptions, first_violation};

    /// Seeds that are run between two looks at the end of the search.
    const SEEDS: u64 = 4;
    let bug = args.bug.as_deref();
    let mut options = SimulationOptions::standard(seed);
    options.bug = bug.and_then(planted_bugs::Bug::from_name);
    let again = bug.map_or_else(String::new, |bug| format!(" --bug {bug}"));
    let mut next = seed % crate::commands::suite::SEEDS;
    while !hunt.has_ended.load(Ordering::Relaxed) {
        match first_violation(next..next + SEEDS, &options) {
            Some((seed, violation)) => {
                hunt.simulated.fetch_add(seed + 1 - next, Ordering::Relaxed);
                next = seed + 1;
                let text = violation.to_string();
                hunt.tell(Finding::simulated(seed, &text, &again));
            }
            None => {
                hunt.simulated.fetch_add(SEEDS, Ordering::Relaxed);
                next += SEEDS;
            }
        }
    }
}
