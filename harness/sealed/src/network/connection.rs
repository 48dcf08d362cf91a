//! One connection: what is under way in each direction.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddrV4;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use super::send;

/// Most bytes under way in one direction; beyond them the sender has to wait.
const WINDOW: usize = 256 << 10;

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    /// The end that opened it.
    Client = 0,
    /// The end that accepted it.
    Server = 1,
}

impl Side {
    pub(crate) fn other(self) -> Side {
        match self {
            Side::Client => Side::Server,
            Side::Server => Side::Client,
        }
    }

    pub(super) fn from_bit(number: u64) -> Side {
        if number & 1 == 0 { Side::Client } else { Side::Server }
    }
}

/// A part of what a program sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Part {
    Data(Vec<u8>),
    /// It closed its end, or will not send any more.
    End,
    /// It closed its end without reading everything.
    Reset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Opening { attempt: u32 },
    Open,
    Failed(i32),
}

/// The segments on their way from one end to the other.
#[derive(Debug, Default)]
struct Flow {
    segments: VecDeque<(u64, Part)>,
    bytes: usize,
    /// Arrival of the last segment; later ones do not overtake it.
    last: u64,
    /// Failed attempts to send the first segment.
    attempts: u32,
    /// Bytes of the first segment that the receiver already has.
    delivered: usize,
    /// Whether the sender will send nothing more.
    is_finished: bool,
}

pub(super) struct Connection {
    pub(super) nodes: [u16; 2],
    pub(super) addresses: [SocketAddrV4; 2],
    pub(super) phase: Phase,
    /// The tracer's ends of both sockets.
    pub(super) ends: [Option<OwnedFd>; 2],
    /// By sender.
    flows: [Flow; 2],
}

impl Connection {
    pub(super) fn new(nodes: [u16; 2], addresses: [SocketAddrV4; 2], end: OwnedFd) -> Connection {
        Connection {
            nodes,
            addresses,
            phase: Phase::Opening { attempt: 0 },
            ends: [Some(end), None],
            flows: Default::default(),
        }
    }

    /// Whether the program closed its socket before the connection was open.
    pub(super) fn is_abandoned(&self) -> bool {
        let Some(end) = &self.ends[Side::Client as usize] else { return true };
        let mut poll = libc::pollfd { fd: end.as_raw_fd(), events: 0, revents: 0 };
        // SAFETY: one structure, and no waiting.
        unsafe { libc::poll(&raw mut poll, 1, 0) > 0 && poll.revents & libc::POLLHUP != 0 }
    }

    /// Opens the connection, and makes the client's socket writable.
    pub(super) fn establish(&mut self, server: OwnedFd) -> io::Result<()> {
        if let Some(client) = &self.ends[Side::Client as usize] {
            let mut left = super::STUFFING;
            let mut buffer = vec![0; left];
            while left > 0 {
                match receive(client.as_raw_fd(), &mut buffer[..left])? {
                    Some(0) | None => break,
                    Some(count) => left -= count,
                }
            }
        }
        self.ends[Side::Server as usize] = Some(server);
        self.phase = Phase::Open;
        Ok(())
    }

    /// Gives up. The client's socket becomes readable and writable, and has an error.
    pub(super) fn fail(&mut self, errno: i32) {
        self.phase = Phase::Failed(errno);
        self.ends = [None, None];
    }

    /// Takes over what a program sent.
    pub(super) fn receive(&mut self, from: Side, buffer: &mut [u8]) -> io::Result<Vec<Part>> {
        let mut parts = Vec::new();
        let Some(end) = &self.ends[from as usize] else { return Ok(parts) };
        let flow = &mut self.flows[from as usize];
        while flow.bytes < WINDOW && !flow.is_finished {
            match receive(end.as_raw_fd(), buffer) {
                Ok(None) => break,
                Ok(Some(0)) => {
                    flow.is_finished = true;
                    parts.push(Part::End);
                }
                Ok(Some(count)) => {
                    flow.bytes += count;
                    parts.push(Part::Data(buffer[..count].to_vec()));
                }
                Err(_) => {
                    flow.is_finished = true;
                    parts.push(Part::Reset);
                }
            }
        }
        Ok(parts)
    }

    /// Queues a part that arrives at `due`, or after the one before it. Returns the time.
    pub(super) fn send(&mut self, from: Side, due: u64, part: Part) -> u64 {
        let flow = &mut self.flows[from as usize];
        flow.last = flow.last.max(due);
        flow.segments.push_back((flow.last, part));
        flow.last
    }

    pub(super) fn has_room(&self, from: Side) -> bool {
        self.flows[from as usize].bytes < WINDOW
    }

    pub(super) fn is_finished(&self, from: Side) -> bool {
        self.flows[from as usize].is_finished
    }

    pub(super) fn due(&self, from: Side) -> Option<u64> {
        self.flows[from as usize].segments.front().map(|(due, _)| *due)
    }

    /// Failed attempts to send the next segment.
    pub(super) fn attempts(&self, from: Side) -> u32 {
        self.flows[from as usize].attempts
    }

    /// Sends the next segment again later.
    pub(super) fn postpone(&mut self, from: Side, due: u64) -> u64 {
        let flow = &mut self.flows[from as usize];
        flow.attempts += 1;
        flow.last = flow.last.max(due);
        if let Some((first, _)) = flow.segments.front_mut() {
            *first = due;
        }
        due
    }

    /// Delivers the next segment. Returns false if the receiver has no room for all of it.
    pub(super) fn deliver(&mut self, from: Side) -> io::Result<bool> {
        let to = from.other() as usize;
        let flow = &mut self.flows[from as usize];
        flow.attempts = 0;
        match flow.segments.front() {
            None => return Ok(true),
            Some((_, Part::Data(data))) => {
                if let Some(end) = &self.ends[to] {
                    match send(end.as_raw_fd(), &data[flow.delivered..]) {
                        Ok(count) if flow.delivered + count < data.len() => {
                            flow.delivered += count;
                            return Ok(false);
                        }
                        Ok(_) => {}
                        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                            return Ok(false);
                        }
                        // The receiver has closed its socket, and answers with a reset.
                        Err(_) => self.ends[from as usize] = None,
                    }
                }
                flow.bytes -= data.len();
                flow.delivered = 0;
            }
            Some((_, Part::End)) => {
                if let Some(end) = &self.ends[to] {
                    // SAFETY: passes numbers only. Fails only if the receiver has gone.
                    unsafe { libc::shutdown(end.as_raw_fd(), libc::SHUT_WR) };
                }
            }
            Some((_, Part::Reset)) => self.ends[to] = None,
        }
        flow.segments.pop_front();
        Ok(true)
    }

    /// Whether nothing can happen any more.
    pub(super) fn is_over(&self) -> bool {
        self.phase == Phase::Open
            && self.flows.iter().all(|flow| flow.segments.is_empty())
            && [Side::Client, Side::Server]
                .into_iter()
                .all(|side| self.is_finished(side) || self.ends[side as usize].is_none())
    }
}

/// Receives without waiting. Returns none if there is nothing yet.
fn receive(socket: RawFd, buffer: &mut [u8]) -> io::Result<Option<usize>> {
    // SAFETY: the pointer and the length are those of the slice.
    let count =
        unsafe { libc::recv(socket, buffer.as_mut_ptr().cast(), buffer.len(), libc::MSG_DONTWAIT) };
    match usize::try_from(count) {
        Ok(count) => Ok(Some(count)),
        Err(_) => match io::Error::last_os_error() {
            error if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            error => Err(error),
        },
    }
}
