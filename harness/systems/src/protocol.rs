//! Protocols: clients, status and failover logic in Rust, which a description names in
//! `client.protocol`.

use std::sync::{LazyLock, OnceLock};

use workloads::workload::Interface;

use crate::setup::Parameter;
use crate::{SYSTEMS, System, SystemOptions};

/// A protocol.
#[non_exhaustive]
pub struct Protocol {
    /// Its name in a description.
    pub name: &'static str,
    /// The interfaces of workloads that its client supports.
    pub interfaces: &'static [Interface],
    /// The parameters of `--setup`.
    pub parameters: &'static [&'static Parameter],
    /// Creates its part of a system. A description starts the nodes.
    pub build: fn(SystemOptions) -> Box<dyn System>,
}

impl Protocol {
    /// A protocol without parameters.
    pub const fn new(
        name: &'static str,
        interfaces: &'static [Interface],
        build: fn(SystemOptions) -> Box<dyn System>,
    ) -> Protocol {
        Protocol { name, interfaces, parameters: &[], build }
    }
}

static PROTOCOLS: LazyLock<Vec<Protocol>> = LazyLock::new(|| {
    let entries = SYSTEMS.iter().filter(|entry| !["command", "external"].contains(&entry.name));
    entries.map(|entry| Protocol::new(entry.name, entry.interfaces, entry.build)).collect()
});

static ADDED: OnceLock<Vec<Protocol>> = OnceLock::new();

/// Adds protocols for the rest of this process. Only the first call has an effect, and a built-in
/// name takes precedence.
pub fn extend(protocols: Vec<Protocol>) {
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
