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
//! spec ──> prepare ──> process ──> nodes ──> phases ─┬─ load ──> history.jsonl ──> crate `check`
//!                         └─> simulation             └─ watchers, logs             └─> crate `report`
//! ```
//!
//! `records` has the folders of runs. Nothing here knows of several runs: that is `campaign`.

pub mod combined;
pub mod command_line;
pub mod detection;
mod fail_fast;
mod finished;
pub mod judging;
pub mod load;
pub mod load_source;
pub mod logs;
pub mod nodes;
pub mod phases;
pub mod prepare;
pub mod process;
pub mod read_only;
pub mod recorded;
pub mod records;
mod run_info;
pub mod simulation;
pub mod spec;
pub mod start;
pub mod story;
pub mod watchers;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use check::budget::CheckBudget;
use check::promise;
use platform::disk::Disks;
use platform::{NodeId, output};
use record::program;
use record::stop::{self, Reaction};
use report::analysis::Judged;
use report::exit_code::{Exit, Tally};
use report::files::{self, WriteError};
use report::metrics::Recording;
use report::results::RunInfo;
use report::{analysis, checklist, recorded_run};
use systems::seed::stream_seed;
use systems::setup::processes;
use systems::{System, SystemOptions};
use workloads::checker::Check;

pub use self::finished::Finished;
pub use self::finished::{judge_recorded, tally_of};
use self::nodes::cluster::Cluster;
pub(crate) use self::phases::recording::Recorded;
use self::phases::recording::RunError;
pub use self::phases::recording::{Setting, run_recorded_phases};
use self::prepare::resolved::ResolvedRun;
use self::prepare::upgrade;
use self::process::ChosenPlatform;
use self::process::progress::ProgressPrinter;
use self::process::stop::Stop;
pub use self::recorded::Run;
use self::records::disk_space::{self, DiskWatch};
use self::records::live_run::LiveRun;
use self::records::run_folder::RunFolder;
use self::records::{machine_paths, own_files, recorded_variables};
pub use self::spec::RunSpec;
pub use self::spec::World;
use crate::scenario::{self, Scenario};

/// Time for removing the data of a run from a cluster that the harness does not run.
const RELEASE_LIMIT: Duration = Duration::from_secs(60);

/// Executes one real run. `None` if it was stopped before its nodes served.
pub async fn execute_real_run(
    options: ResolvedRun,

    chosen: ChosenPlatform,
) -> Result<Option<Finished>, RunError> {
    let reaction = stop::react(Reaction::WindDown);
    let stop = Stop::of_process();
    let (run_folder, info) = create_run_folder(&options, &chosen.why, chosen.platform.notes())?;
    let progress = ProgressPrinter::new(options.is_silent(), options.spec.time_limit);
    progress.header(&info);
    let mut disk = DiskWatch::new(&run_folder.path(), options.spec.nodes);
    let made = disk.during(start_and_record(&options, &chosen, &run_folder, progress, stop)).await;
    let faults = made.iter().flatten().next().map_or(&[][..], |(recorded, _)| &recorded.faults);
    let was_disk_too_full = disk.last_look(faults);
    let made = made.inspect_err(|_| match was_disk_too_full {
        true => output::note(&format!("warning: {}", report::withdrawal::DISK_TOO_FULL)),
        false => Run::read(&run_folder.path()).iter().for_each(|run| {
            detection::stacks::advice(run, &options.spec).lines().for_each(output::note)
        }),
    });
    let Some((mut recorded, cluster)) = made? else { return Ok(None) };
    recorded.facts.was_disk_too_full = was_disk_too_full;
    // The files now have all that `report` or a continued campaign needs to check the run.
    drop(reaction);
    let finished = conclude(&options, &info, recorded, &run_folder).await;
    if finished.results.exit() == Exit::Valid && !options.spec.keep_data {
        cluster.remove_data();
    }
    own_files::record_own_run(&finished.folder);
    Ok(Some(finished))
}

/// Phase 1 without the nodes: creates the folder of the run, and describes the run in it.
pub fn create_run_folder(
    options: &ResolvedRun,
    platform: &str,
    platform_notes: Vec<String>,
) -> Result<(RunFolder, RunInfo), RunError> {
    let spec = &options.spec;
    disk_space::refuse_if_too_full(&spec.out)?;
    let started = jiff::Timestamp::now();
    let group = format!("{}-{}", options.workload_names(), options.fault_names());
    let time = started.strftime("%Y%m%dT%H%M%SZ").to_string();
    let run_folder = RunFolder::create(&spec.out, &group, &time, options.seed)?;
    if let Err(error) = records::run_folder::link_latest(run_folder.root(), &run_folder.path()) {
        // Only `exec` and `check` on the current run need the record.
        tracing::warn!("{error:#}");
    }
    let info = run_info::describe(options, platform, platform_notes, &run_folder, started);
    files::write_run(&run_folder.path(), &info)?;
    machine_paths::record_run(&run_folder.path(), run_folder.root())?;
    recorded_variables::record(&run_folder.path(), &options.adapter_file())?;
    combined::keep_own_workloads(&run_folder.path(), &options.parts)?;
    let kept = scenario::of_run(info.options.all(), options.seed);
    let about = match spec.world {
        World::Real => format!("The faults of {}.", info.run),
        // The harness inside reads the file, so the name of the run would be an input of the world.
        World::Sealed => "The faults of a simulated run.".to_owned(),
    };
    let text = Scenario::new(about, kept, scenario::steps(&options.plan)).text();
    own_files::write(&run_folder.file(scenario::FILE), text.as_bytes())?;
    Ok((run_folder, info))
}

/// The system of a run, and its cluster, which is not started yet.
pub fn build_system_and_cluster(
    options: &ResolvedRun,
    chosen: &ChosenPlatform,
    run_folder: &RunFolder,
) -> std::io::Result<(Arc<dyn System>, Arc<Cluster>)> {
    let spec = &options.spec;
    if chosen.namespaces.is_some() {
        platform::machine::link_run(&run_folder.path())?;
    }
    if spec.crash_stacks {
        chosen.platform.process().record_crash_stacks();
    }
    let system: Arc<dyn System> = Arc::from((options.system.build)(SystemOptions {
        cluster: run_folder.name().to_owned(),
        storage: spec.storage,
        fsync: spec.fsync,
        read_mode: spec.read_mode,
        shards: spec.shards,
        snapshot_entries: options.snapshot_entries(),
        sessions: processes::session_limit(
            options.concurrency,
            spec.time_limit + spec.recovery_limit,
        ),
        setup: options.setup.clone(),
        bug: spec.bug.clone(),
        workload: options.first().workload.name,
        settings: options.settings.clone(),
        adapter: options.adapter.clone(),
        seed: stream_seed(options.seed, "system"),
        folder: Some(run_folder.path()),
    }));
    let cluster = Cluster::new(
        chosen.platform.clone(),
        system.clone(),
        spec.nodes,
        run_folder.file("nodes"),
        tokio::runtime::Handle::current(),
    );
    let disks = if options.has_disks() {
        disks(chosen, cluster.nodes(), &run_folder.file("nodes"))
    } else {
        Disks::none("this run has no disks that can fail")
    };
    disks.set_model(spec.disk_model.unwrap_or_default()).map_err(std::io::Error::other)?;
    let moved = options.setup.as_ref().is_some_and(|setup| setup.get(&processes::MOVED) > 0);
    let cluster = cluster.with_services(options.adapter_file().services(spec.nodes));
    let mut cluster = cluster.with_positions_of(system.clone());
    let mut strikes = options.plan.iter().filter_map(nemesis::faults::event_triggered_fault);
    if strikes.any(|strike| strike.trigger.reaches_first_start(strike.from)) {
        cluster.expect_faults_in_first_start();
    }
    cluster.may_have_single_copies = options.adapter.is_some();
    let programs =
        upgrade::programs(spec, &options.adapter_file()).map_err(std::io::Error::other)?;
    let cluster =
        Arc::new(cluster.on_disks(disks).with_address_move(moved).with_programs(programs));
    Ok((system, cluster))
}

/// Starts the nodes, and executes phases 2 to 4. Returns the recorded data, which are also in the folder of the run;
/// `None` if the run was stopped before the nodes served.
pub(crate) async fn start_and_record(
    options: &ResolvedRun,
    chosen: &ChosenPlatform,
    run_folder: &RunFolder,
    progress: ProgressPrinter,
    mut stop: Stop,
) -> Result<Option<(Recorded, Arc<Cluster>)>, RunError> {
    let spec = &options.spec;
    let (system, cluster) = build_system_and_cluster(options, chosen, run_folder)?;
    cluster.write_journal_to(run_folder.file(crate::node_journal::FILE))?;
    let started = tokio::select! {
        started = cluster.start() => started,
        () = stop.wait() => {
            remove_run_data(options, &system, &cluster).await;
            cluster.stop();
            output::note("stopped before the cluster was ready: nothing was recorded");
            return Ok(None);
        }
    };
    process::overtime::end();
    if let Err(error) = started {
        let limits = resources::limits::check_files();
        resources::limits::hard_limit_warning().inspect(|warning| output::note(warning));
        remove_run_data(options, &system, &cluster).await;
        cluster.stop();
        limits.map_err(|limit| std::io::Error::other(format!("{limit}\n{error}")))?;
        logs::crashes::write_of_nodes(
            &run_folder.path(),
            cluster.start_failure(&error).as_slice(),
        )?;
        return Err(error.into());
    }
    let live_run = announce(chosen, run_folder, &cluster)?;
    let setting = Setting { options, chosen, run_folder };
    let (stop_watch, watch_stopped) = tokio::sync::oneshot::channel();
    let watch = tokio::spawn(cluster.clone().watch(watch_stopped));
    let recorded = run_recorded_phases(setting, &system, &cluster, progress, stop.clone()).await;
    drop(stop_watch);
    // Without the watch, an exit is only noticed later.
    let _ = watch.await;
    if spec.hold && recorded.is_ok() && !stop.is_requested() {
        output::note(&format!(
            "the nodes keep running until Ctrl-C; to reach them, try: {} exec {} -- server ctl status",
            program::command(),
            relative_to_cwd(run_folder.path())
        ));
        stop.wait().await;
        stop::dismiss();
    }
    drop(live_run);
    remove_run_data(options, &system, &cluster).await;
    let is_healthy = recorded.as_ref().is_ok_and(|it| it.facts.recovery.is_some());
    let must_end = is_healthy
        && !stop.is_requested()
        && spec.control.is_none()
        && options.adapter_file().stops_at_end();
    if must_end {
        system.end_client_programs();
    }
    let crashes = tokio::task::spawn_blocking({
        let cluster = cluster.clone();
        move || cluster.stop_with_failures(must_end)
    })
    .await
    .unwrap_or_else(|_| {
        vec![logs::crashes::reported("the harness panicked while it stopped the nodes".to_owned())]
    });
    let mut recorded = recorded?;
    recorded.facts.harness_failures.extend(system.flush_assertions().err());
    recorded.facts.node_findings.extend(crate::failure::sentences(&crashes));
    recorded.node_failures.extend(crashes);
    let is_down = recorded.facts.final_heal.is_some() && recorded.facts.recovery.is_none();
    if is_down || !recorded.node_failures.is_empty() {
        resources::limits::hard_limit_warning().inspect(|warning| output::note(warning));
    }
    if let Err(error) = resources::limits::check_files() {
        // A lack of files in the harness reaches the nodes through their disks.
        recorded.node_failures.clear();
        if let Some(crash) = std::mem::take(&mut recorded.facts.node_findings).pop() {
            let reason = "the harness was short of files, which may be the cause";
            recorded.node_checks.push(checklist::unknown_check(checklist::CRASH, crash, reason));
        }
        recorded.facts.harness_failures.insert(0, error.to_string());
    }
    logs::crashes::write_of_nodes(&run_folder.path(), &recorded.node_failures)?;
    if !recorded.node_checks.is_empty() {
        files::write_json(&run_folder.file(recorded_run::NODE_CHECKS), &recorded.node_checks)?;
    }
    // This file comes last, because it marks the run as complete.
    files::write_json(&run_folder.file("facts.json"), &recorded.facts)?;
    Ok(Some((recorded, cluster)))
}

/// Phase 5: checks the recorded data, and writes and prints the report.
async fn conclude(
    options: &ResolvedRun,
    info: &RunInfo,
    mut recorded: Recorded,
    run_folder: &RunFolder,
) -> Finished {
    let judged = check_recorded_data(options, info, &mut recorded, &run_folder.path()).await;
    publish(options, judged, run_folder)
}

/// Writes and prints the results.
fn publish(options: &ResolvedRun, mut judged: Judged<'_>, run_folder: &RunFolder) -> Finished {
    let run = Run::of_judged(&run_folder.path(), &judged);
    if let Err(error) = write_results(&run, &judged, options.spec.is_disposable) {
        let reason = output::format_error_chain(&error);
        output::note(&format!("error: {reason}"));
        let results = &mut judged.results;
        results.facts.harness_failures.push(reason);
        let tally: Tally = [results.exit(), Exit::HarnessFailure].into_iter().collect();
        results.exit_code = tally.exit_code();
    }
    print_results(options, &judged, &run);
    let results = judged.results;
    Finished { exit_code: results.exit_code, results, folder: run_folder.path() }
}

/// Writes the results and the failures of a run. Nobody reads the pages and metrics of a disposable run without a
/// failure, and they would take a tenth of its time.
fn write_results(run: &Run, judged: &Judged<'_>, is_disposable: bool) -> Result<(), WriteError> {
    let folder = run.folder();
    own_files::write_json(&folder.join(recorded::FAILURES), &run.failures())?;
    if is_disposable && judged.results.exit() == Exit::Valid {
        return files::write_json(&folder.join("results.json"), &judged.results);
    }
    files::write_judged(folder, judged, &story::shown::failures(run), own_files::write).map(drop)
}

/// Removes the data of the run from a cluster that the harness does not run.
pub async fn remove_run_data(options: &ResolvedRun, system: &Arc<dyn System>, cluster: &Cluster) {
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

/// Creates disks that can fail, if this machine supports them.
fn disks(chosen: &ChosenPlatform, nodes: &[NodeId], root: &Path) -> Disks {
    let created = match (chosen.platform.disks(nodes, root), &chosen.namespaces) {
        (Some(created), _) => created,
        (None, Some(_)) => Disks::new(nodes, root),
        (None, None) => Ok(Disks::none("this platform has no private mounts")),
    };
    let disks = created.unwrap_or_else(|error| Disks::none(error.to_string()));
    if let Some(why) = disks.missing_reason() {
        output::note(&format!(
            "disk faults will be skipped: {why}\nhint: `{} doctor` shows how to enable them",
            program::command()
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

/// Phase 5: checks the recorded data.
pub async fn check_recorded_data<'a>(
    options: &ResolvedRun,
    info: &'a RunInfo,
    recorded: &'a mut Recorded,
    folder: &Path,
) -> Judged<'a> {
    let budget =
        CheckBudget::start(options.spec.check_time_budget, options.spec.check_memory_budget);
    let parts = options.parts.clone();
    let effects = options.effects();
    let events = recorded.events.clone();
    let faults = recorded.faults.clone();
    let facts = recorded.facts.clone();
    let judged = tokio::task::spawn_blocking(move || {
        judging::checks(&parts, &effects, &events, &faults, &facts, &budget)
    });
    let mut checks: Vec<Check> = judged.await.unwrap_or_else(|_| {
        recorded.facts.harness_failures.push("the checker panicked".to_owned());
        vec![promise::checker_panicked()]
    });
    checks.append(&mut recorded.node_checks);
    let Recorded { facts, events, faults, .. } = recorded;
    analysis::analyze_with_metrics(
        Some(folder),
        Recording::new(info, facts, events, faults),
        checks,
    )
}

fn print_results(options: &ResolvedRun, judged: &Judged<'_>, run: &Run) {
    if options.spec.json {
        let text = serde_json::to_string_pretty(judged).unwrap_or_default();
        output::result(&format!("{text}\n"));
    } else if !options.spec.quiet {
        let path = relative_to_cwd(run.folder().join("report.html"));
        let summary = story::shown::summary(run, judged, &path);
        let next = next_steps(options, judged.results.exit(), run.folder());
        let stacks = detection::stacks::advice(run, &options.spec);
        let remedies = detection::remedies::advice(run, &options.spec);
        output::result(&format!("{summary}{stacks}{remedies}{next}\n"));
    }
}

/// The lines that say what to do about a run that is invalid or unknown.
fn next_steps(options: &ResolvedRun, exit: Exit, folder: &Path) -> String {
    let command = command_line::program();
    let run = program::quoted(std::ffi::OsStr::new(&relative_to_cwd(folder)));
    let why = if options.spec.is_simulated() {
        format!("{command} why {run}  # find the deciding moment")
    } else {
        "with --world simulated a failure repeats exactly, and `why` finds the deciding moment"
            .to_owned()
    };
    match exit {
        Exit::Invalid => {
            format!(
                "next        {command} shrink {run}  # find a smaller scenario\n{:12}{why}\n",
                ""
            )
        }
        Exit::Unknown if !options.spec.crash_stacks => {
            "next        docs/guides/unknown.md has a remedy for each reason\n".to_owned()
        }
        _ => String::new(),
    }
}

/// The path relative to the current directory, if it is below.
pub fn relative_to_cwd(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    let here = std::env::current_dir().unwrap_or_default();
    path.trim_prefix(&here).display().to_string()
}
