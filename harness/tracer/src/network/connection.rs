//! One connection: its two ends, and what each has sent.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;

use super::unix;

/// Maximum number of bytes in flight in one direction; beyond that the sender has to wait.
const WINDOW: usize = 256 << 10;

/// Kernel memory that may stay in use after the tracer has read the data. A socket with up to 52 KiB
/// is still writable.
const PEEKED_MAX: usize = 48 << 10;
/// Maximum kernel memory that one write takes, besides twice the size of its data.
const WRITE_OVERHEAD: usize = 1280;

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Side {
    /// The end that opened it.
    Client = 0,
    /// The end that accepted it.
    Server = 1,
}

impl Side {
    pub(super) const BOTH: [Side; 2] = [Side::Client, Side::Server];

    pub(super) fn other(self) -> Side {
        Side::BOTH[1 - self as usize]
    }
}

/// A unit of a TCP stream: data, a close or a reset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Part {
    Data(Vec<u8>),
    /// The sender closed its end, or will send nothing more (FIN).
    End,
    /// The sender no longer has this connection (RST).
    Reset,
}

/// The state of a connection that is not open yet.
pub(super) struct Opening {
    pub(super) attempt: u32,
    pub(super) to: SocketAddr,
    /// The socket of a program that waits in connect(2). It is attached to the tracer only when the
    /// connection is open, so that the program can use it again after a failure.
    pub(super) waiting: Option<OwnedFd>,
}

/// One end, and the segments on their way from it.
#[derive(Default)]
pub(super) struct End {
    pub(super) node: u16,
    /// The key of the program's socket.
    pub(super) socket: u64,
    /// The tracer's end of that socket; none if the node has forgotten the connection.
    pub(super) file: Option<OwnedFd>,
    /// Bytes that the tracer has peeked at, and that are still in the socket.
    peeked: usize,
    /// Upper bound on the kernel memory that the `peeked` bytes take.
    peeked_cost: usize,
    segments: VecDeque<(u64, Part)>,
    bytes: usize,
    /// Arrival of the last segment; later ones do not overtake it.
    last: u64,
    /// Failed attempts to send the first segment, and the time of the first one.
    pub(super) held: Option<(u32, u64)>,
    /// Bytes of the first segment that the receiver already has.
    delivered: usize,
    /// Whether the program will send nothing more.
    pub(super) is_finished: bool,
    /// Whether this end has received the other end's FIN.
    pub(super) has_heard_end: bool,
    /// Whether it has answered with a reset.
    pub(super) has_reset: bool,
    /// The time at which this end last received something from the other.
    pub(super) heard: u64,
    /// Number of unanswered keepalive probes, and the time of the next check.
    pub(super) keepalive: (u64, Option<u64>),
}

/// The result of a delivery.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    Done,
    /// The receiver has no room for all of it.
    NoRoom,
    /// The receiver has no socket for it.
    NoSocket,
    /// It is a reset.
    Reset,
}

pub(super) struct Connection {
    pub(super) opening: Option<Opening>,
    /// The time of the last attempt to open it.
    pub(super) opened: u64,
    /// By [`Side`].
    pub(super) ends: [End; 2],
}

impl End {
    pub(super) fn new(node: u16, socket: u64) -> End {
        End { node, socket, ..End::default() }
    }

    /// Takes over the next part of what the program sent, if there is room. It has made at most
    /// so many writes since the last time.
    ///
    /// Removing data from a Unix socket wakes its writer with EPOLLOUT, which TCP does only after a
    /// full buffer. So data is removed in batches.
    pub(super) fn receive(&mut self, buffer: &mut [u8], writes: usize) -> Option<Part> {
        let file = self.file.as_ref().filter(|_| self.has_room() && !self.is_finished)?;
        let part = match unix::peek(file, buffer) {
            Err(Errno::EAGAIN) => return None,
            Ok(0) => Part::End,
            Ok(count) => {
                self.peeked += count;
                self.peeked_cost += 2 * count + count.min(writes) * WRITE_OVERHEAD;
                Part::Data(buffer[..count].to_vec())
            }
            // The program closed its socket without reading everything.
            Err(_) => Part::Reset,
        };
        self.is_finished = !matches!(part, Part::Data(_));
        if self.is_finished || self.peeked_cost > PEEKED_MAX {
            while self.peeked > 0 {
                let length = self.peeked.min(buffer.len());
                let Ok(count @ 1..) = unix::receive(file, &mut buffer[..length]) else { break };
                self.peeked -= count;
            }
            // The kernel frees the memory of a write only with its last byte.
            let may_be_cut = matches!(&part, Part::Data(data) if data.len() == buffer.len());
            self.peeked_cost = if may_be_cut { PEEKED_MAX } else { 0 };
        }
        Some(part)
    }

    /// Queues a part that arrives at `due`, or after the one before it. Returns the time.
    pub(super) fn send(&mut self, due: u64, part: Part) -> u64 {
        if let Part::Data(data) = &part {
            self.bytes += data.len();
        }
        self.has_reset |= part == Part::Reset;
        self.last = self.last.max(due);
        self.segments.push_back((self.last, part));
        self.last
    }

    pub(super) fn has_room(&self) -> bool {
        self.bytes < WINDOW
    }

    pub(super) fn next_due_time(&self) -> Option<u64> {
        self.segments.front().map(|(due, _)| *due)
    }

    /// Postpones the next segment until `due`, as a retransmission.
    pub(super) fn postpone(&mut self, due: u64) {
        self.last = self.last.max(due);
        if let Some((first, _)) = self.segments.front_mut() {
            *first = due;
        }
    }

    /// Lets all segments arrive by this time. Returns whether one was due later.
    pub(super) fn limit_arrival_times(&mut self, latest: u64) -> bool {
        self.segments.iter_mut().for_each(|(due, _)| *due = latest.min(*due));
        let was_later = self.last > latest;
        self.last = self.last.min(latest);
        was_later
    }

    /// Drops the segments on their way.
    pub(super) fn drop_segments(&mut self) {
        self.segments.clear();
        (self.bytes, self.delivered, self.last, self.held) = (0, 0, 0, None);
    }
}

impl Connection {
    /// The nodes of the sender and of the receiver.
    pub(super) fn route(&self, from: Side) -> (u16, u16) {
        (self.ends[from as usize].node, self.ends[from.other() as usize].node)
    }

    /// Delivers the next segment.
    pub(super) fn deliver(&mut self, now: u64, from: Side) -> Delivery {
        let [client, server] = &mut self.ends;
        let (sender, receiver) =
            if from == Side::Client { (client, server) } else { (server, client) };
        sender.held = None;
        for end in [&mut *sender, &mut *receiver] {
            (end.heard, end.keepalive.0) = (now, 0);
        }
        let delivery = match (sender.segments.front(), &receiver.file) {
            (None, _) => Delivery::Done,
            (Some((_, Part::Reset)), _) => Delivery::Reset,
            (Some(_), None) => Delivery::NoSocket,
            (Some((_, Part::End)), Some(file)) => {
                receiver.has_heard_end = true;
                // SAFETY: passes numbers only. Fails only if the receiver has gone.
                unsafe { libc::shutdown(file.as_raw_fd(), libc::SHUT_WR) };
                Delivery::Done
            }
            (Some((_, Part::Data(data))), Some(file)) => {
                match unix::send(file, &data[sender.delivered..]) {
                    Ok(count) if sender.delivered + count < data.len() => {
                        sender.delivered += count;
                        return Delivery::NoRoom;
                    }
                    Err(Errno::EAGAIN) => return Delivery::NoRoom,
                    Err(_) if unix::is_hung_up(file) => Delivery::NoSocket,
                    // A program that has shut down reading does not get the data.
                    Ok(_) | Err(_) => Delivery::Done,
                }
            }
        };
        if let Some((_, Part::Data(data))) = sender.segments.pop_front() {
            sender.bytes -= data.len();
            sender.delivered = 0;
        }
        delivery
    }

    /// Whether nothing can happen any more.
    pub(super) fn is_over(&self) -> bool {
        self.opening.is_none()
            && self.ends.iter().all(|end| end.is_finished && end.segments.is_empty())
    }
}
