//! Records what programs send, and writes it as a pcap file.
//!
//! A packet has the time at which it was sent, whether it arrived or not. The world carries no
//! headers, handshakes or acknowledgements, so those in the file are made up, always for IPv4.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use etherparse::PacketBuilder;

use super::connection::{Part, Side};
use crate::api::places::address;
use crate::clock::{SECOND, WALL_START};
use crate::events::Message;
use crate::requests::Link;
use crate::tracer::tables::Id;

/// The header of a pcap file: times in nanoseconds, version 2.4, and packets that begin with IP.
const HEADER: [u32; 6] = [0xa1b2_3c4d, 0x0004_0002, 0, 0, 1 << 16, 101];
/// Limits on the size of the capture file and on the number of messages.
const BYTES_MAX: usize = 512 << 20;
const MESSAGES_MAX: usize = 1_000_000;
/// Maximum payload of one packet, in bytes.
const SEGMENT_MAX: usize = 60_000;
const TIME_TO_LIVE: u8 = 64;

/// One end of a connection.
#[derive(Default)]
struct Sender {
    node: u16,
    port: u16,
    sequence: u32,
    /// The indices of this end's messages that are still in flight.
    under_way: VecDeque<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Flag {
    Syn,
    Push,
    Fin,
    Reset,
}

/// The recording. After an error or a limit nothing more is recorded.
pub(crate) struct Capture {
    file: BufWriter<File>,
    written: usize,
    error: Option<io::Error>,
    messages: Vec<Message>,
    /// By [`Side`].
    connections: BTreeMap<Id, [Sender; 2]>,
}

impl Capture {
    pub(crate) fn create(path: &Path) -> io::Result<Capture> {
        let mut file = BufWriter::new(File::create(path)?);
        file.write_all(HEADER.map(u32::to_le_bytes).as_flattened())?;
        Ok(Capture {
            file,
            written: 0,
            error: None,
            messages: Vec::new(),
            connections: BTreeMap::new(),
        })
    }

    pub(crate) fn is_full(&self) -> bool {
        self.written > BYTES_MAX || self.messages.len() >= MESSAGES_MAX
    }

    pub(crate) fn finish(mut self) -> io::Result<Vec<Message>> {
        self.error.map_or_else(|| self.file.flush(), Err).map(|()| self.messages)
    }

    /// Records a part that one end sends. `ends` has the node and the port of each [`Side`].
    pub(super) fn record_segment(
        &mut self,
        now: u64,
        (id, from): (Id, Side),
        ends: [(u16, u16); 2],
        part: &Part,
    ) {
        if self.is_full() {
            return;
        }
        let known = self.connections.remove(&id);
        let mut senders = known.unwrap_or_else(|| {
            let mut senders = ends.map(|(node, port)| Sender { node, port, ..Sender::default() });
            for side in Side::BOTH {
                self.write_tcp(now, &mut senders, side, Flag::Syn, &[]);
            }
            senders
        });
        match part {
            Part::Data(data) => {
                for chunk in data.chunks(SEGMENT_MAX) {
                    self.write_tcp(now, &mut senders, from, Flag::Push, chunk);
                }
                let route = (ends[from as usize].0, ends[from.other() as usize].0);
                senders[from as usize].under_way.push_back(self.messages.len());
                self.add_message(now, route, data.len(), None);
            }
            Part::End => self.write_tcp(now, &mut senders, from, Flag::Fin, &[]),
            Part::Reset => self.write_tcp(now, &mut senders, from, Flag::Reset, &[]),
        }
        self.connections.insert(id, senders);
    }

    /// Notes that the oldest data of one end has arrived, or has met no socket.
    pub(super) fn record_delivery(&mut self, (id, from): (Id, Side), arrival: Option<u64>) {
        let sender = self.connections.get_mut(&id).map(|senders| &mut senders[from as usize]);
        if let Some(position) = sender.and_then(|sender| sender.under_way.pop_front()) {
            self.messages[position].arrival = arrival.map(u64::cast_signed);
        }
    }

    pub(super) fn record_datagram(
        &mut self,
        now: u64,
        route: Link,
        ports: (u16, u16),
        data: &[u8],
        arrival: Option<u64>,
    ) {
        if self.is_full() {
            return;
        }
        let builder =
            PacketBuilder::ipv4(address(route.0).octets(), address(route.1).octets(), TIME_TO_LIVE);
        let mut packet = Vec::new();
        let built =
            builder.udp(ports.0, ports.1).write(&mut packet, &data[..data.len().min(SEGMENT_MAX)]);
        self.write(now, built.map(|()| packet).map_err(io::Error::other));
        self.add_message(now, route, data.len(), arrival);
    }

    fn add_message(&mut self, now: u64, (from, to): Link, size: usize, arrival: Option<u64>) {
        let arrival = arrival.map(u64::cast_signed);
        self.messages.push(Message { time: now.cast_signed(), arrival, from, to, size });
    }

    fn write_tcp(
        &mut self,
        now: u64,
        senders: &mut [Sender; 2],
        from: Side,
        flag: Flag,
        data: &[u8],
    ) {
        let sender = &senders[from as usize];
        let receiver = &senders[from.other() as usize];
        let builder = PacketBuilder::ipv4(
            address(sender.node).octets(),
            address(receiver.node).octets(),
            TIME_TO_LIVE,
        )
        .tcp(sender.port, receiver.port, sender.sequence, u16::MAX);
        let is_first = flag == Flag::Syn && from == Side::Client;
        let builder = if is_first { builder } else { builder.ack(receiver.sequence) };
        let builder = match flag {
            Flag::Syn => builder.syn(),
            Flag::Push => builder.psh(),
            Flag::Fin => builder.fin(),
            Flag::Reset => builder.rst(),
        };
        let mut packet = Vec::new();
        let built = builder.write(&mut packet, data);
        self.write(now, built.map(|()| packet).map_err(io::Error::other));
        let used = data.len() as u32 + u32::from(matches!(flag, Flag::Syn | Flag::Fin));
        let sequence = &mut senders[from as usize].sequence;
        *sequence = sequence.wrapping_add(used);
    }

    fn write(&mut self, now: u64, packet: io::Result<Vec<u8>>) {
        let time = WALL_START + now;
        let written = packet.and_then(|packet| {
            let length = packet.len() as u32;
            let header = [(time / SECOND) as u32, (time % SECOND) as u32, length, length];
            self.written += packet.len();
            self.file.write_all(header.map(u32::to_le_bytes).as_flattened())?;
            self.file.write_all(&packet)
        });
        self.error = self.error.take().or(written.err());
    }
}
