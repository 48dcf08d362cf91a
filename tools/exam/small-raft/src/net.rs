//! Lines over TCP, on one thread that blocks only in poll(2). Any line may be lost.

use std::collections::BTreeMap;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::net::{SocketAddrV4, TcpListener, TcpStream};
use std::os::fd::{AsRawFd, FromRawFd};
use std::time::{Duration, Instant};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const BACKLOG_BYTES_MAX: usize = 1 << 20;

/// A connection. The side that opened it sends requests, and the other side replies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Link {
    To(usize),
    Accepted(u64),
}

pub enum Event {
    Line(Link, String),
    /// A connection has ended; `used` says whether anything was sent on it.
    Closed {
        used: bool,
    },
    Stdin,
}

pub struct Net {
    /// When the last wait ended.
    pub now: Instant,
    pub watches_stdin: bool,
    addresses: Vec<SocketAddrV4>,
    reply_timeout: Duration,
    listener: Option<TcpListener>,
    accepted: u64,
    connections: BTreeMap<Link, Connection>,
}

impl Net {
    pub fn new(addresses: Vec<SocketAddrV4>, reply_timeout: Duration) -> Self {
        Self {
            now: Instant::now(),
            watches_stdin: false,
            addresses,
            reply_timeout,
            listener: None,
            accepted: 0,
            connections: BTreeMap::new(),
        }
    }

    pub fn listen(&mut self, listener: TcpListener) -> Result<()> {
        self.listener.insert(listener).set_nonblocking(true)
    }

    /// Queues a line for the next `wait`, and connects if need be. Returns false if it is dropped.
    pub fn send(&mut self, link: Link, line: &str) -> bool {
        if let Link::To(node) = link
            && !self.connections.contains_key(&link)
            && let Ok(stream) = dial(self.addresses[node])
        {
            self.connections
                .insert(link, Connection::new(stream, Instant::now() + CONNECT_TIMEOUT));
        }
        let Some(connection) = self.connections.get_mut(&link) else { return false };
        if connection.output.len() > BACKLOG_BYTES_MAX {
            return false;
        }
        if let Link::To(_) = link {
            connection.expires = connection.expires.min(self.now + self.reply_timeout);
        }
        connection.output.extend(line.bytes().chain([b'\n']));
        true
    }

    pub fn wait(&mut self, timeout: Duration) -> Result<Vec<Event>> {
        let watch = |fd, events| PollFd { fd, events, ready: 0 };
        let mut fds = vec![
            watch(if self.watches_stdin { 0 } else { -1 }, POLLIN),
            watch(self.listener.as_ref().map_or(-1, AsRawFd::as_raw_fd), POLLIN),
        ];
        for connection in self.connections.values_mut() {
            connection.flush();
            let events = if connection.output.is_empty() { POLLIN } else { POLLIN | POLLOUT };
            fds.push(watch(connection.stream.as_raw_fd(), events));
        }
        let timeout_ms = timeout.as_nanos().div_ceil(1_000_000) as i32;
        // SAFETY: the pointer and the length describe `fds`.
        if unsafe { poll(fds.as_mut_ptr(), fds.len(), timeout_ms) } < 0
            && Error::last_os_error().kind() != ErrorKind::Interrupted
        {
            return Err(Error::last_os_error());
        }
        self.now = Instant::now();

        let mut events = Vec::new();
        let mut results = fds[2..].iter();
        self.connections.retain(|&link, connection| {
            let ready = results.next().map_or(0, |fd| fd.ready);
            if ready & !POLLOUT != 0 {
                let lines = read_lines(&mut connection.stream, &mut connection.input);
                connection.established |= lines.is_some();
                connection.expires =
                    if lines.is_some() { self.now + IDLE_TIMEOUT } else { self.now };
                events.extend(lines.into_iter().flatten().map(|line| Event::Line(link, line)));
            } else if ready != 0 && !connection.established {
                connection.established = true;
                connection.expires = self.now + self.reply_timeout;
            }
            if connection.expires <= self.now {
                events.push(Event::Closed { used: connection.established });
            }
            connection.expires > self.now
        });
        if fds[1].ready != 0
            && let Some(Ok((stream, _))) = self.listener.as_ref().map(TcpListener::accept)
        {
            stream.set_nonblocking(true)?;
            self.accepted += 1;
            let connection = Connection::new(stream, self.now + IDLE_TIMEOUT);
            self.connections.insert(Link::Accepted(self.accepted), connection);
        }
        events.extend((fds[0].ready != 0).then_some(Event::Stdin));
        Ok(events)
    }
}

struct Connection {
    stream: TcpStream,
    established: bool,
    /// It is closed if nothing arrives until then.
    expires: Instant,
    input: Vec<u8>,
    output: Vec<u8>,
}

impl Connection {
    fn new(stream: TcpStream, expires: Instant) -> Self {
        _ = stream.set_nodelay(true);
        Self { stream, established: false, expires, input: Vec::new(), output: Vec::new() }
    }

    /// Errors are left for the next read to find.
    fn flush(&mut self) {
        if self.established && !self.output.is_empty() {
            let written = self.stream.write(&self.output).unwrap_or(0);
            self.output.drain(..written);
        }
    }
}

/// Reads once, and returns the lines that are now complete, or `None` if the source has ended.
pub fn read_lines(source: &mut impl Read, input: &mut Vec<u8>) -> Option<Vec<String>> {
    let mut buffer = [0; 1 << 16];
    match source.read(&mut buffer) {
        Ok(count @ 1..) => input.extend(&buffer[..count]),
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
        _ => return None,
    }
    let end = input.iter().rposition(|&byte| byte == b'\n').map_or(0, |at| at + 1);
    Some(String::from_utf8_lossy(input.drain(..end).as_slice()).lines().map(Into::into).collect())
}

/// Begins to connect, which the standard library cannot do without blocking.
fn dial(to: SocketAddrV4) -> Result<TcpStream> {
    let address =
        [&AF_INET.to_ne_bytes()[..], &to.port().to_be_bytes(), &to.ip().octets(), &[0; 8]].concat();
    // SAFETY: the descriptor is new, and `address` has the 16 bytes of a `sockaddr_in`.
    unsafe {
        let fd @ 0.. = socket(AF_INET.into(), SOCK_STREAM_NONBLOCK, 0) else {
            return Err(Error::last_os_error());
        };
        let stream = TcpStream::from_raw_fd(fd);
        let done = connect(fd, address.as_ptr(), 16) == 0;
        let error = Error::last_os_error();
        if done || error.raw_os_error() == Some(EINPROGRESS) { Ok(stream) } else { Err(error) }
    }
}

const AF_INET: u16 = 2;
const SOCK_STREAM_NONBLOCK: i32 = 0o4001;
const EINPROGRESS: i32 = 115;
const POLLIN: i16 = 1;
const POLLOUT: i16 = 4;

#[repr(C)]
struct PollFd {
    fd: i32,
    events: i16,
    ready: i16,
}

unsafe extern "C" {
    fn socket(domain: i32, kind: i32, protocol: i32) -> i32;
    fn connect(fd: i32, address: *const u8, length: u32) -> i32;
    fn poll(fds: *mut PollFd, count: usize, timeout_ms: i32) -> i32;
}
