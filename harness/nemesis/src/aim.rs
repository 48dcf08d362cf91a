//! Chooses the nodes among which a fault acts, in a system of several services. Pure.
//!
//! A fault of nodes stays within one group of services, so that "leader" and "majority" mean something. A
//! partition is drawn there too, and cuts its smaller side off from all other services.

use std::sync::Arc;
use std::time::Duration;

use platform::NodeId;
use rand::SeedableRng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use systems::service::{Exposure, Service};

use crate::context::{FaultContext, Installed, Skipped};
use crate::fault::{ClusterShape, Fault, FaultKind};
use crate::footprint::Footprint;
use crate::plan::PlannedFault;
use crate::record::FaultRecord;
use crate::spec::FaultSpec;

/// The beginning of the last part of a variant that names its service: `leader, in db`.
const IN: &str = ", in ";
/// Fewest nodes of a service whose files or members a fault may take.
const REPLICAS_MIN: usize = 3;

/// The nodes that one fault acts on, in a system of several services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FaultScope {
    pub(crate) nodes: Vec<NodeId>,
    /// The nodes of other services, which a partition may cut off from the fault's nodes.
    pub(crate) others: Vec<NodeId>,
    /// The name of the group of the fault's nodes, if they have one.
    pub(crate) group: Option<String>,
}

/// The set of nodes from which a kind of fault chooses its targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    Group,
    /// All nodes that are not exempt from the fault, unless its step names a service.
    Network,
    /// The nodes that clients talk to, because the adapter file's admin commands and positions apply to them.
    Served,
}

fn reach(kind: &FaultKind) -> Reach {
    match kind.name {
        "wipe" | "membership" | "transfer" | "snapshot" | "corrupt-file" | "command"
        | "client-pause" => Reach::Served,
        "partition" => Reach::Group,
        _ if exposures(kind) == [Exposure::Network] => Reach::Network,
        _ => Reach::Group,
    }
}

/// The classes to which a service must be exposed to get a kind of fault.
pub fn exposures(kind: &FaultKind) -> &'static [Exposure] {
    match kind.name {
        "kill" | "crash-loop" => &[Exposure::Kill],
        "pause" | "slow" => &[Exposure::Pause],
        "pause-kill" => &[Exposure::Pause, Exposure::Kill],
        "restart" | "rolling-restart" => &[Exposure::Stop],
        "power-loss" | "wipe" | "corrupt-file" => &[Exposure::Kill, Exposure::Disk],
        "disk-full" | "disk-error" | "slow-disk" | "stuck-disk" => &[Exposure::Disk],
        "clock-jump" | "clock-drift" | "clock-strobe" => &[Exposure::Clock],
        "membership" | "transfer" | "snapshot" | "command" | "client-pause" => &[],
        _ => &[Exposure::Network],
    }
}

fn exposed<'a>(kind: &FaultKind, services: &'a [Service]) -> impl Iterator<Item = &'a Service> {
    let needed = exposures(kind);
    let is_for_served = reach(kind) == Reach::Served;
    services.iter().filter(move |service| {
        needed.iter().all(|class| service.exposures.contains(class))
            && (service.is_served || !is_for_served)
// These faults change the files of one node while the others run.
&& !(is_for_served && needed.contains(&Exposure::Disk) && service.shares_disk())
    })
}

/// Whether enough nodes of these services can get a kind of fault.
pub fn can_have(kind: &FaultKind, services: &[Service]) -> bool {
    let needed = if kind.name == "corrupt-file" { REPLICAS_MIN } else { kind.nodes_min.into() };
    exposed(kind, services).map(|service| service.nodes.len()).sum::<usize>() >= needed.max(1)
}

/// Splits a variant such as `leader, in db` into its plain form and its service.
pub(crate) fn split_service(variant: &str) -> (&str, Option<&str>) {
    let split = variant
        .rsplit_once(IN)
        .filter(|(_, service)| !service.contains([' ', ':']) && !variant.contains(':'));
    split.map_or((variant, None), |(plain, service)| (plain, Some(service)))
}

/// The same variant for one service, if one is given.
pub(crate) fn with_service(variant: &str, service: Option<&str>) -> String {
    service.map_or_else(|| variant.to_owned(), |service| format!("{variant}{IN}{service}"))
}

/// The same fault for the nodes of one service, or of one group.
pub fn in_service(fault: Arc<dyn Fault>, service: &str) -> Arc<dyn Fault> {
    Arc::new(InService { fault, service: service.to_owned() })
}

#[derive(Debug)]
struct InService {
    fault: Arc<dyn Fault>,
    service: String,
}

impl Fault for InService {
    fn variant(&self) -> String {
        with_service(&self.fault.variant(), Some(&self.service))
    }

    fn footprint(&self, nodes: usize) -> Footprint {
        self.fault.footprint(nodes)
    }

    fn length_min(&self) -> Option<Duration> {
        self.fault.length_min()
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        self.fault.install(context, rng, record)
    }
}

/// The state of a node when a fault is scheduled to begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Availability {
    Free,
    /// Another fault holds the node.
    Held,
    /// The node has exited because its work is done.
    Finished,
}

impl FaultScope {
    /// Chooses the nodes for a fault. The error is the reason why the fault is skipped.
    pub(crate) fn choose_nodes(
        planned: &PlannedFault,
        services: &[Service],
        availability: impl Fn(NodeId) -> Availability,
    ) -> Result<FaultScope, String> {
        let variant = planned.fault.variant();
        let (variant, named) = split_service(&variant);
        let nodes_of = |is_meant: &dyn Fn(&Service) -> bool| -> Vec<NodeId> {
            let all = exposed(planned.kind, services)
                .filter(|service| is_meant(service))
                .flat_map(|service| service.nodes.iter().copied());
            all.filter(|node| availability(*node) != Availability::Finished).collect()
        };
        let everyone = nodes_of(&|_| true);
        let spec = FaultSpec::parse(planned.kind, Some(variant))?;
        if !spec.named_nodes().is_empty() || spec.amount.is_some() {
            let nodes = nodes_of(&|service| {
                named.is_none_or(|name| service.group == name || service.name == name)
            });
            return match spec.named_nodes().iter().find(|node| !nodes.contains(node)) {
                Some(node) => Err(format!("{node} is not eligible for this fault")),
                None if nodes.len() < planned.kind.nodes_min.into() => {
                    Err("too few nodes are eligible for this fault".to_owned())
                }
                None => {
                    Ok(FaultScope { nodes, others: Vec::new(), group: named.map(str::to_owned) })
                }
            };
        }
        let is_for_everyone = reach(planned.kind) != Reach::Group
            || ["all", "same"].contains(&variant.split(", ").next().unwrap_or_default());
        let group = named.or_else(|| {
            let mut free = everyone.clone();
            free.retain(|node| !is_for_everyone && availability(*node) == Availability::Free);
            let node = free.choose(&mut ChaCha8Rng::seed_from_u64(!planned.seed))?;
            Some(&services.iter().find(|service| service.nodes.contains(node))?.group)
        });
        let nodes = match group {
            Some(name) => nodes_of(&|service| service.group == name || service.name == name),
            None => everyone.clone(),
        };
        let is_partition = planned.kind.name == "partition";
        let others = Vec::from_iter(
            everyone.into_iter().filter(|node| is_partition && !nodes.contains(node)),
        );
        let shape = ClusterShape { nodes: nodes.len() as u16, keep_quorum: false };
        let has_variant = || {
            variant.starts_with(crate::spec::FOLLOWER)
                || (planned.kind.variants)(shape).iter().any(|other| other.variant() == variant)
        };
        let fits = match reach(planned.kind) {
            _ if nodes.is_empty() => false,
            _ if planned.kind.name == "corrupt-file" && nodes.len() < REPLICAS_MIN => false,
            Reach::Group if planned.fault.length_min().is_none() => true,
            _ => {
                shape.nodes >= planned.kind.nodes_min
                    && (planned.kind.needs_adapter() || has_variant())
            }
        };
        let name = group.map_or_default(|name| format!(" of {name}"));
        let aim = FaultScope { nodes, others, group: group.map(str::to_owned) };
        fits.then_some(aim)
            .ok_or_else(|| format!("too few nodes{name} are eligible for this fault"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::fault_kind;

    /// The target nodes and the other nodes of a fault, with `db` on n1 to n3, an exempt load on n4, and a proxy on n5.
    fn aim(kind: &str, variant: &str, seed: u64) -> Result<[Vec<u16>; 2], String> {
        let service = |name: &str, nodes: &[u16]| {
            let mut service = Service::single(0);
            service.name = name.to_owned();
            service.group = name.to_owned();
            service.nodes = nodes.iter().copied().map(NodeId).collect();
            service
        };
        let mut services =
            [service("db", &[1, 2, 3]), service("load", &[4]), service("proxy", &[5])];
        services[1].exposures.clear();
        let kind = fault_kind(kind).unwrap();
        let (plain, named) = split_service(variant);
        let variants = (kind.variants)(ClusterShape { nodes: 5, keep_quorum: false });
        let fault = variants.into_iter().find(|fault| fault.variant() == plain).unwrap();
        let fault = named.map_or(fault.clone(), |name| in_service(fault, name));
        let planned =
            PlannedFault { start: Duration::ZERO, stop: Duration::MAX, kind, fault, seed };
        let aim = FaultScope::choose_nodes(&planned, &services, |_| Availability::Free)?;
        Ok([aim.nodes, aim.others].map(|nodes| nodes.iter().map(|node| node.0).collect()))
    }

    #[test]
    fn a_fault_stays_within_one_service_and_never_reaches_a_spared_one() {
        let drawn: std::collections::BTreeSet<_> =
            (0..40).map(|seed| aim("kill", "majority", seed).unwrap()[0].clone()).collect();
        assert_eq!(drawn, [vec![1, 2, 3], vec![5]].into());
        assert_eq!(aim("kill", "all", 0), Ok([vec![1, 2, 3, 5], vec![]]));
        assert_eq!(aim("kill", "all, in db", 0), Ok([vec![1, 2, 3], vec![]]));
        assert_eq!(aim("partition", "leader, both, in db", 0), Ok([vec![1, 2, 3], vec![5]]));
        assert_eq!(
            aim("kill", "one, in load", 0),
            Err("too few nodes of load are eligible for this fault".to_owned())
        );
    }
}
