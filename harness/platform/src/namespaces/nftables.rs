//! Fabric `nftables`: two rules on the bridge, and the sets of directed pairs whose packets they
//! drop.
//!
//! ```text
//! table bridge breakwater {
//!   set cut { type iface_index . iface_index }
//!   set shaped { type ipv4_addr . ipv4_addr }
//!   chain cut { hook forward; iif . oif @cut, counter, drop }
//!   chain shaped { hook forward; ip saddr . ip daddr @shaped, drop }   (the switch carries these)
//! }
//! ```
//!
//! A cut goes by the ports of the bridge, because the address of a multicast or broadcast names no
//! node.
//!
//! A kernel without the family `bridge`, such as WSL 2's, gets the same sets in the family `netdev`. There each
//! port drops shaped packets when they enter, and cut frames when they leave.
//!
//! A cut replaces the contents of a set in one transaction, so a partition of any size takes effect
//! between two packets. Talks to the kernel directly; the program `nft` is not needed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::netlink::{ACK, APPEND, CREATE, DUMP, Message, Socket, attributes};
use super::prober::Prober;
use super::switch::Switch;
use super::topology::Topology;
use crate::NodeId;
use crate::{
    Fabric, Link, LinkConditions, LinkCounters, LinkMeasurement, PacketTrain, PlatformError,
    ProbeResult, TcpCounters,
};

const TABLE: &str = "breakwater";
const CUT: Set = Set { name: "cut", id: 1, key: Key::Ports };
const SHAPED: Set = Set { name: "shaped", id: 2, key: Key::Addresses };

/// Elements in one message; a nested attribute is limited to 64 KiB, and an element takes 20 bytes.
const ELEMENTS_MAX: usize = 1000;

/// Constants of linux/netfilter/nf_tables.h, in the order of their use.
mod nft {
    pub(super) const BATCH_BEGIN: u16 = 16;
    pub(super) const BATCH_END: u16 = 17;
    pub(super) const SUBSYSTEM: u16 = 10;

    pub(super) const NEWTABLE: u16 = 0;
    pub(super) const NEWCHAIN: u16 = 3;
    pub(super) const NEWRULE: u16 = 6;
    pub(super) const GETRULE: u16 = 7;
    pub(super) const NEWSET: u16 = 9;
    pub(super) const NEWSETELEM: u16 = 12;
    pub(super) const DELSETELEM: u16 = 14;

    pub(super) const TABLE_NAME: u16 = 1;

    pub(super) const SET_TABLE: u16 = 1;
    pub(super) const SET_NAME: u16 = 2;
    pub(super) const SET_FLAGS: u16 = 3;
    pub(super) const SET_KEY_TYPE: u16 = 4;
    pub(super) const SET_KEY_LENGTH: u16 = 5;
    pub(super) const SET_ID: u16 = 10;

    pub(super) const CHAIN_TABLE: u16 = 1;
    pub(super) const CHAIN_NAME: u16 = 3;
    pub(super) const CHAIN_HOOK: u16 = 4;
    pub(super) const CHAIN_POLICY: u16 = 5;
    pub(super) const CHAIN_TYPE: u16 = 7;
    pub(super) const HOOK_NUMBER: u16 = 1;
    pub(super) const HOOK_PRIORITY: u16 = 2;
    pub(super) const HOOK_FORWARD: u32 = 2;
    pub(super) const HOOK_INGRESS: u32 = 0;
    pub(super) const HOOK_EGRESS: u32 = 1;
    pub(super) const HOOK_DEVICES: u16 = 4;
    pub(super) const DEVICE_NAME: u16 = 1;

    pub(super) const RULE_TABLE: u16 = 1;
    pub(super) const RULE_CHAIN: u16 = 2;
    pub(super) const RULE_EXPRESSIONS: u16 = 4;
    pub(super) const LIST_ELEMENT: u16 = 1;
    pub(super) const EXPRESSION_NAME: u16 = 1;
    pub(super) const EXPRESSION_DATA: u16 = 2;
    pub(super) const DATA_VALUE: u16 = 1;
    pub(super) const DATA_VERDICT: u16 = 2;
    pub(super) const COUNTER_PACKETS: u16 = 2;

    pub(super) const ELEMENTS_TABLE: u16 = 1;
    pub(super) const ELEMENTS_SET: u16 = 2;
    pub(super) const ELEMENTS: u16 = 3;
    pub(super) const ELEMENT_KEY: u16 = 1;
}

/// The family of the table, with its number in linux/netfilter.h.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    Netdev = 5,
    Bridge = 7,
}

/// A set of directed pairs.
#[derive(Debug, Clone, Copy)]
struct Set {
    name: &'static str,
    /// Identifies the set within a transaction.
    id: u32,
    key: Key,
}

/// The key of a set: the two ends of a link, in four bytes each.
#[derive(Debug, Clone, Copy)]
enum Key {
    /// By the ports at which a frame enters and leaves the bridge. The family `netdev` has the end of
    /// the sender's MAC address in place of the first port.
    Ports,
    /// By the source and the destination of an IPv4 packet.
    Addresses,
}

/// Cut and shaped links.
#[derive(Debug, Default)]
struct Links {
    cut: BTreeSet<Link>,
    /// Started when the first link is shaped.
    switch: Option<Switch>,
}

/// The sets and their rules.
#[derive(Debug)]
pub(crate) struct Nftables {
    socket: Mutex<Socket>,
    family: Family,
    /// Locked before `socket`, never after it.
    links: Mutex<Links>,
    topology: Arc<Topology>,
    prober: Prober,
}

impl Nftables {
    /// Installs the empty sets and the rules in this thread's network namespace.
    pub(crate) fn new(topology: Arc<Topology>) -> Result<Nftables, PlatformError> {
        let ports = Vec::from_iter(topology.nodes.values().map(|node| node.cable.as_str()));
        let (socket, family) = install(&ports)?;
        let prober = Prober::new(Arc::clone(&topology));
        let (socket, links) = (Mutex::new(socket), Mutex::default());
        Ok(Nftables { socket, family, links, topology, prober })
    }

    fn socket(&self) -> MutexGuard<'_, Socket> {
        self.socket.lock()
    }

    fn links(&self) -> MutexGuard<'_, Links> {
        self.links.lock()
    }

    fn replace(
        &self,
        set: Set,
        links: impl ExactSizeIterator<Item = Link>,
    ) -> Result<(), PlatformError> {
        let what = format!("replace the set of {} {} links", links.len(), set.name);
        let elements: Vec<_> =
            links.map(|link| self.element(set, link)).collect::<Result<_, _>>()?;
        self.socket().transact(&what, replace(self.family, set, &elements))
    }

    fn element(&self, set: Set, (from, to): Link) -> Result<[u8; 8], PlatformError> {
        let end = |node| {
            self.topology.node(node).map(|network| match set.key {
                Key::Ports => network.cable_index.to_ne_bytes(),
                Key::Addresses => network.address.octets(),
            })
        };
        let mut key = [0; 8];
        key[..4].copy_from_slice(&end(from)?);
        key[4..].copy_from_slice(&end(to)?);
        if let (Family::Netdev, Key::Ports) = (self.family, set.key) {
            key[..4].copy_from_slice(&super::topology::mac(from.0 as u8)[2..]);
        }
        Ok(key)
    }
}

impl Fabric for Nftables {
    fn name(&self) -> &'static str {
        "nftables"
    }

    fn cut(&self, links: &BTreeSet<Link>) -> Result<(), PlatformError> {
        let mut state = self.links();
        self.replace(CUT, links.iter().copied())?;
        state.cut.clone_from(links);
        if let Some(switch) = &state.switch {
            switch.cut(links);
        }
        Ok(())
    }

    fn probe(&self, links: &[Link], patience: Duration) -> Result<Vec<ProbeResult>, PlatformError> {
        self.prober.probe(links, patience)
    }

    fn dropped(&self) -> Option<u64> {
        let request = message(self.family, nft::GETRULE, DUMP)
            .text(nft::RULE_TABLE, TABLE)
            .text(nft::RULE_CHAIN, CUT.name);
        let rules = self.socket().dump("read the drop counter", request).ok()?;
        rules.iter().find_map(|rule| counted_packets(rule))
    }

    fn shape(
        &self,
        conditions: &BTreeMap<Link, LinkConditions>,
        seed: u64,
    ) -> Result<(), PlatformError> {
        let mut state = self.links();
        let Links { cut, switch } = &mut *state;
        let switch = match switch {
            Some(switch) => switch,
            None if conditions.is_empty() => return Ok(()),
            None => {
                let started = switch.insert(Switch::start(&self.topology)?);
                started.cut(cut);
                started
            }
        };
        // Between the two steps a packet may be carried twice or not at all.
        switch.shape(conditions, seed)?;
        self.replace(SHAPED, conditions.keys().copied())
    }

    fn hold(&self, links: &BTreeSet<Link>) -> Result<(), PlatformError> {
        self.links().switch.iter().for_each(|switch| switch.hold(links));
        Ok(())
    }

    fn carried(&self) -> LinkCounters {
        self.links().switch.as_ref().map_or_else(LinkCounters::default, Switch::carried)
    }

    fn measure(
        &self,
        links: &[Link],
        train: PacketTrain,
    ) -> Result<Vec<LinkMeasurement>, PlatformError> {
        self.prober.measure(links, train)
    }

    fn tcp_counters(&self, node: NodeId) -> Result<TcpCounters, PlatformError> {
        let text = self.topology.node(node)?.read_proc_net("snmp")?;
        tcp_counters(&text).ok_or_else(|| {
            PlatformError::Unsupported("this kernel does not provide TCP counters".to_owned())
        })
    }
}

/// Parses the two `Tcp:` lines: names, and numbers in the same order.
fn tcp_counters(snmp: &str) -> Option<TcpCounters> {
    let mut lines = snmp.lines().filter_map(|line| line.strip_prefix("Tcp:"));
    let (names, numbers) = (lines.next()?.split_whitespace(), lines.next()?.split_whitespace());
    let counters: BTreeMap<&str, &str> = names.zip(numbers).collect();
    let counter = |name: &str| counters.get(name)?.parse().ok();
    Some(TcpCounters { resets: counter("EstabResets")?, checksum_errors: counter("InCsumErrors")? })
}

/// Installs table, sets, chains and rules for these ports, in the first family that the kernel has.
pub(crate) fn install(ports: &[&str]) -> Result<(Socket, Family), PlatformError> {
    install_in(Family::Bridge, ports)
        .or_else(|error| install_in(Family::Netdev, ports).or(Err(error)))
}

fn install_in(family: Family, ports: &[&str]) -> Result<(Socket, Family), PlatformError> {
    let table = message(family, nft::NEWTABLE, ACK | CREATE).text(nft::TABLE_NAME, TABLE);
    let set = |set: Set| {
        message(family, nft::NEWSET, ACK | CREATE)
            .text(nft::SET_TABLE, TABLE)
            .text(nft::SET_NAME, set.name)
            .be32(nft::SET_FLAGS, 0)
            .be32(nft::SET_KEY_TYPE, 0)
            .be32(nft::SET_KEY_LENGTH, 8)
            .be32(nft::SET_ID, set.id)
    };
    // The cut comes first, so that it counts the packets of a link that is also shaped.
    let chain = |set: Set, hook_of_ports| {
        let hook = |m: Message| match family {
            Family::Bridge => m.be32(nft::HOOK_NUMBER, nft::HOOK_FORWARD),
            Family::Netdev => {
                m.be32(nft::HOOK_NUMBER, hook_of_ports).nested(nft::HOOK_DEVICES, |m| {
                    ports.iter().fold(m, |m, port| m.text(nft::DEVICE_NAME, port))
                })
            }
        };
        message(family, nft::NEWCHAIN, ACK | CREATE)
            .text(nft::CHAIN_TABLE, TABLE)
            .text(nft::CHAIN_NAME, set.name)
            .nested(nft::CHAIN_HOOK, |m| hook(m).be32(nft::HOOK_PRIORITY, set.id))
            .text(nft::CHAIN_TYPE, "filter")
            .be32(nft::CHAIN_POLICY, libc::NF_ACCEPT as u32)
    };
    let messages = vec![
        table,
        set(CUT),
        set(SHAPED),
        chain(CUT, nft::HOOK_EGRESS),
        chain(SHAPED, nft::HOOK_INGRESS),
        rule(family, CUT, Counted::Yes),
        rule(family, SHAPED, Counted::No),
    ];
    let mut socket = Socket::open(libc::NETLINK_NETFILTER)?;
    socket.transact("install the nftables sets and their rules", batch(messages))?;
    Ok((socket, family))
}

/// Whether a rule counts the packets that it drops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Counted {
    Yes,
    No,
}

/// The first of the registers of four bytes. A key fills it and the next one.
const REGISTER: u32 = 8;

/// `KEY @set, counter, drop`.
fn rule(family: Family, set: Set, counted: Counted) -> Message {
    const VERDICT_REGISTER: u32 = 0;
    const DROP: u32 = 0;
    message(family, nft::NEWRULE, ACK | CREATE | APPEND)
        .text(nft::RULE_TABLE, TABLE)
        .text(nft::RULE_CHAIN, set.name)
        .nested(nft::RULE_EXPRESSIONS, |m| {
            let m = match set.key {
                Key::Ports => load_ports(family, m),
                Key::Addresses => load_addresses(m),
            };
            let m =
                expression(m, "lookup", |m| m.text(1, set.name).be32(2, REGISTER).be32(4, set.id));
            let m = match counted {
                Counted::Yes => expression(m, "counter", |m| m),
                Counted::No => m,
            };
            expression(m, "immediate", |m| {
                m.be32(1, VERDICT_REGISTER)
                    .nested(2, |m| m.nested(nft::DATA_VERDICT, |m| m.be32(1, DROP)))
            })
        })
}

/// `iif . oif`, or `@ll,64,32 . oif`.
fn load_ports(family: Family, m: Message) -> Message {
    const LINK_HEADER: u32 = 0;
    const META_IIF: u32 = 4;
    const META_OIF: u32 = 5;
    let m = match family {
        Family::Bridge => expression(m, "meta", |m| m.be32(1, REGISTER).be32(2, META_IIF)),
        Family::Netdev => expression(m, "payload", |m| {
            m.be32(1, REGISTER).be32(2, LINK_HEADER).be32(3, 8).be32(4, 4)
        }),
    };
    expression(m, "meta", |m| m.be32(1, REGISTER + 1).be32(2, META_OIF))
}

/// `meta protocol ip, ip saddr . ip daddr`.
fn load_addresses(m: Message) -> Message {
    const META_PROTOCOL: u32 = 1;
    const NETWORK_HEADER: u32 = 1;
    // Source and destination address are next to each other in an IPv4 header.
    const ADDRESSES: (u32, u32) = (12, 8);
    const IPV4: u16 = 0x0800;
    const EQUAL: u32 = 0;
    let m = expression(m, "meta", |m| m.be32(1, REGISTER).be32(2, META_PROTOCOL));
    let m = expression(m, "cmp", |m| {
        m.be32(1, REGISTER)
            .be32(2, EQUAL)
            .nested(3, |m| m.bytes(nft::DATA_VALUE, &IPV4.to_be_bytes()))
    });
    expression(m, "payload", |m| {
        m.be32(1, REGISTER).be32(2, NETWORK_HEADER).be32(3, ADDRESSES.0).be32(4, ADDRESSES.1)
    })
}

fn expression(m: Message, name: &str, data: impl FnOnce(Message) -> Message) -> Message {
    m.nested(nft::LIST_ELEMENT, |m| {
        m.text(nft::EXPRESSION_NAME, name).nested(nft::EXPRESSION_DATA, data)
    })
}

/// Replaces the elements of the set, in one transaction.
fn replace(family: Family, set: Set, elements: &[[u8; 8]]) -> Vec<Message> {
    let head = |kind, flags| {
        message(family, kind, flags)
            .text(nft::ELEMENTS_TABLE, TABLE)
            .text(nft::ELEMENTS_SET, set.name)
    };
    let mut messages = vec![head(nft::DELSETELEM, ACK)];
    for chunk in elements.chunks(ELEMENTS_MAX) {
        messages.push(head(nft::NEWSETELEM, ACK | CREATE).nested(nft::ELEMENTS, |m| {
            chunk.iter().fold(m, |m, key| {
                m.nested(nft::LIST_ELEMENT, |m| {
                    m.nested(nft::ELEMENT_KEY, |m| m.bytes(nft::DATA_VALUE, key))
                })
            })
        }));
    }
    batch(messages)
}

fn message(family: Family, kind: u16, flags: u16) -> Message {
    Message::new(nft::SUBSYSTEM << 8 | kind, flags, &[family as u8, 0, 0, 0])
}

fn batch(messages: Vec<Message>) -> Vec<Message> {
    let subsystem = nft::SUBSYSTEM.to_be_bytes();
    let mark = |kind| Message::new(kind, 0, &[0, 0, subsystem[0], subsystem[1]]);
    let mut all = vec![mark(nft::BATCH_BEGIN)];
    all.extend(messages);
    all.push(mark(nft::BATCH_END));
    all
}

/// The packet counter in a dumped rule.
fn counted_packets(rule: &[u8]) -> Option<u64> {
    let family_header = 4;
    let expressions = attribute(rule.get(family_header..)?, nft::RULE_EXPRESSIONS)?;
    let counter = attributes(expressions)
        .find(|(_, item)| attribute(item, nft::EXPRESSION_NAME) == Some(b"counter\0"))?
        .1;
    let packets = attribute(attribute(counter, nft::EXPRESSION_DATA)?, nft::COUNTER_PACKETS)?;
    Some(u64::from_be_bytes(packets.try_into().ok()?))
}

fn attribute(bytes: &[u8], kind: u16) -> Option<&[u8]> {
    attributes(bytes).find(|&(found, _)| found == kind).map(|(_, value)| value)
}
