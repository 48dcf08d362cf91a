//! The services of an adapter file: their sections, and the numbers of their nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::str::FromStr;

use images::{HealthCheck, Image};
use nix::sys::signal::Signal;
use platform::NodeId;
use platform::hosts::Hosts;
use serde::Deserialize;

use super::Adapter;
use super::mistake::Mistake;
use super::sections::{Argument, Command, Node};
use crate::service::{RestartPolicy, Service};

/// The port in the addresses of a service that names none, as on the platforms.
const USUAL_PORT: u16 = 7000;
/// Maximum number of nodes in a run.
const NODES_MAX: u16 = 50;

/// The section of a service.
#[derive(Debug, Clone)]
pub(crate) struct ServiceSection {
    pub(crate) name: String,
    /// The path of the section: `node`, or `service.NAME`.
    pub(crate) field: String,
    pub(crate) section: Node,
    /// The numbers of its nodes. Those of `[node]` depend on the run.
    pub(crate) numbers: RangeInclusive<u16>,
}

impl ServiceSection {
    pub(crate) fn is_of_node_section(&self) -> bool {
        self.field == "node"
    }

    /// Its nodes; only the first one for `[node]`.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        let count = if self.is_of_node_section() { 1 } else { usize::MAX };
        self.numbers.clone().take(count).map(NodeId)
    }

    /// Its own health check, or that of the image of a service.
    pub(crate) fn health_check(&self, image: Option<&Image>) -> Command {
        let of_image = || {
            let check = image.filter(|_| !self.is_of_node_section())?.health_check()?;
            Some(HealthCheck::command(&check.test)?.into_iter().map(Argument::Literal).collect())
        };
        self.section.ready.clone().or_else(of_image).unwrap_or_default()
    }

    fn stop_signal(&self, image: Option<&Image>) -> Option<i32> {
        let named = self.section.stop_signal.as_deref().or_else(|| image?.stop_signal());
        let of_container =
            (image.is_some() && !self.is_of_node_section()).then_some(Signal::SIGTERM as i32);
        named.and_then(parse_signal).or(of_container)
    }
}

/// The number of a signal such as `SIGINT`, `INT` or `2`.
pub(super) fn parse_signal(text: &str) -> Option<i32> {
    let name = format!("SIG{}", text.to_uppercase().trim_start_matches("SIG"));
    let numbered = || Signal::try_from(text.parse::<i32>().ok()?).ok();
    Signal::from_str(&name).ok().or_else(numbered).map(|signal| signal as i32)
}

/// Makes the texts of a service with `literal` mean themselves.
fn keep_literal(section: &mut Node) {
    let hooks = section.post_start.iter_mut();
    let (mut commands, mut variables): (Vec<_>, Vec<_>) =
        hooks.map(|hook| (&mut hook.run, &mut hook.env)).unzip();
    commands.extend([&mut section.start, &mut section.restart, &mut section.leads]);
    commands.extend(&mut section.ready);
    variables.push(&mut section.env);
    for argument in commands.into_iter().flatten() {
        if let Argument::One(text) = argument {
            *argument = Argument::Literal(std::mem::take(text));
        }
    }
    variables.into_iter().flatten().for_each(|(_, value)| value.is_literal = true);
}

impl Adapter {
    /// Reads the sections of all services. `inherited` are those of a compose file, whose fields the
    /// adapter file's own replace.
    pub(super) fn read_services(
        &self,
        inherited: toml::Table,
    ) -> Result<Vec<ServiceSection>, Mistake> {
        let as_table =
            |(name, value): (String, toml::Value)| Some((name, value.as_table()?.clone()));
        let mut tables: Vec<(String, toml::Table)> =
            inherited.into_iter().filter_map(as_table).collect();
        let mut own = Vec::from_iter(&self.service_tables);
        own.sort_by_key(|(_, table)| table.span().start);
        for (name, table) in own {
            let table = table.get_ref().clone();
            match tables.iter_mut().find(|(other, _)| other == name) {
                Some((_, inherited)) => replace_fields(inherited, table),
                None => tables.push((name.clone(), table)),
            }
        }
        let mut all = Vec::new();
        let mut next = 1;
        for (name, table) in tables {
            let field = format!("service.{name}");
            let section = Node::deserialize(table)
                .map_err(|error| Mistake::new(&field, error.to_string().trim_end()))?;
            let count = section.nodes.unwrap_or(1);
            if count == 0 || count > NODES_MAX + 1 - next {
                let reason = format!(
                    "each service needs at least one node, and all services together may have at most {NODES_MAX}"
                );
                return Err(Mistake::new(format!("{field}.nodes"), reason));
            }
            all.push(ServiceSection { name, field, section, numbers: next..=next + count - 1 });
            next += count;
        }
        if all.is_empty() {
            let name = "node".to_owned();
            all.push(ServiceSection {
                field: name.clone(),
                name,
                section: self.node.clone(),
                numbers: 1..=u16::MAX,
            });
        }
        all.iter_mut()
            .filter(|service| service.section.literal)
            .for_each(|service| keep_literal(&mut service.section));
        Ok(all)
    }

    pub(crate) fn declared_services(&self) -> &[ServiceSection] {
        &self.facts.services
    }

    pub(crate) fn service_named(&self, name: &str) -> Option<&ServiceSection> {
        self.declared_services().iter().find(|service| service.name == name)
    }

    pub(crate) fn service_of(&self, node: NodeId) -> std::io::Result<&ServiceSection> {
        let found =
            self.declared_services().iter().find(|service| service.numbers.contains(&node.0));
        found.ok_or_else(|| std::io::Error::other(format!("the adapter file has no node {node}")))
    }

    /// The number of nodes that clients talk to, in a run with `nodes` nodes.
    pub fn served_nodes(&self, nodes: u16) -> usize {
        let served = self.services(nodes).into_iter().filter(|service| service.is_served);
        served.map(|service| service.nodes.len()).sum()
    }

    /// Whether it has sections `[service.NAME]` in place of `[node]`.
    pub fn has_services(&self) -> bool {
        self.declared_services().iter().any(|service| !service.is_of_node_section())
    }

    /// The number of nodes of every run, if the adapter file fixes it.
    pub fn fixed_nodes(&self) -> Option<u16> {
        let external = self.external.as_ref().map(|external| external.addresses.len());
        let count = external.or(self.hosts().map(|hosts| hosts.nodes.len()))?;
        Some(count.try_into().unwrap_or(u16::MAX))
    }

    /// The addresses and names of its nodes, if they are not the usual ones.
    pub fn hosts(&self) -> Option<&Hosts> {
        self.facts.hosts.as_ref()
    }

    /// The nodes of a service with their addresses; empty for `[node]`.
    pub(crate) fn addresses_of(&self, service: &ServiceSection) -> BTreeMap<NodeId, SocketAddr> {
        let port = service.section.port.unwrap_or(USUAL_PORT);
        let address =
            |node: NodeId| Some((node, (self.hosts()?.get(node.0)?.address, port).into()));
        service.nodes().filter_map(address).collect()
    }

    fn is_served(&self, service: &ServiceSection) -> bool {
        match &self.facts.own_load {
            Some(load) if load.has_commands() => {
                service.nodes().any(|node| load.has_commands_on(node))
            }
            Some(_) => !service.section.job,
            None => self.client.services.is_empty() || self.client.services.contains(&service.name),
        }
    }

    /// The services of a run that asks for `nodes` nodes.
    pub fn services(&self, nodes: u16) -> Vec<Service> {
        if self.declared_services().is_empty() {
            return vec![Service::single(nodes)];
        }
        self.declared_services().iter().map(|declared| self.service(declared, nodes)).collect()
    }

    fn service(&self, declared: &ServiceSection, nodes: u16) -> Service {
        let ServiceSection { name, section, .. } = declared;
        // A run has loaded its images before, and reported their errors.
        let image = self.image_of(declared).ok().flatten();
        let usual = Service::single(nodes);
        Service {
            name: name.clone(),
            group: section.group.clone().unwrap_or_else(|| name.clone()),
            nodes: if declared.is_of_node_section() {
                usual.nodes
            } else {
                declared.nodes().collect()
            },
            port: section.port,
            is_served: self.is_served(declared),
            is_job: section.job,
            may_finish: self.may_finish(declared),
            has_rule_for_end: section.may_finish.is_some(),
            is_load: self.is_load(declared),
            must_stay_up: section.restarts != RestartPolicy::Never || self.has_own_load(),
            disk_sharers: self.storage().nodes_sharing_disk(declared),
            after: section.after.clone(),
            waits_for_first: section.wait_for_first,
            has_health_check: !section.job
                && (section.ready.is_none() && section.port.is_some()
                    || !declared.health_check(image.as_deref()).is_empty()),
            start_timeout: section
                .start_timeout
                .or(self.node.start_timeout)
                .unwrap_or(usual.start_timeout),
            exposures: self.exposures(declared),
            restart_limit: section.restart_limit,
            restarts: section.restarts,
            stop_signal: declared.stop_signal(image.as_deref()),
            stop_timeout: section.stop_timeout,
        }
    }

    /// The nodes of each service, such as `db: n1, n2; proxy: n3`; none for `[node]`.
    pub fn services_text(&self) -> Option<String> {
        let of_service = |service: &ServiceSection| {
            let nodes = Vec::from_iter(service.nodes().map(|node| node.to_string()));
            format!("{}: {}", service.name, nodes.join(", "))
        };
        self.has_services()
            .then(|| Vec::from_iter(self.declared_services().iter().map(of_service)).join("; "))
    }
}

/// Overrides inherited fields with the adapter file's own. A table such as `env` keeps the entries that the adapter
/// file does not have.
fn replace_fields(inherited: &mut toml::Table, own: toml::Table) {
    for (name, value) in own {
        match (inherited.get_mut(&name), value) {
            (Some(toml::Value::Table(earlier)), toml::Value::Table(later)) => earlier.extend(later),
            (_, value) => drop(inherited.insert(name, value)),
        }
    }
}
