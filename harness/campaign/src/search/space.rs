//! The choices that a system's adapter file allows a search: workloads, faults, options and settings.

mod options;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use nemesis::fault::{FAULTS, FaultKind, parse_faults};
use report::metrics::Limit;
use runner::failure::FaultsAndSettings;
use runner::run::prepare::fit::{missing_fault, omitted_faults, without_operations};
use runner::run::prepare::subject::Subject;
use runner::run::prepare::warnings::refuse_ignored_options;
use runner::run::{RunSpec, World, combined};
use runner::usage::{BadUsage, duration, unknown_name_error};
use systems::{Adapter, OwnFault, Settings};

use super::scope::Scope;
use super::trial::INTERVAL_MIN;
use crate::acceptance::LeftOut;
use crate::explain::isolate::ExperimentSpace;
use crate::outcome::GeneratedCase;

/// Number of nodes of a built-in system whose adapter file names none.
const RUN_NODES: u16 = 5;
/// Number of nodes of a user's system whose adapter file names none.
const FEW_NODES: u16 = 3;
/// The numbers of nodes to try if the adapter file refuses the usual number.
const OTHER_NODES: [u16; 9] = [3, 5, 4, 6, 7, 8, 9, 2, 1];
const TIME_LIMIT: &str = "time-limit";
/// The values of `--snapshot-entries` for an adapter file that uses it and names none.
const SNAPSHOT_ENTRIES: [&str; 4] = ["20", "20", "200", "0"];

/// One value of each option, by its long name, as the adapter file has it. The settings are one option.
type Options = BTreeMap<String, String>;

/// A fault that the system does not claim to survive with these settings.
#[derive(Clone)]
struct Exclusion {
    part: LeftOut,
    settings: FaultsAndSettings,
    nodes_min: u16,
}

/// The choices for the runs of one system.
#[derive(Clone)]
pub(super) struct Space {
    pub(super) adapter_file: Arc<Adapter>,
    pub(super) workloads: Vec<&'static str>,
    faults: Vec<&'static FaultKind>,
    /// The faults that are left out only because the nodes keep no data.
    pub(super) omitted_faults: Vec<&'static FaultKind>,
    /// The possible values of each option. Listing a value twice doubles its probability.
    options: BTreeMap<String, Vec<String>>,
    /// For each setting that is fixed or chosen at random, its choices as `NAME=VALUE`.
    settings: Vec<Vec<String>>,
    /// One combination of options that the adapter file is known to accept.
    accepted: Options,
    exclusions: Vec<Exclusion>,
    /// A further cluster size for election storms, if the adapter file names no numbers of nodes.
    pub(super) added_nodes: Option<u16>,
    /// The limits of the adapter file that are about the failover.
    pub(super) failover_limits: Vec<Limit>,
    /// The kinds of fault that this machine cannot inject in real runs.
    pub(super) only_simulated: Vec<&'static str>,
    /// Whether the command line names binaries, workloads or faults, none of which the store's simulation supports.
    pub(super) is_narrowed: bool,
    /// Whether the command line names faults.
    pub(super) has_named_faults: bool,
    /// The value of `--without-operations` for all runs.
    pub(super) without_operations: Option<String>,
}

impl Space {
    /// The choices for this system, with these settings fixed.
    pub(super) fn new(subject: &Subject, fixed: &str) -> Result<Space, BadUsage> {
        let adapter_file = subject.adapter_file.clone();
        let in_file = |BadUsage(reason)| {
            let origin = subject.adapter.as_ref().map(|path| path.display().to_string());
            BadUsage(format!("{}: [hunt]: {reason}", origin.as_deref().unwrap_or(subject.name())))
        };
        let mut options = adapter_file.hunt().options.clone();
        let workloads = workloads(&adapter_file, options.remove("workload")).map_err(in_file)?;
        let (faults, omitted_faults) =
            faults(&adapter_file, options.remove("faults")).map_err(in_file)?;
        if subject.adapter.is_some() && adapter_file.uses_option("snapshot_entries") {
            options
                .entry("snapshot-entries".to_owned())
                .or_insert(SNAPSHOT_ENTRIES.map(str::to_owned).into());
        }
        let without_operations = options.remove("without-operations").map(|names| names.join(","));
        check_options(&options, &adapter_file).map_err(in_file)?;
        let settings = settings(&adapter_file, fixed)?;
        let limits = adapter_file.limits().iter().filter_map(|text| text.parse::<Limit>().ok());
        let failover_limits = limits.filter(|limit| limit.failover_time().is_some()).collect();
        let mut space = Space {
            adapter_file,
            workloads,
            faults,
            omitted_faults,
            options,
            settings,
            accepted: Options::new(),
            exclusions: Vec::new(),
            added_nodes: None,
            failover_limits,
            only_simulated: Vec::new(),
            is_narrowed: false,
            has_named_faults: false,
            without_operations,
        };
        if let Some(nodes) = space.adapter_file.hosts().map(|hosts| hosts.nodes.len()) {
            space.options.insert("nodes".to_owned(), vec![nodes.to_string()]);
        } else if space.adapter_file.external.is_none() && !space.has_values_for("nodes") {
            space.choose_nodes(if subject.adapter.is_some() { FEW_NODES } else { RUN_NODES });
            let can_grow =
                space.adapter_file.lists_peers() && space.adapter_file.fixed_nodes().is_none();
            space.added_nodes = (can_grow && space.nodes_max() < RUN_NODES).then_some(RUN_NODES);
        }
        space.accepted = space.accepted_options()?;
        let nodes_max = space.nodes_max();
        space.faults.retain(|kind| kind.nodes_min <= nodes_max);
        Ok(space)
    }

    /// Replaces the workloads and faults of the adapter file by those of the command line.
    pub(super) fn apply_scope(&mut self, scope: &Scope) -> Result<(), BadUsage> {
        self.is_narrowed = *scope != Scope::default();
        self.has_named_faults = scope.faults.is_some();
        if let Some(names) = &scope.workload {
            let names = names
                .iter()
                .flat_map(|name| combined::workload_names(name.trim()))
                .map(str::to_owned);
            self.workloads = workloads(&self.adapter_file, Some(names.collect()))?;
        }
        if let Some(names) = &scope.faults {
            (self.faults, self.omitted_faults) = faults(
                &self.adapter_file,
                Some(names.iter().map(|name| name.trim().to_owned()).collect()),
            )?;
            let nodes = self.nodes_max();
            if let Some(kind) = self
                .faults
                .iter()
                .find(|kind| kind.nodes_min > nodes && names.iter().any(|name| name == kind.name))
            {
                return Err(BadUsage(format!(
                    "the fault {} needs at least {} nodes\nhint: `nodes` in [hunt.options]",
                    kind.name, kind.nodes_min
                )));
            }
            self.faults.retain(|kind| kind.nodes_min <= nodes);
        }
        Ok(())
    }

    /// The kinds of fault and the workloads that `scope` names, without those that accepted findings leave out.
    pub(super) fn named_in(&self, scope: &Scope) -> (BTreeSet<String>, BTreeSet<String>) {
        let is_named = |kind: &&str| scope.faults.iter().flatten().any(|name| name.trim() == *kind);
        let faults = self.faults.iter().map(|kind| kind.name).filter(is_named).map(str::to_owned);
        let workloads = self.workloads.iter().filter(|_| scope.workload.is_some());
        (faults.collect(), workloads.map(ToString::to_string).collect())
    }

    pub(super) fn nodes_max(&self) -> u16 {
        let nodes = self.options.get("nodes").into_iter().flatten();
        let most = nodes.filter_map(|nodes| nodes.parse().ok()).max();
        most.unwrap_or(self.nodes(&applied(RunSpec::default(), &self.accepted)))
    }

    /// The choices for a search around one run: its workloads, length and settings, and these faults.
    pub(super) fn around(
        subject: &Subject,
        run: &RunSpec,
        kinds: &[&str],
    ) -> Result<Space, BadUsage> {
        let settings = ExperimentSpace::new(&subject.adapter_file).settings_of(run);
        let settings =
            Vec::from_iter(settings.iter().map(|(name, value)| format!("{name}={value}")))
                .join(",");
        let mut space = Space::new(subject, &settings)?;
        space.workloads = workloads(
            &space.adapter_file,
            Some(combined::workload_names(&run.workload).map(str::to_owned).collect()),
        )?;
        let (usual, omitted) = faults(&space.adapter_file, None)?;
        space.faults = [usual, omitted].concat();
        space.faults.retain(|kind| kinds.contains(&kind.name));
        // The run may be shrunk to fewer nodes than a fix has to work with.
        let mut nodes = space.options.remove("nodes").unwrap_or_default();
        nodes.retain(|nodes| nodes.parse().is_ok_and(|nodes: u16| nodes > run.nodes));
        nodes.push(run.nodes.to_string());
        space.options = BTreeMap::from([("nodes".to_owned(), nodes)]);
        space.fix_time_limit(run.time_limit.max(INTERVAL_MIN + nemesis::plan::MARGIN));
        space.accepted = space.accepted_options()?;
        Ok(space)
    }

    /// Removes the trigger of an accepted defect from the choices. Removing an operation also removes a workload that
    /// tests nothing without it.
    pub(super) fn leave_out(&mut self, part: &LeftOut) -> Result<(), BadUsage> {
        let had_faults = !self.faults.is_empty();
        match part {
            LeftOut::Workload(name) => self.workloads.retain(|own| own != name),
            LeftOut::Fault(name) => self.faults.retain(|kind| kind.name != name),
            LeftOut::Setting(setting) => {
                self.settings
                    .iter_mut()
                    .filter(|choices| choices.iter().any(|choice| choice != setting))
                    .for_each(|choices| choices.retain(|choice| choice != setting));
                self.accepted = self.accepted_options()?;
            }
            LeftOut::Operation(name) => {
                self.without_operations = Some(
                    self.without_operations
                        .as_ref()
                        .map_or(name.clone(), |others| format!("{others},{name}")),
                );
                let offered = self.adapter_file.offered_workloads();
                let useless = offered.iter().filter(|workload| {
                    without_operations(
                        &self.adapter_file,
                        workload,
                        self.without_operations.as_deref(),
                    )
                    .is_err()
                });
                let useless = Vec::from_iter(useless.map(|workload| workload.name));
                self.workloads.retain(|name| !useless.contains(name));
            }
        }
        let is_in_all_runs = self
            .constant_settings()
            .iter()
            .any(|(name, value)| *part == LeftOut::Setting(format!("{name}={value}")));
        if self.workloads.is_empty() || had_faults && self.faults.is_empty() || is_in_all_runs {
            let hint = "use other --settings, add choices in [hunt], or change `leave-out` of the \
                 accepted finding";
            return Err(BadUsage(format!(
                "nothing is left to search without {}\nhint: {hint}",
                part.describe()
            )));
        }
        Ok(())
    }

    /// Keeps a fault out of the runs that have these settings and at least `nodes_min` nodes.
    pub(super) fn exclude(&mut self, part: &LeftOut, settings: &BTreeSet<String>, nodes_min: u16) {
        let settings =
            FaultsAndSettings { settings: settings.clone(), ..FaultsAndSettings::default() };
        self.exclusions.push(Exclusion { part: part.clone(), settings, nodes_min });
    }

    /// The kinds of fault that a run with the execution mode and the settings of `spec` may have.
    pub(super) fn faults_of_run(&self, spec: &RunSpec) -> Vec<&'static str> {
        let mut kinds = self.faults(spec.world);
        kinds.retain(|kind| spec.is_simulated() || !self.only_simulated.contains(kind));
        let settings = ExperimentSpace::new(&self.adapter_file)
            .settings_of(spec)
            .into_iter()
            .map(|(name, value)| format!("{name}={value}"));
        let had = FaultsAndSettings {
            settings: settings.chain(runner::run::spec::unusual::unusual_options(spec)).collect(),
            ..FaultsAndSettings::default()
        };
        for Exclusion { part, .. } in self.exclusions.iter().filter(|exclusion| {
            had.satisfies(&exclusion.settings) && self.nodes(spec) >= exclusion.nodes_min
        }) {
            kinds.retain(|kind| *part != LeftOut::Fault((*kind).to_owned()));
        }
        kinds
    }

    /// Gives all runs the `preferred` number of nodes, or else a number that the adapter file accepts.
    fn choose_nodes(&mut self, preferred: u16) {
        for nodes in [preferred].into_iter().chain(OTHER_NODES) {
            self.options.insert("nodes".to_owned(), vec![nodes.to_string()]);
            if self.accepted_options().is_ok() {
                return;
            }
        }
        self.options.insert("nodes".to_owned(), vec![preferred.to_string()]);
    }

    /// The kinds of fault for an execution mode. A `[[fault]]` may be written for real runs only.
    pub(super) fn faults(&self, world: World) -> Vec<&'static str> {
        let has_commands = world == World::Real
            || self.adapter_file.own_faults().iter().any(OwnFault::is_drawn_simulated);
        let exists = |kind: &&&FaultKind| has_commands || !kind.needs_adapter();
        self.faults.iter().filter(exists).map(|kind| kind.name).collect()
    }

    /// The values and faults to which experiments may change a run.
    pub(super) fn experiment_space(&self) -> ExperimentSpace {
        let mut baseline = ExperimentSpace::new(&self.adapter_file);
        baseline.restrict_faults(&self.faults(World::Real));
        for (name, values) in &self.options {
            let values: Vec<&str> = values.iter().map(String::as_str).collect();
            baseline.restrict(&format!("--{name}"), &values);
        }
        for (name, value) in self.constant_settings() {
            baseline.restrict(&name, &[&value]);
        }
        for choices in &self.settings {
            let (names, values): (Vec<&str>, Vec<&str>) =
                choices.iter().filter_map(|choice| choice.split_once('=')).unzip();
            baseline.restrict(names.first().unwrap_or(&""), &values);
        }
        baseline
    }

    /// The settings that have one value in all runs, by their names.
    pub(super) fn constant_settings(&self) -> BTreeMap<String, String> {
        let mut constant = ExperimentSpace::new(&self.adapter_file)
            .settings_of(&applied(RunSpec::default(), &self.accepted));
        let drawn = self
            .settings
            .iter()
            .filter(|choices| choices.iter().any(|choice| *choice != choices[0]))
            .flatten();
        for (name, _) in drawn.filter_map(|choice| choice.split_once('=')) {
            constant.remove(name);
        }
        constant
    }

    /// Whether each operation passes through a user's program, which costs more than a built-in client.
    pub(super) fn has_client_program(&self) -> bool {
        runner::run::load_source::of(&self.adapter_file).has_client_programs(&self.adapter_file)
    }

    /// Whether the adapter file has values for this option.
    pub(super) fn has_values_for(&self, option: &str) -> bool {
        self.options.contains_key(option)
    }

    /// The long names of the options for which the adapter file has values.
    pub(super) fn described_options(&self) -> impl Iterator<Item = &str> {
        self.options.keys().map(String::as_str)
    }

    /// The fixed time limits for runs. Empty if the search chooses them.
    pub(super) fn time_limits(&self) -> impl Iterator<Item = Duration> {
        self.options.get(TIME_LIMIT).into_iter().flatten().filter_map(|text| duration(text).ok())
    }

    /// Whether the current options allow the time limit of `trial`, which may come from an earlier search.
    pub(super) fn allows_time_limit(&self, trial: &GeneratedCase) -> bool {
        !self.has_values_for(TIME_LIMIT)
            || self.time_limits().any(|limit| limit == trial.spec.time_limit)
    }

    /// Gives all runs this time limit.
    pub(super) fn fix_time_limit(&mut self, limit: Duration) {
        let value = humantime::format_duration(limit).to_string();
        self.accepted.insert(TIME_LIMIT.to_owned(), value.clone());
        self.options.insert(TIME_LIMIT.to_owned(), vec![value]);
    }

    fn check(&self, spec: &RunSpec) -> Result<(), BadUsage> {
        let settings = spec.settings.as_deref().unwrap_or_default();
        let settings = Settings::parse(settings, self.adapter_file.settings())
            .map_err(|error| BadUsage(error.to_string()))?;
        let checked = self.adapter_file.check_run(&settings, self.nodes(spec));
        checked.map_err(|error| BadUsage(error.to_string()))
    }

    /// The number of nodes of a run. The adapter file may fix it.
    pub(super) fn nodes(&self, spec: &RunSpec) -> u16 {
        self.adapter_file.fixed_nodes().unwrap_or(spec.nodes)
    }

    /// Whether an earlier test case is still allowed. The adapter file may have changed since.
    pub(super) fn allows(&self, trial: &GeneratedCase) -> bool {
        let parts: Vec<&str> = combined::workload_names(&trial.spec.workload).collect();
        parts.iter().all(|part| self.workloads.contains(part))
            && (parts.len() == 1 || combined::can_combine(&self.adapter_file, &parts))
            && trial
                .kinds()
                .into_iter()
                .all(|name| self.faults.iter().any(|kind| kind.name == name))
            && self.check(&trial.spec).is_ok()
            && trial
                .spec
                .settings
                .iter()
                .flat_map(|all| all.split(','))
                .all(|own| self.settings.iter().flatten().any(|choice| choice == own))
    }
}

fn applied(mut spec: RunSpec, options: &Options) -> RunSpec {
    for (name, value) in options {
        spec.set_from_text(name, value).expect("`check_options` has accepted every value");
    }
    spec
}

/// The offered workloads, or those of them that the adapter file names for a search.
fn workloads(
    adapter_file: &Adapter,
    named: Option<Vec<String>>,
) -> Result<Vec<&'static str>, BadUsage> {
    let offered = adapter_file.offered_workloads();
    let mut offered: Vec<&str> = offered.iter().map(|workload| workload.name).collect();
    if let Some(named) = named {
        if let Some(name) = named.iter().find(|name| !offered.contains(&name.as_str())) {
            return Err(unknown_name_error("workload", name, offered.iter().copied()));
        }
        offered.retain(|offered| named.iter().any(|name| name == offered));
    }
    if offered.is_empty() {
        return Err(BadUsage("there is no workload to search with".to_owned()));
    }
    Ok(offered)
}

/// The faults that the system can have, or those of them that the adapter file names for a search. The
/// second list has the [`omitted_faults`].
fn faults(
    adapter_file: &Adapter,
    named: Option<Vec<String>>,
) -> Result<(Vec<&'static FaultKind>, Vec<&'static FaultKind>), BadUsage> {
    if let Some(name) = named.iter().flatten().find(|name| name.trim().contains(' ')) {
        return Err(BadUsage(format!(
            "the fault {name:?}: a search chooses the variants itself\nhint: name only the kind, or use a suite"
        )));
    }
    let mut kinds = match &named {
        Some(named) => {
            parse_faults(&named.join(",")).map_err(|error| BadUsage(error.to_string()))?
        }
        None => FAULTS.to_vec(),
    };
    for kind in kinds.iter().filter(|kind| named.iter().flatten().any(|name| name == kind.name)) {
        if let Some(reason) = missing_fault(adapter_file, kind) {
            return Err(BadUsage(format!("the fault {}: {reason}", kind.name)));
        }
    }
    kinds.retain(|kind| missing_fault(adapter_file, kind).is_none());
    let omitted = omitted_faults(adapter_file, &named.map_or("all".to_owned(), |it| it.join(",")));
    Ok(kinds.into_iter().partition(|kind| !omitted.contains(kind)))
}

/// Fails if an option has a value that a run would reject.
fn check_options(
    options: &BTreeMap<String, Vec<String>>,
    adapter_file: &Adapter,
) -> Result<(), BadUsage> {
    for (name, values) in options {
        for value in values {
            refuse_ignored_options(
                &RunSpec::from_words([format!("--{name}={value}")])?,
                adapter_file,
            )?;
        }
    }
    Ok(())
}

/// The choices for each setting that is fixed or has values for a search.
fn settings(adapter_file: &Adapter, fixed: &str) -> Result<Vec<Vec<String>>, BadUsage> {
    let chosen = Settings::parse(fixed, adapter_file.settings())
        .map_err(|error| BadUsage(format!("--settings: {error}")))?;
    let mut choices: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (name, values) in adapter_file.drawn_settings() {
        choices.insert(name, values.iter().map(|value| format!("{name}={value}")).collect());
    }
    for (name, _) in fixed.split(',').filter_map(|part| part.trim().split_once('=')) {
        choices.insert(name, vec![format!("{name}={}", chosen.get(name))]);
    }
    choices.retain(|name, _| {
        !adapter_file.settings().iter().any(|it| it.name == *name && it.is_constant())
    });
    Ok(choices.into_values().collect())
}
