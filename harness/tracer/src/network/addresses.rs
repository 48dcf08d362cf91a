//! The addresses of nodes, and their forms in system calls.
//!
//! Inside of the network an IPv4 address is never mapped into IPv6.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use libc::{AF_INET, AF_INET6};

use crate::api::places::{FIRST_PROGRAM, address, hosts};

/// IPv6 addresses of nodes begin with these numbers, and end with the number of the node.
const PREFIX_V6: [u16; 7] = [0xfd77, 0, 0, 0, 0, 0, 0];
/// Sizes of `sockaddr_in` and `sockaddr_in6`; the scope of the second may be missing.
const SIZE_V4: usize = 16;
const SIZE_V6: usize = 28;

pub(super) fn broadcast() -> Ipv4Addr {
    hosts().subnet.broadcast()
}

pub(super) fn address_v6(node: u16) -> Ipv6Addr {
    let mut segments = [if node == 0 { FIRST_PROGRAM.into() } else { node }; 8];
    segments[..7].copy_from_slice(&PREFIX_V6);
    segments.into()
}

/// The node that a program of `from` reaches at an address; none outside of the world.
pub(crate) fn node_at(from: u16, ip: IpAddr) -> Option<u16> {
    let last = match ip {
        _ if ip.is_loopback() || ip.is_unspecified() => return Some(from),
        IpAddr::V4(ip) => return hosts().node_at(ip),
        IpAddr::V6(ip) if ip.segments()[..7] == PREFIX_V6 => ip.segments()[7],
        IpAddr::V6(_) => return None,
    };
    match u8::try_from(last).ok()? {
        FIRST_PROGRAM => Some(0),
        0 | 255 => None,
        _ => Some(last),
    }
}

pub(super) fn is_broadcast(ip: IpAddr) -> bool {
    ip == broadcast() || ip == Ipv4Addr::BROADCAST
}

/// The destination that a program means: the wildcard stands for the loopback address.
pub(super) fn destination(mut to: SocketAddr) -> SocketAddr {
    if to.ip().is_unspecified() {
        to.set_ip(source(0, to.ip()));
    }
    to
}

/// The address from which a node sends to another one.
pub(super) fn source(node: u16, to: IpAddr) -> IpAddr {
    match (to, to.is_loopback() || to.is_unspecified()) {
        (IpAddr::V4(_), true) => Ipv4Addr::LOCALHOST.into(),
        (IpAddr::V6(_), true) => Ipv6Addr::LOCALHOST.into(),
        (IpAddr::V4(_), false) => address(node).into(),
        (IpAddr::V6(_), false) => address_v6(node).into(),
    }
}

pub(super) fn wildcard(family: i32) -> SocketAddr {
    match family {
        AF_INET6 => (Ipv6Addr::UNSPECIFIED, 0).into(),
        _ => (Ipv4Addr::UNSPECIFIED, 0).into(),
    }
}

/// The family with which every `sockaddr` begins.
pub(crate) fn family_of(bytes: &[u8]) -> Option<i32> {
    bytes.first_chunk().map(|family| u16::from_ne_bytes(*family).into())
}

/// Reads the `sockaddr` that a program gives to a socket of this family. Fails with an errno.
pub(crate) fn decode(family: i32, bytes: &[u8]) -> Result<SocketAddr, i32> {
    let least = if family == AF_INET6 { SIZE_V6 - 4 } else { SIZE_V4 };
    if bytes.len() < least {
        return Err(libc::EINVAL);
    }
    if family_of(bytes) != Some(family) {
        return Err(libc::EAFNOSUPPORT);
    }
    let ip = match family {
        AF_INET6 => {
            Ipv6Addr::from(std::array::from_fn::<u8, 16, _>(|at| bytes[8 + at])).to_canonical()
        }
        _ => Ipv4Addr::new(bytes[4], bytes[5], bytes[6], bytes[7]).into(),
    };
    Ok(SocketAddr::new(ip, u16::from_be_bytes([bytes[2], bytes[3]])))
}

/// The `sockaddr` that a socket of this family shows.
pub(crate) fn encode(family: i32, address: SocketAddr) -> Vec<u8> {
    let mut bytes = [(family as u16).to_ne_bytes(), address.port().to_be_bytes()].concat();
    match address.ip() {
        IpAddr::V4(ip) if family == AF_INET => bytes.extend(ip.octets()),
        IpAddr::V4(ip) => bytes.extend([0; 4].into_iter().chain(ip.to_ipv6_mapped().octets())),
        IpAddr::V6(ip) => bytes.extend([0; 4].into_iter().chain(ip.octets())),
    }
    bytes.resize(if family == AF_INET { SIZE_V4 } else { SIZE_V6 }, 0);
    bytes
}
