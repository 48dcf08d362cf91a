//! Checks all templates of an adapter file with made-up nodes, before anything starts.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::net::SocketAddr;

use platform::NodeId;

use super::mistake::Mistake;
use super::scope::{Scope, by_name, peer};
use super::sections::{Argument, Scalar};
use super::services::ServiceSection;
use super::{Adapter, Syntax, conditions, placeholders};
use crate::{FsyncMode, NodeContext, ReadMode, Settings, StorageMode, SystemOptions};

/// Variables whose values only a run has. A template that names one is not rendered here.
const OF_RUNS: [&str; 5] = ["protocol", "setup", "find", "in_programs", "options.bug"];
/// Variables that an adapter file with services has.
const OF_SERVICES: [&str; 3] = ["services", "service", "index"];
/// Variables that tell one running node from another.
const OF_NODES: [&str; 5] = ["node", "number", "ip", "port", "address"];
/// Variables that single sections add to those of a run and a node.
const OF_SECTIONS: [&str; 6] = ["protocol", "setup", "leader", "target", "nodes", "version"];

/// The things that the templates of an adapter file name.
pub(super) struct Named {
    /// The variables of commands and files, such as `options.fsync`.
    pub(super) variables: BTreeSet<String>,
    pub(super) command_words: BTreeSet<String>,
    pub(super) has_live_commands: bool,
}

/// Checks the templates.
pub(super) fn check(adapter: &Adapter) -> Result<Named, Mistake> {
    let nodes = sample_nodes();
    let context = NodeContext {
        node: NodeId(1),
        listen: sample_address(1),
        peers: nodes.clone(),
        data: "/n1/data".into(),
        log: "/n1/log".into(),
        joins: false,
    };
    let options = adapter.sample_options();
    let machine = Scope::new(adapter);
    let run = machine.clone().of_run(&options);
    let cluster = run.clone().with_peers(&nodes);
    let running = cluster.clone().with_node(NodeId(1), sample_address(1));
    let parameters = adapter.parameters().iter().map(|parameter| (parameter.name, 0));
    let start = run
        .clone()
        .of_start(&context, true)
        .with("setup", by_name(parameters))
        .with("version", "1.0")
        .with("protocol", ());
    let leader = cluster.clone().with("leader", peer(NodeId(1), sample_address(1)));
    let operator = leader.clone().with("target", peer(NodeId(2), sample_address(2)));
    let refusal =
        machine.clone().with_settings(&options.settings).with("nodes", 3).with("version", "1.0");

    let own = adapter.variables.keys().cloned().collect();
    let mut checker = Checker {
        syntax: adapter.format,
        own,
        named: BTreeSet::new(),
        words: BTreeSet::new(),
        bare_address: None,
        containers: adapter
            .declared_services()
            .iter()
            .filter(|service| service.section.image.is_some())
            .map(|service| service.name.clone())
            .collect(),
        has_live_commands: false,
    };
    let without_variables = Adapter::default();
    let taken = Scope::new(&without_variables).of_run(&options).of_start(&context, true);
    for (name, expression) in adapter.own_variables() {
        let field = format!("variables.{name}");
        let is_of_services = adapter.has_services() && OF_SERVICES.contains(&name);
        if taken.get(name).is_some() || is_of_services || OF_SECTIONS.contains(&name) {
            return Err(Mistake::new(field, "the harness already defines a variable of this name"));
        }
        checker.expression(&machine, &field, Some(expression))?;
        machine.evaluate(&field, expression)?;
        if machine.get(name).is_none() {
            return Err(Mistake::new(field, "a variable may use only the variables above it"));
        }
    }
    for service in adapter.declared_services() {
        let node = NodeId(*service.numbers.start());
        let [start, running] =
            [&start, &running].map(|scope| scope.clone().in_service(service, node));
        checker.service(&start, &running, service)?;
    }
    checker.command(&cluster, "client.run", &adapter.client.run)?;
    checker.environment(&cluster, "client.env", &adapter.client.env)?;
    checker.command(&machine, "version.needs", &adapter.version.needs)?;
    checker.command(&machine, "version.command", &adapter.version.command)?;
    checker.live_command(&running, "version.running", &adapter.version.running)?;
    checker.digest(&running, &adapter.replica.digest)?;
    checker.live_command(&cluster, "cluster.init", &adapter.cluster.init)?;
    checker.live_command(&cluster, "cluster.after-heal", &adapter.cluster.after_heal)?;
    for (name, command) in adapter.operators.commands() {
        let scope = if name == "members" { &leader } else { &operator };
        checker.live_command(scope, &format!("operators.{name}"), command)?;
    }
    if let Some(upgrade) = &adapter.upgrade {
        checker.command(&start, "upgrade.migrate", &upgrade.migrate)?;
    }
    for (index, fault) in adapter.faults.iter().enumerate() {
        checker.command(&machine, &format!("fault[{index}].install"), &fault.install)?;
        checker.command(&machine, &format!("fault[{index}].heal"), &fault.heal)?;
        checker.command(&machine, &format!("fault[{index}].probe"), &fault.probe)?;
        checker.live_command(&operator, &format!("fault[{index}].run"), &fault.run)?;
    }
    let named = checker.named.clone();
    for (index, refused) in adapter.refusals.iter().enumerate() {
        checker.condition(&refusal, &format!("refuse[{index}].if"), Some(&refused.condition))?;
        checker.text(&refusal, &format!("refuse[{index}].reason"), &refused.reason)?;
    }
    // A file that knows the right form may mean the braces for its program.
    if let Some(field) = checker.bare_address.filter(|_| !checker.named.contains("address")) {
        return Err(Mistake::new(field, "in format 2, {address} is written {{ address }}"));
    }
    Ok(Named {
        variables: named,
        command_words: checker.words,
        has_live_commands: checker.has_live_commands,
    })
}

fn sample_address(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 7001))
}

/// The nodes of a made-up run.
pub(super) fn sample_nodes() -> BTreeMap<NodeId, SocketAddr> {
    (1..=3).map(|number| (NodeId(number.into()), sample_address(number))).collect()
}

impl Adapter {
    /// The options of a made-up run, with all defaults.
    pub(crate) fn sample_options(&self) -> SystemOptions {
        SystemOptions {
            cluster: "register-none/20260101T000000Z-1".to_owned(),
            storage: StorageMode::Rocksdb,
            fsync: FsyncMode::Always,
            read_mode: ReadMode::Linearizable,
            shards: 1,
            snapshot_entries: crate::SNAPSHOT_ENTRIES,
            sessions: None,
            setup: None,
            bug: None,
            workload: self.offered_workloads().first().map_or("register", |workload| workload.name),
            settings: Settings::parse("", self.settings()).unwrap_or_default(),
            adapter: None,
            seed: 1,
            folder: None,
        }
    }
}

struct Checker {
    syntax: Syntax,
    /// The names in `[variables]`, whose values may depend on the installed programs.
    own: BTreeSet<String>,
    named: BTreeSet<String>,
    words: BTreeSet<String>,
    /// The first field with `{address}`.
    bare_address: Option<String>,
    /// The services that have an image.
    containers: Vec<String>,
    has_live_commands: bool,
}

impl Checker {
    fn service(
        &mut self,
        start: &Scope<'_>,
        running: &Scope<'_>,
        service: &ServiceSection,
    ) -> Checked {
        let ServiceSection { field, section, .. } = service;
        for (name, command) in
            [("start", &section.start), ("restart", &section.restart), ("join", &section.join)]
        {
            self.command(start, &format!("{field}.{name}"), command)?;
        }
        self.environment(start, &format!("{field}.env"), &section.env)?;
        for (index, file) in section.files.iter().enumerate() {
            let field = format!("{field}.files[{index}]");
            self.condition(start, &format!("{field}.if"), file.condition.as_deref())?;
            self.word(start, &format!("{field}.path"), &file.path)?;
            self.text(start, &format!("{field}.text"), &file.text)?;
        }
        for (index, hook) in section.post_start.iter().enumerate() {
            self.command(running, &format!("{field}.post-start[{index}].run"), &hook.run)?;
            self.environment(running, &format!("{field}.post-start[{index}].env"), &hook.env)?;
        }
        self.command(
            running,
            &format!("{field}.ready"),
            section.ready.as_deref().unwrap_or_default(),
        )?;
        self.command(running, &format!("{field}.leads"), &section.leads)
    }

    /// A command that may run in a live container.
    fn live_command(&mut self, scope: &Scope<'_>, field: &str, words: &[Argument]) -> Checked {
        let Some((container, words)) = Argument::in_container(words) else {
            return self.command(scope, field, words);
        };
        self.has_live_commands = true;
        let of_container = format!("{field}[0].in");
        self.text(scope, &of_container, container)?;
        if self.containers.is_empty()
            || !container.contains('{') && self.containers.iter().all(|name| name != container)
        {
            let known = if self.containers.is_empty() {
                "none".to_owned()
            } else {
                self.containers.join(", ")
            };
            return Err(Mistake::new(
                of_container,
                format!("expected a service with an image; there are {known}"),
            ));
        }
        self.command(scope, &format!("{field}[0].args"), words)
    }

    /// A command that picks its node from `peers` alone would compare one replica with itself.
    fn digest(&mut self, scope: &Scope<'_>, words: &[Argument]) -> Checked {
        const FIELD: &str = "replica.digest";
        let earlier = std::mem::take(&mut self.named);
        let can_render = self.live_command(scope, FIELD, words)?;
        let names = Vec::from_iter(self.named.iter().flat_map(|path| path.split('.').next()));
        let is_of_node = |name: &&str| OF_NODES.contains(name) || self.own.contains(*name);
        if names.contains(&"peers") && !names.iter().any(is_of_node) {
            return Err(Mistake::new(FIELD, "it is the same for all nodes; use {{ address }}"));
        }
        self.named.extend(earlier);
        Ok(can_render)
    }

    /// Checks the names in all branches, and renders the command as a first start would.
    fn command(&mut self, scope: &Scope<'_>, field: &str, words: &[Argument]) -> Checked {
        if self.arguments(scope, field, words)? {
            scope.render_command(field, words)?;
        }
        Ok(true)
    }

    fn arguments(&mut self, scope: &Scope<'_>, field: &str, words: &[Argument]) -> Checked {
        let mut can_render = true;
        for (index, word) in words.iter().enumerate() {
            let field = format!("{field}[{index}]");
            let group = match word {
                Argument::Group(group) if group.container.is_some() => {
                    let reason = "only a whole command for a running cluster has `in`, without `if` and `for`";
                    return Err(Mistake::new(field, reason));
                }
                Argument::Group(group) => group,
                Argument::Literal(text) => {
                    self.words.insert(text.clone());
                    continue;
                }
                Argument::One(text) => {
                    self.words.insert(text.clone());
                    can_render &= self.word(scope, &field, text)?;
                    continue;
                }
            };
            let mut inner = scope.clone();
            if let Some(each) = &group.each {
                can_render &= self.expression(scope, &format!("{field}.for"), Some(&each.list))?;
                inner = inner.with(&each.name, ());
            }
            let condition = group.condition.as_deref();
            can_render &= self.condition(&inner, &format!("{field}.if"), condition)?;
            can_render &= self.arguments(&inner, &format!("{field}.args"), &group.args)?;
        }
        Ok(can_render)
    }

    fn environment(
        &mut self,
        scope: &Scope<'_>,
        field: &str,
        variables: &BTreeMap<String, Scalar>,
    ) -> Checked {
        for (name, value) in variables {
            let field = format!("{field}.{name}");
            if name.is_empty() || name.starts_with('-') || name.contains(['=', '\0']) {
                return Err(Mistake::new(
                    field,
                    "this is not a valid name for an environment variable",
                ));
            }
            if !value.is_literal {
                self.word(scope, &field, &value.text)?;
            }
        }
        Ok(true)
    }

    /// Checks one word of a command. The text of a file may have braces of its own; those in a word are probably a
    /// mistake.
    fn word(&mut self, scope: &Scope<'_>, field: &str, text: &str) -> Checked {
        let checked = match self.syntax {
            Syntax::Placeholders => placeholders::check(text, scope.get("node").is_some()),
            Syntax::Templates => placeholders::refuse(text),
        };
        checked.map_err(|reason| Mistake::new(field, reason))?;
        if scope.get("address").is_some() && placeholders::has_bare_address(text) {
            self.bare_address.get_or_insert_with(|| field.to_owned());
        }
        self.template(scope, field, text)
    }

    fn template(&mut self, scope: &Scope<'_>, field: &str, text: &str) -> Checked {
        let can_render = self.names(scope, field, scope.named_in_text(text))?;
        if matches!(self.syntax, Syntax::Templates) {
            conditions::check_template(scope, text)
                .map_err(|reason| Mistake::new(field, reason))?;
        }
        Ok(can_render)
    }

    fn condition(&mut self, scope: &Scope<'_>, field: &str, text: Option<&str>) -> Checked {
        let can_render = self.expression(scope, field, text)?;
        if let Some(text) = text {
            conditions::check_condition(scope, text)
                .map_err(|reason| Mistake::new(field, reason))?;
        }
        Ok(can_render)
    }

    fn text(&mut self, scope: &Scope<'_>, field: &str, text: &str) -> Checked {
        if self.template(scope, field, text)? {
            scope.text(field, text)?;
        }
        Ok(true)
    }

    fn expression(&mut self, scope: &Scope<'_>, field: &str, text: Option<&str>) -> Checked {
        text.map_or(Ok(true), |text| self.names(scope, field, Scope::named_in_expression(text)))
    }

    /// Refuses unknown variables, and unknown attributes of those that are tables.
    fn names(
        &mut self,
        scope: &Scope<'_>,
        field: &str,
        named: Result<HashSet<String>, String>,
    ) -> Checked {
        let named = BTreeSet::from_iter(named.map_err(|reason| Mistake::new(field, reason))?);
        for path in &named {
            let mut parts = path.split('.');
            let name = parts.next().unwrap_or_default();
            let unknown = |known: Vec<String>| {
                let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
                Mistake::new(field, format!("unknown variable `{path}`; there are {known}"))
            };
            let value =
                scope.get(name).ok_or_else(|| unknown(scope.names().map(Into::into).collect()))?;
            let is_table = value.kind() == minijinja::value::ValueKind::Map;
            let is_missing =
                |attribute| value.get_attr(attribute).is_ok_and(|found| found.is_undefined());
            if is_table && parts.next().is_some_and(is_missing) {
                let keys =
                    value.try_iter().into_iter().flatten().map(|key| format!("{name}.{key}"));
                return Err(unknown(keys.filter(|key| !key.contains('-')).collect()));
            }
        }
        let needs_run = |path: &String| {
            let name = path.split('.').next().unwrap_or_default();
            self.own.contains(name) || OF_RUNS.iter().any(|name| path.starts_with(name))
        };
        let can_render = !named.iter().any(needs_run);
        self.named.extend(named);
        Ok(can_render)
    }
}

/// Whether the checked templates can be rendered without a run.
type Checked = Result<bool, Mistake>;
