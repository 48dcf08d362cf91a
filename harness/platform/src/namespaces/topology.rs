//! The network of the nodes: a namespace and a cable for each node, joined by a bridge in the
//! harness's namespace.
//!
//! ```text
//! hub (the harness and its clients)   br0 10.77.0.254 ─┬─ v1 ═══ eth0 10.77.0.1 (n1)
//!                                                      ├─ v2 ═══ eth0 10.77.0.2 (n2)
//! ```
//!
//! Neighbours are permanent, and IPv6 is off on the cables. A cut therefore shows as silence and
//! never as an unanswered ARP request, and there is no second path around it.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::thread;

use nix::sched::{CloneFlags, setns, unshare};

use super::netlink::{Neighbour, Route, VethPair, interface_index};
use crate::NodeId;
use crate::PlatformError;
use crate::hosts::Hosts;

/// Largest number of nodes. The last byte of a MAC address is the node's number, or 254 for the
/// harness.
pub(crate) const NODES_MAX: u16 = 64;
const BRIDGE: &str = "br0";
const HUB: u8 = 254;

/// The interface index in each node, fixed here so that it need not be queried. Small numbers may belong to tunnels of
/// the kernel.
const NODE_INTERFACE: u32 = 77;
/// The node's end of its cable.
pub(crate) const NODE_INTERFACE_NAME: &str = "eth0";
const CABLES: u32 = 1000;

/// The network of one node.
#[derive(Debug)]
pub(crate) struct NodeNetwork {
    /// The node's network namespace, which lives as long as this descriptor.
    pub(crate) namespace: OwnedFd,
    /// The node's address.
    pub(crate) address: Ipv4Addr,
    /// A socket in the node's namespace, for probes.
    pub(crate) probe_socket: UdpSocket,
    /// The bridge's end of the cable.
    pub(crate) cable: String,
    /// The index of the interface `cable`.
    pub(crate) cable_index: u32,
}

/// The network of all nodes. The kernel removes it when the process ends.
#[derive(Debug)]
pub(crate) struct Topology {
    /// The nodes, in order.
    pub(crate) nodes: BTreeMap<NodeId, NodeNetwork>,
}

impl Topology {
    /// Builds the network around this process, which must be in its own network namespace.
    pub(crate) fn new(hosts: &Hosts) -> Result<Topology, PlatformError> {
        let count = hosts.nodes.len();
        if count == 0 || count > usize::from(NODES_MAX) {
            return Err(PlatformError::Unsupported(format!(
                "between 1 and {NODES_MAX} nodes can be joined, not {count}"
            )));
        }
        let mut hub = Route::open()?;
        hub.add_bridge(BRIDGE, mac(HUB))?;
        hub.link_up(BRIDGE)?;
        let bridge = interface_index(BRIDGE)?;
        let prefix = hosts.subnet.prefix();
        hub.add_address(bridge, hosts.harness.address, prefix)?;

        let numbered = (1..).zip(&hosts.nodes).chain([(HUB, &hosts.harness)]);
        let all: Vec<Station> =
            numbered.map(|(host, machine)| Station { host, address: machine.address }).collect();
        let mut nodes = BTreeMap::new();
        for &station in &all[..count] {
            nodes.insert(
                NodeId(station.host.into()),
                join(&mut hub, bridge, station, &all, prefix)?,
            );
        }
        let neighbours: Vec<_> =
            all[..count].iter().map(|station| station.seen_from(bridge)).collect();
        hub.add_neighbours(&neighbours)?;
        Ok(Topology { nodes })
    }

    /// The network of one node.
    pub(crate) fn node(&self, node: NodeId) -> Result<&NodeNetwork, PlatformError> {
        self.nodes
            .get(&node)
            .ok_or_else(|| PlatformError::Unsupported(format!("there is no {node}")))
    }
}

/// An end of a cable.
#[derive(Clone, Copy)]
struct Station {
    /// The number of its node, or [`HUB`].
    host: u8,
    address: Ipv4Addr,
}

impl Station {
    fn seen_from(self, interface: u32) -> Neighbour {
        Neighbour { interface, address: self.address, mac: mac(self.host) }
    }
}

/// Creates the namespace of one node and connects it to the bridge.
fn join(
    hub: &mut Route,
    bridge: u32,
    Station { host, address }: Station,
    all: &[Station],
    prefix: u8,
) -> Result<NodeNetwork, PlatformError> {
    let fresh = in_thread(fresh_namespace)?;
    let (namespace, mut route, probe_socket) = fresh;
    let cable = format!("v{host}");
    let cable_index = CABLES + u32::from(host);
    hub.add_veth(&VethPair {
        name: &cable,
        index: cable_index,
        peer_namespace: namespace.as_fd(),
        peer_name: NODE_INTERFACE_NAME,
        peer_index: NODE_INTERFACE,
        peer_mac: mac(host),
    })?;
    route.add_address(NODE_INTERFACE, address, prefix)?;
    route.link_up(NODE_INTERFACE_NAME)?;
    hub.link_up(&cable)?;
    // Last, because a bridge forwards at once only to a port that has a carrier.
    hub.set_master(&cable, bridge)?;
    let others = all.iter().filter(|other| other.host != host);
    let neighbours: Vec<_> = others.map(|other| other.seen_from(NODE_INTERFACE)).collect();
    route.add_neighbours(&neighbours)?;
    Ok(NodeNetwork { namespace, address, probe_socket, cable, cable_index })
}

/// Creates a network namespace for this thread, and sockets that stay in it.
fn fresh_namespace() -> Result<(OwnedFd, Route, UdpSocket), PlatformError> {
    unshare(CloneFlags::CLONE_NEWNET)
        .map_err(|errno| PlatformError::os("unshare a node's network", errno.into()))?;
    let path = "/proc/thread-self/ns/net";
    let namespace =
        File::open(path).map_err(|error| PlatformError::os(format!("open {path}"), error))?;
    // Interfaces created later inherit this; the loopback keeps ::1. The file is absent in kernels
    // without IPv6.
    let _ = std::fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
    // As in a container of Docker, every user may listen on every port.
    let _ = std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    let mut route = Route::open()?;
    route.link_up("lo")?;
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))
        .and_then(|socket| socket.set_nonblocking(true).map(|()| socket))
        .map_err(|error| PlatformError::os("open a node's probe socket", error))?;
    Ok((namespace.into(), route, socket))
}

/// Runs `work` on a new thread, because a thread cannot leave a namespace that it created.
fn in_thread<T: Send>(
    work: impl FnOnce() -> Result<T, PlatformError> + Send,
) -> Result<T, PlatformError> {
    thread::scope(|scope| scope.spawn(work).join()).expect("set-up of a namespace does not panic")
}

/// Moves this process or thread into a node's network. Async-signal-safe.
pub(crate) fn enter_network(namespace: std::os::fd::BorrowedFd<'_>) -> std::io::Result<()> {
    setns(namespace, CloneFlags::CLONE_NEWNET).map_err(Into::into)
}

pub(super) fn mac(host: u8) -> [u8; 6] {
    [2, 0, 10, 77, 0, host]
}

/// Access to each node's namespace.
impl NodeNetwork {
    /// Reads a file under `/proc/net`, as seen in the namespace.
    pub(crate) fn read_proc_net(&self, name: &str) -> Result<String, PlatformError> {
        let path = format!("/proc/thread-self/net/{name}");
        in_thread(|| {
            enter_network(self.namespace.as_fd())
                .and_then(|()| std::fs::read_to_string(&path))
                .map_err(|error| PlatformError::os(format!("read a node's {path}"), error))
        })
    }

    /// A copy of the descriptor.
    pub(crate) fn clone_namespace(&self) -> Result<OwnedFd, PlatformError> {
        self.namespace.try_clone().map_err(|error| {
            let fd = self.namespace.as_raw_fd();
            PlatformError::os(format!("duplicate the namespace descriptor {fd}"), error)
        })
    }
}
