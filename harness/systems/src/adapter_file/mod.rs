//! The adapter file of a system. Built-in systems and those of users
//! have the same format; `docs/reference/adapter-file.md` is its manual.
//!
//! ```text
//! text ──> sections ──> field_check, template_check ──> Adapter ──> scope: commands and files
//!                              └──> mistake: line and field
//! ```
//!
//! An adapter file that was read has no unknown name in any template. Names and settings are
//! `'static` like those of the built-in tables, so reading one leaks a few hundred bytes.

mod agreement_rule;
mod bug_reports;
pub(crate) mod compose;
mod conditions;
pub(crate) mod containers;
mod field_check;
mod hosts;
mod maxima;
pub(crate) mod mistake;
mod own_fault;
mod own_workload;
mod placeholders;
mod private_values;
mod program_files;
mod program_names;
mod roles;
mod run_options;
pub(crate) mod scope;
pub(crate) mod sections;
mod service_check;
pub(crate) mod services;
pub(crate) mod storage;
mod template_check;
#[cfg(test)]
mod tests;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use platform::hosts::Hosts;
use serde::Deserialize;
use toml::Spanned;
use workloads::generator::{Generator, GeneratorOptions};
use workloads::history::effect::Effects;
use workloads::registry;
use workloads::workload::Workload;

pub use self::agreement_rule::{AgreementRule, LoggedFact};
pub use self::compose::{RECORDED_TRANSLATION, VariableHashes, explain_compose_file};
pub use self::maxima::{from_bounded_toml, read_text};
use self::mistake::Mistake;
pub use self::own_fault::OwnFault;
use self::own_workload::{CustomWorkload, WorkloadSection};
pub use self::private_values::{settings_in, strings_in};
pub use self::program_files::ProgramFiles;
pub use self::run_options::{name_in, run_options_in};
pub use self::sections::{ExternalNodes, HuntRanges, LogRules, pattern_for};
use self::services::ServiceSection;
use crate::access::{Login, Tls};
use crate::own_load::{Images, OwnLoad};
use crate::protocol::{self, Protocol};
use crate::setup::Parameter;
use crate::{Operator, Setting, Settings, SystemEntry};

/// The adapter file of a system.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Adapter {
    pub(crate) format: Syntax,
    name: Option<String>,
    about: String,
    /// The names of the workloads that the system's client supports.
    pub workloads: Vec<String>,
    /// Expressions whose values all templates may use.
    variables: BTreeMap<String, Spanned<String>>,
    pub(crate) version: sections::Version,
    #[serde(rename = "settings")]
    declared_settings: BTreeMap<String, Spanned<sections::Setting>>,
    #[serde(rename = "refuse")]
    refusals: Vec<sections::Refusal>,
    promises: BTreeMap<String, String>,
    #[serde(rename = "limit")]
    limits: Vec<String>,
    pub(crate) node: sections::Node,
    /// The `[service.NAME]` tables, which replace `node`. Their fields are read once they are joined with those of
    /// `compose`.
    #[serde(rename = "service")]
    service_tables: BTreeMap<String, Spanned<toml::Table>>,
    /// A compose file from which the services are taken.
    pub(crate) compose: Option<String>,
    network: sections::Network,
    pub(crate) tests: sections::Tests,
    /// Replaces `node`: a cluster that is already running.
    pub external: Option<ExternalNodes>,
    pub(crate) cluster: sections::Cluster,
    pub(crate) client: sections::Client,
    pub(crate) operators: sections::Operators,
    pub(crate) upgrade: Option<sections::Upgrade>,
    pub(crate) replica: sections::Replica,
    logs: LogRules,
    pub(crate) exits: sections::Exits,
    options: run_options::RunOptions,
    hunt: HuntRanges,
    documented: Vec<toml::Table>,
    /// The `[[known]]` tables: published bugs, of any version.
    pub known: Vec<toml::Table>,
    /// For bug reports: the requests that the client sends, by the names of workloads with spaces between them.
    requests: BTreeMap<String, String>,
    #[serde(rename = "workload")]
    own_workloads: BTreeMap<String, WorkloadSection>,
    #[serde(rename = "fault")]
    pub(crate) faults: Vec<sections::Fault>,
    /// The folder of the file; empty for a built-in adapter file.
    #[serde(skip)]
    here: PathBuf,
    #[serde(skip)]
    facts: Facts,
    #[serde(skip)]
    installed_version: OnceLock<String>,
}

/// The meaning of braces in the strings of an adapter file, by its `format`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "i64")]
pub(crate) enum Syntax {
    /// Format 1: `{ip}`.
    #[default]
    Placeholders,
    /// Format 2: `{{ ip }}`, and the rest of Jinja.
    Templates,
}

impl TryFrom<i64> for Syntax {
    type Error = String;

    fn try_from(format: i64) -> Result<Syntax, String> {
        match format {
            1 => Ok(Syntax::Placeholders),
            2 => Ok(Syntax::Templates),
            _ => Err(format!("this harness knows the formats 1 and 2, not {format}")),
        }
    }
}

/// Values that are derived from the sections.
#[derive(Debug, Clone, Default)]
struct Facts {
    name: &'static str,
    install: &'static str,
    least_version: &'static str,
    settings: &'static [Setting],
    workloads: Vec<CustomWorkload>,
    /// The variables that the templates of commands and files name.
    variables: BTreeSet<String>,
    /// The words of all commands, as templates.
    command_words: BTreeSet<String>,
    own_faults: Vec<OwnFault>,
    fault_commands: Vec<FaultCommand>,
    tls: Option<Tls>,
    services: Vec<ServiceSection>,
    hosts: Option<Hosts>,
    storage: storage::Storage,
    /// The adapter file that stands for the compose file.
    translation: Option<String>,
    own_load: Option<Arc<OwnLoad>>,
    /// Whether a command names a live container with `in`.
    has_live_commands: bool,
}

/// A fault that is injected by commands.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultCommand {
    /// Name of the fault.
    pub name: String,
    /// Program and arguments that break something.
    pub install: Vec<String>,
    /// Program and arguments that repair it; status 0 confirms that it is repaired.
    pub heal: Vec<String>,
    /// Program and arguments that exit with 0 only while it is broken; empty if the fault has no probe.
    pub probe: Vec<String>,
}

/// An invalid adapter file.
#[derive(Debug, thiserror::Error)]
pub enum AdapterError {
    /// The file cannot be read.
    #[error("cannot read the adapter {path}: {source}")]
    Read {
        /// Path of the file.
        path: String,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The file has invalid content.
    #[error("{path}: {reason}\nhint: docs/reference/adapter-file.md has the manual")]
    Malformed {
        /// Path of the file.
        path: String,
        /// The mistake, with line and column.
        reason: String,
    },
}

pub(crate) fn leak(text: &str) -> &'static str {
    text.to_owned().leak()
}

/// Refuses a program that cannot be executed.
pub(crate) fn find_program(field: &str, program: &str) -> Result<(), Mistake> {
    platform::find_program(program.as_ref()).map(drop).map_err(|error| {
        let program = record::program::shown(program);
        Mistake::new(field, format!("there is no program {program} that can be executed: {error}"))
    })
}

impl Adapter {
    /// Reads an adapter file, or a compose file in its place.
    pub fn read(path: &Path) -> Result<Adapter, AdapterError> {
        let origin = path.display().to_string();
        let failed = |source| AdapterError::Read { path: origin.clone(), source };
        let text = read_text(path).map_err(failed)?;
        let whole = std::path::absolute(path).map_err(failed)?;
        let text = if compose::is_compose_file(path, &text) { compose::naming(path) } else { text };
        Adapter::parse(&text, &origin, whole.parent().unwrap_or(&whole))
    }

    /// Parses an adapter file from its text. `origin` names it in errors, and its paths are relative to the absolute
    /// path `here`.
    pub fn parse(text: &str, origin: &str, here: &Path) -> Result<Adapter, AdapterError> {
        let malformed = |reason| AdapterError::Malformed { path: origin.to_owned(), reason };
        let mut adapter: Adapter = from_bounded_toml(text)
            .map_err(|error| malformed(error.to_string().trim_end().into()))?;
        adapter.here = here.to_owned();
        adapter.logs.project = here.to_owned();
        let is_translated = compose::naming(origin.as_ref()) == text;
        adapter
            .complete(origin)
            .and_then(|()| field_check::without_effect(&adapter, text))
            .map_err(|mistake| {
                malformed(mistake.message_with_line(if is_translated { "" } else { text }))
            })?;
        Ok(adapter)
    }

    /// Reads an adapter file that is a part of this program.
    pub(crate) fn built_in(name: &str, text: &str) -> Result<Adapter, AdapterError> {
        Adapter::parse(text, name, Path::new(""))
    }

    /// The folder of the adapter file. `None` for a built-in adapter file.
    pub fn folder(&self) -> Option<&Path> {
        (!self.is_built_in()).then_some(&self.here)
    }

    /// Whether the adapter file is a part of this program.
    pub fn is_built_in(&self) -> bool {
        self.here.is_empty()
    }

    /// Checks the sections, and derives the facts from them.
    fn complete(&mut self, origin: &str) -> Result<(), Mistake> {
        let inherited = self.inherit_compose_file()?;
        self.facts.services = self.read_services(inherited)?;
        field_check::check(self)?;
        self.check_bug_reports()?;
        self.add_options_to_search();
        self.facts.hosts = self.assign_hosts()?;
        if self.has_own_load() {
            self.facts.own_load = Some(Arc::new(OwnLoad::discover(self, Images::Read)?));
        }
        self.facts.storage = storage::Storage::new(self);
        let stem = Path::new(origin).file_stem().unwrap_or_default().to_string_lossy();
        self.facts.name = leak(self.name.as_deref().unwrap_or(&stem));
        let install = self.version.install.as_deref();
        self.facts.install =
            leak(install.unwrap_or("install it, or correct `command` of [version]"));
        self.facts.least_version = leak(&self.version.least);
        for (name, section) in &self.own_workloads {
            self.facts.workloads.push(CustomWorkload::new(name, section, &self.here)?);
        }
        field_check::workloads(self)?;
        self.inherit();
        self.facts.settings = self.settings_in_order().leak();
        let named = template_check::check(self)?;
        self.facts.variables = named.variables;
        self.facts.command_words = named.command_words;
        self.facts.has_live_commands = named.has_live_commands;
        if self.client.image.is_none() && !self.has_own_load() {
            self.check_client_program(&self.sample_options())?;
        }
        let tls = self.client.tls.as_ref().map(|files| files.read(&self.here)).transpose();
        self.facts.tls = tls.map_err(|reason| Mistake::new("client.tls", reason))?;
        self.facts.own_faults = own_fault::all(self)?;
        self.facts.fault_commands =
            self.facts.own_faults.iter().filter_map(|fault| fault.commands.clone()).collect();
        Ok(())
    }

    /// Gives a search the value of each of the `[options]` for which `hunt.options` has no choices.
    fn add_options_to_search(&mut self) {
        for (name, value) in self.options.iter() {
            let values = match name {
                "workload" | "faults" => {
                    value.split([',', '+']).map(|part| part.trim().to_owned()).collect()
                }
                _ => vec![value.to_owned()],
            };
            let choices = self.hunt.options.entry(name.to_owned()).or_default();
            // The operations that a system lacks add to the operations that only a search leaves out.
            if choices.is_empty() || name == "without-operations" {
                choices.extend(values);
            }
        }
    }

    /// Takes the client settings and the guarantees from the built-in system of the protocol.
    fn inherit(&mut self) {
        let protocol = self.protocol().filter(|_| !self.is_built_in());
        let Some(model) = protocol.and_then(crate::adapter_file) else { return };
        for (name, setting) in &model.declared_settings {
            if setting.get_ref().client {
                self.declared_settings.entry(name.clone()).or_insert_with(|| setting.clone());
            }
        }
        for (workload, property) in &model.promises {
            self.promises.entry(workload.clone()).or_insert_with(|| property.clone());
        }
    }

    /// The names and expressions of `[variables]`, in the order of the file.
    fn own_variables(&self) -> Vec<(&str, &str)> {
        let mut variables = Vec::from_iter(&self.variables);
        variables.sort_by_key(|(_, expression)| expression.span().start);
        let named = variables.into_iter();
        named.map(|(name, expression)| (name.as_str(), expression.get_ref().as_str())).collect()
    }

    /// The settings with their names, in the order of the file.
    fn declared(&self) -> Vec<(&str, &sections::Setting)> {
        let mut declared = Vec::from_iter(&self.declared_settings);
        declared.sort_by_key(|(_, setting)| setting.span().start);
        declared.into_iter().map(|(name, setting)| (name.as_str(), setting.get_ref())).collect()
    }

    fn settings_in_order(&self) -> Vec<Setting> {
        let of_section = |(name, setting): (&str, &sections::Setting)| Setting {
            name: leak(name),
            about: leak(&setting.about),
            values: Vec::from_iter(setting.values.iter().map(|value| leak(&value.text))).leak(),
        };
        self.declared().into_iter().map(of_section).collect()
    }

    /// The name of the system; by default that of its file.
    pub fn name(&self) -> &'static str {
        self.facts.name
    }

    /// The entry of [`SYSTEMS`](crate::SYSTEMS) that runs this adapter file.
    pub fn entry(&self) -> &'static SystemEntry {
        if self.external.is_some() {
            &crate::adapted::running_cluster::ENTRY
        } else {
            &crate::command::ENTRY
        }
    }

    /// One sentence about the system; may be empty.
    pub fn about(&self) -> &str {
        &self.about
    }

    /// Whether each client is a process, which is replaced after each timeout.
    pub fn has_process_per_client(&self) -> bool {
        !self.client.run.is_empty() && !self.client.concurrent
    }

    /// The protocol whose client is used instead of a program.
    pub fn protocol(&self) -> Option<&str> {
        self.client.protocol.as_deref()
    }

    pub(crate) fn wire(&self) -> Option<&'static Protocol> {
        protocol::protocol(self.protocol()?)
    }

    /// The workloads that the client could support.
    fn possible_workloads(&self) -> impl Iterator<Item = &'static Workload> {
        let wire = self.wire();
        let fits = move |workload: &&Workload| {
            wire.is_none_or(|wire| wire.interfaces.contains(&workload.interface))
        };
        registry::all_workloads()
            .filter(fits)
            .chain(self.facts.workloads.iter().map(|own| own.workload))
    }

    /// Whether the system offers all workloads of its protocol.
    fn ignores_list(&self) -> bool {
        let is_released_form = self.external.is_some() && self.format == Syntax::Placeholders;
        self.protocol().is_some() && (self.workloads.is_empty() || is_released_form)
    }

    /// The workloads that the system offers, with those that the adapter file defines.
    pub fn offered_workloads(&self) -> Vec<&'static Workload> {
        if let Some(load) = &self.facts.own_load {
            return load.workloads().collect();
        }
        let is_offered = |workload: &&Workload| {
            self.ignores_list()
                || self.workloads.iter().any(|name| name == workload.name)
                || self.own_workloads.contains_key(workload.name)
        };
        self.possible_workloads().filter(is_offered).collect()
    }

    /// The generator of a workload, which may be one that the adapter file defines.
    pub fn generator(&self, workload: &Workload, options: &GeneratorOptions) -> Box<dyn Generator> {
        if let Some(load) = &self.facts.own_load {
            return Box::new(load.generator(workload.name, options));
        }
        match self.facts.workloads.iter().find(|own| own.workload.name == workload.name) {
            Some(own) => Box::new(own.generator(options)),
            None => (workload.generator)(options),
        }
    }

    /// The effects of a workload's operations.
    pub fn effects(&self, workload: &str) -> &Effects {
        let own = self.facts.workloads.iter().find(|own| own.workload.name == workload);
        own.map_or_else(|| workloads::registry::effects(workload), |own| &own.effects)
    }

    /// Whether the system has no client, so that its own test commands or services make the load.
    pub fn has_own_load(&self) -> bool {
        let sections::Client { run, image, protocol, .. } = &self.client;
        self.has_services() && run.is_empty() && image.is_none() && protocol.is_none()
    }

    pub(crate) fn own_load(&self) -> Option<&Arc<OwnLoad>> {
        self.facts.own_load.as_ref()
    }

    /// Sentences about the ways in which a run differs from what the adapter file asks for.
    pub fn remarks(&self) -> Vec<String> {
        let of_users =
            self.declared_services().iter().filter_map(|service| self.user_remark(service));
        of_users
            .chain(self.ignored_keys())
            .chain(self.declared_services().iter().flat_map(containers::limit_remarks))
            .chain(self.declared_services().iter().filter_map(|service| self.spared_disk(service)))
            .chain(self.facts.own_load.iter().flat_map(|load| load.remarks.clone()))
            .collect()
    }

    /// Whether this is a workload of the adapter file whose operations have no key.
    pub fn has_one_object(&self, workload: &str) -> bool {
        self.own_workloads.get(workload).is_some_and(|own| own.one_object)
    }

    /// The settings that a user may choose.
    pub fn settings(&self) -> &'static [Setting] {
        self.facts.settings
    }

    /// Names of the settings that concern clients, and so apply to clusters that run already.
    pub fn client_settings(&self) -> Vec<&str> {
        let of_clients = self.declared().into_iter().filter(|(_, setting)| setting.client);
        of_clients.map(|(name, _)| name).collect()
    }

    /// The settings that `hunt` draws, each with the values that it may have.
    pub fn drawn_settings(&self) -> Vec<(&str, &[String])> {
        let drawn = self.declared().into_iter().filter(|(_, setting)| !setting.hunt.is_empty());
        drawn.map(|(name, setting)| (name, setting.hunt.as_slice())).collect()
    }

    /// The property that the system promises for a workload, in place of the usual one.
    pub fn promise(&self, workload: &str) -> Option<&str> {
        self.promises.get(workload).map(String::as_str)
    }

    /// Each `[[documented]]`: failures that the manual of the system allows. The harness reads these
    /// tables like accepted findings.
    pub fn documented(&self) -> &[toml::Table] {
        &self.documented
    }

    /// The names and values in `[options]`.
    pub fn run_options(&self) -> impl Iterator<Item = (&str, &str)> {
        self.options.iter()
    }

    /// Whether another node takes over when the leader is gone.
    pub fn has_failover(&self) -> bool {
        self.cluster.failover.unwrap_or(true)
    }

    /// The options that `hunt` draws.
    pub fn hunt(&self) -> &HuntRanges {
        &self.hunt
    }

    /// Whether a template names this option of a run, such as `snapshot_entries` or `setup`.
    pub fn uses_option(&self, option: &str) -> bool {
        let variable = if option == "setup" { option.into() } else { format!("options.{option}") };
        self.uses_variable(&variable)
            || option != "setup" && self.facts.variables.contains("options")
    }

    /// Whether a template names this variable, or a part of it.
    fn uses_variable(&self, variable: &str) -> bool {
        let is_it = |named: &String| {
            named
                .strip_prefix(variable)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        self.facts.variables.iter().any(is_it)
    }

    /// A setting to which `chosen` gives another value than its default, although nothing reads it. A built-in
    /// protocol reads some settings by itself.
    pub fn unused_setting(&self, chosen: &Settings) -> Option<&'static str> {
        let is_used = |name: &str| {
            self.facts.variables.contains("settings")
                || self.uses_variable(&format!("settings.{}", name.replace('-', "_")))
        };
        let changed = self.settings().iter().filter(|it| chosen.get(it.name) != it.values[0]);
        changed.map(|it| it.name).find(|name| self.client.protocol.is_none() && !is_used(name))
    }

    /// The parameters of `--setup`.
    pub fn parameters(&self) -> &'static [&'static Parameter] {
        self.wire().map_or(&[], |wire| wire.parameters)
    }

    /// Whether the nodes are the built-in store, so that the harness knows their limits and can test their
    /// replicas inside its own process.
    pub fn is_store(&self) -> bool {
        self.hunt.simulation
    }

    /// The value of `--snapshot-entries` in a run that names none.
    pub fn default_snapshot_entries(&self) -> u64 {
        if self.is_store() { crate::setup::processes::SMALL_LOG } else { crate::SNAPSHOT_ENTRIES }
    }

    /// The reason why the system does not run in a simulation.
    pub fn simulated_refusal(&self) -> Option<&str> {
        let external = self.external.as_ref().map(|_| "its nodes run outside the simulation");
        external.or(self.node.simulated.as_deref())
    }

    /// Whether the nodes keep the state of this workload in their data folders.
    pub fn keeps_data(&self, workload: &str) -> bool {
        let of_workload = self.own_workloads.get(workload).and_then(|own| own.keeps_data);
        of_workload.or(self.node.keeps_data).unwrap_or(true)
    }

    /// Whether nodes may listen on more ports than the one they are given.
    pub fn has_own_ports(&self) -> bool {
        self.external.is_none()
            && (self.has_services() || self.has_node_image() || self.node.own_ports.unwrap_or(true))
    }

    /// Whether the system has the admin commands for this task.
    pub fn has_operator(&self, operator: Operator) -> bool {
        let command = match operator {
            Operator::Members => &self.operators.add,
            Operator::Transfer => &self.operators.transfer,
            Operator::Snapshot => &self.operators.snapshot,
        };
        self.operators.protocol || !command.is_empty()
    }

    /// Whether the adapter file has a command that prints the version of a running node.
    pub fn has_running_version(&self) -> bool {
        !self.version.running.is_empty()
    }

    /// Whether the adapter file has a command that sets the cluster up.
    pub fn has_init(&self) -> bool {
        !self.cluster.init.is_empty()
    }

    /// Whether a node is expected to survive a crash during its first start. If its later starts differ from the first,
    /// only an operator could tell which kind of start such a node needs.
    pub fn survives_crash_in_first_start(&self) -> bool {
        !self.hunt().spare_first_start
            && !self.has_services()
            && self.node.restart.is_empty()
            && !self.facts.variables.iter().any(|variable| variable == "first")
    }

    /// Whether the adapter file has a command that follows the heal of all faults.
    pub fn has_after_heal(&self) -> bool {
        !self.cluster.after_heal.is_empty()
    }

    /// Whether the adapter file has a command that prints the digest of a replica.
    pub fn has_digest(&self) -> bool {
        !self.replica.digest.is_empty()
    }

    /// Whether a node must end on the SIGTERM at the end of a run. By default only a node with a client program must.
    /// The first process of a container usually ignores the signal, and a node may wait for the connections of a
    /// built-in protocol, which stay open.
    pub fn stops_at_end(&self) -> bool {
        self.exits.stops_at_end.unwrap_or(!self.client.run.is_empty() && !self.has_node_image())
    }

    /// Whether `client.expected` declares this error of an operation.
    pub fn expects_error(&self, error: &str) -> bool {
        self.client.expected.iter().any(|pattern| pattern.0.is_match(error))
    }

    /// Whether the nodes report their states, so that replicas can be compared.
    pub fn tells_states(&self) -> bool {
        let by_protocol = self.protocol().is_some_and(|name| ["store", "etcd"].contains(&name));
        self.has_digest() || by_protocol && self.external.is_none()
    }

    /// The program that the folder of `--upgrade-to` must have; none if nodes cannot be upgraded.
    pub fn upgrade_program(&self) -> Option<&str> {
        self.upgrade.as_ref().map(|upgrade| upgrade.program.as_str())
    }

    /// The rules for the logs of nodes.
    pub fn log_rules(&self) -> &LogRules {
        &self.logs
    }

    /// Whether clients move to the leader.
    pub fn follows_leader(&self) -> bool {
        self.client.follow_leader
    }

    /// Whether nodes that do not lead may refuse whole kinds of request.
    pub fn has_standbys(&self) -> bool {
        self.follows_leader() || self.wire().is_some_and(|wire| wire.has_standbys)
    }

    /// Whether a term of a status has at most one leader; none if the adapter file does not say.
    pub fn has_true_terms(&self) -> Option<bool> {
        self.client.true_terms.or(self.client.run.is_empty().then_some(false))
    }

    /// The limits of all runs, such as `failover under 5s`.
    pub fn limits(&self) -> &[String] {
        &self.limits
    }

    /// Whether its commands take the other nodes from the run, so that any number of nodes may work.
    pub fn lists_peers(&self) -> bool {
        self.facts.variables.iter().any(|name| name.starts_with("peer") || name == "others")
    }

    /// The default time without operations before the final reads.
    pub fn settle(&self) -> Option<Duration> {
        self.client.settle
    }

    /// User and password for the client of the protocol.
    pub(crate) fn login(&self) -> Login {
        let sections::Client { user, password, database, .. } = self.client.clone();
        Login { user, password, database }
    }

    /// Encryption for the client of the protocol.
    pub(crate) fn tls(&self) -> Option<&Tls> {
        self.facts.tls.as_ref()
    }

    /// Each `[[fault]]`, in the order of the file.
    pub fn own_faults(&self) -> &[OwnFault] {
        &self.facts.own_faults
    }

    /// The faults of [`Self::own_faults`] that break something.
    pub fn fault_commands(&self) -> &[FaultCommand] {
        &self.facts.fault_commands
    }
}
