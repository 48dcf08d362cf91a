//! The platform `namespaces`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::hosts;
use super::iptables::Iptables;
use super::nftables::Nftables;
use super::topology::Topology;
use crate::NodeId;
use crate::hosts::Hosts;
use crate::process::{Containment, NodeProcesses};
use crate::{
    Clocks, Endpoint, Fabric, FabricChoice, Link, Platform, PlatformError, ProcessControl,
};

/// Port of every node. Each node has its own network namespace, so any port would do.
const NODE_PORT: u16 = 7000;

/// Time for the network to carry its first packets.
const READY_TIMEOUT: Duration = Duration::from_secs(10);
const READY_ROUND: Duration = Duration::from_millis(50);

/// Nodes in namespaces of this process.
pub struct Namespaces {
    // First, so that nodes end before their network does.
    processes: NodeProcesses,
    fabric: Box<dyn Fabric>,
    topology: Arc<Topology>,
}

impl Namespaces {
    /// Builds the network of `nodes` nodes and checks that it carries packets. Call it after
    /// [`super::enter()`] and only once: it changes the network of this process for good.
    pub fn new(nodes: u16, fabric: FabricChoice) -> Result<Namespaces, PlatformError> {
        Namespaces::with_hosts(&Hosts::with_default_addresses(nodes), fabric)
    }

    /// Like `new`, for nodes with these addresses and names.
    pub fn with_hosts(machines: &Hosts, fabric: FabricChoice) -> Result<Namespaces, PlatformError> {
        let topology = Arc::new(Topology::new(machines)?);
        hosts::add(machines)
            .map_err(|error| PlatformError::os("add the nodes to /etc/hosts", error))?;
        let fabric: Box<dyn Fabric> = match fabric {
            FabricChoice::Nftables => Box::new(Nftables::new(Arc::clone(&topology))?),
            FabricChoice::Iptables => Box::new(Iptables::new(Arc::clone(&topology))?),
        };
        let networks = topology
            .nodes
            .iter()
            .map(|(&node, network)| Ok((node, network.clone_namespace()?)))
            .collect::<Result<_, PlatformError>>()?;
        let processes = NodeProcesses::new(Containment::Namespaces(networks))?;
        for (number, machine) in (1..).zip(&machines.nodes) {
            processes.set_host_name(NodeId(number), &machine.name)?;
        }
        let place = Namespaces { processes, fabric, topology };
        place.await_network()?;
        Ok(place)
    }

    /// Gives every node that is started from now on a clock that can be set.
    ///
    /// # Errors
    /// Fails if this processor is not supported, or without memory.
    pub fn enable_clocks(&mut self) -> Result<(), PlatformError> {
        self.processes.enable_clocks()
    }

    /// Waits until packets flow over every link.
    fn await_network(&self) -> Result<(), PlatformError> {
        let nodes = || self.topology.nodes.keys().copied();
        let links: Vec<Link> = nodes()
            .flat_map(|from| nodes().map(move |to| (from, to)))
            .filter(|(from, to)| from != to)
            .collect();
        let deadline = Instant::now() + READY_TIMEOUT;
        while Instant::now() < deadline {
            let results = self.fabric.probe(&links, READY_ROUND)?;
            if results.iter().all(|result| result.arrived > 0) {
                return Ok(());
            }
        }
        Err(PlatformError::timeout("wait for the network of the nodes", READY_TIMEOUT))
    }
}

impl Platform for Namespaces {
    fn name(&self) -> &'static str {
        "namespaces"
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = vec!["all nodes share one kernel, one disk and one clock".to_owned()];
        if self.fabric.name() == "iptables" {
            notes.push("iptables changes a partition rule by rule, not all at once".to_owned());
        }
        notes
    }

    fn listen_address(&self, node: NodeId) -> SocketAddr {
        let network = self.topology.node(node).expect("callers name nodes of this platform");
        (network.address, NODE_PORT).into()
    }

    fn address(&self, _from: Endpoint, to: NodeId) -> SocketAddr {
        self.listen_address(to)
    }

    fn process(&self) -> &dyn ProcessControl {
        &self.processes
    }

    fn fabric(&self) -> &dyn Fabric {
        self.fabric.as_ref()
    }

    fn clocks(&self) -> Option<&dyn Clocks> {
        self.processes.clocks()
    }
}
