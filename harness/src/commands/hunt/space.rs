//! The choices that a system's description allows a search: workloads, faults, options and settings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use nemesis::fault::{FAULTS, FaultKind, parse_faults};
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use systems::{Adapter, Settings};

use super::trial::Trial;
use crate::cli::World;
use crate::commands::suite::{Case, missing_fault, run_args};
use crate::run::subject::Subject;
use crate::usage::{BadUsage, unknown};

/// Number of nodes of a run without the option.
const RUN_NODES: u16 = 5;
/// Number of nodes of a user's system whose description names none.
const FEW_NODES: u16 = 3;
/// Numbers that are tried if the description refuses the usual one.
const OTHER_NODES: [u16; 9] = [3, 5, 4, 6, 7, 8, 9, 2, 1];
/// Most combinations of options and settings that are drawn until the description accepts one.
const ATTEMPTS_MAX: usize = 200;

/// Options of a run by their long names. The settings are one option.
pub(super) type Options = BTreeMap<String, String>;

/// The choices for the runs of one system.
#[derive(Clone)]
pub(super) struct Space {
    pub(super) description: Arc<Adapter>,
    pub(super) workloads: Vec<&'static str>,
    faults: Vec<&'static FaultKind>,
    /// The values of each option. One that stands twice is drawn twice as often.
    options: BTreeMap<String, Vec<String>>,
    /// For each setting that is drawn or fixed, its choices as `NAME=VALUE`.
    settings: Vec<Vec<String>>,
    /// A combination that the description accepts.
    accepted: Options,
    /// The time that a cluster needs to start, if that is unusually long.
    pub(super) slow_start: Option<Duration>,
}

impl Space {
    /// The choices for this system, with these settings fixed.
    pub(super) fn new(subject: &Subject, fixed: &str) -> Result<Space, BadUsage> {
        let description = subject.description.clone();
        let in_file = |BadUsage(reason)| {
            let origin = subject.adapter.as_ref().map(|path| path.display().to_string());
            BadUsage(format!("{}: [hunt]: {reason}", origin.as_deref().unwrap_or(subject.name())))
        };
        let mut options = description.hunt().options.clone();
        let workloads = workloads(&description, options.remove("workload")).map_err(in_file)?;
        let faults = faults(&description, options.remove("faults")).map_err(in_file)?;
        check_options(&options).map_err(in_file)?;
        let settings = settings(&description, fixed)?;
        let mut space = Space {
            description,
            workloads,
            faults,
            options,
            settings,
            accepted: Options::new(),
            slow_start: None,
        };
        if space.description.external.is_none() && !space.names("nodes") {
            space.choose_nodes(if subject.adapter.is_some() { FEW_NODES } else { RUN_NODES });
        }
        space.accepted = space.accepted_options()?;
        let nodes = space.options.get("nodes").into_iter().flatten();
        let nodes_max = nodes.filter_map(|nodes| nodes.parse().ok()).max();
        let nodes_max = nodes_max.unwrap_or(space.nodes(&space.accepted));
        space.faults.retain(|kind| kind.nodes_min <= nodes_max);
        Ok(space)
    }

    /// Gives all runs so many nodes, or else a number that the description accepts.
    fn choose_nodes(&mut self, preferred: u16) {
        for nodes in [preferred].into_iter().chain(OTHER_NODES) {
            self.options.insert("nodes".to_owned(), vec![nodes.to_string()]);
            if self.accepted_options().is_ok() {
                return;
            }
        }
        self.options.insert("nodes".to_owned(), vec![preferred.to_string()]);
    }

    /// The kinds of fault in a world. The commands of a `[[fault]]` are written for the real one.
    pub(super) fn faults(&self, world: World) -> Vec<&'static str> {
        let exists = |kind: &&&FaultKind| world == World::Real || !kind.needs_adapter();
        self.faults.iter().filter(exists).map(|kind| kind.name).collect()
    }

    /// Whether the description has values for this option.
    pub(super) fn names(&self, option: &str) -> bool {
        self.options.contains_key(option)
    }

    /// Whether a trial has a value of this option that a new one could have.
    pub(super) fn allows_option(&self, trial: &Trial, option: &str) -> bool {
        let values = self.options.get(option);
        values
            .is_none_or(|values| trial.options.get(option).is_some_and(|own| values.contains(own)))
    }

    /// Gives all runs this value of an option.
    pub(super) fn fix(&mut self, option: &str, value: String) {
        self.accepted.insert(option.to_owned(), value.clone());
        self.options.insert(option.to_owned(), vec![value]);
    }

    /// Draws options and settings. An option gets its `wanted` value if the description allows it.
    pub(super) fn draw(&self, rng: &mut ChaCha8Rng, wanted: &[(&str, &str)]) -> Options {
        let mut drawn = (0..ATTEMPTS_MAX).map(|_| self.draw_any(rng, wanted));
        drawn.find(|options| self.check(options).is_ok()).unwrap_or_else(|| self.accepted.clone())
    }

    fn draw_any(&self, rng: &mut ChaCha8Rng, wanted: &[(&str, &str)]) -> Options {
        let mut options = Options::new();
        for (name, values) in &self.options {
            let preferred = values.iter().find(|value| wanted.contains(&(name, value)));
            let value = preferred.or(values.choose(rng));
            options.extend(value.map(|value| (name.clone(), value.clone())));
        }
        let settings = self.settings.iter().filter_map(|choices| choices.choose(rng));
        let settings = settings.map(String::as_str).collect::<Vec<_>>().join(",");
        options.extend((!settings.is_empty()).then(|| ("settings".to_owned(), settings)));
        options
    }

    /// A combination that the description accepts, or its reason for refusing the last one.
    fn accepted_options(&self) -> Result<Options, BadUsage> {
        let mut rng = ChaCha8Rng::seed_from_u64(0);
        let options = self.draw(&mut rng, &[]);
        let options = if options.is_empty() { self.draw_any(&mut rng, &[]) } else { options };
        self.check(&options).map(|()| options)
    }

    fn check(&self, options: &Options) -> Result<(), BadUsage> {
        let settings = options.get("settings").map_or("", String::as_str);
        let settings = Settings::parse(settings, self.description.settings())
            .map_err(|error| BadUsage(error.to_string()))?;
        let checked = self.description.check_run(&settings, self.nodes(options));
        checked.map_err(|error| BadUsage(error.to_string()))
    }

    /// The number of nodes of a run with these options.
    pub(super) fn nodes(&self, options: &Options) -> u16 {
        let nodes = match &self.description.external {
            Some(external) => external.addresses.len().try_into().ok(),
            None => options.get("nodes").and_then(|nodes| nodes.parse().ok()),
        };
        nodes.unwrap_or(RUN_NODES)
    }

    /// Whether an earlier trial is still possible. The description may have changed since.
    pub(super) fn allows(&self, trial: &Trial) -> bool {
        self.workloads.contains(&trial.workload.as_str())
            && trial.faults.iter().all(|name| self.faults.iter().any(|kind| kind.name == name))
            && self.check(&trial.options).is_ok()
    }
}

/// The offered workloads, or those of them that the description names for a search.
fn workloads(
    description: &Adapter,
    named: Option<Vec<String>>,
) -> Result<Vec<&'static str>, BadUsage> {
    let offered = description.offered_workloads();
    let mut offered: Vec<&str> = offered.iter().map(|workload| workload.name).collect();
    if let Some(named) = named {
        if let Some(name) = named.iter().find(|name| !offered.contains(&name.as_str())) {
            return Err(unknown("workload", name, offered.iter().copied()));
        }
        offered.retain(|offered| named.iter().any(|name| name == offered));
    }
    if offered.is_empty() {
        return Err(BadUsage("there is no workload to search with".to_owned()));
    }
    Ok(offered)
}

/// The faults that the system can have, or those of them that the description names for a search.
fn faults(
    description: &Adapter,
    named: Option<Vec<String>>,
) -> Result<Vec<&'static FaultKind>, BadUsage> {
    let mut kinds = match &named {
        Some(named) => {
            parse_faults(&named.join(",")).map_err(|error| BadUsage(error.to_string()))?
        }
        None => FAULTS.to_vec(),
    };
    for kind in kinds.iter().filter(|kind| named.iter().flatten().any(|name| name == kind.name)) {
        if let Some(reason) = missing_fault(description, kind) {
            return Err(BadUsage(format!("the fault {}: {reason}", kind.name)));
        }
    }
    kinds.retain(|kind| missing_fault(description, kind).is_none());
    Ok(kinds)
}

/// Refuses values that a run does not take.
fn check_options(options: &BTreeMap<String, Vec<String>>) -> Result<(), BadUsage> {
    for (name, values) in options {
        for value in values {
            run_args(&Case::new("register", "none", &[], vec![format!("--{name}={value}")], 1))?;
        }
    }
    Ok(())
}

/// The choices for each setting that is fixed or has values for a search.
fn settings(description: &Adapter, fixed: &str) -> Result<Vec<Vec<String>>, BadUsage> {
    let chosen = Settings::parse(fixed, description.settings())
        .map_err(|error| BadUsage(format!("--settings: {error}")))?;
    let mut choices: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (name, values) in description.drawn_settings() {
        choices.insert(name, values.iter().map(|value| format!("{name}={value}")).collect());
    }
    for (name, _) in fixed.split(',').filter_map(|part| part.trim().split_once('=')) {
        choices.insert(name, vec![format!("{name}={}", chosen.get(name))]);
    }
    Ok(choices.into_values().collect())
}
