//! The part of a run that happens outside of its simulation.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use nemesis::aim::exposures;
use nemesis::faults::{event_triggered_fault, kind_of};
use platform::machine::OwnFolders;
use platform::{NodeCommand, output, own_process};
use report::checklist::{EVENTS, PROGRESS};
use report::exit_code::{self, Exit};
use report::files;
use report::recorded_run::{self, RecordedRun};
use report::results::{ABOUT_WORLD, RunInfo};
use systems::Adapter;
use systems::service::Service;
use tracer::triggers::Effect;
use tracer::{
    Branch, Ended, FixedPlaces, NodeData, NodeGroup, OwnTmp, PrepareTmp, Setup, WorldError,
    WorldOptions,
};
use workloads::checker::{Check, Verdict};

use super::platform::{NOTES, REPEATS};
use super::repetition::WorldFile;
use super::spin;
use super::{listed_storms, places, summary};
use crate::run::command_line;
use crate::run::logs::node_logs;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::prepare::{near, refusals};
use crate::run::process::progress::ProgressPrinter;
use crate::run::records::disk_space::DiskWatch;
use crate::run::records::own_files;
use crate::run::records::run_folder::RunFolder;
use crate::run::spec::observation::{self, Observation};
use crate::run::spec::{RUN_FROM_JSON, RunSpec, search_path};
use crate::run::{self, Finished, Recorded};
use crate::scenario::{LIMIT, Scenario, Step};

/// The file with facts about the simulation, in the folder of the run.
pub const WORLD: &str = "world.json";
/// The run of the harness inside. It lacks the steps at events, so that they change nothing
/// before they begin, unless they reach the first start, or the run has episodes or dependent steps.
const INSIDE: &str = "inside.json";
/// The adapter file that stands for a compose file. It may have passwords, so the harness inside removes it.
pub(super) const TRANSLATION: &str = "inside-compose.toml";
/// Virtual time that a run may need beyond its time limit: for its start, the recovery and the end.
const MORE_TIME: Duration = Duration::from_secs(600);
/// Lines of the output that are printed if the harness inside fails.
const OUTPUT_LINES: usize = 12;

/// Executes one run in a simulation. Must be called while the process has one thread.
pub fn run(options: &ResolvedRun) -> anyhow::Result<Option<Finished>> {
    resources::limits::raise(resources::limits::FILES)?;
    let mut options = options.clone();
    loop {
        let Some(Made { run_folder, info, mut recorded, data }) = make(&options)? else {
            return Ok(None);
        };
        let runtime =
            tokio::runtime::Runtime::new().context("cannot start the threads of the checkers")?;
        let folder = run_folder.path();
        let nearby = near::replacement(&options, &recorded.faults);
        if info.checklist.has(EVENTS) && info.checklist.earlier.iter().all(|it| it.name != EVENTS) {
            recorded.node_checks.push(near::check_events(&options, &recorded.faults));
        }
        if recorded.node_checks.iter().all(|check| check.name != PROGRESS) {
            let summary = "no node burnt CPU time without making progress".to_owned();
            recorded.node_checks.push(Check::new(PROGRESS, Verdict::Valid, summary));
        }
        files::write_json(&folder.join(recorded_run::NODE_CHECKS), &recorded.node_checks)?;
        let judged =
            runtime.block_on(run::check_recorded_data(&options, &info, &mut recorded, &folder));
        let has_failed = matches!(judged.results.exit(), Exit::Invalid | Exit::NotRecovered);
        if let Some(nearby) = nearby.filter(|_| !has_failed && !judged.results.facts.interrupted) {
            fs::remove_dir_all(&folder)?;
            options = nearby;
            continue;
        }
        if has_failed && let Err(error) = data.keep() {
            output::note(&format!("warning: the data of the nodes is not kept: {error}"));
        }
        // The result comes first, because the copies may fill the disk.
        let finished = run::publish(&options, judged, &run_folder);
        if has_failed && let Err(error) = super::kept_files::keep(&folder, run_folder.root()) {
            output::note(&format!(
                "warning: the files that the run has read are not kept: {error:#}"
            ));
        }
        own_files::record_own_run(&folder);
        return Ok(Some(finished));
    }
}

/// A run whose simulation has ended, and that is not checked yet.
struct Made {
    run_folder: RunFolder,
    info: RunInfo,
    recorded: Recorded,
    data: NodeData,
}

/// Runs the simulation. `None` if it was stopped before its nodes served.
fn make(options: &ResolvedRun) -> anyhow::Result<Option<Made>> {
    let Some(EndedSimulation { run_folder, info, data }) = trace(options)? else {
        return Ok(None);
    };
    let folder = run_folder.path();
    let RecordedRun { events, facts, mut faults, .. } = RecordedRun::read(&folder)?;
    for record in listed_storms::records_of_holds(&crate::scenario::steps(&options.plan), &faults) {
        let mut file = fs::File::options().append(true).open(folder.join("schedule.jsonl"))?;
        writeln!(file, "{}", serde_json::to_string(&record)?)?;
        faults.push(record);
    }
    let node_checks = recorded_run::node_checks(&folder)?;
    // The failures of the nodes are in their file already.
    let recorded = Recorded {
        events: Arc::new(events),
        faults,
        facts,
        node_checks,
        node_failures: Vec::new(),
    };
    Ok(Some(Made { run_folder, info, recorded, data }))
}

/// A simulation that has ended.
struct EndedSimulation {
    run_folder: RunFolder,
    info: RunInfo,
    data: NodeData,
}

fn trace(options: &ResolvedRun) -> anyhow::Result<Option<EndedSimulation>> {
    let folders = options.spec.search_path.clone().unwrap_or_else(|| {
        let path = std::env::var_os("PATH").unwrap_or_default();
        search_path::needed(&options.adapter_file().program_names(), &path)
    });
    let spec = &options.spec;
    let places = places::of(spec.adapter.as_deref());
    let given = [&spec.adapter, &spec.programs, &spec.upgrade_to].into_iter().flatten();
    refusals::check_visible(
        given.map(AsRef::as_ref).chain(folders.split(':').map(Path::new)),
        &places,
    )?;
    let options =
        &ResolvedRun { spec: options.spec.clone().search_path(&folders), ..options.clone() };
    let notes = NOTES.map(str::to_owned).to_vec();
    let (run_folder, mut info) =
        run::create_run_folder(options, "platform simulated, by a deterministic tracer", notes)?;
    ProgressPrinter::new(options.is_silent(), options.spec.time_limit).header(&info);
    let folder = run_folder.path();

    let world = world_options(options, &folder, &places, &folders)?;
    let mut inside = Scenario::read(&folder.join("scenario.toml"))?;
    let listed = listed_storms::take_decisions(&mut inside.steps);
    let setup = Setup { listed, ..setup(options, Some(places.clone()))? };
    if !options.spec.episodes && !inside.steps.iter().any(Step::is_dependent) {
        inside.steps.retain(|step| !step.is_at_event() || step.reaches_first_start());
    }
    // Limits are judged outside, so the same run can be held against other limits.
    inside.options.unset(LIMIT);
    inside.options.unset("warm-up");
    inside.options.unset("waive");
    places::move_inside(&places, &mut inside.options);
    let mut inside = RunSpec::with_steps_of(&inside)?;
    if let Some(adapter) = spec.adapter.as_ref().filter(|adapter| adapter.exists()) {
        inside.adapter = Some(places::simulated_path(&places, &std::path::absolute(adapter)?));
    }
    fs::write(folder.join(INSIDE), inside.to_json()?)?;
    if let Some(translation) = options.adapter_file().translation() {
        let mut file = fs::File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(folder.join(TRANSLATION))?;
        file.write_all(translation.as_bytes())?;
    }
    let mut disk = DiskWatch::new(&folder, options.spec.nodes);
    let outcome = tracer::trace_world_while(world, setup, &mut || _ = disk.look());
    disk.look();
    // It is left only if the world has failed early.
    let _ = fs::remove_file(folder.join(TRANSLATION));
    fs::remove_file(folder.join(INSIDE))?;
    rename_paths(&folder)?;
    let (outcome, data) = outcome.map_err(|error| match error {
        WorldError::Tracer(text) if folder.join("nodes/n1").exists() => {
            anyhow::anyhow!("{text}\nhint: the logs are in {}", folder.join("nodes").display())
        }
        error => error.into(),
    })?;
    info.host[ABOUT_WORLD] = summary::sentences(&outcome).into();
    if outcome.preempted.is_some() {
        info.platform_notes.retain(|note| note != REPEATS);
    }
    files::write_run(&folder, &info)?;
    let lines = outcome.resources.iter().map(|sample| Ok(serde_json::to_string(sample)? + "\n"));
    fs::write(folder.join(resources::FILE), lines.collect::<serde_json::Result<String>>()?)?;
    let limits = summary::limits(&outcome);
    let refused = summary::refused_calls(&outcome);
    let preemption = summary::preemption(&outcome);
    if let Some(mut observed) = outcome.observed {
        let outside = |path: &String| on_machine(&places, path.as_ref()).display().to_string();
        observed.programs = observed.programs.iter().map(outside).collect();
        observation::write(&folder, &observed)?;
    }
    let world = WorldFile {
        ended: outcome.ended,
        files: outcome.files,
        limits: limits.clone(),
        refused,
        preemption,
        places: Some(places),
        user: Some(nix::unistd::getuid().as_raw()),
        open_files: Some(resources::limits::files_in_world()?),
    };
    files::write_json(&folder.join(WORLD), &world)?;
    let ended = world.ended;
    match ended.status {
        _ if let Some(spin) = &outcome.spin => spin::record(&folder, spin, &ended, outcome.began)?,
        exit_code::VALID => {}
        exit_code::UNKNOWN => return Ok(None),
        // The harness inside got the signal before it had a handler.
        exit_code::INTERRUPTED_TWICE if platform::stop::is_requested() => return Ok(None),
        status => {
            anyhow::bail!(describe_exit(options, &folder, status, &limits, &folders))
        }
    }
    say(options, &ended);
    Ok(Some(EndedSimulation { run_folder, info, data }))
}

/// Says why the harness inside the simulation in `folder` may have exited with this unexpected `status`.
fn describe_exit(
    options: &ResolvedRun,
    folder: &Path,
    status: i32,
    limits: &[String],
    folders: &str,
) -> String {
    let last_output = node_logs::tail(&folder.join(tracer::OUTPUT), OUTPUT_LINES);
    let mut text = format!("the harness inside the simulation exited with code {status}");
    // Otherwise they were just shown.
    if options.is_silent() {
        text += &format!(":\n{}", last_output.trim_end());
    }
    for limit in limits {
        text += &format!("\nhint: {}", output::one_line(limit));
    }
    if ["status 127", "not on the PATH"].iter().any(|sign| last_output.contains(sign)) {
        let path = search_path::with_usual(folders);
        text +=
            &format!("\nhint: the PATH in the simulation is {path}; --search-path adds folders");
    }
    text
}

fn world_options(
    options: &ResolvedRun,
    folder: &Path,
    places: &FixedPlaces,
    search_path: &str,
) -> anyhow::Result<WorldOptions> {
    for image in images::loaded() {
        if let images::Source::Path(path) = image.source() {
            images::pin(&places::simulated_path(places, path).to_string_lossy(), image.digest());
        }
    }
    Ok(WorldOptions {
        folder: folder.to_owned(),
        program: own_process::own_binary(),
        arguments: arguments().map(OsString::from).into(),
        environment: environment(
            &places::folders_inside(places, search_path),
            &options.adapter_file(),
        ),
        seed: options.seed,
        limit: options.longest_load()
            + options.recovery_limit()
            + options.settle_time().unwrap_or(options.recovery_limit())
            + options.time_of_services()
            + time_for_crash_loops(options)
            + MORE_TIME,
        full_log: options.spec.full_log,
        has_disks: options.has_disks(),
        keeps_data: options.spec.keep_data,
        shows_output: !options.is_silent(),
        leaks_clock: options.spec.leak_clock,
    })
}

/// Extra time for crash loops. The end of a run follows one for several rounds, and each may be as long as the load.
fn time_for_crash_loops(options: &ResolvedRun) -> Duration {
    let services = options.adapter_file().services(options.spec.nodes);
    let may_loop = services.iter().any(|it| it.must_stay_up);
    if may_loop { 5 * options.longest_load() } else { Duration::ZERO }
}

fn setup(options: &ResolvedRun, places: Option<FixedPlaces>) -> anyhow::Result<Setup> {
    let mut setup = Setup {
        branch: options.spec.branch.last_chunk().map(|&[at, seed]| Branch { at, seed }),
        images: images::loaded().iter().map(|image| image.folder().to_owned()).collect(),
        launcher_argument: Some(platform::LAUNCHER_ARGUMENT.to_owned()),
        halt: options.spec.halt.clone(),
        strikes: options.plan.iter().filter_map(event_triggered_fault).collect(),
        holds_strikes: options.spec.episodes,
        observe: options.spec.observe.as_ref().map(Observation::read).transpose()?,
        reports_spins: true,
        fixed_places: places,
        ..Setup::default()
    };
    let folders = options.spec.search_path.iter().flat_map(std::env::split_paths).collect();
    setup.needed = run::process::inherited::needed_paths(&options.spec, folders);
    let adapter_file = options.adapter_file();
    setup.hosts = adapter_file.hosts().cloned();
    if adapter_file.has_services() {
        setup.groups = groups(&adapter_file.services(options.spec.nodes));
    }
    setup.own_machines = Some(prepare_tmp);
    setup.has_clock_jitter = true;
    Ok(setup)
}

/// The nodes of these services as faults at events see them.
fn groups(services: &[Service]) -> Vec<NodeGroup> {
    let mut groups: BTreeMap<&str, NodeGroup> = BTreeMap::new();
    for service in services {
        let is_exposed = |effect: &Effect| {
            exposures(kind_of(*effect)).iter().all(|class| service.exposures.contains(class))
                // The tracer would take the power of only some of the nodes on a disk.
                && !(*effect == Effect::PowerLoss && service.shares_disk())
        };
        let effects = Vec::from_iter(
            [Effect::Kill, Effect::PowerLoss, Effect::Pause, Effect::Cut]
                .into_iter()
                .filter(is_exposed),
        );
        groups
            .entry(&service.group)
            .or_default()
            .nodes
            .extend(service.nodes.iter().map(|node| (node.0, effects.clone())));
    }
    groups.into_values().collect()
}

/// Gives the nodes of a simulation the same /tmp as real nodes.
fn prepare_tmp(world: &WorldOptions) -> PrepareTmp {
    let mut folders = OwnFolders::new(&world.environment, tracer::RUN.into());
    Box::new(move |argv, log| {
        let command = NodeCommand { argv: argv.to_vec(), log: log.to_owned() };
        let own = folders.prepare_tmp(&command).map_err(std::io::Error::other)?;
        Ok(own.map(|own| OwnTmp { folder: own.path, shown: own.shown }))
    })
}

/// The path on this machine of the file that a simulation has at `path`.
pub fn on_machine(places: &FixedPlaces, path: &Path) -> PathBuf {
    let of_image = path.strip_prefix(tracer::IMAGES).ok().zip(images::cache_folder());
    of_image.map_or_else(|| places.outside(path), |(below, cache)| cache.join(below))
}

/// Replaces the name that the folder of the run had inside. Files that a replay repeats get paths
/// relative to the folder.
pub(super) fn rename_paths(folder: &Path) -> anyhow::Result<()> {
    let absolute = format!("{}/", folder.display());
    let relative = [
        "facts.json",
        "schedule.jsonl",
        recorded_run::NODE_CHECKS,
        run::logs::crashes::OF_NODES,
        crate::node_journal::FILE,
    ]
    .map(|name| (name, ""));
    for (name, outside) in relative.into_iter().chain([(tracer::OUTPUT, absolute.as_str())]) {
        let path = folder.join(name);
        // A world that failed has not written all of them.
        let Ok(bytes) = fs::read(&path) else { continue };
        let text = String::from_utf8_lossy(&bytes);
        let renamed = text.replace(&format!("{}/", tracer::RUN), outside);
        if renamed != text {
            files::write_atomically(&path, renamed.as_bytes())?;
        }
    }
    Ok(())
}

/// The command line of the harness inside. Its run comes from the recorded scenario, because other options, such as
/// `--quiet`, must not change anything there.
fn arguments() -> [String; 4] {
    ["harness", RUN_FROM_JSON, tracer::TEMPORARY, &format!("{}/{INSIDE}", tracer::RUN)]
        .map(str::to_owned)
}

/// Whether this process of the machine is the harness inside a simulation. The client programs are its children, and
/// the nodes are not.
pub fn is_harness_inside(process: u32) -> bool {
    let start = arguments().join("\0");
    fs::read(format!("/proc/{process}/cmdline")).is_ok_and(|it| it.starts_with(start.as_bytes()))
}

/// The environment of all programs. Nothing is taken from this process, so that a run can be
/// repeated from any shell.
fn environment(folders: &str, adapter_file: &Adapter) -> Vec<(OsString, OsString)> {
    let mut variables = vec![
        ("PATH".into(), search_path::with_usual(folders).into()),
        ("HOME".into(), tracer::TEMPORARY.into()),
        ("TMPDIR".into(), tracer::TEMPORARY.into()),
        ("LANG".into(), "C.UTF-8".into()),
    ];
    variables.extend(
        run::process::inherited::BACKTRACES.map(|(name, value)| (name.into(), value.into())),
    );
    variables
        .extend(command_line::embedding_env_var().map(|(name, value)| (name.into(), value.into())));
    if adapter_file.translation().is_some() {
        variables.push((
            systems::RECORDED_TRANSLATION.into(),
            format!("{}/{TRANSLATION}", tracer::RUN).into(),
        ));
    }
    let of_images = images::environment_within(tracer::IMAGES.as_ref(), tracer::ROOT.as_ref());
    variables.extend(of_images.map(|(name, value)| (name.into(), value.into())));
    variables
}

fn say(options: &ResolvedRun, ended: &Ended) {
    if options.is_silent() {
        return;
    }
    output::note(&format!(
        "simulation: {:.1} s of virtual time in {:.1} s, {} system calls",
        ended.virtual_time.as_secs_f64(),
        ended.real_time.as_secs_f64(),
        ended.calls
    ));
}
