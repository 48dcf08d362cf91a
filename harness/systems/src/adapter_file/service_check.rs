//! Checks that the services of an adapter file fit together.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Component, Path};

use images::Container;

use super::field_check::{require, unknown_name_mistake};
use super::hosts::HOST_GATEWAY;
use super::mistake::Mistake;
use super::sections::{MayFinish, Mount, Node};
use super::services::{ServiceSection, parse_signal};
use super::{Adapter, Syntax};
use crate::service::{Condition, Exposure};

/// Longest host name of Linux.
pub(super) const NAME_MAX: usize = 60;
/// The folders of the machine that no container gets a copy of.
const OF_THE_MACHINE: [&str; 5] = ["/dev", "/proc", "/sys", "/run", "/var/run"];

pub(super) fn check(adapter: &Adapter) -> Result<(), Mistake> {
    for service in adapter.declared_services() {
        container(adapter, service)?;
        match service.is_of_node_section() {
            true => only_for_services(&service.section)?,
            false => place_among_others(adapter, service)?,
        }
    }
    if !adapter.has_services() {
        let reason = "it needs sections [service.NAME]";
        require(adapter.client.services.is_empty(), "client.services", reason)?;
        return require(adapter.network.subnet.is_none(), "network.subnet", reason);
    }
    require(adapter.format == Syntax::Templates, "format", "services need `format = 2`")?;
    require(adapter.external.is_none(), "external", "a file has either services or [external]")?;
    require(adapter.upgrade.is_none(), "upgrade", "services cannot be upgraded")?;
    let reason = "each service has its own number of nodes";
    require(!adapter.hunt.options.contains_key("nodes"), "hunt.options.nodes", reason)?;
    let Node { image, start, env, files, mounts, ready, wait_for_first, stop_timeout, .. } =
        &adapter.node;
    let is_unused = image.is_none()
        && start.is_empty()
        && env.is_empty()
        && files.is_empty()
        && mounts.is_empty()
        && ready.is_none()
        && !wait_for_first
        && stop_timeout.is_none();
    let reason = "in a file with services, it may contain only `sealed`, `assertions`, \
                  `keeps-data` and `start-timeout`";
    require(is_unused, "node", reason)?;
    clients(adapter)?;
    order(adapter)
}

fn names(adapter: &Adapter) -> impl Iterator<Item = &str> {
    adapter.declared_services().iter().map(|service| service.name.as_str())
}

fn only_for_services(section: &Node) -> Result<(), Mistake> {
    let given = [
        ("nodes", section.nodes.is_some()),
        ("group", section.group.is_some()),
        ("host-name", section.host_name.is_some()),
        ("names", !section.names.is_empty()),
        ("addresses", !section.addresses.is_empty()),
        ("port", section.port.is_some()),
        ("job", section.job),
        ("may-finish", section.may_finish.is_some_and(|may| may != MayFinish::No)),
        ("networks", !section.networks.is_empty()),
        ("links", !section.links.is_empty()),
        ("after", !section.after.is_empty()),
        ("spare", !section.spare.is_empty()),
        ("leads", !section.leads.is_empty()),
        ("load", section.load.is_some()),
        ("not-data", !section.not_data.is_empty()),
        ("extra-hosts", !section.extra_hosts.is_empty()),
        ("name-server", section.name_server.is_some()),
    ];
    let reason = "only a section [service.NAME] has this field";
    given
        .into_iter()
        .try_for_each(|(name, is_given)| require(!is_given, &format!("node.{name}"), reason))
}

fn container(
    adapter: &Adapter,
    ServiceSection { field, section, .. }: &ServiceSection,
) -> Result<(), Mistake> {
    let of_images = [
        ("entrypoint", section.entrypoint.is_some()),
        ("user", section.user.is_some()),
        ("volumes", !section.volumes.is_empty()),
        ("mounts", !section.mounts.is_empty()),
        ("working-folder", section.working_folder.is_some()),
        ("post-start", !section.post_start.is_empty()),
        ("read-only", section.read_only),
        ("unset-env", !section.unset_env.is_empty()),
        ("stdin", section.stdin.is_some()),
        ("ulimits", !section.ulimits.is_empty()),
        ("drop-capabilities", !section.drop_capabilities.is_empty()),
        ("networks", !section.networks.is_empty()),
        ("links", !section.links.is_empty()),
        ("user-groups", !section.user_groups.is_empty()),
        ("extra-hosts", !section.extra_hosts.is_empty()),
    ];
    for (name, is_given) in of_images {
        let reason = "it needs `image` in the same section";
        require(!is_given || section.image.is_some(), &format!("{field}.{name}"), reason)?;
    }
    let reason = "expected absolute paths of folders";
    require(
        section.volumes.iter().all(|path| is_below_root(path)),
        &format!("{field}.volumes"),
        reason,
    )?;
    for (index, own) in section.mounts.iter().enumerate() {
        mount(adapter, own)
            .map_err(|reason| Mistake::new(format!("{field}.mounts[{index}]"), reason))?;
    }
    for (index, file) in section.files.iter().enumerate() {
        let is_mode = file.mode.is_none_or(|mode| mode & 0o400 != 0);
        require(
            is_mode,
            &format!("{field}.files[{index}].mode"),
            "expected permissions in octal, such as 0o600",
        )?;
    }
    section.ulimits.check().map_err(|reason| Mistake::new(format!("{field}.ulimits"), reason))?;
    let mut dropped = section.drop_capabilities.iter();
    if let Some(name) = dropped.find(|name| Container::capabilities().all(|own| own != *name)) {
        return Err(unknown_name_mistake(
            format!("{field}.drop-capabilities"),
            name,
            Container::capabilities(),
        ));
    }
    let is_signal = section.stop_signal.as_deref().is_none_or(|name| parse_signal(name).is_some());
    require(is_signal, &format!("{field}.stop-signal"), "expected a signal such as SIGINT")
}

fn is_below_root(path: &str) -> bool {
    path.starts_with('/') && !path.trim_matches('/').is_empty()
}

fn mount(adapter: &Adapter, mount: &Mount) -> Result<(), String> {
    let leads_up = Path::new(&mount.path).components().any(|part| part == Component::ParentDir);
    if !is_below_root(&mount.path) || leads_up {
        return Err("`path` must be an absolute path in the container".to_owned());
    }
    if u8::from(mount.volume.is_some()) + u8::from(mount.copy.is_some()) + u8::from(mount.memory)
        > 1
    {
        return Err("`volume`, `copy` and `memory` exclude each other".to_owned());
    }
    if !mount.memory && !mount.options.is_empty() {
        return Err("`options` needs `memory`".to_owned());
    }
    mount.options.check()?;
    let Some(source) = mount.copy.as_ref().map(|source| adapter.here.join(source)) else {
        return Ok(());
    };
    let resolved = source.canonicalize().unwrap_or_else(|_| source.clone());
    let is_of_machine = |path: &Path| {
        path.parent().is_none()
            || OF_THE_MACHINE.iter().any(|folder| path.starts_with(folder))
                && !path.starts_with(&adapter.here)
    };
    let is_special = source.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir());
    if is_special || is_of_machine(&source) || is_of_machine(&resolved) {
        return Err(format!(
            "{} is a socket, a device or another part of the machine, which cannot be mounted in a container",
            source.display()
        ));
    }
    Ok(())
}

fn place_among_others(adapter: &Adapter, service: &ServiceSection) -> Result<(), Mistake> {
    let ServiceSection { name, field, section, numbers } = service;
    let has_start = !section.start.is_empty() || section.image.is_some();
    require(
        has_start,
        field,
        "`start` or `image` is missing; one of them must say how to start its nodes",
    )?;
    let is_name = |name: &String| {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        (1..=NAME_MAX).contains(&name.len()) && name.chars().all(is_plain)
    };
    let mut all_names = [name]
        .into_iter()
        .chain(&section.names)
        .chain(&section.host_name)
        .chain(&section.group)
        .chain(section.networks.values().flatten())
        .chain(section.links.keys());
    require(
        all_names.all(is_name),
        field,
        &format!("a name may have up to {NAME_MAX} letters, digits, `-`, `_` and `.`"),
    )?;
    let is_host = |entry: &String| {
        entry.split_once('=').is_some_and(|(name, address)| {
            !name.is_empty()
                && !name.contains(char::is_whitespace)
                && (address == HOST_GATEWAY || address.parse::<IpAddr>().is_ok())
        })
    };
    require(
        section.extra_hosts.iter().all(is_host),
        &format!("{field}.extra-hosts"),
        "expected NAME=ADDRESS",
    )?;
    require(
        section.not_data.iter().all(|path| path.starts_with('/')),
        &format!("{field}.not-data"),
        "expected absolute paths in the container",
    )?;
    let has_all = section.addresses.is_empty() || section.addresses.len() == numbers.len();
    require(has_all, &format!("{field}.addresses"), "expected one value for each node")?;
    let is_global =
        section.simulated.is_some() || section.assertions.is_some() || section.keeps_data.is_some();
    require(
        !is_global,
        field,
        "`sealed`, `assertions` and `keeps-data` belong in [node], where they apply to all services",
    )?;
    let words = || Exposure::ALL.into_iter().map(|(word, _)| word).chain(["all"]);
    if let Some(word) = section.spare.iter().find(|given| words().all(|word| word != *given)) {
        return Err(unknown_name_mistake(format!("{field}.spare"), word, words()));
    }
    if let Some(other) = section.links.values().find(|name| adapter.service_named(name).is_none()) {
        return Err(unknown_name_mistake(format!("{field}.links"), other, names(adapter)));
    }
    for (other, condition) in &section.after {
        let field = format!("{field}.after.{other}");
        let awaited = adapter
            .service_named(other)
            .ok_or_else(|| unknown_name_mistake(field.clone(), other, names(adapter)))?;
        let reason = format!("the service {other} never ends; it needs `job = true`");
        require(*condition != Condition::Done || awaited.section.job, &field, &reason)?;
    }
    Ok(())
}

fn clients(adapter: &Adapter) -> Result<(), Mistake> {
    let named = &adapter.client.services;
    for name in named {
        let service = adapter.service_named(name).ok_or_else(|| {
            unknown_name_mistake("client.services".to_owned(), name, names(adapter))
        })?;
        require(!service.section.job, "client.services", &format!("{name} is a job"))?;
    }
    if adapter.has_own_load() {
        require(
            adapter.declared_services().iter().any(|service| !service.section.job),
            "service",
            "all services are jobs",
        )?;
        let is_rate = adapter.tests.rate.is_none_or(|rate| (0.01..=1_000.0).contains(&rate));
        require(is_rate, "tests.rate", "expected 0.01 to 1000 commands in a second")?;
        let reason = "`run` or `protocol` of [client] is missing";
        return require(
            named.is_empty() && adapter.workloads.is_empty() && adapter.own_workloads.is_empty(),
            "client",
            reason,
        );
    }
    let reason = "`services` of [client] is missing: those that the clients talk to";
    require(!named.is_empty() || adapter.declared_services().len() == 1, "client", reason)
}

/// Refuses services that wait for each other.
fn order(adapter: &Adapter) -> Result<(), Mistake> {
    let mut started = BTreeSet::new();
    loop {
        let mut waiting =
            adapter.declared_services().iter().filter(|service| !started.contains(&service.name));
        let Some(first) = waiting.clone().next() else { return Ok(()) };
        let next = waiting
            .find(|service| service.section.after.keys().all(|other| started.contains(other)));
        let next = next.ok_or_else(|| {
            Mistake::new(
                format!("{}.after", first.field),
                "services wait for each other in a circle",
            )
        })?;
        started.insert(&next.name);
    }
}
