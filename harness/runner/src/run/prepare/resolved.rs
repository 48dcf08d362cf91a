//! The checked options of a run. Invalid combinations are refused before anything starts.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use check::promise::{self, Part, Promise};
use nemesis::fault::{FaultKind, Requirement, is_all, parse_faults};
use nemesis::faults::{KILL, POWER_LOSS};
use nemesis::plan::{PlannedFault, left_out};
use nemesis::spec::{FaultSpec, Target};
use platform::PlatformChoice;
use platform::loopback::NODES_MAX as LOOPBACK_NODES_MAX;
use record::program;
use report::combined::Clients;
use report::effects::RunEffects;
use systems::setup::{Setup, SetupSpec, processes};
use systems::{Adapter, ReadMode, Settings, StorageMode, SystemEntry};
use workloads::workload::Workload;

use super::operation_limits::Limits;
use super::plans::{
    allows_pace, default_interval, drawn_plan, plan_options, with_named_variants, written_plan,
};
use super::services;
use super::subject::Subject;
use crate::run::World;
use crate::run::combined;
use crate::run::fail_fast::FailFast;
use crate::run::load_source::{self, LoadSource};
use crate::run::prepare::near;
use crate::run::spec::random_seed;
use crate::run::spec::search_path;
use crate::run::spec::{Ending, RunSpec};
use crate::scenario::{self, Scenario, Step};
use crate::usage::{BadUsage, check_bug, unknown_name_error};

/// Limits of `--rate`, in operations per second.
const RATE_MIN: f64 = 0.001;
const RATE_MAX: f64 = 1e6;
/// Longest list of faults in the name of a run's folder; a file name is limited to 255 bytes.
const FAULT_NAMES_MAX: usize = 120;
/// Maximum length of the list of workloads in the name of a run's folder.
const WORKLOAD_NAMES_MAX: usize = 60;
/// The time before the time limit at which the fault of `--ending` begins, and its length.
pub const ENDING_LEAD: Duration = Duration::from_millis(600);
const ENDING_LENGTH: Duration = Duration::from_millis(300);

/// Time after a recovery for its last probes and for the comparison of the replicas.
const EPISODE_OVERTIME: Duration = Duration::from_secs(20);

/// A specification that was checked, with everything that follows from it.
#[derive(Clone)]
pub struct ResolvedRun {
    /// The specification, with the paths and defaults that the system implies.
    pub spec: RunSpec,
    /// The workloads; at least one.
    pub parts: Vec<Part>,
    /// The kinds of fault.
    pub faults: Vec<&'static FaultKind>,
    /// Whether the faults were requested as `all`, of which a run draws as many as fit.
    pub all_faults: bool,
    /// The planned faults, drawn or from a scenario.
    pub plan: Vec<PlannedFault>,
    /// The system.
    pub system: &'static SystemEntry,
    /// The chosen settings of the system.
    pub settings: Settings,
    /// Setup of the Breakwater store or of etcd; none for the default one.
    pub setup: Option<Setup>,
    /// The adapter file, for the systems `command` and `external`.
    pub adapter: Option<Arc<Adapter>>,
    /// Number of workers of all workloads.
    pub concurrency: usize,
    /// The seed, which makes the run's choices repeatable.
    pub seed: u64,
    /// The checks that earlier runs of the command have decided.
    pub earlier_checks: Vec<workloads::checker::Check>,
}

impl ResolvedRun {
    /// Checks a specification. Draws a seed if it has none.
    pub fn resolve(spec: RunSpec) -> Result<ResolvedRun, BadUsage> {
        let mut run = ResolvedRun::without_steps(spec)?;
        let mut steps: Vec<Step> =
            run.spec.steps.iter().cloned().chain(ending(&run.spec)?).collect();
        if let Some(failover) = run.spec.mixed {
            let adapter_file = run.adapter_file();
            steps.extend(super::mixed::steps(&mut run.spec, failover, &adapter_file, run.seed)?);
        }
        if !steps.is_empty() {
            run.add_steps(steps)?;
        }
        super::fit::check_faults(&run)?;
        super::fit::check_warm_up(&run)?;
        super::fit::check_added_operations(&run)?;
        super::fit::check_exposures(&run).map_err(BadUsage)?;
        super::fit::check_commands(&run).map_err(BadUsage)?;
        services::check_steps(&run).map_err(BadUsage)?;
        near::check(&run)?;
        Ok(run)
    }

    /// Like `resolve`, for the run that this process executes, and also sets this process's PATH. Must be called while
    /// the process has one thread.
    pub fn resolve_own(spec: RunSpec) -> Result<ResolvedRun, BadUsage> {
        let spec = super::moved::with_current_paths(spec);
        let Some(folders) = &spec.search_path else { return ResolvedRun::resolve(spec) };
        search_path::apply(folders, spec.world);
        let has_folders = !folders.is_empty();
        let lacks_adapter_file = spec.adapter.as_ref().is_some_and(|file| !file.exists());
        ResolvedRun::resolve(spec).map_err(|BadUsage(mut message)| {
            if lacks_adapter_file {
                message +=
                    "\nhint: --adapter FILE gives the new path of an adapter file that has moved";
            } else if has_folders && (message.contains("PATH") || message.contains("No such file"))
            {
                message += "\nhint: this run has a --search-path, perhaps from its scenario; \
                            give another one";
            }
            BadUsage(message)
        })
    }

    fn without_steps(mut spec: RunSpec) -> Result<ResolvedRun, BadUsage> {
        let scenario = spec.scenario.as_deref().map(Scenario::read).transpose();
        let scenario = scenario.map_err(|error| BadUsage(error.to_string()))?;
        if let Some(scenario) = &scenario {
            let has_faults = !scenario.steps.is_empty();
            spec.faults = if has_faults { scenario.kinds().join(",") } else { "none".to_owned() };
        }
        spec.episodes |= spec.await_recovery;
        if let Some(folder) = &spec.programs {
            systems::use_programs(folder);
        }
        let subject = Subject::resolve(&spec.system, spec.adapter.as_deref(), &spec.out)?;
        let adapter_file = subject.adapter_file.as_ref();
        subject.entry.name.clone_into(&mut spec.system);
        // The scenario of the run must work from any folder. The bundled example has only a name.
        if spec.adapter.as_deref().is_some_and(Path::exists) {
            spec.adapter.clone_from(&subject.adapter);
        }
        if spec.snapshot_entries == adapter_file.default_snapshot_entries() {
            spec.snapshot_entries = 0;
        }
        let load = load_source::of(adapter_file);
        load.choose_workload(&mut spec, adapter_file);
        let workloads = workloads(&spec, &subject)?;
        let mut faults = parse_faults(&spec.faults).map_err(|error| BadUsage(error.to_string()))?;
        let all_faults = is_all(&faults) && spec.mixed.is_none();
        if spec.mixed.is_some() && scenario.is_none() {
            // The run has only the kinds that it draws.
            faults.clear();
        }
        let omitted = super::fit::omitted_faults(adapter_file, &spec.faults);
        faults.retain(|kind| !omitted.contains(kind));
        let promises = workloads.iter().map(|workload| promise(&spec, workload, adapter_file));
        let promises = promises.collect::<Result<Vec<_>, _>>()?;
        if let [only] = promises[..] {
            spec.property = only.property.map(str::to_owned);
        }
        spec.nodes = adapter_file.fixed_nodes().unwrap_or(spec.nodes);
        load.fit_options(&mut spec, adapter_file)?;
        if spec.interval.is_zero() && !load.is_steady() {
            spec.interval = default_interval(&spec);
        }
        check_faults(&faults, &spec, adapter_file)?;
        if spec.world == World::Sealed {
            crate::run::prepare::refusals::check(&spec, adapter_file)?;
        }
        let settings = settings(&spec, adapter_file)?;
        check_nodes(adapter_file, &settings, &spec)?;
        let chosen = |text: String| Settings::without_constant(&text, adapter_file.settings());
        spec.settings = spec.settings.take().map(chosen).filter(|text| !text.is_empty());
        if !super::store_program::is_run_by(adapter_file) {
            spec.programs = programs(spec.programs.take(), subject.name())?;
        }
        super::upgrade::resolve(&mut spec, adapter_file)?;
        check_bug(spec.bug.as_deref())?;
        let parts = parts(&spec, &workloads, &promises)?;
        let concurrency = parts.iter().map(|part| part.clients.workers().len()).sum();
        let seed = spec.seed.unwrap_or_else(random_seed);
        let setup = setup(&spec, adapter_file, seed, &parts, concurrency)?;
        spec.paced |= scenario.is_none() && !faults.is_empty() && allows_pace(&spec);
        let plan = match scenario {
            Some(scenario) => written_plan(&scenario.steps, &spec, seed)?,
            None => with_named_variants(drawn_plan(&faults, &spec, seed)?, &spec, seed)?,
        };
        Ok(ResolvedRun {
            spec,
            parts,
            faults,
            all_faults,
            plan,
            system: subject.entry,
            settings,
            setup,
            adapter: subject.adapter.map(|_| subject.adapter_file),
            concurrency,
            seed,
            earlier_checks: Vec::new(),
        })
    }

    /// Adds faults to the plan. Those that it has stay as they are.
    fn add_steps(&mut self, added: Vec<Step>) -> Result<(), BadUsage> {
        let names = self.faults.iter().map(|kind| kind.name).chain(added.iter().map(Step::kind));
        self.faults = parse_faults(&names.collect::<Vec<_>>().join(","))
            .map_err(|error| BadUsage(error.to_string()))?;
        check_faults(&self.faults, &self.spec, &self.adapter_file())?;
        if self.spec.scenario.is_none() {
            scenario::check_first_step(&added).map_err(|error| BadUsage(error.to_string()))?;
        }
        let mut steps = [scenario::steps(&self.plan), added].concat();
        scenario::sort(&mut steps, |step| step);
        self.plan = written_plan(&steps, &self.spec, self.seed)?;
        Ok(())
    }

    /// Whether the nodes get disks that can fail. In a simulation `--disk-model` is enough, so that
    /// a power loss can be added to the run later.
    pub fn has_disks(&self) -> bool {
        self.has_requirement(Requirement::Disk)
            || self.spec.disk_model.is_some() && self.spec.is_simulated()
    }

    /// The position in the plan of a last restart of all nodes. That of `--ending` is an ordinary step
    /// in scenarios and inside a simulation.
    pub fn final_restart_index(&self) -> Option<usize> {
        let earliest = self.spec.time_limit.saturating_sub(ENDING_LEAD);
        self.plan.iter().rposition(|planned| {
            planned.start >= earliest
                && ["kill", "power-loss"].contains(&planned.kind.name)
                && planned.fault.variant() == "all"
        })
    }

    /// Whether the system's reactions postpone the steps. Episodes and an ending need their planned times.
    pub(crate) fn is_paced(&self) -> bool {
        let has_own_times = self.spec.episodes || self.final_restart_index().is_some();
        self.spec.paced && !has_own_times && self.load_source().is_steady()
    }

    /// The adapter file of the system, whether it is built in or a file.
    pub fn adapter_file(&self) -> Arc<Adapter> {
        self.adapter.clone().or_else(|| systems::adapter_file(self.system.name)).unwrap_or_default()
    }

    pub fn load_source(&self) -> &'static dyn LoadSource {
        load_source::of(&self.adapter_file())
    }

    /// Number of log entries between two snapshots of a node.
    pub fn snapshot_entries(&self) -> u64 {
        match self.spec.snapshot_entries {
            0 => self.adapter_file().default_snapshot_entries(),
            given => given,
        }
    }

    /// The effects of the operations of each workload, with those of its required functions spelt out.
    pub fn effects(&self) -> RunEffects {
        let adapter_file = self.adapter_file();
        let of_part = |Part { workload, .. }: &Part| {
            let mut effects = adapter_file.effects(workload.name).clone();
            // The steps of a transaction decide its effect.
            for f in workload.required.iter().filter(|f| **f != "txn") {
                effects.of_function(f).and_then(|effect| effects.declare(f, effect));
            }
            (workload.name.to_owned(), effects)
        };
        RunEffects(self.parts.iter().map(of_part).collect())
    }

    /// Whether nothing is printed but results and errors.
    pub fn is_silent(&self) -> bool {
        self.spec.quiet || self.spec.json
    }

    /// Names of the kinds of fault for which the run is too short.
    pub fn left_out(&self) -> Vec<&'static str> {
        left_out(&plan_options(&self.faults, &self.spec, self.seed), &self.plan)
    }

    /// Whether a fault of this run has this requirement.
    pub fn has_requirement(&self, requirement: Requirement) -> bool {
        self.faults.iter().any(|kind| kind.requirements.contains(&requirement))
    }

    /// The planned start of the first fault; the greatest duration if there is none.
    pub(in crate::run) fn first_fault(&self) -> Duration {
        self.plan.iter().map(|planned| planned.start).min().unwrap_or(Duration::MAX)
    }

    /// Longest time for which a node may refuse clients after the last fault.
    pub fn recovery_limit(&self) -> Duration {
        self.spec.recovery_limit + self.refusal_time()
    }

    /// The fixed wait before the final reads, if the run or its adapter file has one.
    pub fn settle_time(&self) -> Option<Duration> {
        self.spec.settle.or(self.adapter_file().settle())
    }

    /// The workloads that are checked only by `set-full`, which allows an element to appear late.
    pub(in crate::run) fn parts_with_late_elements(&self) -> impl Iterator<Item = &Part> {
        self.parts.iter().filter(|part| {
            let expectations = part.expectations();
            !expectations.is_empty() && expectations.iter().all(|it| it.property == "set-full")
        })
    }

    /// Longest postponement of one episode: a recovery limit for late heals, and another for the recovery.
    pub(in crate::run) fn episode_timeout(&self) -> Duration {
        if self.spec.await_recovery {
            self.recovery_limit() * 2 + EPISODE_OVERTIME
        } else {
            Duration::ZERO
        }
    }

    /// The latest end of the load.
    pub(in crate::run) fn longest_load(&self) -> Duration {
        self.spec.time_limit + self.episode_timeout() * self.plan.len() as u32
    }

    /// The part of the recovery limit that only a node without a free session gets.
    pub(in crate::run) fn refusal_time(&self) -> Duration {
        self.setup.as_ref().map_or(Duration::ZERO, processes::refusal_time)
    }

    /// Time limits of operations. The wall-clock limit is longer if clients may be paused.
    pub fn operation_time_limits(&self) -> Limits {
        let timeout = self.load_source().operation_timeout(&self.spec, &self.parts);
        let running = timeout.unwrap_or_else(|| self.longest_load() + self.time_of_services());
        if self.has_requirement(Requirement::Clients) {
            Limits { running, total: running + self.spec.time_limit }
        } else {
            Limits { running, total: running }
        }
    }

    /// The faults whose effect must be proved: the requested kinds, or `all`, which stands for as
    /// many kinds as fit into the run.
    pub(crate) fn promised_faults(&self) -> Vec<String> {
        if self.all_faults {
            vec!["all".to_owned()]
        } else {
            self.faults.iter().map(|kind| kind.name.to_owned()).collect()
        }
    }

    /// The first workload, which is the only one unless the run is combined.
    pub fn first(&self) -> &Part {
        &self.parts[0]
    }

    /// The workloads as `--workload` names them.
    pub(crate) fn workload_name(&self) -> String {
        self.parts.iter().map(|part| part.workload.name).collect::<Vec<_>>().join("+")
    }

    /// The workloads in the run's name: `register`, `lease+watch`, or `12-workloads`.
    pub(crate) fn workload_names(&self) -> String {
        match self.workload_name() {
            names if self.parts.len() == 1 || names.len() <= WORKLOAD_NAMES_MAX => names,
            _ => format!("{}-workloads", self.parts.len()),
        }
    }

    /// The faults in the run's name: `kill+pause`, `none`, `all`, or `12-faults`.
    pub(crate) fn fault_names(&self) -> String {
        if self.all_faults {
            return "all".to_owned();
        }
        let names = self.faults.iter().map(|kind| kind.name).collect::<Vec<_>>().join("+");
        match names.len() {
            0 => "none".to_owned(),
            1..=FAULT_NAMES_MAX => names,
            _ => format!("{}-faults", self.faults.len()),
        }
    }
}

/// The step of `--ending`.
pub fn ending(spec: &RunSpec) -> Result<Option<Step>, BadUsage> {
    let fault = match spec.ending {
        Ending::None => return Ok(None),
        Ending::Restart => &KILL,
        Ending::PowerLoss => &POWER_LOSS,
    };
    if spec.keep_quorum {
        return Err(BadUsage("--ending hits all nodes, which --keep-quorum forbids".to_owned()));
    }
    Ok(Some(Step {
        at: spec.time_limit.saturating_sub(ENDING_LEAD),
        length: ENDING_LENGTH,
        fault: FaultSpec::new(fault, Target::Role("all".to_owned())),
        seed: None,
    }))
}

/// The folder with the programs of the system, if they are not the installed ones. Refuses a folder
/// without any.
fn programs(given: Option<PathBuf>, system: &str) -> Result<Option<PathBuf>, BadUsage> {
    match (given, systems::programs_in_use()) {
        (Some(folder), None) if folder.starts_with(systems::HIDDEN) => Err(BadUsage(
            "the run had its programs in a folder that its export does not name\n\
             hint: give that folder: --scenario RUN/scenario.toml --programs FOLDER"
                .to_owned(),
        )),
        (Some(folder), None) => Err(BadUsage(format!(
            "--programs {}: there is no program of the system {system}\n\
             hint: give the folder of an unpacked package or archive, or one with its programs",
            folder.display()
        ))),
        (_, found) => Ok(found.map(PathBuf::from)),
    }
}

/// The settings of the system, or those of the clients of a cluster that runs already.
fn settings(spec: &RunSpec, adapter_file: &Adapter) -> Result<Settings, BadUsage> {
    let text = spec.settings.as_deref().unwrap_or_default();
    let of_clients = adapter_file.client_settings();
    let is_external = adapter_file.external.is_some();
    // A running cluster has the settings of its protocol's nodes too, but they cannot be chosen.
    let model = adapter_file.protocol().and_then(systems::adapter_file).filter(|_| is_external);
    let of_nodes = model.as_ref().map_or(&[][..], |model| model.settings());
    let of_nodes = of_nodes.iter().chain(adapter_file.settings()).map(|setting| setting.name);
    let refused: Vec<&str> =
        of_nodes.filter(|name| is_external && !of_clients.contains(name)).collect();
    let mut names = text.split(',').filter_map(|part| part.trim().split_once('='));
    if let Some((name, _)) = names.find(|(name, _)| refused.contains(name)) {
        let known = if of_clients.is_empty() { "none".to_owned() } else { of_clients.join(", ") };
        return Err(BadUsage(format!(
            "--settings: {name} is a setting of nodes that the harness starts\n\
             hint: settings for a running cluster: {known}"
        )));
    }
    Settings::parse(text, adapter_file.settings())
        .map_err(|error| BadUsage(format!("--settings: {error}")))
}

/// The workloads of `--workload`, if they can run together.
fn workloads(spec: &RunSpec, subject: &Subject) -> Result<Vec<&'static Workload>, BadUsage> {
    let mut workloads = Vec::new();
    for name in combined::workload_names(&spec.workload) {
        let workload = subject.workload(name)?;
        load_source::of(&subject.adapter_file).check_workload(workload)?;
        let left_out = spec.without_operations.as_deref();
        workloads.push(super::fit::without_operations(&subject.adapter_file, workload, left_out)?);
    }
    match combined::refusal_reason(&subject.adapter_file, &workloads) {
        Some(reason) => Err(BadUsage(format!("{reason}\nhint: run each workload separately"))),
        None => Ok(workloads),
    }
}

/// Gives each workload its clients.
fn parts(
    spec: &RunSpec,
    workloads: &[&'static Workload],
    promises: &[Promise],
) -> Result<Vec<Part>, BadUsage> {
    let mut counts = Vec::new();
    for (workload, &promise) in workloads.iter().zip(promises) {
        check_fail_fast(spec, promise, workload)?;
        counts.push(concurrency(spec, workload)?);
    }
    let all = workloads.iter().zip(promises).zip(Clients::divide(&counts));
    Ok(all.map(|((&workload, &promise), clients)| Part { workload, promise, clients }).collect())
}

/// The guarantees against which the run is checked: those of the workload, unless the user or the system names another
/// property.
fn promise(
    spec: &RunSpec,
    workload: &Workload,
    adapter_file: &Adapter,
) -> Result<Promise, BadUsage> {
    let is_linearizable = spec.read_mode == ReadMode::Linearizable && spec.judge_as.is_none();
    let promised = adapter_file.promise(workload.name).filter(|_| is_linearizable);
    let property = spec.property.as_deref().or(promised).map(|name| {
        promise::checkable_properties(workload).find(|offered| *offered == name).ok_or_else(|| {
            unknown_name_error("property", name, promise::checkable_properties(workload))
        })
    });
    let read_mode = spec.judge_as.unwrap_or(spec.read_mode);
    Ok(Promise { read_mode, property: property.transpose()? })
}

/// Refuses faults that this cluster cannot have.
fn check_faults(
    faults: &[&'static FaultKind],
    spec: &RunSpec,
    adapter_file: &Adapter,
) -> Result<(), BadUsage> {
    let is_external = adapter_file.external.is_some();
    let has_commands = !adapter_file.own_faults().is_empty();
    if is_external && let Some(kind) = faults.iter().find(|kind| !kind.is_outside_nodes()) {
        return Err(BadUsage(format!(
            "the fault {} needs nodes that the harness runs\n\
             hint: use --faults none, client-pause, or command (a [[fault]] of the adapter file)",
            kind.name
        )));
    }
    if !has_commands && let Some(kind) = faults.iter().find(|kind| kind.needs_adapter()) {
        return Err(BadUsage(format!(
            "the fault {} needs a [[fault]] in the file given by --adapter\n\
             hint: see docs/reference/adapter-file.md#custom-faults",
            kind.name
        )));
    }
    if spec.storage == StorageMode::Memory
        && let Some(kind) = faults.iter().find(|kind| kind.forgets)
    {
        return Err(BadUsage(format!(
            "--storage memory with the fault {}: a node would come back without \
             its vote and log, which no consensus survives\n\
             hint: use --storage rocksdb, or leave {} out",
            kind.name, kind.name
        )));
    }

    if let Some(kind) = faults.iter().find(|kind| spec.nodes < kind.nodes_min) {
        return Err(BadUsage(format!(
            "the fault {} needs at least {} nodes\nhint: use --nodes 5, or other --faults, such as kill",
            kind.name, kind.nodes_min
        )));
    }
    Ok(())
}

/// Refuses systems that are not installed, settings that they cannot have, and nodes that the platform cannot have.
fn check_nodes(system: &Adapter, settings: &Settings, spec: &RunSpec) -> Result<(), BadUsage> {
    let unsupported = |error: systems::Unsupported| BadUsage(error.to_string());
    system.check_run(settings, spec.nodes).map_err(unsupported)?;
    let is_loopback = spec.platform == PlatformChoice::Loopback;
    if is_loopback && system.has_own_ports() {
        return Err(BadUsage(format!(
            "--platform loopback does not run the system {}\n\
             hint: use --platform namespaces",
            system.name()
        )));
    }
    if is_loopback && spec.nodes > LOOPBACK_NODES_MAX {
        return Err(BadUsage(format!(
            "--platform loopback has at most {LOOPBACK_NODES_MAX} nodes, not {}\n\
             hint: --platform namespaces has no such limit",
            spec.nodes
        )));
    }
    Ok(())
}

fn check_fail_fast(spec: &RunSpec, promise: Promise, workload: &Workload) -> Result<(), BadUsage> {
    if !spec.fail_fast || FailFast::is_possible(&promise.expectations(workload)) {
        return Ok(());
    }
    Err(BadUsage(format!(
        "--fail-fast cannot check this run of the workload {}: only the end shows whether \
         anything is lost\n\
         hint: leave out --property or --fail-fast",
        workload.name
    )))
}

/// The number of clients. Also checks their rate.
fn concurrency(spec: &RunSpec, workload: &Workload) -> Result<usize, BadUsage> {
    if spec.rate != 0.0 && !(RATE_MIN..=RATE_MAX).contains(&spec.rate) {
        return Err(BadUsage(format!(
            "--rate {} is not between {RATE_MIN} and {RATE_MAX} operations per second\n\
             hint: 0 is as fast as the system answers",
            spec.rate
        )));
    }
    let needed = workload.clients_per_key * usize::from(spec.keys);
    let concurrency = match spec.concurrency {
        0 => needed.max(usize::from(spec.nodes)),
        given => usize::from(given),
    };
    if concurrency < needed {
        return Err(BadUsage(format!(
            "--concurrency {concurrency} is too few: {} keys need {needed} clients, {} each, or \
             stale reads cannot be seen\n\
             hint: use fewer --keys, or leave --concurrency out",
            spec.keys, workload.clients_per_key
        )));
    }
    Ok(concurrency)
}

fn setup(
    spec: &RunSpec,
    adapter_file: &Adapter,
    seed: u64,
    parts: &[Part],
    clients: usize,
) -> Result<Option<Setup>, BadUsage> {
    let spec = &spec.setup;
    if *spec == SetupSpec::plain() {
        return Ok(None);
    }
    let table = adapter_file.parameters();
    if table.is_empty() || !adapter_file.uses_option("setup") {
        return Err(BadUsage(format!(
            "--setup {spec}: the system {} has no setup parameters\n\
             hint: see `{} list setups`, or use --settings",
            adapter_file.name(),
            program::command()
        )));
    }
    spec.check(table).map_err(|error| BadUsage(format!("--setup: {error}")))?;
    let interfaces = parts.iter().map(|part| part.workload.interface);
    let mut setup =
        interfaces.fold(Setup::from_seed(table, spec, seed), processes::set_dependent_parameters);
    if parts.len() > 1 {
        processes::make_room(&mut setup, clients);
    }
    Ok(Some(setup))
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use nemesis::fault::FAULTS;

    use super::*;

    #[test]
    fn a_store_with_few_sessions_has_time_to_expire_them() {
        let limit = |setup| {
            let given = RunSpec::try_parse_from(["--setup", setup]).unwrap();
            ResolvedRun::resolve(given).unwrap().recovery_limit().as_secs()
        };
        assert_eq!(["plain", "plain,visitors=5", "sessions=10000/60"].map(limit), [30, 30, 100]);
    }

    #[test]
    fn fail_fast_is_offered_for_the_promises_of_workloads() {
        let refused = |more: &[&str]| {
            let given = ["--fail-fast"].iter().chain(more);
            let resolved = ResolvedRun::resolve(RunSpec::try_parse_from(given).unwrap());
            resolved.err().is_some_and(|error| error.0.starts_with("--fail-fast cannot check"))
        };
        assert!(!refused(&[]));
        assert!(!refused(&["--read-mode", "local"]));
        assert!(!refused(&["--workload", "append"]));
        assert!(!refused(&["--workload", "log"]));
    }

    #[test]
    fn faults_make_a_name_that_a_folder_can_have() {
        let named = |faults: &str| {
            let given = RunSpec::try_parse_from(["--faults", faults]).unwrap();
            ResolvedRun::resolve(given).map(|run| run.fault_names()).map_err(|error| error.0)
        };
        let name = |name: &str| Ok(name.to_owned());
        assert_eq!(named("pause,kill"), name("kill+pause"));
        assert_eq!(named("none"), name("none"));
        assert_eq!(named("all"), name("all"));
        let many: Vec<&str> =
            FAULTS[1..].iter().filter(|kind| !kind.needs_adapter()).map(|kind| kind.name).collect();
        assert_eq!(named(&many.join(",")), Ok(format!("{}-faults", many.len())));
    }
}
