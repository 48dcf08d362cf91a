//! Translates the networks of a compose file, and the names of a service in them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use platform::hosts::Subnet;
use serde_json::{Map, Value, json};

use super::service::ServiceTranslation;
use super::translate::{Project, elements, entries, replicas, string_elements};
use crate::adapter_file::service_check::NAME_MAX;

/// The service and the alias of each link.
pub(super) fn links(service: &Value) -> impl Iterator<Item = (&str, &str)> {
    string_elements(&service["links"]).map(|link| link.split_once(':').unwrap_or((link, link)))
}

impl<'a> Project<'a> {
    fn networks_of(&self, service: &'a Value) -> BTreeSet<&'a str> {
        let named = Vec::from_iter(entries(&service["networks"]).map(|(key, _)| key));
        let all = if named.is_empty() { vec!["default"] } else { named };
        all.into_iter().map(|key| self.first_key("networks", key)).collect()
    }

    /// The one subnet of all containers: that which has the fixed addresses.
    pub(super) fn subnet(&mut self) -> Option<Subnet> {
        let attached = self.services().flat_map(|(_, service)| entries(&service["networks"]));
        let fixed: BTreeSet<&str> = attached
            .filter(|(_, own)| own["ipv4_address"].is_string())
            .map(|(name, _)| name)
            .collect();
        if fixed.len() > 1 {
            self.remarks
                .refuse("networks", "fixed addresses in several networks are not supported");
        }
        let mut chosen = None;
        for (name, network) in entries(&self.model["networks"]) {
            for text in
                elements(&network["ipam"]["config"]).filter_map(|range| range["subnet"].as_str())
            {
                match text.parse::<Subnet>() {
                    Ok(subnet) if chosen.is_none() || fixed.contains(name) => chosen = Some(subnet),
                    Ok(_) => {}
                    Err(reason) => self.remarks.refuse(&format!("networks.{name}.ipam"), &reason),
                }
            }
        }
        chosen
    }
}

impl ServiceTranslation<'_, '_> {
    pub(super) fn translate_network_names(&mut self) {
        let (service, model) = (self.service, self.project.model);
        let own = self.project.networks_of(service);
        let mut aliases = BTreeMap::from_iter(own.iter().map(|network| (*network, Vec::new())));
        let mut addresses = Vec::new();
        for (network, attachment) in entries(&service["networks"]) {
            let names = aliases.entry(self.project.first_key("networks", network)).or_default();
            names.extend(string_elements(&attachment["aliases"]).map(str::to_owned));
            let domain = model["networks"][network]["name"].as_str();
            let full_name = domain.map(|domain| format!("{}.{domain}", self.name));
            names.extend(full_name.filter(|name| name.len() <= NAME_MAX));
            addresses.extend(attachment["ipv4_address"].as_str());
        }
        let all = self.project.services().map(|(_, other)| self.project.networks_of(other));
        let all = Vec::from_iter(all);
        if all.iter().any(|other| other.is_disjoint(&own)) {
            self.project.remarks.note("networks isolate host names, but not addresses");
        }
        let mut names = Vec::from_iter(service["container_name"].as_str().map(str::to_owned));
        if all.iter().all(|other| *other == own) {
            names.extend(aliases.into_values().flatten());
        } else {
            self.set("networks", json!(aliases));
        }
        names.retain(|name| name != self.name);
        self.set_filled("names", names);
        self.set_filled("addresses", addresses);
        let renamed = links(service)
            .filter(|(target, alias)| target != alias && replicas(&model["services"][target]) > 0)
            .map(|(target, alias)| (alias.to_owned(), target.into()));
        self.set_filled("links", Map::from_iter(renamed));
        self.copy("host-name", "hostname");
        self.copy("extra-hosts", "extra_hosts");
    }
}
