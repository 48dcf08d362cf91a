//! Calls that make sockets, and give them addresses, peers and options.

use std::collections::HashSet;
use std::os::fd::{AsFd, OwnedFd};

use libc::*;
use nix::poll::PollFlags;

use super::descriptors::is_blocking;
use super::memory::{read_address, read_bytes, write_address};
use super::transfers::is_ready;
use super::{answer, perform, refuse};
use crate::network::{Protocol, Socket, addresses, interfaces, key_of};
use crate::tracer::tables::{Id, Kind, Wait};
use crate::tracer::world::{Action, READABLE, Trouble, World};

/// The flags in the type of a socket.
const TYPE_FLAGS: i32 = SOCK_NONBLOCK | SOCK_CLOEXEC;
/// Maximum size of a socket option, in bytes.
const OPTION_MAX: u64 = 512;
/// Closed sockets are dropped from the tables each time this many new sockets have been created.
const SWEEP_EVERY: usize = 1 << 14;

/// The protocol of a socket, if the simulation supports it.
fn protocol(family: i32, kind: i32, protocol: i32) -> Option<Protocol> {
    match (family, kind & !TYPE_FLAGS, protocol) {
        (AF_INET | AF_INET6, SOCK_STREAM, 0 | IPPROTO_TCP) => Some(Protocol::Tcp),
        (AF_INET | AF_INET6, SOCK_DGRAM, 0 | IPPROTO_UDP) => Some(Protocol::Udp),
        (AF_NETLINK, SOCK_RAW | SOCK_DGRAM, NETLINK_ROUTE) => Some(Protocol::Netlink),
        _ => None,
    }
}

/// The file of a Unix socket's address; none for an abstract one.
fn unix_path(address: &[u8]) -> Option<&[u8]> {
    let path = address.get(2..)?.split(|byte| *byte == 0).next()?;
    (addresses::family_of(address) == Some(AF_UNIX) && !path.is_empty()).then_some(path)
}

/// The name of a socket option, if its effect is not simulated.
fn missing_option(level: i32, name: i32) -> Option<&'static str> {
    match (level, name) {
        (
            IPPROTO_IP,
            IP_ADD_MEMBERSHIP | IP_ADD_SOURCE_MEMBERSHIP | IP_MULTICAST_IF | MCAST_JOIN_GROUP,
        )
        | (IPPROTO_IPV6, IPV6_ADD_MEMBERSHIP | IPV6_MULTICAST_IF | MCAST_JOIN_GROUP) => {
            Some("multicast")
        }
        (
            SOL_SOCKET,
            SO_ATTACH_FILTER | SO_ATTACH_BPF | SO_ATTACH_REUSEPORT_CBPF | SO_ATTACH_REUSEPORT_EBPF,
        ) => Some("socket filters"),
        (SOL_SOCKET, SO_BINDTODEVICE) => Some("SO_BINDTODEVICE"),
        (SOL_SOCKET, SO_TIMESTAMP | SO_TIMESTAMPNS | SO_TIMESTAMPING) => {
            Some("timestamps of packets")
        }
        (SOL_SOCKET, SO_ZEROCOPY) => Some("SO_ZEROCOPY"),
        (IPPROTO_TCP, TCP_ULP) => Some("TCP_ULP"),
        (IPPROTO_UDP, UDP_SEGMENT | UDP_GRO) => Some("UDP segmentation"),
        (IPPROTO_UDP, _) => Some("UDP options"),
        _ => None,
    }
}

impl World {
    pub(super) fn socket(&mut self, id: Id) -> Result<Action, Trouble> {
        let [family, kind, number, ..] = self.call_of(id)?.1.map(|argument| argument as i32);
        if family == AF_UNIX {
            return perform();
        }
        let Some(protocol) = protocol(family, kind, number) else {
            let errno = if matches!(family, AF_INET | AF_INET6 | AF_NETLINK) {
                EPROTONOSUPPORT
            } else {
                EAFNOSUPPORT
            };
            // Go tries MPTCP for every listener, and many kernels lack it.
            if number == IPPROTO_MPTCP {
                return refuse(errno);
            }
            return self.refuse_call(
                id,
                &format!("socket({family}, {}, {number})", kind & !TYPE_FLAGS),
                errno,
            );
        };
        let kind = protocol.kind() as i32 | kind & TYPE_FLAGS;
        self.rewrite(id, SYS_socket, [AF_UNIX as u64, kind as u64, 0, 0, 0, 0])?;
        perform()
    }

    pub(super) fn end_socket(&mut self, id: Id, descriptor: i32) -> Result<(), Trouble> {
        let [family, kind, number, ..] = self.call_of(id)?.1.map(|argument| argument as i32);
        let Some(protocol) = protocol(family, kind, number) else { return Ok(()) };
        let file = self.process_of(id)?.duplicate_descriptor(descriptor)?;
        self.network
            .add_socket(key_of(file.as_fd())?, Socket::new(self.node_of(id), family, protocol));
        if self.network.sockets_made().is_multiple_of(SWEEP_EVERY) {
            self.forget_closed_sockets()?;
        }
        Ok(())
    }

    fn forget_closed_sockets(&mut self) -> Result<(), Trouble> {
        let mut open = HashSet::new();
        for process in self.processes.values() {
            let status = self.enclosure.read_proc_file(process.outside, "status")?;
            let status = String::from_utf8_lossy(&status);
            let size =
                status.lines().find_map(|line| line.strip_prefix("FDSize:")?.trim().parse().ok());
            let files = (0..size.unwrap_or(0))
                .filter_map(|descriptor| process.duplicate_descriptor(descriptor).ok());
            open.extend(files.filter_map(|file| key_of(file.as_fd()).ok()));
        }
        self.network.keep_sockets(&open);
        Ok(())
    }

    /// The key and a duplicate of the socket in the first argument; `None` if the kernel alone handles that socket.
    fn network_socket(&mut self, id: Id) -> Result<Option<(u64, OwnedFd)>, Trouble> {
        let descriptor = self.call_of(id)?.1[0] as i32;
        match self.describe(id, descriptor)?.map(|known| known.kind) {
            Some(Kind::Tcp(key) | Kind::Datagram(key)) => {
                Ok(Some((key, self.process_of(id)?.duplicate_descriptor(descriptor)?)))
            }
            _ => Ok(None),
        }
    }

    /// The calls that take a socket, and neither read nor write.
    pub(super) fn at_socket(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [_, second, third, ..]) = self.call_of(id)?;
        let Some((key, file)) = self.network_socket(id)? else {
            if number != SYS_connect {
                return perform();
            }
            self.check_unix_peer(id, &read_address(tracee, second, third)?)?;
            // The queue of the listener may be full.
            return self.perform_or_sleep(id);
        };
        let port = self.process_of(id)?.inside.cast_unsigned();
        let socket = self.network.socket(key)?;
        let family = socket.family;
        match (number, socket.protocol) {
            (SYS_setsockopt, _) => return self.set_socket_option(id, key, &file),
            (SYS_getsockopt, _) => return self.socket_option(id, key, &file),
            (SYS_bind | SYS_connect, Protocol::Netlink) => {}
            (SYS_getsockname, Protocol::Netlink) => {
                write_address(tracee, second, third, &interfaces::netlink_address(port))?;
            }
            (SYS_bind, _) => {
                let address = addresses::decode(family, &read_address(tracee, second, third)?);
                self.network.bind(key, file.as_fd(), address.map_err(Trouble::Errno)?)?;
            }
            (SYS_connect, _) => return self.connect(id, key, file),
            (SYS_listen, Protocol::Tcp) => {
                self.network.listen(key, file.as_fd())?;
                self.note_listener(id);
                return self.leave();
            }
            (SYS_getsockname, _) => {
                let own = socket.address_towards(socket.peer);
                write_address(tracee, second, third, &addresses::encode(family, own))?;
            }
            (SYS_getpeername, _) => {
                let peer = socket.peer.ok_or(Trouble::Errno(ENOTCONN))?;
                write_address(tracee, second, third, &addresses::encode(family, peer))?;
            }
            (SYS_shutdown, protocol) if socket.peer.is_none() && !socket.is_listening => {
                if protocol == Protocol::Udp {
                    // Linux wakes the readers all the same.
                    // SAFETY: passes numbers only.
                    unsafe { shutdown(std::os::fd::AsRawFd::as_raw_fd(&file), second as i32) };
                }
                return refuse(ENOTCONN);
            }
            _ => return self.leave(),
        }
        answer(0)
    }

    /// Refuses connections to the host's Unix sockets, whose services are outside the simulation.
    pub(super) fn check_unix_peer(&mut self, id: Id, address: &[u8]) -> Result<(), Trouble> {
        let status = unix_path(address).and_then(|path| self.status_of(id, AT_FDCWD, path));
        match status.filter(|status| status.st_mode & S_IFMT == S_IFSOCK) {
            Some(status) if !self.unix_sockets.contains(&(status.st_dev, status.st_ino)) => {
                refuse(ECONNREFUSED)
            }
            _ => Ok(()),
        }
    }

    /// Remembers the file of a Unix socket that a program has bound.
    pub(super) fn end_bind(&mut self, id: Id) -> Result<(), Trouble> {
        let (tracee, [_, at, length, ..]) = self.call_of(id)?;
        let address = read_address(tracee, at, length)?;
        if let Some(status) =
            unix_path(&address).and_then(|path| self.status_of(id, AT_FDCWD, path))
        {
            self.unix_sockets.insert((status.st_dev, status.st_ino));
        }
        Ok(())
    }

    fn connect(&mut self, id: Id, key: u64, file: OwnedFd) -> Result<Action, Trouble> {
        let (tracee, [_, at, length, ..]) = self.call_of(id)?;
        let address = read_address(tracee, at, length)?;
        let socket = self.network.socket(key)?;
        let to = addresses::decode(socket.family, &address).map_err(Trouble::Errno);
        if socket.protocol == Protocol::Udp {
            let to = match addresses::family_of(&address) {
                Some(AF_UNSPEC) => None,
                // An IPv6 socket takes IPv4 addresses here too.
                Some(AF_INET) => {
                    Some(addresses::decode(AF_INET, &address).map_err(Trouble::Errno)?)
                }
                _ => Some(to?),
            };
            self.network.set_peer(key, file.as_fd(), to)?;
            return answer(0);
        }
        let blocks = is_blocking(&file)?;
        let deadline = self.socket_deadline(id, &file, PollFlags::POLLOUT);
        match self.network.connect(self.clock.now, (key, file), to?, blocks)? {
            None => answer(0),
            Some(connection) if blocks && deadline > self.clock.now => {
                Ok(Action::Wait(Wait::Connection(connection), deadline))
            }
            Some(connection) => {
                self.network.continue_in_background(connection)?;
                refuse(EINPROGRESS)
            }
        }
    }

    pub(super) fn accept(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (_, [descriptor, _, _, flags, ..]) = self.call_of(id)?;
        let Some(known) = self.describe(id, descriptor as i32)? else { return perform() };
        let file = self.process_of_mut(id)?.copy_kept(descriptor as i32)?;
        let listens = nix::sys::socket::getsockopt(&*file, nix::sys::socket::sockopt::AcceptConn);
        if listens == Ok(true) && !is_ready(&file, READABLE) {
            if known.may_block && is_blocking(&file)? {
                return self.wait_for(id, file.try_clone()?, READABLE);
            }
            // Some servers try in every turn of their loop, and an answer saves the second stop.
            if number == SYS_accept || flags as i32 & !(SOCK_CLOEXEC | SOCK_NONBLOCK) == 0 {
                return refuse(EAGAIN);
            }
        }
        if matches!(known.kind, Kind::Tcp(_)) {
            self.rewrite(id, number, [descriptor, 0, 0, flags, 0, 0])?;
        }
        perform()
    }

    pub(super) fn end_accept(&mut self, id: Id, descriptor: i32) -> Result<(), Trouble> {
        let file = self.process_of(id)?.duplicate_descriptor(descriptor)?;
        let (tracee, [_, at, length, ..]) = self.call_of(id)?;
        match self.network.register_accepted_socket(file.as_fd())? {
            Some(Socket { family, peer: Some(peer), .. }) => {
                write_address(tracee, at, length, &addresses::encode(*family, *peer))
            }
            _ => Ok(()),
        }
    }

    fn set_socket_option(&mut self, id: Id, key: u64, file: &OwnedFd) -> Result<Action, Trouble> {
        let (tracee, [_, level, name, at, length, _]) = self.call_of(id)?;
        let option = (level as i32, name as i32);
        if let Some(missing) = missing_option(option.0, option.1) {
            return self.refuse_call(id, missing, ENOPROTOOPT);
        }
        if (length as i32) < 0 {
            return refuse(EINVAL);
        }
        let value = read_bytes(tracee, (at, u64::from(length as u32).min(OPTION_MAX)))?;
        self.network.set_option(self.clock.now, (key, file.as_fd()), option, value)?;
        answer(0)
    }

    fn socket_option(&mut self, id: Id, key: u64, file: &OwnedFd) -> Result<Action, Trouble> {
        let (tracee, [_, level, name, at, length_at, _]) = self.call_of(id)?;
        let room = u64::from(tracee.read_u32(length_at)?).min(OPTION_MAX) as usize;
        let socket = self.network.socket(key)?;
        let mut value = match (level as i32, name as i32) {
            (SOL_SOCKET, SO_ERROR) => socket.take_error(file).to_ne_bytes().to_vec(),
            (level, name) => socket.option(level, name, room)?,
        };
        value.truncate(room);
        write_address(tracee, at, length_at, &value)?;
        answer(0)
    }

    /// The ioctls of netdevice(7).
    pub(super) fn about_interface(&mut self, id: Id, command: u64) -> Result<Action, Trouble> {
        let (tracee, [_, _, at, ..]) = self.call_of(id)?;
        let node = self.node_of(id);
        if command == SIOCGIFCONF {
            // `struct ifconf`: the length of a buffer, and its address. Without one the length is asked.
            let [room, buffer] = tracee.read_words(at)?;
            let mut list = interfaces::interface_list(node);
            if buffer != 0 {
                list.truncate(room as u32 as usize / interfaces::REQUEST * interfaces::REQUEST);
                tracee.write(buffer, &list)?;
            }
            tracee.write(at, &(list.len() as u32).to_ne_bytes())?;
            return answer(0);
        }
        let mut request = [0; interfaces::REQUEST];
        tracee.read(at, &mut request)?;
        let Some(filled) = interfaces::answer_ioctl(node, command, &request)? else {
            return self.refuse_call(
                id,
                &format!("ioctl {command:#x} of a network interface"),
                EOPNOTSUPP,
            );
        };
        tracee.write(at, &filled)?;
        answer(0)
    }
}
