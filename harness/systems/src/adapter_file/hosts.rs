//! Gives the nodes of services their addresses and names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::str::FromStr;

use images::Container;
use platform::NodeId;
use platform::hosts::{Host, Hosts, Subnet};

use super::Adapter;
use super::mistake::Mistake;
use super::sections::Node;
use super::services::ServiceSection;

/// Stands for the address of the harness in `extra-hosts`.
pub(super) const HOST_GATEWAY: &str = "host-gateway";
const UNASSIGNED: Ipv4Addr = Ipv4Addr::UNSPECIFIED;

impl Adapter {
    /// The addresses and names of the nodes of services. `None` for an adapter file with `[node]`.
    pub(super) fn assign_hosts(&self) -> Result<Option<Hosts>, Mistake> {
        if !self.has_services() {
            return Ok(None);
        }
        let given = self.network.subnet.as_deref().map(Subnet::from_str).transpose();
        let given = given.map_err(|reason| Mistake::new("network.subnet", reason))?;
        let subnet = given.unwrap_or(Subnet::USUAL);
        let mut taken = BTreeSet::new();
        for ServiceSection { field, section, .. } in self.declared_services() {
            if let Some(address) = section
                .addresses
                .iter()
                .find(|address| !subnet.contains(**address) || !taken.insert(**address))
            {
                let reason = format!("{address} is taken, or no address of the subnet {subnet}");
                return Err(Mistake::new(format!("{field}.addresses"), reason));
            }
        }
        let too_small = || {
            Mistake::new("network.subnet", "the subnet is too small for the nodes and the harness")
        };
        let mut free = subnet.addresses().filter(|address| !taken.contains(address));
        // In a subnet of Docker the machine has the first address.
        let harness =
            if given.is_some() { free.next() } else { free.next_back() }.ok_or_else(too_small)?;
        taken.insert(harness);
        let mut nodes = self.named_hosts(|_| true);
        self.add_links(&mut nodes);
        if self.has_node_image() {
            align_replicas(&mut nodes, subnet, &mut taken);
        }
        let mut free = subnet.addresses().filter(|address| !taken.contains(address));
        for host in nodes.iter_mut().filter(|host| host.address == UNASSIGNED) {
            host.address = free.next().ok_or_else(too_small)?;
        }
        Ok(Some(Hosts::new(subnet, nodes, harness)))
    }

    /// Lets the container of a service's node resolve the names of the run.
    pub(crate) fn add_names(
        &self,
        container: &mut Container,
        service: &ServiceSection,
        node: NodeId,
    ) {
        let Some(hosts) = self.hosts() else { return };
        for (name, address) in
            service.section.extra_hosts.iter().filter_map(|entry| entry.split_once('='))
        {
            let address = address.replace(HOST_GATEWAY, &hosts.harness.address.to_string());
            container.hosts.push(format!("{address}\t{name}"));
        }
        if service.section.name_server.unwrap_or(true) {
            container
                .hosts
                .extend(hosts.get(node.0).map(|own| format!("{}\t{}", own.address, own.name)));
            container.enable_dns(&self.seen_by(service, hosts));
        }
    }

    /// The hosts that share a network with a service, with the names that they have there.
    fn seen_by(&self, viewer: &ServiceSection, all: &Hosts) -> Hosts {
        let Node { networks, links, .. } = &viewer.section;
        let is_shared = |network: &String| networks.is_empty() || networks.contains_key(network);
        let owners = self.declared_services().iter().flat_map(|own| own.nodes().map(move |_| own));
        let named = self.named_hosts(is_shared).into_iter().zip(&all.nodes);
        let mut seen = Vec::new();
        for ((mut host, assigned), ServiceSection { name, section, .. }) in named.zip(owners) {
            if section.networks.is_empty() || section.networks.keys().any(is_shared) {
                host.address = assigned.address;
                // A link hides every other meaning of its name.
                if links.contains_key(&host.name) {
                    host.name = host.address.to_string();
                }
                host.aliases.retain(|alias| !links.contains_key(alias));
                let linked = links.iter().filter(|(_, target)| *target == name);
                host.aliases.extend(linked.map(|(alias, _)| alias.clone()));
                seen.push(host);
            }
        }
        Hosts::new(all.subnet, seen, all.harness.address)
    }

    /// Programs without a name server of their own know the names of all links.
    fn add_links(&self, hosts: &mut [Host]) {
        for (alias, target) in self.declared_services().iter().flat_map(|own| &own.section.links) {
            for node in self.service_named(target).into_iter().flat_map(ServiceSection::nodes) {
                let host = &mut hosts[usize::from(node.0) - 1];
                if names(host).all(|name| name != alias) {
                    host.aliases.push(alias.clone());
                }
            }
        }
    }

    /// All hosts, with their names in the chosen networks.
    fn named_hosts(&self, is_chosen: impl Fn(&String) -> bool) -> Vec<Host> {
        let project = self
            .name
            .as_ref()
            .filter(|name| self.compose.is_some() && !name.contains(char::is_whitespace));
        let mut hosts = Vec::new();
        for ServiceSection { name, section, numbers, .. } in self.declared_services() {
            for index in 0..numbers.len() {
                let numbered = format!("{name}-{}", index + 1);
                let usual = if numbers.len() == 1 { name } else { &numbered };
                let address = section.addresses.get(index).copied().unwrap_or(UNASSIGNED);
                let mut host =
                    Host::new(address, section.host_name.as_ref().unwrap_or(usual).clone());
                let of_container = project.map(|project| format!("{project}-{numbered}"));
                let chosen = section.networks.iter().filter(|(network, _)| is_chosen(network));
                let further = section.names.iter().chain(chosen.flat_map(|(_, names)| names));
                for alias in [name].into_iter().chain(further).chain(&of_container) {
                    if *alias != host.name && !host.aliases.contains(alias) {
                        host.aliases.push(alias.clone());
                    }
                }
                hosts.push(host);
            }
        }
        // The names of the user come first, and may be `n1` or `n2`.
        let given =
            BTreeSet::from_iter(hosts.iter().flat_map(names).map(|name| name.to_lowercase()));
        for (host, number) in hosts.iter_mut().zip(1..) {
            host.aliases
                .extend(Some(NodeId(number).to_string()).filter(|name| !given.contains(name)));
        }
        hosts
    }
}

fn names(host: &Host) -> impl Iterator<Item = &String> {
    [&host.name].into_iter().chain(&host.aliases)
}

/// Gives the hosts that share a name an aligned block of addresses, if the subnet has room. Resolvers prefer
/// the address that has the longest prefix in common with their own (RFC 6724, rule 9). Within such a block
/// that is a tie for every other host, so the order of the name server holds.
fn align_replicas(hosts: &mut [Host], subnet: Subnet, taken: &mut BTreeSet<Ipv4Addr>) {
    let mut by_name: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (position, host) in hosts.iter().enumerate() {
        names(host).for_each(|name| by_name.entry(name.clone()).or_default().push(position));
    }
    let mut groups = Vec::from_iter(by_name.into_values());
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
    for mut group in groups {
        group.retain(|position| hosts[*position].address == UNASSIGNED);
        let size = group.len().next_power_of_two();
        if group.len() < 2 || subnet.addresses().nth(taken.len() + size + hosts.len()).is_none() {
            continue;
        }
        let block = |first: Ipv4Addr| (first.to_bits()..).take(size).map(Ipv4Addr::from_bits);
        let is_free = |first: &Ipv4Addr| {
            first.to_bits().is_multiple_of(size as u32)
                && block(*first)
                    .all(|address| subnet.contains(address) && !taken.contains(&address))
        };
        let Some(first) = subnet.addresses().find(is_free) else { continue };
        taken.extend(block(first));
        group
            .into_iter()
            .zip(block(first))
            .for_each(|(position, address)| hosts[position].address = address);
    }
}
