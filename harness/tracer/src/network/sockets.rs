//! The sockets of programs, and the ports to which they are bound.

use std::collections::{HashSet, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, BorrowedFd};

use libc::{
    EADDRINUSE, EADDRNOTAVAIL, EINVAL, IPPROTO_IPV6, SO_REUSEADDR, SO_REUSEPORT, SOL_SOCKET,
};
use nix::sys::socket::{SockType, getsockopt, sockopt};
use nix::sys::stat::fstat;

use super::connection::Side;
use super::options::Options;
use super::{Datagram, Network, addresses, error, unix};
use crate::record::log::hash;
use crate::tracer::tables::Id;

/// The range of ephemeral ports, as in Linux.
const CHOSEN_PORTS: std::ops::RangeInclusive<u16> = 32_768..=60_999;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
    Netlink,
}

impl Protocol {
    /// The type of the Unix socket that stands for such a socket.
    pub(crate) fn kind(self) -> SockType {
        if self == Protocol::Tcp { SockType::Stream } else { SockType::Datagram }
    }
}

/// A socket of a program.
#[derive(Debug, Clone)]
pub(crate) struct Socket {
    pub(crate) node: u16,
    pub(crate) family: i32,
    pub(crate) protocol: Protocol,
    pub(super) local: Option<SocketAddr>,
    pub(crate) peer: Option<SocketAddr>,
    /// The name of its Unix socket, once it is bound.
    pub(super) name: Option<String>,
    pub(crate) is_listening: bool,
    /// Whether connect(2) has not reported its outcome yet.
    pub(super) is_connecting: bool,
    pub(super) end: Option<(Id, Side)>,
    /// The errno that the next call gets; 0 for none.
    pub(crate) error: i32,
    pub(super) options: Options,
    pub(super) received: VecDeque<Datagram>,
}

impl Socket {
    pub(crate) fn new(node: u16, family: i32, protocol: Protocol) -> Socket {
        Socket {
            node,
            family,
            protocol,
            local: None,
            peer: None,
            name: None,
            is_listening: false,
            is_connecting: false,
            end: None,
            error: 0,
            options: Options::default(),
            received: VecDeque::new(),
        }
    }

    pub(super) fn local_address(&self) -> SocketAddr {
        self.local.unwrap_or(addresses::wildcard(self.family))
    }

    /// Its address as a peer sees it.
    pub(crate) fn address_towards(&self, peer: Option<SocketAddr>) -> SocketAddr {
        let mut own = self.local_address();
        if let Some(peer) = peer.filter(|_| own.ip().is_unspecified()) {
            own.set_ip(addresses::source(self.node, peer.ip()));
        }
        own
    }

    /// Whether it ever had a connection.
    pub(crate) fn is_attached(&self) -> bool {
        self.end.is_some()
    }

    pub(super) fn is_v6_only(&self) -> bool {
        self.options.is_on(IPPROTO_IPV6, libc::IPV6_V6ONLY)
    }

    /// Whether it receives what is sent to this address of its node.
    pub(super) fn accepts(&self, ip: IpAddr) -> bool {
        match self.local_address().ip() {
            own if !own.is_unspecified() => own == ip,
            IpAddr::V4(_) => ip.is_ipv4(),
            IpAddr::V6(_) => ip.is_ipv6() || !self.is_v6_only(),
        }
    }

    /// Whether two sockets cannot have the same port.
    fn conflicts_with(&self, other: &Socket) -> bool {
        let overlaps =
            self.accepts(other.local_address().ip()) || other.accepts(self.local_address().ip());
        let both =
            |option| [self, other].iter().all(|socket| socket.options.is_on(SOL_SOCKET, option));
        overlaps && !both(SO_REUSEPORT) && (other.is_listening || !both(SO_REUSEADDR))
    }

    /// Takes its error. `file` is its Unix socket, which may have one too.
    pub(crate) fn take_error(&mut self, file: impl AsFd) -> i32 {
        let _ = getsockopt(&file, sockopt::SocketError);
        if self.protocol != Protocol::Tcp && self.received.is_empty() {
            unix::drain(&file.as_fd(), &mut [0]);
        }
        std::mem::take(&mut self.error)
    }
}

/// The key of a socket in the network: the inode of its Unix socket.
pub(crate) fn key_of(socket: BorrowedFd<'_>) -> io::Result<u64> {
    Ok(fstat(socket)?.st_ino)
}

impl Network {
    pub(crate) fn add_socket(&mut self, key: u64, socket: Socket) {
        self.sockets.insert(key, socket);
        self.sockets_made += 1;
    }

    pub(crate) fn socket(&mut self, key: u64) -> io::Result<&mut Socket> {
        self.sockets.get_mut(&key).map_or_else(|| error(libc::ENOTSOCK), Ok)
    }

    pub(crate) fn sockets_made(&self) -> usize {
        self.sockets_made
    }

    /// Forgets the sockets that are not open, and that no connection needs.
    pub(crate) fn keep_sockets(&mut self, open: &HashSet<u64>) {
        let is_needed =
            |socket: &Socket| socket.end.is_some_and(|(id, _)| self.connections.contains_key(&id));
        self.sockets.retain(|key, socket| {
            open.contains(key) || is_needed(socket) || super::opening::is_unaccepted(*key)
        });
    }

    /// The node at the other end of a TCP socket.
    pub(crate) fn peer_node(&self, socket: BorrowedFd<'_>) -> Option<u16> {
        let (id, side) = self.sockets.get(&key_of(socket).ok()?)?.end?;
        self.connections.get(&id).map(|connection| connection.ends[side.other() as usize].node)
    }

    /// The open sockets that are bound to a port of a node, oldest first.
    pub(super) fn bound_to(
        &mut self,
        protocol: Protocol,
        node: u16,
        port: u16,
    ) -> Vec<(u64, &Socket)> {
        let Some(keys) = self.bound.get_mut(&(protocol, node, port)) else { return Vec::new() };
        keys.retain(|key| {
            let name = self.sockets.get(key).and_then(|socket| socket.name.as_ref());
            name.is_some_and(|name| unix::is_open(protocol.kind(), name))
        });
        keys.iter().filter_map(|key| Some((*key, self.sockets.get(key)?))).collect()
    }

    /// The socket that gets a new connection or a datagram.
    pub(super) fn receiver(
        &mut self,
        protocol: Protocol,
        node: u16,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Option<u64> {
        let mut fitting = self.bound_to(protocol, node, to.port());
        fitting.retain(|(_, socket)| {
            let is_ready = match protocol {
                Protocol::Tcp => socket.is_listening,
                _ => socket.peer.is_none_or(|peer| peer == from),
            };
            is_ready && socket.accepts(to.ip())
        });
        let rank = |socket: &Socket| {
            (socket.peer.is_some(), !socket.local_address().ip().is_unspecified())
        };
        let best = fitting.iter().map(|(_, socket)| rank(socket)).max()?;
        fitting.retain(|(_, socket)| rank(socket) == best);
        let &(newest, socket) = fitting.last()?;
        if !socket.options.is_on(SOL_SOCKET, SO_REUSEPORT) {
            return Some(newest);
        }
        Some(fitting[hash(0, from.to_string().as_bytes()) as usize % fitting.len()].0)
    }

    /// Whether a socket would conflict with another one at its port.
    fn is_in_use(&mut self, key: u64, socket: &Socket) -> bool {
        let others = self.bound_to(socket.protocol, socket.node, socket.local_address().port());
        others.iter().any(|(other_key, other)| *other_key != key && socket.conflicts_with(other))
    }

    /// Gives a program's socket an address.
    pub(crate) fn bind(
        &mut self,
        key: u64,
        file: BorrowedFd<'_>,
        mut wanted: SocketAddr,
    ) -> io::Result<()> {
        let mut socket = self.socket(key)?.clone();
        if socket.local.is_some() || wanted.is_ipv4() && socket.is_v6_only() {
            return error(EINVAL);
        }
        let is_own = addresses::node_at(socket.node, wanted.ip()) == Some(socket.node);
        if !is_own && !addresses::is_broadcast(wanted.ip()) {
            return error(EADDRNOTAVAIL);
        }
        if wanted.port() == 0 {
            wanted.set_port(self.choose_port(socket.protocol, socket.node)?);
        }
        socket.local = Some(wanted);
        if self.is_in_use(key, &socket) {
            return error(EADDRINUSE);
        }
        self.bound.entry((socket.protocol, socket.node, wanted.port())).or_default().push(key);
        self.sockets.insert(key, socket);
        self.give_name(key, file)
    }

    /// Gives the Unix socket a name, by which the tracer reaches it without keeping it open.
    pub(super) fn give_name(&mut self, key: u64, file: BorrowedFd<'_>) -> io::Result<()> {
        if self.socket(key)?.name.is_none() {
            let name = format!("socket {}", self.next_serial());
            unix::bind(&file, &name)?;
            self.socket(key)?.name = Some(name);
        }
        Ok(())
    }

    /// Binds a socket to a free port, unless it is bound.
    pub(super) fn bind_if_needed(&mut self, key: u64, file: BorrowedFd<'_>) -> io::Result<()> {
        let socket = self.socket(key)?;
        let wildcard = addresses::wildcard(socket.family);
        if socket.local.is_none() { self.bind(key, file, wildcard) } else { Ok(()) }
    }

    /// Prepares a socket for listen(2), which the kernel performs.
    pub(crate) fn listen(&mut self, key: u64, file: BorrowedFd<'_>) -> io::Result<()> {
        if self.socket(key)?.is_attached() {
            return error(EINVAL);
        }
        self.bind_if_needed(key, file)?;
        let socket = self.socket(key)?.clone();
        if self.is_in_use(key, &socket) {
            return error(EADDRINUSE);
        }
        self.socket(key)?.is_listening = true;
        Ok(())
    }

    pub(super) fn choose_port(&mut self, protocol: Protocol, node: u16) -> io::Result<u16> {
        for _ in CHOSEN_PORTS {
            let next = self.ports.entry(node).or_insert(*CHOSEN_PORTS.start());
            let port = *next;
            *next = if port == *CHOSEN_PORTS.end() { *CHOSEN_PORTS.start() } else { port + 1 };
            if self.bound_to(protocol, node, port).is_empty() {
                return Ok(port);
            }
        }
        error(EADDRINUSE)
    }
}
