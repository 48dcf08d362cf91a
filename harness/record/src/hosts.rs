//! The addresses and host names of the nodes of a run.

use std::fmt::{self, Write};
use std::net::Ipv4Addr;
use std::str::FromStr;

/// A range of IPv4 addresses, such as `10.77.0.0/24`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subnet {
    first: Ipv4Addr,
    prefix: u8,
}

/// The machine of a node, or that of the harness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host {
    /// The machine's only address.
    pub address: Ipv4Addr,
    /// The machine's own host name.
    pub name: String,
    /// Further names that resolve to the machine.
    pub aliases: Vec<String>,
}

/// All machines of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hosts {
    /// The network that all machines share.
    pub subnet: Subnet,
    /// The machines of the nodes, beginning with `n1`.
    pub nodes: Vec<Host>,
    /// The machine of the harness and its clients.
    pub harness: Host,
}

impl Subnet {
    /// The subnet of a run whose adapter file names none.
    pub const USUAL: Subnet = Subnet { first: Ipv4Addr::new(10, 77, 0, 0), prefix: 24 };

    /// The number of leading bits that its addresses share.
    pub fn prefix(self) -> u8 {
        self.prefix
    }

    /// Its last address.
    pub fn broadcast(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(self.first.to_bits() | u32::MAX >> self.prefix)
    }

    /// The addresses that a machine can have, in ascending order.
    pub fn addresses(self) -> impl DoubleEndedIterator<Item = Ipv4Addr> {
        (self.first.to_bits() + 1..self.broadcast().to_bits()).map(Ipv4Addr::from_bits)
    }

    /// Whether a machine can have this address.
    pub fn contains(self, address: Ipv4Addr) -> bool {
        self.first < address && address < self.broadcast()
    }
}

impl FromStr for Subnet {
    type Err = String;

    fn from_str(text: &str) -> Result<Subnet, String> {
        let parse = || {
            let (address, prefix) = text.split_once('/')?;
            let prefix: u8 = prefix.parse().ok().filter(|prefix| (8..=30).contains(prefix))?;
            let first = address.parse::<Ipv4Addr>().ok()?.to_bits() & !(u32::MAX >> prefix);
            let first = Ipv4Addr::from_bits(first);
            let is_special =
                first.is_loopback() || first.is_unspecified() || first.octets()[0] >= 224;
            (!is_special).then_some(Subnet { first, prefix })
        };
        parse().ok_or_else(|| format!("{text:?} is not an IPv4 subnet such as 10.20.20.0/24"))
    }
}

impl fmt::Display for Subnet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.first, self.prefix)
    }
}

impl Host {
    /// A machine with one name.
    pub fn new(address: Ipv4Addr, name: String) -> Host {
        Host { address, name, aliases: Vec::new() }
    }
}

impl Hosts {
    /// These nodes, and the harness at this address.
    pub fn new(subnet: Subnet, nodes: Vec<Host>, harness: Ipv4Addr) -> Hosts {
        Hosts { subnet, nodes, harness: Host::new(harness, "harness".to_owned()) }
    }

    /// The nodes `n1` at 10.77.0.1 and so on; at most 253.
    pub fn with_default_addresses(nodes: u16) -> Hosts {
        let mut addresses = Subnet::USUAL.addresses();
        let harness = addresses.next_back().expect("the subnet is not empty");
        let host = |(number, address)| Host::new(address, format!("n{number}"));
        Hosts::new(Subnet::USUAL, (1..=nodes).zip(addresses).map(host).collect(), harness)
    }

    /// The machine of the node with this number; 0 is the harness.
    pub fn get(&self, node: u16) -> Option<&Host> {
        node.checked_sub(1).map_or(Some(&self.harness), |index| self.nodes.get(usize::from(index)))
    }

    /// The number of the node with this address; 0 is the harness.
    pub fn node_at(&self, address: Ipv4Addr) -> Option<u16> {
        let mut all = (0..).zip([&self.harness].into_iter().chain(&self.nodes));
        all.find(|(_, host)| host.address == address).map(|(node, _)| node)
    }

    /// The lines for /etc/hosts that list these machines.
    pub fn etc_hosts_lines(&self) -> String {
        let mut text = String::new();
        for Host { address, name, aliases } in self.nodes.iter().chain([&self.harness]) {
            let aliases: String = aliases.iter().flat_map(|alias| [" ", alias]).collect();
            let _ = writeln!(text, "{address} {name}{aliases}");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subnet_may_be_named_by_any_of_its_addresses() {
        let subnet: Subnet = "10.0.0.10/24".parse().unwrap();
        assert_eq!(subnet.to_string(), "10.0.0.0/24");
        assert_eq!(
            [0, 1, 254, 255].map(|last| subnet.contains([10, 0, 0, last].into())),
            [false, true, true, false]
        );
        for text in ["10.0.0.0", "fd00::/64", "10.0.0.0/32", "127.0.0.0/8", "0.0.0.0/0"] {
            assert!(text.parse::<Subnet>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_usual_nodes_have_their_numbers_in_their_addresses() {
        assert_eq!(
            Hosts::with_default_addresses(2).etc_hosts_lines(),
            "10.77.0.1 n1\n10.77.0.2 n2\n10.77.0.254 harness\n"
        );
    }
}
