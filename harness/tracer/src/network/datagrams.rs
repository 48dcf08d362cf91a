//! UDP. The tracer keeps the datagrams of a socket, whose Unix socket is readable while it has any.

use std::io;
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;

use libc::{EACCES, ECONNREFUSED, EDESTADDRREQ, EINVAL, EMSGSIZE, ENETUNREACH, SOL_SOCKET};

use super::control::{Control, Header};
use super::{Event, Network, Protocol, Socket, addresses, error, unix};

/// Maximum sizes of a datagram.
const SIZE_MAX_V4: usize = 65_507;
const SIZE_MAX_V6: usize = 65_527;
/// Default size of a socket's receive buffer (`net.core.rmem_default`), and its maximum.
const BUFFER: (u64, u64) = (212_992, 8 << 20);
/// Bytes that Linux counts for a datagram besides its data.
const OVERHEAD: usize = 768;
/// Maximum number of datagrams in flight in the whole simulation.
const UNDER_WAY_MAX: usize = 10_000;

/// A datagram in flight.
#[derive(Debug, Clone)]
pub(super) struct Packet {
    route: (u16, u16),
    from: SocketAddr,
    to: SocketAddr,
    /// The payload and header; `None` for a "port unreachable" reply from `from`.
    data: Option<(Vec<u8>, Header)>,
}

/// A datagram that has arrived.
#[derive(Debug, Clone)]
pub(crate) struct Datagram {
    pub(crate) data: Vec<u8>,
    /// A `sockaddr`.
    pub(crate) sender: Vec<u8>,
    pub(crate) control: Vec<Control>,
}

impl Socket {
    /// The oldest datagram.
    pub(crate) fn next_datagram(&self) -> Option<&Datagram> {
        self.received.front()
    }

    /// Removes the oldest datagram. `file` is the Unix socket.
    pub(crate) fn drop_datagram(&mut self, file: BorrowedFd<'_>) {
        self.received.pop_front();
        if self.received.is_empty() && self.error == 0 {
            unix::drain(&file, &mut [0]);
        }
    }

    /// Keeps a datagram for the program. Returns false if there is no room.
    pub(super) fn receive(&mut self, datagram: Datagram) -> io::Result<bool> {
        let room =
            self.options.integer_value(SOL_SOCKET, libc::SO_RCVBUF).map_or(BUFFER.0, |set| 2 * set);
        let used: usize = self.received.iter().map(|kept| kept.data.len() + OVERHEAD).sum();
        if used as u64 > room.min(BUFFER.1) {
            return Ok(false);
        }
        self.received.push_back(datagram);
        unix::make_readable(self.name.as_deref().unwrap_or_default())
    }

    /// The node that receives what this socket sends to an address; `None` for a broadcast.
    fn target(&self, to: SocketAddr) -> io::Result<Option<u16>> {
        match addresses::node_at(self.node, to.ip()) {
            _ if to.is_ipv4() && self.is_v6_only() => error(ENETUNREACH),
            Some(node) => Ok(Some(node)),
            None if !addresses::is_broadcast(to.ip()) => error(ENETUNREACH),
            None if self.options.is_on(SOL_SOCKET, libc::SO_BROADCAST) => Ok(None),
            None => error(EACCES),
        }
    }
}

impl Network {
    /// connect(2) at a UDP socket; without an address it forgets its peer.
    pub(crate) fn set_peer(
        &mut self,
        key: u64,
        file: BorrowedFd<'_>,
        to: Option<SocketAddr>,
    ) -> io::Result<()> {
        let to = to.map(addresses::destination);
        if let Some(to) = to {
            self.socket(key)?.target(to)?;
            self.bind_if_needed(key, file)?;
        }
        self.socket(key)?.peer = to;
        Ok(())
    }

    /// Sends a datagram, by default to the peer of the socket.
    pub(crate) fn send_datagram(
        &mut self,
        now: u64,
        (key, file): (u64, BorrowedFd<'_>),
        to: Option<SocketAddr>,
        (data, control): (Vec<u8>, &[u8]),
    ) -> io::Result<()> {
        let socket = self.socket(key)?;
        let Some(to) = to.map(addresses::destination).or(socket.peer) else {
            return error(EDESTADDRREQ);
        };
        if to.port() == 0 {
            return error(EINVAL);
        }
        if data.len() > if to.is_ipv4() { SIZE_MAX_V4 } else { SIZE_MAX_V6 } {
            return error(EMSGSIZE);
        }
        let target = socket.target(to)?;
        let header = socket.outgoing_header(to.ip(), control)?;
        self.bind_if_needed(key, file)?;
        let socket = self.socket(key)?;
        let node = socket.node;
        let from = socket.address_towards(Some(to));
        *self.sent_datagrams.entry(node).or_default() += 1;
        let has_port = |(protocol, _, port): &&(Protocol, u16, u16)| {
            (*protocol, *port) == (Protocol::Udp, to.port())
        };
        let targets: Vec<u16> = match target {
            Some(target) => vec![target],
            None => self.bound.keys().filter(has_port).map(|(_, node, _)| *node).collect(),
        };
        for target in targets {
            self.send_packet(
                now,
                Packet { route: (node, target), from, to, data: Some((data.clone(), header)) },
            )?;
        }
        Ok(())
    }

    fn send_packet(&mut self, now: u64, packet: Packet) -> io::Result<()> {
        // As on Linux, a datagram within a node has arrived when the call returns.
        if packet.route.0 == packet.route.1 {
            return self.deliver_packet(now, packet);
        }
        let data = packet.data.as_ref().map(|(data, _)| data);
        let arrivals = self.links.schedule_datagram(now, packet.route, data.map_or(0, Vec::len));
        if packet.data.is_some() {
            self.note_message(now, packet.route);
        }
        if let Some((capture, data)) = self.capture.as_mut().zip(data) {
            let ports = (packet.from.port(), packet.to.port());
            capture.record_datagram(now, packet.route, ports, data, arrivals.first().copied());
        }
        for due in arrivals {
            if self.packets.len() >= UNDER_WAY_MAX {
                self.links.packets.overflowed += 1;
                break;
            }
            let number = self.next_serial();
            self.packets.insert(number, packet.clone());
            self.agenda.insert((due, Event::Packet(number)));
        }
        Ok(())
    }

    pub(super) fn packet_arrives(&mut self, now: u64, number: u64) -> io::Result<()> {
        let route = self.packets.get(&number).map(|packet| packet.route);
        if route.is_some_and(|route| self.keeps_back(now, route, Event::Packet(number))) {
            return Ok(());
        }
        self.packets.remove(&number).map_or(Ok(()), |packet| self.deliver_packet(now, packet))
    }

    fn deliver_packet(
        &mut self,
        now: u64,
        Packet { route, from, to, data }: Packet,
    ) -> io::Result<()> {
        if self.links.off.contains(&route.1) {
            return Ok(());
        }
        self.note_arrival(route);
        let receiver = self.receiver(Protocol::Udp, route.1, from, to);
        match (receiver, data) {
            (Some(key), Some((data, header))) => {
                let socket = self.socket(key)?;
                let sender = addresses::encode(socket.family, from);
                let control = socket.control_messages(to.ip(), header);
                if !socket.receive(Datagram { data, sender, control })? {
                    self.links.packets.overflowed += 1;
                }
            }
            (None, Some(_)) if !addresses::is_broadcast(to.ip()) => {
                self.send_packet(
                    now,
                    Packet { route: (route.1, route.0), from: to, to: from, data: None },
                )?;
            }
            // Only a socket with a peer learns that nobody listens there.
            (Some(key), None) if self.socket(key)?.peer.is_some() => {
                let socket = self.socket(key)?;
                socket.error = ECONNREFUSED;
                unix::make_readable(socket.name.as_deref().unwrap_or_default())?;
            }
            _ => {}
        }
        Ok(())
    }
}
