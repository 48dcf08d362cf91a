//! The role of each service in a run, and the faults that follow from it.

use std::collections::BTreeSet;

use super::Adapter;
use super::sections::MayFinish;
use super::services::ServiceSection;
use crate::service::Exposure;

fn sentence(name: &str, role: &str, field: &str) -> String {
    let key = if name.contains('.') { format!("{name:?}") } else { name.to_owned() };
    format!("{name} {role}; to override: `service.{key}.{field}`")
}

impl Adapter {
    pub(super) fn has_commands_in(&self, service: &ServiceSection) -> bool {
        self.own_load().is_some_and(|load| service.nodes().any(|node| load.has_commands_on(node)))
    }

    fn has_drivers_in(&self, service: &ServiceSection) -> bool {
        self.own_load().is_some_and(|load| service.nodes().any(|node| load.has_drivers_on(node)))
    }

    /// A sentence if a server gets no disk faults, although the adapter file did not ask for that.
    pub(super) fn spared_disk(&self, service: &ServiceSection) -> Option<String> {
        let is_spared = service.section.load.is_none()
            && self.has_drivers_in(service)
            && !self.is_load(service);
        is_spared.then(|| {
            sentence(
                &service.name,
                "gets no disk faults, because drivers rarely sync their files",
                "load = false",
            )
        })
    }

    /// Whether a service only runs test commands against other services.
    pub(super) fn is_load(&self, service: &ServiceSection) -> bool {
        let all = self.declared_services();
        let looks_like_load = |service: &ServiceSection| {
            let is_awaited =
                all.iter().any(|other| other.section.after.contains_key(&service.name));
            let is_plain = match service.section.may_finish {
                Some(MayFinish::IfUnused) => service.section.group.is_none(),
                stated => stated == Some(MayFinish::Yes),
            };
            !is_awaited
                && (self.has_drivers_in(service) || self.has_commands_in(service) && is_plain)
        };
        let is_server = |other: &ServiceSection| {
            !other.section.job && !other.section.load.unwrap_or_else(|| looks_like_load(other))
        };
        service
            .section
            .load
            .unwrap_or_else(|| looks_like_load(service) && all.iter().any(is_server))
    }

    pub(super) fn may_finish(&self, service: &ServiceSection) -> bool {
        service.section.may_finish.is_some_and(|may| may != MayFinish::No)
            && !self.has_commands_in(service)
            && !self.client.services.contains(&service.name)
    }

    pub(super) fn exposures(&self, service: &ServiceSection) -> BTreeSet<Exposure> {
        let section = &service.section;
        let is_spared = |(word, exposure): &(&str, Exposure)| match exposure {
            _ if section.job
                || section.spare.iter().any(|spared| spared == word || spared == "all") =>
            {
                true
            }
            // A command that is killed prevents `finally_`.
            Exposure::Kill | Exposure::Stop => self.is_load(service),
            // Drivers keep their state in files that they do not sync.
            Exposure::Disk => section
                .load
                .unwrap_or_else(|| self.is_load(service) || self.has_drivers_in(service)),
            _ => false,
        };
        Exposure::ALL
            .into_iter()
            .filter(|class| !is_spared(class))
            .map(|(_, exposure)| exposure)
            .collect()
    }

    /// A sentence for each thing that is assumed about a service, with the field that overrules it.
    pub fn describe_roles(&self) -> Vec<String> {
        let services =
            self.declared_services().iter().filter(|service| !service.is_of_node_section());
        let mut sentences = Vec::from_iter(services.flat_map(|service| self.role(service)));
        if self.setup_timeout().is_some() {
            sentences.push(
                "the load waits until a program reports `antithesis_setup`; to \
                            override: `tests.reports-setup = false`"
                    .to_owned(),
            );
        }
        sentences
    }

    fn role(&self, service: &ServiceSection) -> Vec<String> {
        let ServiceSection { name, section, .. } = service;
        let guess = |role: &str, field: &str| sentence(name, role, field);
        if section.job {
            return vec![format!("{name} is a job: it must exit with 0 before the load begins")];
        }
        if self.is_load(service) {
            return vec![guess(
                "is the load: it gets no kills, stops or disk faults",
                "load = false",
            )];
        }
        let mut sentences = vec![match self.has_commands_in(service) {
            true => guess(
                "is a server with test commands: killing it can keep its `finally_` commands \
                 from running",
                "load = true",
            ),
            false if self.may_finish(service) => match section.may_finish {
                Some(MayFinish::Yes) => guess("may exit with 0", "may-finish = false"),
                Some(MayFinish::IfUnused) => guess(
                    "may exit with 0 before the faults if nothing uses it, or else the run is unknown",
                    "may-finish = false",
                ),
                _ => guess("makes the run unknown if it exits with 0", "may-finish = false"),
            },
            false => guess("is a server: it must stay up", "may-finish = true"),
        }];
        let has_same_image = |other: &ServiceSection| {
            other.name != *name
                && !other.section.job
                && !self.is_load(other)
                && other.section.image == section.image
        };
        match &section.group {
            Some(group) => sentences.push(guess(
                &format!("is a peer in the group {group}, in which a majority counts"),
                &format!("group = {name:?}"),
            )),
            None if section.image.is_some()
                && self.declared_services().iter().any(has_same_image) =>
            {
                sentences.push(guess(
                    "is not treated as a replica of the other services with its image",
                    "group = \"NAME\"",
                ));
            }
            None => {}
        }
        let storage = self.storage();
        for mount in section.mounts.iter().filter(|mount| !mount.read_only) {
            if storage.shared(service, mount).is_some_and(|shared| shared.disk.is_none())
                && !section.not_data.contains(&mount.path)
            {
                let role = format!(
                    "shares the folder {} in memory, where disk faults have no effect, so its \
                     disk faults do not count if files change there",
                    mount.path
                );
                sentences.push(guess(&role, &format!("not-data = [{:?}]", mount.path)));
            }
        }
        let sharers =
            Vec::from_iter(storage.nodes_sharing_disk(service).iter().map(ToString::to_string));
        if !sharers.is_empty() {
            sentences.push(format!(
                "{name} shares a volume, so a disk fault hits {} together",
                sharers.join(", ")
            ));
        }
        sentences
    }
}
