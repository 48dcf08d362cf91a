//! Opens TCP connections.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{BorrowedFd, OwnedFd};

use libc::{EALREADY, ECONNABORTED, ECONNREFUSED, EISCONN, ENETUNREACH, ETIMEDOUT};
use nix::errno::Errno;
use nix::sys::socket::SockType;

use super::connection::{Connection, End, Opening, Side};
use super::segments::epoll_interest;
use super::{Event, Network, Protocol, Socket, addresses, error, key_of, unix};
use crate::clock::SECOND;
use crate::tracer::tables::Id;

/// Number of retries when opening a connection, with exponential backoff.
const REPETITIONS: u32 = 6;
/// Filler that keeps a socket from being writable until its connection is open.
static STUFFING: [u8; 64 << 10] = [0; 64 << 10];
/// Marks the key of a socket that no program has accepted yet; the rest is its connection.
const UNACCEPTED: u64 = 1 << 63;

pub(super) fn is_unaccepted(key: u64) -> bool {
    key & UNACCEPTED != 0
}

impl Network {
    /// connect(2) at a TCP socket. Returns the connection if it is being opened.
    pub(crate) fn connect(
        &mut self,
        now: u64,
        (key, file): (u64, OwnedFd),
        to: SocketAddr,
        blocks: bool,
    ) -> io::Result<Option<Id>> {
        let socket = self.socket(key)?.clone();
        if let Some((id, _)) = socket.end.filter(|(id, _)| self.is_opening(*id)) {
            return if blocks { Ok(Some(id)) } else { error(EALREADY) };
        }
        if std::mem::take(&mut self.socket(key)?.is_connecting) {
            return match self.socket(key)?.take_error(&file) {
                0 if socket.peer.is_some() => Ok(None),
                0 => error(ECONNABORTED),
                errno => error(errno),
            };
        }
        if socket.is_listening || socket.is_attached() {
            return error(if socket.is_listening || socket.peer.is_some() {
                EISCONN
            } else {
                ECONNABORTED
            });
        }
        let to = addresses::destination(to);
        let target = addresses::node_at(socket.node, to.ip());
        let Some(target) = target.filter(|_| to.is_ipv6() || !socket.is_v6_only()) else {
            return error(ENETUNREACH);
        };
        let mut from = socket.address_towards(Some(to));
        if from.port() == 0 {
            from.set_port(self.choose_port(Protocol::Tcp, socket.node)?);
        }
        let id = self.next_serial() as Id;
        let socket = self.socket(key)?;
        (socket.local, socket.end, socket.is_connecting) =
            (Some(from), Some((id, Side::Client)), true);
        let node = socket.node;
        let opening = Opening { attempt: 0, to, waiting: Some(file) };
        let ends = [End::new(node, key), End::new(target, UNACCEPTED | u64::from(id))];
        self.connections.insert(id, Connection { opening: Some(opening), opened: now, ends });
        self.agenda.insert((now + 2 * self.links.latency((node, target)), Event::Connection(id)));
        if !blocks {
            self.continue_in_background(id)?;
        }
        Ok(Some(id))
    }

    pub(crate) fn is_opening(&self, id: Id) -> bool {
        self.connections.get(&id).is_some_and(|connection| connection.opening.is_some())
    }

    pub(crate) fn is_opening_socket(&self, key: u64) -> bool {
        self.sockets
            .get(&key)
            .and_then(|socket| socket.end)
            .is_some_and(|(id, _)| self.is_opening(id))
    }

    /// Lets a program poll for a connection that is being opened.
    pub(crate) fn continue_in_background(&mut self, id: Id) -> io::Result<()> {
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
        if let Some(file) = connection.opening.as_mut().and_then(|opening| opening.waiting.take()) {
            connection.ends[Side::Client as usize].file =
                Some(unix::connect_to_tracer(&self.gate, &file)?);
            // A socket with a full buffer is not writable, like one that is not connected yet.
            unix::send(&file, &STUFFING)?;
        }
        Ok(())
    }

    /// One attempt to open a connection.
    pub(super) fn open(&mut self, now: u64, id: Id) -> io::Result<()> {
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
        let Some(opening) = &mut connection.opening else { return Ok(()) };
        let client = &connection.ends[Side::Client as usize];
        if client.file.as_ref().is_some_and(unix::is_hung_up) {
            self.connections.remove(&id);
            return Ok(());
        }
        let attempt = opening.attempt;
        opening.attempt += 1;
        connection.opened = now;
        let to = opening.to;
        let key = client.socket;
        let route = connection.route(Side::Client);
        let from = self.socket(key)?.local_address();
        if attempt > REPETITIONS {
            return self.fail(id, ETIMEDOUT);
        }
        if self.links.admit_packet(route, now) && self.links.admit_packet((route.1, route.0), now) {
            let Some(listener) = self.receiver(Protocol::Tcp, route.1, from, to) else {
                return self.fail(id, ECONNREFUSED);
            };
            let listener = self.socket(listener)?.clone();
            let file = unix::new(SockType::Stream)?;
            unix::bind(&file, &id.to_string())?;
            match unix::connect(&file, listener.name.as_deref().unwrap_or_default()) {
                Ok(()) => return self.establish(now, id, file, listener, [from, to]),
                // The queue of the listener is full.
                Err(Errno::EAGAIN) => {}
                Err(_) => return self.fail(id, ECONNREFUSED),
            }
        }
        self.agenda.insert((now + (SECOND << attempt), Event::Connection(id)));
        Ok(())
    }

    /// Fails an attempt to connect. The client's socket becomes readable and writable, and has an error.
    fn fail(&mut self, id: Id, errno: i32) -> io::Result<()> {
        let Some(connection) = self.connections.remove(&id) else { return Ok(()) };
        let client = &connection.ends[Side::Client as usize];
        self.nodes_with_errors.insert(client.node);
        *self.failed_connections.entry(client.node).or_default() += 1;
        let socket = self.socket(client.socket)?;
        socket.error = errno;
        if client.file.is_none() {
            socket.end = None;
        }
        if socket.name.is_none() {
            socket.local = None;
        }
        Ok(())
    }

    fn establish(
        &mut self,
        now: u64,
        id: Id,
        server: OwnedFd,
        listener: Socket,
        [from, to]: [SocketAddr; 2],
    ) -> io::Result<()> {
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(()) };
        let client = &mut connection.ends[Side::Client as usize];
        match (connection.opening.take().and_then(|opening| opening.waiting), &client.file) {
            (Some(file), _) => client.file = Some(unix::connect_to_tracer(&self.gate, &file)?),
            (None, Some(file)) => _ = unix::receive(file, &mut self.buffer[..STUFFING.len()]),
            (None, None) => {}
        }
        let client = client.socket;
        connection.ends[Side::Server as usize].file = Some(server);
        for (end, side) in connection.ends.iter_mut().zip(Side::BOTH) {
            end.heard = now;
            if let Some(file) = &end.file {
                unix::peek_in_sequence(file)?;
                self.watcher.add(file, epoll_interest(id, side))?;
            }
        }
        self.socket(client)?.peer = Some(to);
        let accepted = Socket {
            local: Some(to),
            peer: Some(from),
            end: Some((id, Side::Server)),
            name: None,
            is_listening: false,
            ..listener
        };
        self.sockets.insert(UNACCEPTED | u64::from(id), accepted);
        for side in Side::BOTH {
            self.plan_keepalive(now, id, side);
        }
        Ok(())
    }

    /// Recognises a socket that a program has just accepted; none if it is a Unix socket.
    pub(crate) fn register_accepted_socket(
        &mut self,
        file: BorrowedFd<'_>,
    ) -> io::Result<Option<&Socket>> {
        let id: Option<Id> = unix::peer_name(file).and_then(|name| name.parse().ok());
        let Some(id) = id else { return Ok(None) };
        let Some(socket) = self.sockets.remove(&(UNACCEPTED | u64::from(id))) else {
            return Ok(None);
        };
        socket.options.pass_timeouts(file)?;
        let key = key_of(file)?;
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.ends[Side::Server as usize].socket = key;
        }
        Ok(Some(self.sockets.entry(key).insert_entry(socket).into_mut()))
    }
}
