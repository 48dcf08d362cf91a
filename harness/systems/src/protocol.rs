//! Protocols: clients, status and failover logic in Rust, which an adapter file names in
//! `client.protocol`.

use std::net::SocketAddr;
use std::sync::OnceLock;

use workloads::workload::Interface;

use crate::setup::Parameter;
use crate::{System, SystemOptions, consul, etcd, galera, nats, rabbitmq, redis, zookeeper};

/// A protocol.
pub struct Protocol {
    /// Its name in an adapter file.
    pub name: &'static str,
    /// The interfaces of workloads that its client supports.
    pub interfaces: &'static [Interface],
    /// The parameters of `--setup`.
    pub parameters: &'static [&'static Parameter],
    /// The names of its administrative commands, for `protocol` of a `[[fault]]`.
    pub commands: &'static [&'static str],
    /// Whether its servers may be standbys, which refuse whole kinds of request.
    pub has_standbys: bool,
    /// Creates its part of a system. An adapter file starts the nodes.
    pub build: fn(SystemOptions) -> Box<dyn System>,
}

impl Protocol {
    /// A protocol without parameters.
    pub const fn new(
        name: &'static str,
        interfaces: &'static [Interface],
        build: fn(SystemOptions) -> Box<dyn System>,
    ) -> Protocol {
        Protocol { name, interfaces, parameters: &[], commands: &[], has_standbys: false, build }
    }
}

const PROTOCOLS: &[Protocol] = &[
    #[cfg(feature = "store")]
    crate::store::PROTOCOL,
    #[cfg(feature = "store")]
    crate::omnipaxos::PROTOCOL,
    etcd::PROTOCOL,
    redis::PROTOCOL,
    redis::SENTINEL,
    redis::CLUSTER,
    Protocol { name: "valkey-sentinel", ..redis::SENTINEL },
    Protocol { name: "valkey-cluster", ..redis::CLUSTER },
    nats::PROTOCOL,
    rabbitmq::PROTOCOL,
    zookeeper::PROTOCOL,
    galera::PROTOCOL,
    consul::PROTOCOL,
    #[cfg(feature = "postgres")]
    crate::postgres::PROTOCOL,
    #[cfg(feature = "postgres")]
    crate::postgres::FAILOVER,
    #[cfg(feature = "postgres")]
    crate::postgres::PATRONI,
];

static ADDED: OnceLock<Vec<Protocol>> = OnceLock::new();

/// Adds protocols for the rest of this process. Only the first call has an effect, and a built-in
/// name takes precedence.
pub fn register_protocols(protocols: Vec<Protocol>) {
    ADDED.get_or_init(|| protocols);
}

fn all() -> impl Iterator<Item = &'static Protocol> {
    PROTOCOLS.iter().chain(ADDED.get().into_iter().flatten())
}

/// Finds a protocol by its name.
pub fn protocol(name: &str) -> Option<&'static Protocol> {
    all().find(|protocol| protocol.name == name)
}

/// The names of all protocols.
pub fn names() -> impl Iterator<Item = &'static str> {
    all().map(|protocol| protocol.name)
}

/// The interfaces of a built-in protocol, for constants. An unknown name fails the compilation.
pub(crate) const fn interfaces(name: &str) -> &'static [Interface] {
    let mut index = 0;
    // Unlike `==`, this comparison is allowed in constants.
    while !PROTOCOLS[index].name.eq_ignore_ascii_case(name) {
        index += 1;
    }
    PROTOCOLS[index].interfaces
}

/// The address that an adapter file writes as `{{ ip }}:{{ port + distance }}`.
pub(crate) fn port_after(address: SocketAddr, distance: u16) -> SocketAddr {
    SocketAddr::new(address.ip(), address.port().saturating_add(distance))
}
