//! The network of a world: TCP connections and UDP datagrams that the tracer carries.
//!
//! ```text
//! program a ── Unix socket ── tracer ── packets, each with its time ── tracer ── Unix socket ── b
//! ```
//!
//! Each socket of a program is a Unix socket, so the kernel keeps its readiness for poll and epoll.
//! The tracer keeps its addresses, options and error, and decides when something arrives.

pub(crate) mod addresses;
mod capture;
mod connection;
pub(crate) mod control;
mod datagrams;
pub(crate) mod interfaces;
mod links;
mod opening;
mod options;
mod segments;
mod sockets;
pub(crate) mod storms;
mod unix;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::os::fd::OwnedFd;

use nix::sys::epoll::{Epoll, EpollCreateFlags};

use crate::requests::Link;
use crate::storms::{Listed, Stall};
use crate::tracer::tables::Id;
pub(crate) use capture::Capture;
use connection::{Connection, Side};
pub(crate) use datagrams::Datagram;
use datagrams::Packet;
use links::Links;
pub(crate) use sockets::{Protocol, Socket, key_of};

/// A scheduled network event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// A connection is opened, or one of its segments arrives or is sent again.
    Connection(Id),
    /// One end of a connection may have to send a keepalive probe.
    Keepalive(Id, Side),
    /// A datagram arrives.
    Packet(u64),
}

/// The network.
pub(crate) struct Network {
    pub(crate) links: Links,
    pub(crate) capture: Option<Capture>,
    /// The time at which the run began, from which the times of storms count.
    pub(crate) began: u64,
    /// The decisions that storms follow, as far as they are given.
    pub(crate) listed: Listed,
    /// The active parts of an election storm.
    pub(crate) stalls: Option<storms::Stalls>,
    pub(crate) crashes: Option<storms::Crashes>,
    /// The entries of the agenda for the ends of stalls.
    stalled: BTreeSet<(u64, Event)>,
    /// The stalls of a storm that has ended, until the first program has fetched them.
    ended_stalls: Vec<Stall>,
    /// For each node, the other node from which something has arrived last.
    pub(crate) last_senders: BTreeMap<u16, u16>,
    /// For each node, the number of its TCP segments that have arrived.
    sent_segments: BTreeMap<u16, u64>,
    /// For each node, the number of its attempts to connect that have failed.
    failed_connections: BTreeMap<u16, u64>,
    /// For each node, the number of datagrams that it has sent.
    sent_datagrams: BTreeMap<u16, u64>,
    /// By [`key_of`], which differs from run to run: the order of keys must never matter.
    sockets: HashMap<u64, Socket>,
    sockets_made: usize,
    valid_options: options::ValidOptions,
    /// The sockets that are bound to each port of a node, oldest first. Some may have been closed.
    bound: BTreeMap<(Protocol, u16, u16), Vec<u64>>,
    /// The next ephemeral port of each node.
    ports: BTreeMap<u16, u16>,
    connections: BTreeMap<Id, Connection>,
    packets: BTreeMap<u64, Packet>,
    /// Counter for the ids of connections, packets and socket names.
    serial: u64,
    /// Reports when the tracer's ends of the sockets become readable.
    watcher: Epoll,
    /// Upper bound on the system calls made since `watcher` was last polled; `None` if no thread has run.
    calls: Option<usize>,
    /// The socket at which programs' sockets are connected to the tracer.
    gate: OwnedFd,
    agenda: BTreeSet<(u64, Event)>,
    /// Arrivals on links that are held.
    overdue: BTreeSet<Event>,
    /// Connections with data that did not fit into the receiver's buffer.
    full: BTreeSet<Id>,
    /// Nodes on which a connection got an error.
    nodes_with_errors: BTreeSet<u16>,
    /// Buffer for one segment.
    buffer: Vec<u8>,
}

fn error<T>(errno: i32) -> io::Result<T> {
    Err(io::Error::from_raw_os_error(errno))
}

impl Network {
    pub(crate) fn new(seed: u64, listed: Listed, capture: Option<Capture>) -> io::Result<Network> {
        Ok(Network {
            links: Links::new(seed),
            capture,
            began: 0,
            listed,
            stalled: BTreeSet::new(),
            stalls: None,
            crashes: None,
            ended_stalls: Vec::new(),
            last_senders: BTreeMap::new(),
            sent_segments: BTreeMap::new(),
            failed_connections: BTreeMap::new(),
            sent_datagrams: BTreeMap::new(),
            sockets: HashMap::new(),
            sockets_made: 0,
            valid_options: options::ValidOptions::default(),
            bound: BTreeMap::new(),
            ports: BTreeMap::new(),
            connections: BTreeMap::new(),
            packets: BTreeMap::new(),
            serial: 0,
            watcher: Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?,
            calls: None,
            gate: unix::create_tracer_listener()?,
            agenda: BTreeSet::new(),
            overdue: BTreeSet::new(),
            full: BTreeSet::new(),
            nodes_with_errors: BTreeSet::new(),
            buffer: vec![0; 64 << 10],
        })
    }

    fn note_arrival(&mut self, (from, to): (u16, u16)) {
        if from != to && from > 0 {
            self.last_senders.insert(to, from);
        }
    }

    /// The content of /proc/net/netstat, with the only one of its counters that a world keeps.
    pub(crate) fn netstat(&self, node: u16) -> String {
        let sent = self.sent_segments.get(&node).unwrap_or(&0);
        format!("TcpExt: TCPOrigDataSent\nTcpExt: {sent}\n")
    }

    /// The content of /proc/net/snmp, with the two of its counters that a world keeps.
    pub(crate) fn snmp(&self, node: u16) -> String {
        let failed = self.failed_connections.get(&node).unwrap_or(&0);
        let sent = self.sent_datagrams.get(&node).unwrap_or(&0);
        format!("Tcp: AttemptFails\nTcp: {failed}\nUdp: OutDatagrams\nUdp: {sent}\n")
    }

    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    /// The time of the next event.
    pub(crate) fn next_event(&self) -> Option<u64> {
        let crash = self.crashes.as_ref().and_then(|it| Some(self.began + it.next_time()?));
        self.agenda.first().map(|(time, _)| *time).into_iter().chain(crash).min()
    }

    /// Notes that a thread has run, and has made at most `calls` writes.
    pub(crate) fn note_calls(&mut self, calls: usize) {
        self.calls = Some(calls.saturating_add(self.calls.unwrap_or(0)));
    }

    /// Collects what programs have sent, and delivers what is due. Returns false if no socket can have changed since
    /// the last call.
    pub(crate) fn collect_and_deliver(&mut self, now: u64) -> io::Result<bool> {
        let has_changed = self.calls.is_some() || self.next_event().is_some_and(|time| time <= now);
        if self.calls.is_some() {
            self.collect(now)?;
            for id in std::mem::take(&mut self.full) {
                self.advance(now, id)?;
            }
        }
        while let Some(&(time, event)) = self.agenda.first()
            && time <= now
        {
            self.agenda.pop_first();
            match event {
                Event::Connection(id) => self.advance(now, id)?,
                Event::Keepalive(id, side) => self.keep_alive(time, id, side),
                Event::Packet(number) => self.packet_arrives(now, number)?,
            }
        }
        Ok(has_changed)
    }

    /// The nodes on which a connection got an error since the last call.
    pub(crate) fn take_nodes_with_errors(&mut self) -> BTreeSet<u16> {
        std::mem::take(&mut self.nodes_with_errors)
    }

    /// Keeps the data on exactly these links back, and delivers the data of other links.
    pub(crate) fn hold_links(&mut self, now: u64, links: BTreeSet<(u16, u16)>) {
        self.links.held = links;
        self.agenda.extend(std::mem::take(&mut self.overdue).into_iter().map(|event| (now, event)));
    }

    /// Whether a hold or a storm keeps an arrival on this link back. If so, the event happens again later.
    fn keeps_back(&mut self, now: u64, link: Link, event: Event) -> bool {
        if self.links.held.contains(&link) {
            self.overdue.insert(event);
            return true;
        }
        let until = self.stalls.as_mut().and_then(|it| it.stalled_until(now - self.began, link));
        let entry = until.map(|until| (self.began + until, event));
        self.stalled.extend(entry);
        self.agenda.extend(entry);
        entry.is_some()
    }

    /// Decides again on the arrivals that a storm has kept back. An outdated entry of the agenda would end a thread's
    /// turn, so the run would differ from one with listed stalls.
    fn retry_stalled(&mut self, now: u64) {
        for (until, event) in std::mem::take(&mut self.stalled) {
            if until > now && self.agenda.remove(&(until, event)) {
                self.agenda.insert((now, event));
            }
        }
    }

    /// Shows a message that a program has sent to the storms.
    fn note_message(&mut self, now: u64, link: Link) {
        self.crashes.iter_mut().for_each(|crashes| crashes.note_message(now - self.began, link));
        if self.stalls.as_mut().is_some_and(|stalls| stalls.note_message(now - self.began, link)) {
            self.retry_stalled(now);
        }
    }

    /// Opens the links that a storm has stalled. Returns the stalls of the storms that have ended.
    pub(crate) fn end_stalls(&mut self, now: u64) -> &mut Vec<Stall> {
        self.ended_stalls
            .extend(self.stalls.take().into_iter().flat_map(|it| it.end(now - self.began)));
        self.retry_stalled(now);
        &mut self.ended_stalls
    }

    pub(crate) fn power_on(&mut self, node: u16) {
        self.links.off.remove(&node);
    }
}
