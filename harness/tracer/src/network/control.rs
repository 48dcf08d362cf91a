//! The control messages of UDP (cmsg(3)): the destination of a datagram, and two fields of its IP
//! header. QUIC and DNS servers ask for them.

use std::io;
use std::net::IpAddr;

use libc::*;

use super::{Socket, error};

/// Size of `struct cmsghdr`.
const HEADER: usize = 16;
const DEFAULT_HOPS: i32 = 64;

/// The fields of an IP header that programs can set and read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Header {
    hops: i32,
    class: i32,
}

/// A control message: its level, type and value.
pub(crate) type Control = (i32, i32, Vec<u8>);

impl Socket {
    /// The header of a datagram that it sends with these control messages.
    pub(super) fn outgoing_header(&self, to: IpAddr, mut control: &[u8]) -> io::Result<Header> {
        let option = |v4, v6| {
            let (level, name) = if to.is_ipv4() { (IPPROTO_IP, v4) } else { (IPPROTO_IPV6, v6) };
            self.options
                .integer_value(level, name)
                .map(|value| value as i32)
                .filter(|value| *value >= 0)
        };
        let mut header = Header {
            hops: option(IP_TTL, IPV6_UNICAST_HOPS).unwrap_or(DEFAULT_HOPS),
            class: option(IP_TOS, IPV6_TCLASS).unwrap_or(0),
        };
        while let Some(head) = control.first_chunk::<HEADER>() {
            let [length, _, level, kind] =
                std::array::from_fn(|at| i32::from_ne_bytes(head.as_chunks().0[at]));
            let Some(value) = control.get(HEADER..length as usize) else { return error(EINVAL) };
            control = control.get((length as usize).next_multiple_of(8)..).unwrap_or_default();
            let field = match (level, kind) {
                (IPPROTO_IP, IP_TTL) | (IPPROTO_IPV6, IPV6_HOPLIMIT) => &mut header.hops,
                (IPPROTO_IP, IP_TOS) | (IPPROTO_IPV6, IPV6_TCLASS) => &mut header.class,
                // A node has one address for each destination, so there is no source to choose.
                (IPPROTO_IP, IP_PKTINFO) | (IPPROTO_IPV6, IPV6_PKTINFO) => continue,
                _ => return error(EINVAL),
            };
            match *value {
                [byte] if (level, kind) == (IPPROTO_IP, IP_TOS) => *field = byte.into(),
                [byte, 0, 0, 0] => *field = byte.into(),
                [255, 255, 255, 255] => {}
                _ => return error(EINVAL),
            }
        }
        Ok(header)
    }

    /// The control messages that it has asked for, about a datagram to this address.
    pub(super) fn control_messages(&self, to: IpAddr, header: Header) -> Vec<Control> {
        let interface = if to.is_loopback() { 1_u32 } else { 2 }.to_ne_bytes();
        let [hops, class] = [header.hops, header.class].map(|field| field.to_ne_bytes().to_vec());
        let info_v6 = |ip: std::net::Ipv6Addr| [&ip.octets()[..], &interface].concat();
        let possible = match to {
            IpAddr::V4(ip) => vec![
                (IPV6_RECVPKTINFO, (IPPROTO_IPV6, IPV6_PKTINFO, info_v6(ip.to_ipv6_mapped()))),
                (
                    IP_PKTINFO,
                    (IPPROTO_IP, IP_PKTINFO, [interface, ip.octets(), ip.octets()].concat()),
                ),
                (IP_RECVTTL, (IPPROTO_IP, IP_TTL, hops)),
                (IP_RECVTOS, (IPPROTO_IP, IP_TOS, vec![header.class as u8])),
            ],
            IpAddr::V6(ip) => vec![
                (IPV6_RECVPKTINFO, (IPPROTO_IPV6, IPV6_PKTINFO, info_v6(ip))),
                (IPV6_RECVHOPLIMIT, (IPPROTO_IPV6, IPV6_HOPLIMIT, hops)),
                (IPV6_RECVTCLASS, (IPPROTO_IPV6, IPV6_TCLASS, class)),
            ],
        };
        let asked = possible
            .into_iter()
            .filter(|(option, (level, ..))| self.options.is_on(*level, *option));
        asked.map(|(_, control)| control).collect()
    }
}

/// The bytes of control messages as far as there is room, and whether some were cut off.
pub(crate) fn pack(messages: &[Control], room: usize) -> (Vec<u8>, bool) {
    let mut bytes = Vec::new();
    for (level, kind, value) in messages {
        let Some(left) = (room - bytes.len()).checked_sub(HEADER) else { return (bytes, true) };
        let kept = &value[..value.len().min(left)];
        bytes.extend((HEADER + kept.len()).to_ne_bytes());
        bytes.extend([&level.to_ne_bytes(), &kind.to_ne_bytes(), kept].concat());
        bytes.resize(bytes.len().next_multiple_of(8).min(room), 0);
        if kept.len() < value.len() {
            return (bytes, true);
        }
    }
    (bytes, false)
}
