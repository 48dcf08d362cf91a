//! The Unix sockets that stand for the sockets of programs. Their names are abstract, and valid in
//! the world's network namespace only.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{self, AddressFamily, Backlog, MsgFlags, SockFlag, SockType, UnixAddr};

use crate::scheduler::threads::poll_now;

const GATE: &str = "gate";
const PREFIX: &str = "breakwater ";
const FLAGS: SockFlag = SockFlag::SOCK_NONBLOCK.union(SockFlag::SOCK_CLOEXEC);

fn address(name: &str) -> nix::Result<UnixAddr> {
    UnixAddr::new_abstract(format!("{PREFIX}{name}").as_bytes())
}

pub(super) fn new(kind: SockType) -> nix::Result<OwnedFd> {
    socket::socket(AddressFamily::Unix, kind, FLAGS, None)
}

pub(super) fn bind(socket: &impl AsRawFd, name: &str) -> nix::Result<()> {
    socket::bind(socket.as_raw_fd(), &address(name)?)
}

pub(super) fn connect(socket: &impl AsRawFd, name: &str) -> nix::Result<()> {
    socket::connect(socket.as_raw_fd(), &address(name)?)
}

/// Whether a socket with this name is still open.
pub(super) fn is_open(kind: SockType, name: &str) -> bool {
    new(kind).and_then(|probe| bind(&probe, name)) == Err(Errno::EADDRINUSE)
}

/// The socket at which programs' sockets are connected to the tracer.
pub(super) fn create_tracer_listener() -> io::Result<OwnedFd> {
    let gate = new(SockType::Stream)?;
    bind(&gate, GATE)?;
    socket::listen(&gate, Backlog::new(1)?)?;
    Ok(gate)
}

/// Connects a program's socket to the tracer. Returns the tracer's end.
pub(super) fn connect_to_tracer(gate: &OwnedFd, socket: &OwnedFd) -> io::Result<OwnedFd> {
    connect(socket, GATE)?;
    Ok(socket::accept4(gate, FLAGS)?)
}

/// The name of the other end, if the tracer gave it one.
pub(super) fn peer_name(socket: BorrowedFd<'_>) -> Option<String> {
    let peer: UnixAddr = socket::getpeername(socket.as_raw_fd()).ok()?;
    Some(std::str::from_utf8(peer.as_abstract()?).ok()?.strip_prefix(PREFIX)?.to_owned())
}

/// Sends without waiting.
pub(super) fn send(socket: &impl AsRawFd, bytes: &[u8]) -> nix::Result<usize> {
    socket::send(socket.as_raw_fd(), bytes, MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL)
}

/// Receives without waiting.
pub(super) fn receive(socket: &impl AsRawFd, buffer: &mut [u8]) -> nix::Result<usize> {
    socket::recv(socket.as_raw_fd(), buffer, MsgFlags::MSG_DONTWAIT)
}

/// Makes each [`peek`] continue where the previous one ended.
pub(super) fn peek_in_sequence(socket: &OwnedFd) -> nix::Result<()> {
    super::options::set(socket, libc::SOL_SOCKET, libc::SO_PEEK_OFF, &0_i32.to_ne_bytes())
}

/// Reads without waiting, and leaves the data in the socket.
pub(super) fn peek(socket: &OwnedFd, buffer: &mut [u8]) -> nix::Result<usize> {
    socket::recv(socket.as_raw_fd(), buffer, MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_PEEK)
}

/// Drops everything that a socket has received.
pub(super) fn drain(socket: &impl AsRawFd, buffer: &mut [u8]) {
    while let Ok(1..) = receive(socket, buffer) {}
}

/// Makes the datagram socket with this name readable. Returns false if it was closed.
pub(super) fn make_readable(name: &str) -> io::Result<bool> {
    // A new socket, because unread datagrams count against the buffer of their sender.
    let sender = new(SockType::Datagram)?;
    let sent = socket::sendto(sender.as_raw_fd(), &[0], &address(name)?, MsgFlags::MSG_NOSIGNAL);
    Ok(sent != Err(Errno::ECONNREFUSED))
}

/// Whether the program has closed the socket at the other end, or has shut down both directions.
pub(super) fn is_hung_up(end: &OwnedFd) -> bool {
    let mut polls = [libc::pollfd { fd: end.as_raw_fd(), events: 0, revents: 0 }];
    poll_now(&mut polls);
    polls[0].revents & libc::POLLHUP != 0
}
