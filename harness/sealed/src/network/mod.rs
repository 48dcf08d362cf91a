//! The network of a world: TCP connections that the tracer carries.
//!
//! ```text
//! program a ── Unix socket ── tracer ── segments, each with its time ── tracer ── Unix socket ── b
//! ```
//!
//! A TCP socket of a program is a Unix socket, whose other end the tracer holds. The kernel
//! therefore keeps buffers and readiness, and the tracer decides when something arrives.
//!
//! A segment on a cut link is sent again after 0.2 s, and then after twice the time, as TCP does.
//! Acknowledgements are not carried, so only cuts in the direction of the data hold them up.

mod connection;
mod links;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::mem::offset_of;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use nix::sys::stat::fstat;
use rand_chacha::ChaCha8Rng;

use crate::clock::SECOND;
use crate::orders::{Link, Probed};
use crate::places::{FIRST_PROGRAM, PREFIX, address};
use crate::tables::Id;
pub(crate) use connection::Side;
use connection::{Connection, Phase};
pub(crate) use links::Links;

/// First port of those that the kernel would choose.
const CHOSEN_PORTS: u16 = 32_768;
/// Attempts to open a connection, at intervals that double.
const ATTEMPTS: u32 = 7;
/// Bytes that keep a socket from being writable until its connection is open.
const STUFFING: usize = 64 << 10;

/// The role of a program's socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// It has an address and may listen there.
    Bound(SocketAddrV4),
    /// One end of a connection.
    End(Id, Side),
}

/// The network.
pub(crate) struct Network {
    pub(crate) links: Links,
    pub(crate) random: ChaCha8Rng,
    connections: BTreeMap<Id, Connection>,
    next: Id,
    /// Sockets of programs, by inode.
    roles: BTreeMap<u64, Role>,
    /// Listening addresses with their nodes; the address 0.0.0.0 stands for all.
    listeners: BTreeSet<(u16, SocketAddrV4)>,
    /// Next port of each node that is chosen for a program.
    ports: BTreeMap<u16, u16>,
    /// Reports data at the tracer's ends.
    watcher: Epoll,
    /// The socket at which programs' sockets are connected to the tracer.
    gate: OwnedFd,
    /// Times at which something arrives or is tried again.
    agenda: BTreeSet<(u64, Id)>,
    /// Connections with data for which the receiver had no room.
    full: BTreeSet<Id>,
    /// Room for one segment.
    buffer: Vec<u8>,
}

impl Network {
    pub(crate) fn new(random: ChaCha8Rng, links: Links) -> io::Result<Network> {
        let gate = socket(0)?;
        bind(gate.as_fd(), "gate")?;
        // SAFETY: passes numbers only.
        if unsafe { libc::listen(gate.as_raw_fd(), 16) } != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(Network {
            links,
            random,
            connections: BTreeMap::new(),
            next: 0,
            roles: BTreeMap::new(),
            listeners: BTreeSet::new(),
            ports: BTreeMap::new(),
            watcher: Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?,
            gate,
            agenda: BTreeSet::new(),
            full: BTreeSet::new(),
            buffer: vec![0; 64 << 10],
        })
    }

    /// The time of the next event.
    pub(crate) fn next_event(&self) -> Option<u64> {
        self.agenda.first().map(|(time, _)| *time)
    }

    /// Sends probe packets over a link.
    pub(crate) fn probe(
        &mut self,
        now: u64,
        (from, to): Link,
        packets: u32,
        size: usize,
        spacing: u64,
    ) -> Probed {
        self.links.probe(&mut self.random, now, [from, to], packets, size, spacing)
    }

    /// The role of a program's socket; none for sockets that are no TCP sockets.
    pub(crate) fn role(&self, socket: BorrowedFd<'_>) -> Option<Role> {
        self.roles.get(&fstat(socket).ok()?.st_ino).copied()
    }

    fn set_role(&mut self, socket: BorrowedFd<'_>, role: Role) -> io::Result<()> {
        self.roles.insert(fstat(socket)?.st_ino, role);
        Ok(())
    }

    /// Gives a program's socket an address.
    pub(crate) fn bind(
        &mut self,
        node: u16,
        socket: BorrowedFd<'_>,
        mut wanted: SocketAddrV4,
    ) -> io::Result<()> {
        if !wanted.ip().is_unspecified()
            && !wanted.ip().is_loopback()
            && *wanted.ip() != address(node)
        {
            return Err(io::Error::from_raw_os_error(libc::EADDRNOTAVAIL));
        }
        if wanted.port() == 0 {
            wanted.set_port(self.choose_port(node));
        }
        bind(socket, &listener_name(node, wanted))?;
        self.listeners.insert((node, wanted));
        self.set_role(socket, Role::Bound(wanted))
    }

    fn choose_port(&mut self, node: u16) -> u16 {
        let next = self.ports.entry(node).or_insert(CHOSEN_PORTS);
        let port = *next;
        *next = next.checked_add(1).unwrap_or(CHOSEN_PORTS);
        port
    }

    /// Begins to open a connection from a program's socket.
    pub(crate) fn connect(
        &mut self,
        now: u64,
        node: u16,
        socket: BorrowedFd<'_>,
        to: SocketAddrV4,
    ) -> io::Result<Id> {
        let target = if to.ip().is_loopback() || to.ip().is_unspecified() {
            node
        } else {
            let octets = to.ip().octets();
            match octets[3] {
                _ if octets[..3] != PREFIX => {
                    return Err(io::Error::from_raw_os_error(libc::ENETUNREACH));
                }
                FIRST_PROGRAM => 0,
                last => u16::from(last),
            }
        };
        let from = match self.role(socket) {
            Some(Role::End(id, _)) => {
                // Some programs ask like this whether the connection is open.
                let errno = match self.outcome(id) {
                    None => libc::EALREADY,
                    Some(Ok(())) => libc::EISCONN,
                    Some(Err(_)) => match self.take_failure(id) {
                        0 => libc::ECONNABORTED,
                        errno => errno,
                    },
                };
                return Err(io::Error::from_raw_os_error(errno));
            }
            Some(Role::Bound(bound)) if !bound.ip().is_unspecified() => bound,
            _ => {
                let ip = if target == node { Ipv4Addr::LOCALHOST } else { address(node) };
                SocketAddrV4::new(ip, self.choose_port(node))
            }
        };
        connect(socket, "gate")?;
        // SAFETY: passes numbers and null pointers only.
        let end = unsafe {
            libc::accept4(
                self.gate.as_raw_fd(),
                std::ptr::null_mut(),
                std::ptr::null_mut(),
                libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC,
            )
        };
        if end < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the kernel has just created it for this process.
        let end = unsafe { OwnedFd::from_raw_fd(end) };
        // A socket with a full buffer is not writable, like one that is not connected yet.
        send(socket.as_raw_fd(), &[0; STUFFING])?;
        let id = self.next;
        self.next += 1;
        self.set_role(socket, Role::End(id, Side::Client))?;
        let connection = Connection::new([node, target], [from, to], end);
        let due = now + 2 * self.links.latency(&mut self.random, node, target);
        self.connections.insert(id, connection);
        self.agenda.insert((due, id));
        Ok(id)
    }

    /// The state of a connection: none while it is being opened, then an error or success.
    pub(crate) fn outcome(&self, id: Id) -> Option<Result<(), i32>> {
        match self.connections.get(&id).map(|it| it.phase) {
            Some(Phase::Opening { .. }) => None,
            Some(Phase::Open) => Some(Ok(())),
            Some(Phase::Failed(errno)) => Some(Err(errno)),
            None => Some(Err(libc::ECONNRESET)),
        }
    }

    /// Forgets the error of a connection that could not be opened, once the program has read it.
    pub(crate) fn take_failure(&mut self, id: Id) -> i32 {
        match self.connections.get(&id).map(|it| it.phase) {
            Some(Phase::Failed(errno)) => {
                self.connections.remove(&id);
                errno
            }
            _ => 0,
        }
    }

    /// The node at the other end of a connection.
    pub(crate) fn other_node(&self, id: Id, side: Side) -> Option<u16> {
        self.connections.get(&id).map(|connection| connection.nodes[side.other() as usize])
    }

    /// The addresses of a socket: its own, and the other end's.
    pub(crate) fn addresses(&self, role: Role) -> (SocketAddrV4, Option<SocketAddrV4>) {
        match role {
            Role::Bound(own) => (own, None),
            Role::End(id, side) => match self.connections.get(&id) {
                Some(connection) => {
                    let own = connection.addresses[side as usize];
                    let peer = connection.addresses[side.other() as usize];
                    (own, (connection.phase == Phase::Open).then_some(peer))
                }
                None => (SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0), None),
            },
        }
    }

    /// Recognises a socket that a program has just accepted. Returns the other end's address.
    pub(crate) fn accepted(&mut self, socket: BorrowedFd<'_>) -> io::Result<Option<SocketAddrV4>> {
        let Some(id) = peer_name(socket).and_then(|name| name.strip_prefix('c')?.parse().ok())
        else {
            return Ok(None);
        };
        self.set_role(socket, Role::End(id, Side::Server))?;
        Ok(self.connections.get(&id).map(|it| it.addresses[Side::Client as usize]))
    }

    /// Takes over what programs have sent, and carries what is due.
    pub(crate) fn carry(&mut self, now: u64) -> io::Result<()> {
        self.collect(now)?;
        for id in std::mem::take(&mut self.full) {
            self.advance(now, id)?;
        }
        while let Some(&(time, id)) = self.agenda.first()
            && time <= now
        {
            self.agenda.pop_first();
            self.advance(now, id)?;
        }
        Ok(())
    }

    fn collect(&mut self, now: u64) -> io::Result<()> {
        let mut events = [EpollEvent::empty(); 64];
        let count = self.watcher.wait(&mut events, 0_u8)?;
        let events = &mut events[..count];
        // The kernel reports them in an order of its own.
        events.sort_unstable_by_key(EpollEvent::data);
        for event in events {
            let (id, side) = (event.data() >> 1, Side::from_bit(event.data()));
            let id = Id::try_from(id).unwrap_or(Id::MAX);
            let Some(connection) = self.connections.get_mut(&id) else { continue };
            let route = [connection.nodes[side as usize], connection.nodes[side.other() as usize]];
            for part in connection.receive(side, &mut self.buffer)? {
                let due = self.links.arrival(&mut self.random, now, route, &part);
                let due = connection.send(side, due, part);
                self.agenda.insert((due, id));
            }
            if connection.is_finished(side) || !connection.has_room(side) {
                self.watch(id, side)?;
            }
        }
        Ok(())
    }

    /// Watches a tracer's end as long as it may receive more.
    fn watch(&mut self, id: Id, side: Side) -> io::Result<()> {
        let Some(connection) = self.connections.get(&id) else { return Ok(()) };
        let Some(end) = &connection.ends[side as usize] else { return Ok(()) };
        let flags =
            if connection.has_room(side) { EpollFlags::EPOLLIN } else { EpollFlags::empty() };
        let key = u64::from(id) << 1 | side as u64;
        if connection.is_finished(side) {
            return Ok(self.watcher.delete(end)?);
        }
        Ok(self.watcher.modify(end, &mut EpollEvent::new(flags, key))?)
    }

    /// Continues one connection: opens it, or delivers what is due.
    fn advance(&mut self, now: u64, id: Id) -> io::Result<()> {
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
        if let Phase::Opening { attempt } = connection.phase {
            return self.open(now, id, attempt);
        }
        for side in [Side::Client, Side::Server] {
            let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
            let route = [connection.nodes[side as usize], connection.nodes[side.other() as usize]];
            let had_room = connection.has_room(side);
            while let Some(due) = connection.due(side) {
                if due > now {
                    self.agenda.insert((due, id));
                    break;
                }
                if let Some(delay) = self.links.hold(route, connection.attempts(side)) {
                    let due = connection.postpone(side, now + delay);
                    self.agenda.insert((due, id));
                    break;
                }
                if !connection.deliver(side)? {
                    self.full.insert(id);
                    break;
                }
            }
            if !had_room && connection.has_room(side) {
                self.watch(id, side)?;
            }
        }
        if self.connections.get(&id).is_some_and(Connection::is_over) {
            self.connections.remove(&id);
        }
        Ok(())
    }

    fn open(&mut self, now: u64, id: Id, attempt: u32) -> io::Result<()> {
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
        let [from, to] = connection.nodes;
        if connection.is_abandoned() {
            self.connections.remove(&id);
            return Ok(());
        }
        let address = connection.addresses[Side::Server as usize];
        let is_cut = self.links.is_cut([from, to]) || self.links.is_cut([to, from]);
        let any = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, address.port());
        let listens = |it: &SocketAddrV4| self.listeners.contains(&(to, *it));
        let outcome = match [address, any].into_iter().find(listens) {
            _ if is_cut => None,
            None => Some(Err(libc::ECONNREFUSED)),
            Some(listener) => connect_back(id, &listener_name(to, listener)),
        };
        match outcome {
            Some(Ok(end)) => {
                connection.establish(end)?;
                for side in [Side::Client, Side::Server] {
                    if let Some(end) = &connection.ends[side as usize] {
                        let key = u64::from(id) << 1 | side as u64;
                        self.watcher.add(end, EpollEvent::new(EpollFlags::EPOLLIN, key))?;
                    }
                }
            }
            Some(Err(errno)) => connection.fail(errno),
            None if attempt >= ATTEMPTS => connection.fail(libc::ETIMEDOUT),
            None => {
                connection.phase = Phase::Opening { attempt: attempt + 1 };
                if is_cut {
                    self.links.counters.cut += 1;
                }
                self.agenda.insert((now + (SECOND << attempt), id));
            }
        }
        Ok(())
    }
}

/// Connects to a program's listening socket: success, an error, or none if its queue is full.
fn connect_back(id: Id, name: &str) -> Option<Result<OwnedFd, i32>> {
    let made = socket(libc::SOCK_NONBLOCK).and_then(|end| {
        bind(end.as_fd(), &format!("c{id}"))?;
        connect(end.as_fd(), name)?;
        Ok(end)
    });
    match made.map_err(|error| error.raw_os_error().unwrap_or(libc::ECONNREFUSED)) {
        Err(libc::EAGAIN) => None,
        made => Some(made),
    }
}

/// The name of the Unix socket that stands for a listening address.
fn listener_name(node: u16, address: SocketAddrV4) -> String {
    format!("l{node}.{address}")
}

fn socket(flags: i32) -> io::Result<OwnedFd> {
    // SAFETY: passes numbers only.
    let made =
        unsafe { libc::socket(libc::AF_UNIX, libc::SOCK_STREAM | libc::SOCK_CLOEXEC | flags, 0) };
    if made < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the kernel has just created it for this process.
    Ok(unsafe { OwnedFd::from_raw_fd(made) })
}

/// An address without a file, which is valid in this network namespace only.
fn abstract_address(name: &str) -> (libc::sockaddr_un, u32) {
    // SAFETY: zero is a valid value of this structure of numbers.
    let mut address: libc::sockaddr_un = unsafe { std::mem::zeroed() };
    address.sun_family = libc::AF_UNIX as u16;
    // The first byte stays zero.
    for (to, from) in address.sun_path[1..].iter_mut().zip(name.bytes()) {
        *to = from.cast_signed();
    }
    let length = offset_of!(libc::sockaddr_un, sun_path) + 1 + name.len();
    (address, length as u32)
}

fn bind(socket: BorrowedFd<'_>, name: &str) -> io::Result<()> {
    let (address, length) = abstract_address(name);
    // SAFETY: the address is a valid structure of this length.
    match unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), length) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

fn connect(socket: BorrowedFd<'_>, name: &str) -> io::Result<()> {
    let (address, length) = abstract_address(name);
    // SAFETY: the address is a valid structure of this length.
    match unsafe { libc::connect(socket.as_raw_fd(), (&raw const address).cast(), length) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// The name of the other end, if it has one.
fn peer_name(socket: BorrowedFd<'_>) -> Option<String> {
    let (mut address, _) = abstract_address("");
    let mut length = size_of_val(&address) as u32;
    // SAFETY: the kernel writes at most `length` bytes.
    let done = unsafe {
        libc::getpeername(socket.as_raw_fd(), (&raw mut address).cast(), &raw mut length)
    };
    let end = usize::try_from(length).ok()?.checked_sub(offset_of!(libc::sockaddr_un, sun_path))?;
    let name = address.sun_path.get(1..end)?.iter().map(|byte| byte.cast_unsigned()).collect();
    (done == 0).then(|| String::from_utf8(name).ok())?
}

/// Sends without waiting.
fn send(socket: RawFd, bytes: &[u8]) -> io::Result<usize> {
    let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
    // SAFETY: the pointer and the length are those of the slice.
    let sent = unsafe { libc::send(socket, bytes.as_ptr().cast(), bytes.len(), flags) };
    usize::try_from(sent).map_err(|_| io::Error::last_os_error())
}
