//! The network interfaces of a node, `lo` and `eth0`, as netlink, ioctl(2) and /proc list them.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::BorrowedFd;

use libc::*;

use super::{Datagram, Network, addresses, error};
use crate::api::places::address;

/// Sizes of `struct nlmsghdr` and `struct ifreq`, and of the name at the beginning of the second.
const HEADER: usize = 16;
pub(crate) const REQUEST: usize = 40;
const NAME: usize = 16;

struct Interface {
    index: u32,
    name: &'static str,
    flags: i32,
    hardware: (u16, [u8; 6]),
    mtu: u32,
    /// Each address with the length of its prefix.
    v4: (Ipv4Addr, u8),
    v6: (Ipv6Addr, u8),
    scope: u8,
}

fn interfaces(node: u16) -> [Interface; 2] {
    let running = IFF_UP | IFF_RUNNING | IFF_LOWER_UP;
    let [a, b, c, d] = address(node).octets();
    [
        Interface {
            index: 1,
            name: "lo",
            flags: running | IFF_LOOPBACK,
            hardware: (ARPHRD_LOOPBACK, [0; 6]),
            mtu: 65_536,
            v4: (Ipv4Addr::LOCALHOST, 8),
            v6: (Ipv6Addr::LOCALHOST, 128),
            scope: RT_SCOPE_HOST,
        },
        Interface {
            index: 2,
            name: "eth0",
            flags: running | IFF_BROADCAST,
            hardware: (ARPHRD_ETHER, [2, 0, a, b, c, d]),
            mtu: 1_500,
            v4: (address(node), crate::api::places::hosts().subnet.prefix()),
            v6: (addresses::address_v6(node), 64),
            scope: RT_SCOPE_UNIVERSE,
        },
    ]
}

/// The content of /proc/net/if_inet6.
pub(crate) fn if_inet6(node: u16) -> String {
    let line = |interface: Interface| {
        let Interface { index, name, v6: (ip, prefix), .. } = interface;
        let scope = if ip.is_loopback() { 0x10 } else { 0 };
        format!("{:032x} {index:02x} {prefix:02x} {scope:02x} 80 {name:>8}\n", ip.to_bits())
    };
    interfaces(node).map(line).concat()
}

fn sockaddr(ip: Ipv4Addr) -> Vec<u8> {
    addresses::encode(AF_INET, SocketAddr::new(ip.into(), 0))
}

impl Interface {
    /// A `struct ifreq` with its name and this value.
    fn request(&self, value: &[u8]) -> Vec<u8> {
        let mut request = self.name.as_bytes().to_vec();
        request.resize(NAME, 0);
        request.extend(value);
        request.resize(REQUEST, 0);
        request
    }

    /// The body of RTM_NEWLINK.
    fn link(&self) -> Vec<u8> {
        let mut body = [[0; 2], self.hardware.0.to_ne_bytes()].concat();
        body.extend([self.index, self.flags as u32, 0].map(u32::to_ne_bytes).concat());
        attribute(&mut body, IFLA_IFNAME, format!("{}\0", self.name).as_bytes());
        attribute(&mut body, IFLA_MTU, &self.mtu.to_ne_bytes());
        attribute(&mut body, IFLA_ADDRESS, &self.hardware.1);
        body
    }

    /// The body of RTM_NEWROUTE for the network of an address. There is no default route.
    fn route(&self, ip: IpAddr, prefix: u8) -> Vec<u8> {
        let (family, own) = match ip {
            IpAddr::V4(ip) => (AF_INET, ip.octets().to_vec()),
            IpAddr::V6(ip) => (AF_INET6, ip.octets().to_vec()),
        };
        let mut network = own.clone();
        network[usize::from(prefix / 8)..].fill(0);
        let mut body = vec![family as u8, prefix, 0, 0, RT_TABLE_MAIN, RTPROT_KERNEL];
        body.extend([RT_SCOPE_LINK, RTN_UNICAST, 0, 0, 0, 0]);
        attribute(&mut body, RTA_DST, &network);
        attribute(&mut body, RTA_PREFSRC, &own);
        attribute(&mut body, RTA_OIF, &self.index.to_ne_bytes());
        body
    }

    /// The body of RTM_NEWADDR.
    fn address(&self, ip: IpAddr, prefix: u8) -> Vec<u8> {
        let family = if ip.is_ipv4() { AF_INET } else { AF_INET6 };
        let mut body = vec![family as u8, prefix, IFA_F_PERMANENT as u8, self.scope];
        body.extend(self.index.to_ne_bytes());
        match ip {
            IpAddr::V6(ip) => attribute(&mut body, IFA_ADDRESS, &ip.octets()),
            IpAddr::V4(ip) => {
                attribute(&mut body, IFA_ADDRESS, &ip.octets());
                attribute(&mut body, IFA_LOCAL, &ip.octets());
                if !ip.is_loopback() {
                    attribute(&mut body, IFA_BROADCAST, &addresses::broadcast().octets());
                }
                attribute(&mut body, IFA_LABEL, format!("{}\0", self.name).as_bytes());
            }
        }
        body
    }
}

/// The answer to SIOCGIFCONF: a `struct ifreq` for each IPv4 address.
pub(crate) fn interface_list(node: u16) -> Vec<u8> {
    interfaces(node).map(|interface| interface.request(&sockaddr(interface.v4.0))).concat()
}

/// The answer to an ioctl about one interface; none if the world does not know the ioctl.
pub(crate) fn answer_ioctl(
    node: u16,
    command: u64,
    request: &[u8; REQUEST],
) -> io::Result<Option<Vec<u8>>> {
    let is_meant = |interface: &Interface| match command {
        SIOCGIFNAME => request[NAME..].starts_with(&interface.index.to_ne_bytes()),
        _ => request.starts_with(format!("{}\0", interface.name).as_bytes()),
    };
    let Some(interface) = interfaces(node).into_iter().find(is_meant) else { return error(ENODEV) };
    let (ip, prefix) = interface.v4;
    let value = match command {
        SIOCGIFNAME | SIOCGIFINDEX => interface.index.to_ne_bytes().to_vec(),
        SIOCGIFFLAGS => (interface.flags as u16).to_ne_bytes().to_vec(),
        SIOCGIFADDR | SIOCGIFDSTADDR => sockaddr(ip),
        SIOCGIFNETMASK => sockaddr(Ipv4Addr::from_bits(u32::MAX << (32 - prefix))),
        SIOCGIFBRDADDR if ip.is_loopback() => sockaddr(Ipv4Addr::UNSPECIFIED),
        SIOCGIFBRDADDR => sockaddr(addresses::broadcast()),
        SIOCGIFMTU => interface.mtu.to_ne_bytes().to_vec(),
        SIOCGIFMETRIC | SIOCGIFTXQLEN => Vec::new(),
        SIOCGIFHWADDR => [&interface.hardware.0.to_ne_bytes()[..], &interface.hardware.1].concat(),
        _ => return Ok(None),
    };
    Ok(Some(interface.request(&value)))
}

fn attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    body.extend([4 + value.len() as u16, kind].map(u16::to_ne_bytes).concat());
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

/// A `sockaddr_nl`; the port of the kernel is 0.
pub(crate) fn netlink_address(port: u32) -> Vec<u8> {
    [AF_NETLINK as u32, port, 0].map(u32::to_ne_bytes).concat()
}

impl Network {
    /// Answers a netlink request of the socket with this port. Returns false unless it asks for the
    /// list of all links, addresses or routes.
    pub(crate) fn ask_netlink(
        &mut self,
        (key, file): (u64, BorrowedFd<'_>),
        port: u32,
        request: &[u8],
    ) -> io::Result<bool> {
        let Some(header) = request.first_chunk::<HEADER>() else { return error(EINVAL) };
        let half = |at: usize| u16::from_ne_bytes([header[at], header[at + 1]]);
        let wanted = request.get(HEADER).map_or(AF_UNSPEC, |family| i32::from(*family));
        self.give_name(key, file)?;
        let socket = self.socket(key)?;
        let all = interfaces(socket.node);
        let is_wanted =
            |body: &Vec<u8>| !matches!(wanted, AF_INET | AF_INET6) || i32::from(body[0]) == wanted;
        let for_each_address =
            |interfaces: &[Interface], body: fn(&Interface, IpAddr, u8) -> Vec<u8>| {
                let v4 = interfaces
                    .iter()
                    .map(|interface| body(interface, interface.v4.0.into(), interface.v4.1));
                let v6 = interfaces
                    .iter()
                    .map(|interface| body(interface, interface.v6.0.into(), interface.v6.1));
                v4.chain(v6).filter(is_wanted).collect()
            };
        let (kind, bodies): (u16, Vec<Vec<u8>>) = match half(4) {
            _ if i32::from(half(6)) & NLM_F_DUMP == 0 => return Ok(false),
            RTM_GETLINK => (RTM_NEWLINK, all.iter().map(Interface::link).collect()),
            RTM_GETADDR => (RTM_NEWADDR, for_each_address(&all, Interface::address)),
            RTM_GETROUTE => (RTM_NEWROUTE, for_each_address(&all[1..], Interface::route)),
            _ => return Ok(false),
        };
        let message = |kind: u16, body: &[u8]| {
            let length = ((HEADER + body.len()) as u32).to_ne_bytes();
            let flags = (NLM_F_MULTI as u16).to_ne_bytes();
            // The sequence number is that of the request.
            [&length[..], &kind.to_ne_bytes(), &flags, &header[8..12], &port.to_ne_bytes(), body]
                .concat()
        };
        let list = bodies.iter().flat_map(|body| message(kind, body)).collect();
        for data in [list, message(NLMSG_DONE as u16, &[0; 4])] {
            socket.receive(Datagram { data, sender: netlink_address(0), control: Vec::new() })?;
        }
        Ok(true)
    }
}
