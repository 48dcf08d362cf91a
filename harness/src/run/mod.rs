//! One run, from start to report:
//!
//! 1. create the run's folder and `run.json`, and start the nodes;
//! 2. main phase: operations and faults, recorded as they happen;
//! 3. heal all faults, and wait until the system has recovered;
//! 4. run the last operations, and stop the nodes;
//! 5. judge the history, and write the report.
//!
//! After phase 1 every recorded history is judged and reported, whatever fails.
//!
//! ```text
//! scheduler ──> runner ── workers ────> recorder ──> history.jsonl
//!                 │                        │
//!                 └── nemesis_thread       └──> crate `check` ──> crate `report`
//! ```

pub mod args;
pub(crate) mod child_runs;
pub mod cluster;
pub mod command_line;
mod excuses;
pub(crate) mod extras;
mod fatal_lines;
pub mod find_runs;
mod first_change;
mod following;
pub mod live_run;
mod log_watch;
pub mod memory_watch;
pub(crate) mod node_logs;
pub mod options;
pub(crate) mod outcome;
pub(crate) mod pool;
pub mod progress;
mod proof_of_service;
pub mod recorder;
mod recovery;
pub(crate) mod replicas;
pub mod role_watch;
pub mod run_folder;
pub mod run_series;
pub mod runner;
pub mod scheduler;
mod spec;
pub(crate) mod start;
pub mod stop;
mod store_program;
pub(crate) mod subject;
mod untested_faults;
mod upgrade;
pub(crate) mod warnings;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use check::budget::CheckBudget;
use check::promise;
use nemesis::fault::Requirement;
use nemesis::pausable::PausableClients;
use nemesis::record::FaultRecord;
use platform::disk::Disks;
use platform::namespaces::Entered;
use platform::{NodeId, Platform, output};
use report::files::{self, WriteError};
use report::results::{DESCRIPTION, FORMAT, Results, RunFacts, RunInfo};
use report::{analysis, exit_code, recorded_run, terminal};
use systems::{ReadMode, System, SystemOptions};
use workloads::checker::{Check, Verdict};
use workloads::generator::GeneratorOptions;
use workloads::history::Event;

use self::args::World;
use self::cluster::{Cluster, ClusterControl, ClusterError};
use self::extras::RunExtras;
use self::following::Following;
use self::live_run::LiveRun;
use self::log_watch::LogWatch;
use self::memory_watch::watch_memory;
use self::options::RunOptions;
use self::progress::ProgressPrinter;
use self::recorder::{HistoryRecorder, Recorder};
use self::role_watch::RoleWatch;
use self::run_folder::{RunFolder, RunFolderError};
use self::runner::{
    ClientFactory, Dispatched, Dispatcher, DispatcherOptions, FailFast, NemesisThread, RunnerError,
    Workers,
};
use self::scheduler::{Scheduler, SchedulerOptions};
pub use self::spec::RunSpec;
use self::stop::Stop;
use crate::scenario::{self, Scenario};
use systems::seed::stream;
use systems::setup::processes;

/// The platform of a run, and the reason for the choice.
pub struct ChosenPlatform {
    /// The platform.
    pub platform: Arc<dyn Platform>,
    /// The reason, for the report.
    pub why: String,
    /// The namespaces that this process entered, if any.
    pub namespaces: Option<Entered>,
}

/// The run could not be made, or its report could not be written.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The results folder could not be created.
    #[error(transparent)]
    Store(#[from] RunFolderError),
    /// The nodes could not be started.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A report file could not be written.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// Writing the history failed, or a worker or the nemesis did.
    #[error(transparent)]
    Runner(#[from] RunnerError),
    /// The thread of the nemesis or the signal handlers could not be started.
    #[error("prepare the run: {0}")]
    Prepare(#[from] std::io::Error),
}

/// A run that has a verdict.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Finished {
    /// The exit code of the command line: that of the results, unless the report could not be written.
    pub exit_code: i32,
    /// The verdict, the checks and the numbers, as in `results.json`.
    pub results: Results,
    /// The folder with the history, the logs and `report.html`.
    pub folder: PathBuf,
}

impl Finished {
    /// Passes if every check is valid and the system recovered.
    ///
    /// # Panics
    /// Otherwise, also if the run proves nothing, with its summary and the path of its report.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(self.exit_code == exit_code::VALID, "the run is not valid\n{}", self.summary());
    }

    /// The summary that the command line prints.
    pub fn summary(&self) -> String {
        let report = self.folder.join("report.html").display().to_string();
        match recorded_run::info(&self.folder) {
            Ok(info) => {
                let facts = &self.results.facts;
                terminal::summary(&info, facts, &self.results, &report, terminal::Colour::Never)
            }
            Err(error) => format!("exit code {}; {error}", self.exit_code),
        }
    }
}

/// The exit code of a run that may have been stopped before it recorded anything.
pub(crate) fn exit_code_of(finished: Option<Finished>) -> i32 {
    finished.map_or(exit_code::UNKNOWN, |finished| finished.exit_code)
}

/// Time for removing the data of a run from a cluster that the harness does not run.
const RELEASE_LIMIT: Duration = Duration::from_secs(60);

/// Makes one run. Returns the exit code.
pub async fn run(options: RunOptions, chosen: ChosenPlatform) -> Result<i32, RunError> {
    run_with(options, &RunExtras::default(), chosen).await.map(exit_code_of)
}

pub(crate) async fn run_with(
    options: RunOptions,
    extras: &RunExtras,
    chosen: ChosenPlatform,
) -> Result<Option<Finished>, RunError> {
    let stop = Stop::listen()?;
    let (run_folder, info) = begin(&options, extras, &chosen.why, chosen.platform.notes())?;
    let progress = ProgressPrinter::new(options.is_silent(), options.args.time_limit);
    progress.header(&info);
    let Some((recorded, cluster)) =
        operate(&options, extras, &chosen, &run_folder, progress, stop).await?
    else {
        return Ok(None);
    };
    let finished = conclude(&options, &info, recorded, &run_folder).await;
    if finished.exit_code == exit_code::VALID && !options.args.keep_data {
        cluster.remove_data();
    }
    Ok(Some(finished))
}

/// Phase 1 without the nodes: creates the folder of the run, and describes the run in it.
pub(crate) fn begin(
    options: &RunOptions,
    extras: &RunExtras,
    platform: &str,
    platform_notes: Vec<String>,
) -> Result<(RunFolder, RunInfo), RunError> {
    let args = &options.args;
    let started = jiff::Timestamp::now();
    let group = format!("{}-{}", options.workload.name, options.fault_names());
    let time = started.strftime("%Y%m%dT%H%M%SZ").to_string();
    let run_folder = RunFolder::create(&args.out, &group, &time, options.seed)?;
    if let Err(error) = files::link_latest(run_folder.root(), &run_folder.path()) {
        // Only `exec` and `check` on the current run need the record.
        tracing::warn!("{}", output::chain(&error));
    }
    let mut info = run_info(options, platform, platform_notes, &run_folder, started);
    extras.add_to(&mut info.options);
    files::write_run(&run_folder.path(), &info)?;
    report::own_workload::keep(&run_folder.path(), options.workload)?;
    let kept = scenario::of_run(&info.options, options.seed);
    let about = match args.world {
        World::Real => format!("The faults of {}.", info.run),
        // The harness inside reads the file, so the name of the run would be an input of the world.
        World::Sealed => "The faults of a run in a sealed world.".to_owned(),
    };
    Scenario::new(about, kept, scenario::steps(&options.plan))
        .write(&run_folder.file("scenario.toml"))?;
    Ok((run_folder, info))
}

/// The system of a run, and its cluster, which is not started yet.
pub(crate) fn assemble(
    options: &RunOptions,
    chosen: &ChosenPlatform,
    run_folder: &RunFolder,
) -> std::io::Result<(Arc<dyn System>, Arc<Cluster>)> {
    let args = &options.args;
    let system: Arc<dyn System> = Arc::from((options.system.build)(SystemOptions {
        cluster: run_folder.name().to_owned(),
        storage: args.storage,
        fsync: args.fsync,
        read_mode: args.read_mode,
        shards: args.shards,
        snapshot_entries: args.snapshot_entries,
        setup: options.setup.clone(),
        bug: args.bug.clone(),
        workload: options.workload.name,
        settings: options.settings.clone(),
        adapter: options.adapter.clone(),
        seed: stream(options.seed, "system"),
        folder: Some(run_folder.path()),
    }));
    let cluster = Cluster::new(
        chosen.platform.clone(),
        system.clone(),
        args.nodes,
        run_folder.file("nodes"),
        tokio::runtime::Handle::current(),
    );
    let disks = disks(options, chosen, cluster.nodes(), &run_folder.file("nodes"));
    let moved = options.setup.as_ref().is_some_and(|setup| setup.get(&processes::MOVED) > 0);
    let cluster = cluster.with_positions_of(system.clone());
    let programs =
        upgrade::programs(args, &options.description()).map_err(std::io::Error::other)?;
    let cluster = Arc::new(cluster.on_disks(disks).moved(moved).with_programs(programs));
    Ok((system, cluster))
}

/// Starts the nodes, and makes phases 2 to 4. Returns the recorded data, which are also in the
/// folder of the run; none if the run was stopped before the nodes served.
pub(crate) async fn operate(
    options: &RunOptions,
    extras: &RunExtras,
    chosen: &ChosenPlatform,
    run_folder: &RunFolder,
    progress: ProgressPrinter,
    mut stop: Stop,
) -> Result<Option<(Recorded, Arc<Cluster>)>, RunError> {
    let args = &options.args;
    let (system, cluster) = assemble(options, chosen, run_folder)?;
    let started = tokio::select! {
        started = cluster.start() => started,
        () = stop.wait() => {
            release(options, &system, &cluster).await;
            cluster.stop();
            output::note("stopped before the cluster served: nothing was recorded");
            return Ok(None);
        }
    };
    if let Err(error) = started {
        release(options, &system, &cluster).await;
        cluster.stop();
        return Err(error.into());
    }
    let live_run = announce(chosen, run_folder, &cluster)?;
    let setting = Setting { options, extras, chosen, run_folder };
    let recorded = record(setting, &system, &cluster, progress, stop.clone()).await;
    if args.hold && recorded.is_ok() && !stop.requested() {
        output::note(&format!(
            "the nodes are kept until Ctrl-C; such as: harness exec {} -- server ctl status",
            relative(run_folder.path())
        ));
        stop.wait().await;
    }
    drop(live_run);
    release(options, &system, &cluster).await;
    let findings = tokio::task::spawn_blocking({
        let cluster = cluster.clone();
        move || cluster.stop()
    })
    .await
    .unwrap_or_else(|_| vec!["the harness panicked while it stopped the nodes".to_owned()]);
    let mut recorded = recorded?;
    recorded.facts.node_findings.extend(findings);
    files::write_json(&run_folder.file("facts.json"), &recorded.facts)?;
    if !recorded.node_checks.is_empty() {
        files::write_json(&run_folder.file(recorded_run::NODE_CHECKS), &recorded.node_checks)?;
    }
    Ok(Some((recorded, cluster)))
}

/// Phase 5: judges the recorded data, and writes and prints the report.
pub(crate) async fn conclude(
    options: &RunOptions,
    info: &RunInfo,
    mut recorded: Recorded,
    run_folder: &RunFolder,
) -> Finished {
    let results = judge(options, info, &mut recorded, &run_folder.path()).await;
    let written = files::write_results(
        &run_folder.path(),
        info,
        &recorded.facts,
        &results,
        &recorded.events,
        &recorded.faults,
    );
    print_results(options, info, &recorded.facts, &results, run_folder);
    let exit_code = match written {
        Ok(_) => results.exit_code,
        Err(error) => {
            output::note(&format!("error: {}", output::chain(&error)));
            exit_code::worst([results.exit_code, exit_code::HARNESS_FAILURE])
        }
    };
    Finished { exit_code, results, folder: run_folder.path() }
}

/// Removes the data of the run from a cluster that the harness does not run.
pub(crate) async fn release(options: &RunOptions, system: &Arc<dyn System>, cluster: &Cluster) {
    if options.adapter.as_ref().is_none_or(|adapter| adapter.external.is_none()) {
        return;
    }
    let released = system.release(&cluster.addresses());
    let reason = match tokio::time::timeout(RELEASE_LIMIT, released).await {
        Ok(Ok(())) => return,
        Ok(Err(reason)) => reason,
        Err(_) => format!("the data of the run was not removed within {RELEASE_LIMIT:?}"),
    };
    output::note(&format!("warning: {reason}"));
}

/// Creates disks that can fail, if a fault of the run needs them and this machine supports them.
fn disks(options: &RunOptions, chosen: &ChosenPlatform, nodes: &[NodeId], root: &Path) -> Disks {
    if !options.needs(Requirement::Disk) {
        return Disks::none("this run has no disks that can fail");
    }
    let created = match (chosen.platform.disks(nodes, root), &chosen.namespaces) {
        (Some(created), _) => created,
        (None, Some(_)) => Disks::new(nodes, root),
        (None, None) => Ok(Disks::none("the platform has no mounts of its own")),
    };
    let disks = created.unwrap_or_else(|error| Disks::none(error.to_string()));
    if let Some(why) = disks.missing() {
        output::note(&format!(
            "disk faults will be skipped: {why}\nhint: `harness doctor` shows how to enable them"
        ));
    }
    disks
}

/// Tells other processes how to reach the nodes.
fn announce(
    chosen: &ChosenPlatform,
    run_folder: &RunFolder,
    cluster: &Cluster,
) -> Result<LiveRun, WriteError> {
    let own = i32::try_from(std::process::id()).unwrap_or(0);
    let pid = chosen.namespaces.map_or(own, |entered| entered.outside_pid);
    let address = |node: &NodeId| (node.to_string(), cluster.address(*node).to_string());
    let nodes = cluster.nodes().iter().map(address).collect();
    LiveRun::announce(&run_folder.path(), pid, chosen.namespaces.is_some(), nodes)
}

/// The recorded data of a run.
pub(crate) struct Recorded {
    /// The history, shared with the checker.
    pub(crate) events: Arc<Vec<Event>>,
    pub(crate) faults: Vec<FaultRecord>,
    pub(crate) facts: RunFacts,
    /// Checks that were made on the running nodes.
    pub(crate) node_checks: Vec<Check>,
}

/// The inputs of a run, and its folder.
struct Setting<'a> {
    options: &'a RunOptions,
    extras: &'a RunExtras,
    chosen: &'a ChosenPlatform,
    run_folder: &'a RunFolder,
}

/// Phases 2 to 4.
async fn record(
    Setting { options, extras, chosen, run_folder }: Setting<'_>,
    system: &Arc<dyn System>,
    cluster: &Arc<Cluster>,
    mut progress: ProgressPrinter,
    mut stop: Stop,
) -> Result<Recorded, RunError> {
    let args = &options.args;
    let history = HistoryRecorder::create(&run_folder.file("history.jsonl"))?;
    let schedule = Recorder::create(&run_folder.file("schedule.jsonl"))?;
    let plan = options.plan.clone();
    let left_out = options.left_out();
    if args.scenario.is_none() && !left_out.is_empty() {
        output::note(&format!(
            "the run is too short for {} of {} kinds of fault: {}\n\
             hint: a longer --time-limit, or more --faults-at-once",
            left_out.len(),
            options.faults.len(),
            left_out.join(", ")
        ));
    }
    let description = options.description();
    let generator = description.generator(
        options.workload,
        &GeneratorOptions {
            concurrency: options.concurrency,
            keys: usize::from(args.keys),
            seed: stream(options.seed, "generator"),
        },
    );
    let scheduler = Scheduler::new(
        SchedulerOptions {
            concurrency: options.concurrency,
            rate: (args.rate > 0.0).then_some(args.rate),
            time_limit: args.time_limit,
            seed: stream(options.seed, "scheduler"),
        },
        generator,
        &plan,
    );
    let nodes_of_workers: Vec<NodeId> = (0..options.concurrency)
        .map(|worker| cluster.nodes()[worker % cluster.nodes().len()])
        .collect();
    let interface = options.workload.interface;
    // The promises of local reads hold for a client that stays with its node.
    let follows = description.follows_leader() && args.read_mode == ReadMode::Linearizable;
    let following = follows.then(|| {
        Arc::new(Following::new(cluster.clone(), system.clone(), interface, options.concurrency))
    });
    let factory: ClientFactory = match following.clone() {
        Some(following) => Arc::new(move |worker| following.client(worker)),
        None => {
            let system = system.clone();
            let cluster = cluster.clone();
            let nodes = nodes_of_workers.clone();
            Arc::new(move |worker| {
                system.client(nodes[worker], cluster.address(nodes[worker]), interface)
            })
        }
    };
    let clients = PausableClients::new(options.concurrency);
    let mut workers = Workers::start(&clients, &factory, options.limits());
    tokio::select! {
        biased;
        () = workers.opened() => {}
        () = stop.wait() => {}
    }
    let addresses = cluster.addresses();
    let old_versions = match args.upgrade_to {
        Some(_) => Some(upgrade::Before::read(system.as_ref(), cluster).await),
        None => None,
    };
    let began = Instant::now();
    let mut nemesis = NemesisThread::start(
        chosen.platform.clone(),
        Arc::new(ClusterControl { cluster: cluster.clone(), clients }),
        cluster.nodes().to_vec(),
        plan,
        began,
    )?;
    let began_at = jiff::Timestamp::now().as_nanosecond();
    let roles = RoleWatch::start(cluster.clone(), &run_folder.file("roles.jsonl"), began)?;
    let logs = LogWatch::start(cluster.clone(), &run_folder.path(), began, options.first_fault())?;
    progress.began(began);
    let mut background = system.background_clients(&addresses);
    let memory = options.setup.as_ref().map_or(0, |setup| setup.get(&processes::MEMORY));
    // The memory of a process is not repeated exactly.
    if memory > 0 && args.world == World::Real {
        background.add(|findings| watch_memory(cluster.clone(), memory, findings));
    }
    let mut dispatcher = Dispatcher::new(
        DispatcherOptions {
            began,
            nodes_of_workers: nodes_of_workers.iter().map(NodeId::to_string).collect(),
            progress: Box::new(move |now| progress.update(now)),
            fail_fast: if args.fail_fast {
                let expectations = options.promise.expectations(options.workload);
                FailFast::new(&expectations, options.workload.total)
            } else {
                None
            },
        },
        scheduler,
        workers,
        history,
        schedule,
        stop,
    );
    dispatcher.follow(following);
    let mut facts = RunFacts {
        recovery_limit: options.args.recovery_limit.as_nanos() as u64,
        began_at: u64::try_from(began_at).ok(),
        ..RunFacts::default()
    };
    let mut dispatched = Dispatched::default();
    if let Err(error) = dispatcher.run_main(&mut nemesis, &mut dispatched).await {
        facts.harness_failures.push(output::chain(&error));
    }
    let untested = untested_faults::untested(
        &dispatched.faults,
        &options.plan,
        dispatcher.events(),
        args.time_limit,
    );
    if let Err(error) = dispatcher.record_faults(untested, &mut dispatched) {
        facts.harness_failures.push(output::chain(&error));
    }
    facts.interrupted = dispatched.interrupted;
    if let Some(proved) = &dispatched.proved {
        output::note(&format!("--fail-fast ends the run: {}", report::shown::line(proved)));
    }
    facts.proved = dispatched.proved.take();
    let not_undone = dispatched.faults.iter().filter_map(|fault| fault.heal_failure.clone());
    facts.harness_failures.extend(not_undone);
    facts.harness_failures.extend(cluster.disk_failures());
    let healed = began.elapsed();
    facts.final_heal = Some(healed.as_nanos() as u64);
    background.limit_load();
    let measured =
        recovery::measure(system.as_ref(), cluster, &mut dispatcher, options, &mut facts);
    if let Err(error) = measured.await {
        facts.harness_failures.push(output::chain(&error));
    }
    if let Some(settle) = extras.settle.or(description.settle()) {
        // Also after Ctrl-C, because early final reads would look like lost writes.
        tokio::time::sleep(settle).await;
    }
    if facts.harness_failures.is_empty()
        && let Err(error) = dispatcher.run_final().await
    {
        facts.harness_failures.push(output::chain(&error));
    }
    facts.end = began.elapsed().as_nanos() as u64;
    facts.node_findings = background.leave().await;
    match roles.stop().await {
        Ok(roles) => facts.roles = roles,
        Err(error) => facts.harness_failures.push(format!("record roles: {error}")),
    }
    match logs.stop().await {
        Ok(_) if description.log_rules().never_has_errors() => {}
        Ok(quiet) => cluster.allow_errors_outside(&quiet),
        Err(error) => facts.harness_failures.push(format!("record the times of logs: {error}")),
    }
    let (events, shed) = dispatcher.finish();
    facts.shed_starts = shed;
    let replicas = replicas::check(system.as_ref(), &addresses).await;
    // Replicas that have not caught up cannot be compared, and the recovery names them.
    let is_news = |check: &Check| check.verdict != Verdict::Unknown || facts.recovery.is_some();
    let mut node_checks = Vec::from_iter(replicas.filter(is_news));
    if let Some(old) = old_versions {
        node_checks.push(old.check(system.as_ref(), cluster).await);
    }
    Ok(Recorded { events: Arc::new(events), faults: dispatched.faults, facts, node_checks })
}

/// Phase 5.
async fn judge(
    options: &RunOptions,
    info: &RunInfo,
    recorded: &mut Recorded,
    folder: &Path,
) -> Results {
    let budget =
        CheckBudget::start(options.args.check_time_budget, options.args.check_memory_budget);
    let (workload, promise) = (options.workload, options.promise);
    let events = recorded.events.clone();
    let judged =
        tokio::task::spawn_blocking(move || promise::checks(workload, promise, &events, &budget));
    let mut checks: Vec<Check> = judged.await.unwrap_or_else(|_| {
        recorded.facts.harness_failures.push("the checker panicked".to_owned());
        vec![promise::checker_panicked()]
    });
    checks.append(&mut recorded.node_checks);
    let Recorded { facts, events, faults, .. } = recorded;
    analysis::analyze_with_logs(Some(folder), info, facts, events, faults, checks)
}

fn print_results(
    options: &RunOptions,
    info: &RunInfo,
    facts: &RunFacts,
    results: &Results,
    run_folder: &RunFolder,
) {
    if options.args.json {
        let text = serde_json::to_string_pretty(results).unwrap_or_default();
        output::result(&format!("{text}\n"));
    } else if !options.args.quiet {
        let colour = terminal::Colour::for_stream(&std::io::stdout());
        let path = relative(run_folder.file("report.html"));
        output::result(&format!("{}\n", terminal::summary(info, facts, results, &path, colour)));
    }
}

/// The path relative to the current directory, if it is below.
fn relative(path: PathBuf) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(&here).unwrap_or(&path).display().to_string()
}

fn run_info(
    options: &RunOptions,
    platform: &str,
    platform_notes: Vec<String>,
    run_folder: &RunFolder,
    started: jiff::Timestamp,
) -> RunInfo {
    let args = &options.args;
    let description = options.description();
    let mut recorded = serde_json::to_value(args).unwrap_or_default();
    recorded[DESCRIPTION] = serde_json::json!({
        "name": description.name(),
        "version": description.version().unwrap_or_default(),
        "ignores": warnings::ignored(&description),
    });
    RunInfo {
        format: FORMAT,
        run: run_folder.name().to_owned(),
        world: args.world.to_string(),
        started: started.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        workload: options.workload.name.to_owned(),
        faults: options.promised_faults(),
        system: options.system.name.to_owned(),
        nodes: args.nodes,
        seed: options.seed,
        command: command_line::command(options.seed),
        platform: platform.to_owned(),
        platform_notes,
        setup: options.setup.as_ref().map(ToString::to_string),
        bug: args.bug.clone(),
        options: recorded,
        version: crate::host::version(),
        host: crate::host::facts(&run_folder.path()),
    }
}
