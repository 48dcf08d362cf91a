//! Carries the segments of open connections, and ends connections as TCP does.
//!
//! A segment on a cut link is sent again after 0.2 s, and then after twice the time. Acknowledgements
//! are not carried, so only cuts in the direction of the data hold it up.

use std::collections::BTreeMap;
use std::io;

use libc::{ECONNRESET, ETIMEDOUT};
use nix::sys::epoll::{EpollEvent, EpollFlags};

use super::connection::{Delivery, Part, Side};
use super::links::resend_delay;
use super::options::Options;
use super::{Event, Network, unix};
use crate::clock::SECOND;
use crate::requests::{LinkConditions, PacketFaults};
use crate::tracer::tables::Id;

/// Time after which Linux stops retransmitting a segment by default (`tcp_retries2`).
const GIVE_UP: u64 = 924 * SECOND;
/// Longest time after the end of a loss until a lost segment is sent again.
const AFTER_LOSS_MAX: u64 = 3 * SECOND;
/// Maximum number of sockets whose data is collected with one call.
const BATCH: usize = 64;

/// The events that the watcher reports for one end of a connection.
pub(super) fn epoll_interest(id: Id, side: Side) -> EpollEvent {
    EpollEvent::new(
        EpollFlags::EPOLLIN | EpollFlags::EPOLLRDHUP | EpollFlags::EPOLLET,
        u64::from(id) << 1 | side as u64,
    )
}

impl Network {
    /// Replaces the conditions of all links. A segment's retransmissions were drawn when it was sent, as if the loss
    /// would last, so they are cut short on a link that is healthy now.
    pub(crate) fn set_link_conditions(
        &mut self,
        now: u64,
        links: BTreeMap<u32, (LinkConditions, PacketFaults)>,
    ) {
        self.links.set_conditions(now, links);
        let latest = now + AFTER_LOSS_MAX;
        for (&id, connection) in &mut self.connections {
            for side in Side::BOTH {
                let is_healthy = !self.links.is_shaped(connection.route(side));
                let end = &mut connection.ends[side as usize];
                if is_healthy && end.held.is_none() && end.limit_arrival_times(latest) {
                    self.agenda.insert((latest, Event::Connection(id)));
                }
            }
        }
    }

    /// Collects the data that programs have sent.
    pub(super) fn collect(&mut self, now: u64) -> io::Result<()> {
        let writes = self.calls.take().unwrap_or(0);
        loop {
            let mut events = [EpollEvent::empty(); BATCH];
            let count = self.watcher.wait(&mut events, 0_u8)?;
            // The kernel reports them in an order of its own.
            events[..count].sort_unstable_by_key(EpollEvent::data);
            for event in &events[..count] {
                let side = Side::BOTH[(event.data() & 1) as usize];
                let may_end = event.events() != EpollFlags::EPOLLIN;
                self.collect_from(now, (event.data() >> 1) as Id, side, writes, may_end)?;
            }
            if count < BATCH {
                return Ok(());
            }
        }
    }

    fn collect_from(
        &mut self,
        now: u64,
        id: Id,
        side: Side,
        writes: usize,
        may_end: bool,
    ) -> io::Result<()> {
        while let Some(connection) = self.connections.get_mut(&id) {
            let route = connection.route(side);
            let client = &connection.ends[Side::Client as usize];
            let ports = self.capture.as_ref().and_then(|_| self.sockets.get(&client.socket)).map(
                |socket| {
                    [socket.local, socket.peer]
                        .map(|address| address.map_or(0, |address| address.port()))
                },
            );
            let ends = Side::BOTH.map(|side| {
                (connection.ends[side as usize].node, ports.unwrap_or_default()[side as usize])
            });
            let end = &mut connection.ends[side as usize];
            let Some(mut part) = end.receive(&mut self.buffer, writes) else { break };
            let size = if let Part::Data(data) = &part { data.len() } else { 0 };
            if part == Part::End
                && self
                    .sockets
                    .get(&end.socket)
                    .is_some_and(|socket| socket.options.resets_at_close())
                && end.file.as_ref().is_some_and(unix::is_hung_up)
            {
                part = Part::Reset;
            }
            if let Some(capture) = &mut self.capture {
                capture.record_segment(now, (id, side), ends, &part);
            }
            let Some(due) = self.links.schedule_segment(now, route, size) else {
                for side in Side::BOTH {
                    self.abort(id, side, ECONNRESET);
                }
                self.connections.remove(&id);
                return Ok(());
            };
            self.agenda.insert((end.send(due, part), Event::Connection(id)));
            let blocked = end.file.as_ref().filter(|_| end.is_finished || !end.has_room());
            let is_blocked = blocked.map(|file| self.watcher.delete(file)).transpose()?.is_some();
            if size > 0 {
                self.note_message(now, route);
            }
            // A short read has taken everything.
            if is_blocked || size < self.buffer.len() && !may_end {
                break;
            }
        }
        Ok(())
    }

    /// Continues one connection: opens it, or delivers what is due.
    pub(super) fn advance(&mut self, now: u64, id: Id) -> io::Result<()> {
        if self.is_opening(id) {
            return self.open(now, id);
        }
        for side in Side::BOTH {
            let Some(connection) = self.connections.get(&id) else { return Ok(()) };
            let had_room = connection.ends[side as usize].has_room();
            while self.deliver_next(now, id, side) {}
            let end = self.connections.get(&id).map(|connection| &connection.ends[side as usize]);
            if let Some(end) = end.filter(|end| !had_room && end.has_room() && !end.is_finished)
                && let Some(file) = &end.file
            {
                self.watcher.add(file, epoll_interest(id, side))?;
                self.collect_from(now, id, side, usize::MAX, true)?;
            }
        }
        if self.connections.get(&id).is_some_and(|connection| connection.is_over()) {
            self.connections.remove(&id);
        }
        Ok(())
    }

    /// Delivers the next segment of one end if it is due. Returns whether another may follow.
    fn deliver_next(&mut self, now: u64, id: Id, from: Side) -> bool {
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        let route = connection.route(from);
        let Some(due) = connection.ends[from as usize].next_due_time() else { return false };
        if due > now {
            self.agenda.insert((due, Event::Connection(id)));
            return false;
        }
        if self.keeps_back(now, route, Event::Connection(id)) {
            return false;
        }
        let Some(connection) = self.connections.get_mut(&id) else { return false };
        if !self.links.admit_packet(route, connection.opened) {
            self.hold(now, id, from);
            return false;
        }
        let delivery = connection.deliver(now, from);
        if let Some(capture) = self.capture.as_mut().filter(|_| delivery != Delivery::NoRoom) {
            capture.record_delivery((id, from), (delivery == Delivery::Done).then_some(now));
        }
        match delivery {
            Delivery::Done => {
                *self.sent_segments.entry(route.0).or_default() += 1;
                self.note_arrival(route);
            }
            Delivery::NoRoom => {
                self.full.insert(id);
                return false;
            }
            Delivery::NoSocket => self.answer_with_reset(now, id, from.other()),
            Delivery::Reset => self.abort(id, from.other(), ECONNRESET),
        }
        true
    }

    fn options(&self, id: Id, side: Side) -> Option<&Options> {
        let key = self.connections.get(&id)?.ends[side as usize].socket;
        self.sockets.get(&key).map(|socket| &socket.options)
    }

    /// Schedules the retransmission of a segment that the link dropped, or gives up.
    fn hold(&mut self, now: u64, id: Id, from: Side) {
        let timeout = self.options(id, from).and_then(Options::user_timeout).unwrap_or(GIVE_UP);
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = &mut connection.ends[from as usize];
        let (attempts, since) = end.held.unwrap_or((0, now));
        if now >= since + timeout || end.file.is_none() {
            return self.abort(id, from, ETIMEDOUT);
        }
        end.held = Some((attempts + 1, since));
        let due = (now + resend_delay(attempts)).min(since + timeout);
        end.postpone(due);
        self.agenda.insert((due, Event::Connection(id)));
    }

    /// Tells the other end that this one has no socket any more.
    fn answer_with_reset(&mut self, now: u64, id: Id, side: Side) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let due = now + self.links.latency(connection.route(side));
        let end = &mut connection.ends[side as usize];
        if !end.has_reset {
            self.agenda.insert((end.send(due, Part::Reset), Event::Connection(id)));
        }
    }

    /// Lets one end forget the connection. Its program gets an error, and the other end nothing.
    fn abort(&mut self, id: Id, side: Side, errno: i32) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let end = &mut connection.ends[side as usize];
        end.drop_segments();
        (end.is_finished, end.has_reset) = (true, false);
        let Some(file) = end.file.take() else { return };
        if errno == ECONNRESET {
            *self.links.packets.connections_reset.entry(end.node).or_default() += 1;
        }
        let Some(socket) = self.sockets.get_mut(&end.socket) else { return };
        socket.peer = socket.peer.filter(|_| super::opening::is_unaccepted(end.socket));
        if end.has_heard_end && errno == ECONNRESET {
            // Reads go on to return the end, and writes fail with EPIPE.
            unix::drain(&file, &mut self.buffer);
        } else {
            socket.error = errno;
            self.nodes_with_errors.insert(end.node);
        }
    }

    /// Schedules the next keepalive check of one end, after a change of its options.
    pub(super) fn plan_keepalive(&mut self, now: u64, id: Id, side: Side) {
        let idle = self.options(id, side).and_then(Options::keepalive).map(|probes| probes.idle);
        let Some(connection) = self.connections.get_mut(&id).filter(|open| open.opening.is_none())
        else {
            return;
        };
        let end = &mut connection.ends[side as usize];
        let due = idle.map(|idle| now.max(end.heard + idle));
        self.move_keepalive(id, side, due);
    }

    fn move_keepalive(&mut self, id: Id, side: Side, due: Option<u64>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let event = Event::Keepalive(id, side);
        if let Some(before) =
            std::mem::replace(&mut connection.ends[side as usize].keepalive.1, due)
        {
            self.agenda.remove(&(before, event));
        }
        self.agenda.extend(due.map(|due| (due, event)));
    }

    /// Sends a keepalive probe if the connection was idle for long enough.
    pub(super) fn keep_alive(&mut self, now: u64, id: Id, side: Side) {
        let Some(options) = self.options(id, side) else { return };
        let Some(settings) = options.keepalive() else { return };
        let timeout = options.user_timeout();
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let routes = [side, side.other()].map(|from| connection.route(from));
        let peer = &connection.ends[side.other() as usize].file;
        let is_known = peer.as_ref().is_some_and(|file| !unix::is_hung_up(file));
        let end = &mut connection.ends[side as usize];
        if end.file.as_ref().is_none_or(unix::is_hung_up) {
            return;
        }
        let unanswered = end.keepalive.0;
        let gives_up = match timeout {
            Some(timeout) => unanswered > 0 && now >= end.heard + timeout,
            None => unanswered >= settings.probes,
        };
        let next = if now < end.heard + settings.idle {
            end.heard + settings.idle
        } else if end.next_due_time().is_some() {
            now + settings.idle
        } else if gives_up {
            self.abort(id, side, ETIMEDOUT);
            self.agenda.insert((now, Event::Connection(id)));
            return;
        } else if !routes.into_iter().all(|route| self.links.admit_packet(route, connection.opened))
        {
            end.keepalive.0 += 1;
            now + settings.interval
        } else if is_known {
            (end.heard, end.keepalive.0) = (now, 0);
            now + settings.idle
        } else {
            return self.answer_with_reset(now, id, side.other());
        };
        self.move_keepalive(id, side, Some(next));
    }

    /// Drops a node's connections without notifying its peers. Segments that it has sent still arrive, unless they need
    /// a retransmission.
    pub(crate) fn power_off(&mut self, now: u64, node: u16) -> io::Result<()> {
        // The turn of the caller is not over, so its calls were not counted yet.
        self.note_calls(usize::MAX);
        self.collect(now)?;
        self.links.off.insert(node);
        self.connections.retain(|_, connection| {
            for end in connection.ends.iter_mut().filter(|end| end.node == node) {
                end.is_finished |= connection.opening.is_none();
                end.file = None;
                if end.held.is_some() {
                    end.drop_segments();
                }
            }
            let is_own_attempt =
                connection.opening.is_some() && connection.route(Side::Client).0 == node;
            !is_own_attempt && !connection.is_over()
        });
        Ok(())
    }
}
