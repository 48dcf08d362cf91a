//! Options of sockets. The kernel checks them and supplies their defaults, on a real socket of the
//! same kind that lives for one call. Few of them have an effect in the world.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use libc::{
    IPPROTO_TCP, SO_ACCEPTCONN, SO_KEEPALIVE, SO_LINGER, SO_RCVTIMEO, SO_SNDTIMEO, SOL_SOCKET,
    TCP_INFO,
};
use nix::errno::Errno;

use super::{Network, Protocol, Socket};
use crate::clock::SECOND;

/// States in `struct tcp_info`.
const ESTABLISHED: u8 = 1;
const LISTEN: u8 = 10;

/// The options that a program has set, in the order in which it did: level, name and value.
#[derive(Debug, Clone, Default)]
pub(super) struct Options(Vec<(i32, i32, Vec<u8>)>);

/// Maximum number of entries in [`ValidOptions`].
const VALID_MAX: usize = 64;

/// Cache of the options that the kernel has accepted. Programs set the same few for each connection.
#[derive(Default)]
pub(super) struct ValidOptions(Vec<Setting>);

#[derive(PartialEq)]
struct Setting {
    family: i32,
    protocol: Protocol,
    level: i32,
    name: i32,
    value: Vec<u8>,
}

/// The keepalive probes of a socket (tcp(7)).
pub(super) struct Keepalive {
    pub(super) idle: u64,
    pub(super) interval: u64,
    pub(super) probes: u64,
}

impl Options {
    fn value(&self, level: i32, name: i32) -> Option<&[u8]> {
        let found = self.0.iter().find(|option| (option.0, option.1) == (level, name));
        found.map(|(_, _, value)| value.as_slice())
    }

    pub(super) fn integer_value(&self, level: i32, name: i32) -> Option<u64> {
        self.value(level, name)?.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes).into())
    }

    pub(super) fn is_on(&self, level: i32, name: i32) -> bool {
        self.integer_value(level, name).is_some_and(|value| value != 0)
    }

    /// Whether closing the socket resets its connection: it lingers for 0 seconds.
    pub(super) fn resets_at_close(&self) -> bool {
        self.is_on(SOL_SOCKET, SO_LINGER)
            && self.value(SOL_SOCKET, SO_LINGER).and_then(|value| value.get(4..8)) == Some(&[0; 4])
    }

    /// The time for which sent data may stay unacknowledged, if the program has limited it.
    pub(super) fn user_timeout(&self) -> Option<u64> {
        let milliseconds = self.integer_value(IPPROTO_TCP, libc::TCP_USER_TIMEOUT)?;
        (milliseconds > 0).then_some(milliseconds * SECOND / 1_000)
    }

    pub(super) fn keepalive(&self) -> Option<Keepalive> {
        let number = |name, default| self.integer_value(IPPROTO_TCP, name).unwrap_or(default);
        self.is_on(SOL_SOCKET, SO_KEEPALIVE).then(|| Keepalive {
            idle: number(libc::TCP_KEEPIDLE, 7_200) * SECOND,
            interval: number(libc::TCP_KEEPINTVL, 75) * SECOND,
            probes: number(libc::TCP_KEEPCNT, 9),
        })
    }

    /// Copies the send and receive timeouts to the Unix socket, where the tracer reads them for all kinds of socket.
    pub(super) fn pass_timeouts(&self, file: BorrowedFd<'_>) -> io::Result<()> {
        for name in [SO_RCVTIMEO, SO_SNDTIMEO] {
            if let Some(value) = self.value(SOL_SOCKET, name) {
                set(&file, SOL_SOCKET, name, value)?;
            }
        }
        Ok(())
    }
}

pub(super) fn set(socket: &impl AsRawFd, level: i32, name: i32, value: &[u8]) -> nix::Result<()> {
    let length = value.len() as u32;
    // SAFETY: the pointer and the length are those of the slice.
    let result =
        unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, value.as_ptr().cast(), length) };
    Errno::result(result).map(drop)
}

impl Socket {
    /// A real socket of the same kind, without an address and options.
    fn real(&self) -> io::Result<OwnedFd> {
        let kind = self.protocol.kind() as i32 | libc::SOCK_CLOEXEC;
        // SAFETY: passes numbers only.
        let made = Errno::result(unsafe { libc::socket(self.family, kind, 0) })?;
        // SAFETY: the kernel has just created it for this process.
        Ok(unsafe { OwnedFd::from_raw_fd(made) })
    }

    /// The value of an option, of at most `room` bytes.
    pub(crate) fn option(&self, level: i32, name: i32, room: usize) -> io::Result<Vec<u8>> {
        let real = self.real()?;
        for (level, name, value) in &self.options.0 {
            set(&real, *level, *name, value)?;
        }
        let mut value = vec![0; room];
        let mut length = room as u32;
        // SAFETY: the kernel writes at most `length` bytes.
        Errno::result(unsafe {
            libc::getsockopt(
                real.as_raw_fd(),
                level,
                name,
                value.as_mut_ptr().cast(),
                &raw mut length,
            )
        })?;
        value.truncate(length as usize);
        match (level, name, value.first_mut()) {
            (SOL_SOCKET, SO_ACCEPTCONN, Some(first)) => *first = self.is_listening.into(),
            (IPPROTO_TCP, TCP_INFO, Some(state)) if self.is_listening => *state = LISTEN,
            (IPPROTO_TCP, TCP_INFO, Some(state)) if self.peer.is_some() => *state = ESTABLISHED,
            _ => {}
        }
        Ok(value)
    }
}

impl Network {
    pub(crate) fn set_option(
        &mut self,
        now: u64,
        (key, file): (u64, BorrowedFd<'_>),
        (level, name): (i32, i32),
        value: Vec<u8>,
    ) -> io::Result<()> {
        let &mut Socket { family, protocol, .. } = self.socket(key)?;
        let setting = Setting { family, protocol, level, name, value: value.clone() };
        if !self.valid_options.0.contains(&setting) {
            set(&self.socket(key)?.real()?, level, name, &value)?;
            if self.valid_options.0.len() < VALID_MAX {
                self.valid_options.0.push(setting);
            }
        }
        let socket = self.socket(key)?;
        socket.options.0.retain(|option| (option.0, option.1) != (level, name));
        socket.options.0.push((level, name, value));
        socket.options.pass_timeouts(file)?;
        if let (Protocol::Tcp, Some((id, side))) = (socket.protocol, socket.end) {
            self.plan_keepalive(now, id, side);
        }
        Ok(())
    }
}
