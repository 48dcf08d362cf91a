//! Reads and writes at pipes and sockets, which must never wait in the kernel.
//!
//! A call waits in the tracer until its descriptor is ready. One that could still wait in the middle
//! is performed as a non-blocking call, and repeated for the rest of its bytes.

use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;

use libc::*;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::PollFlags;
use nix::sys::socket::{MsgFlags, getsockopt, recv, sockopt};
use nix::sys::time::TimeValLike;

use super::descriptors::{flags_of, is_blocking};
use super::memory::{
    Message, message_flags, read_address, read_bytes, total_length, write_address,
};
use super::{answer, perform, refuse};
use crate::clock::SECOND;
use crate::direct::Allowed;
use crate::scheduler::threads::poll_now;
use crate::tracer::files::Opened;
use crate::tracer::tables::{Id, Kind, Next, State, Wait, Watched};
use crate::tracer::world::{Action, READABLE, Trouble, World};

/// Number of bytes that a writable descriptor accepts without blocking (PIPE_BUF).
const WRITE_MAX: u64 = 4096;
/// Maximum number of bytes that Linux transfers in one call.
const TRANSFER_MAX: u64 = 0x7fff_f000;
/// Maximum number of bytes of a write that a full log inspects.
const LOGGED_MAX: u64 = 1 << 20;
/// Retry interval for a call whose readiness cannot be polled.
pub(super) const TRY_AGAIN: u64 = SECOND / 1_000;

const WRITABLE: PollFlags = PollFlags::POLLOUT;

pub(super) fn is_write(number: i64) -> bool {
    matches!(
        number,
        SYS_write
            | SYS_writev
            | SYS_pwritev2
            | SYS_pwrite64
            | SYS_sendto
            | SYS_sendmsg
            | SYS_sendmmsg
    )
}

pub(crate) fn is_read(number: i64) -> bool {
    matches!(
        number,
        SYS_read
            | SYS_readv
            | SYS_preadv2
            | SYS_pread64
            | SYS_recvfrom
            | SYS_recvmsg
            | SYS_recvmmsg
    )
}

pub(crate) fn is_transfer(number: i64) -> bool {
    is_read(number)
        || is_write(number)
        || matches!(number, SYS_sendfile | SYS_splice | SYS_tee | SYS_vmsplice)
}

/// The descriptors at which a call may wait, and for what.
fn awaited(number: i64, arguments: [u64; 6]) -> Vec<(i32, PollFlags)> {
    let [first, second, third, ..] = arguments.map(|argument| argument as i32);
    match number {
        SYS_splice => vec![(first, READABLE), (third, WRITABLE)],
        SYS_tee => vec![(first, READABLE), (second, WRITABLE)],
        SYS_sendfile => vec![(first, WRITABLE)],
        SYS_vmsplice => vec![(first, READABLE | WRITABLE)],
        _ => vec![(first, if is_write(number) { WRITABLE } else { READABLE })],
    }
}

pub(crate) fn is_ready(file: &OwnedFd, events: PollFlags) -> bool {
    let mut polls = [pollfd { fd: file.as_raw_fd(), events: events.bits(), revents: 0 }];
    poll_now(&mut polls);
    polls[0].revents != 0
}

/// Whether a read at a descriptor that is not ready waits, instead of failing at once.
fn read_waits(file: &OwnedFd, kind: Kind, flags: i32) -> Result<bool, Trouble> {
    if kind == Kind::Pipe {
        return Ok(flags_of(file)? & OFlag::O_ACCMODE != OFlag::O_WRONLY);
    }
    let peeked = recv(file.as_raw_fd(), &mut [0], MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT);
    Ok(peeked == Err(nix::errno::Errno::EAGAIN) && flags & (MSG_OOB | MSG_ERRQUEUE) == 0)
}

impl World {
    /// The deadline of a call at a socket with `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub(super) fn socket_deadline(&mut self, id: Id, file: &OwnedFd, events: PollFlags) -> u64 {
        let timeout = match events {
            READABLE => getsockopt(file, sockopt::ReceiveTimeout),
            _ => getsockopt(file, sockopt::SendTimeout),
        };
        let timeout = timeout
            .ok()
            .map(|timeout| timeout.num_microseconds().cast_unsigned().saturating_mul(1_000));
        self.deadline(id, timeout.filter(|timeout| *timeout > 0))
    }

    /// Waits for a descriptor, unless the timeout of its socket is over.
    pub(super) fn wait_for(
        &mut self,
        id: Id,
        file: OwnedFd,
        events: PollFlags,
    ) -> Result<Action, Trouble> {
        let deadline = self.socket_deadline(id, &file, events);
        match self.caller(id)?.transferred {
            _ if deadline > self.clock.now => Ok(Action::Wait(
                Wait::Descriptors(vec![Watched { file: Rc::new(file), events }]),
                deadline,
            )),
            0 => refuse(EAGAIN),
            transferred => answer(transferred.cast_signed()),
        }
    }

    /// read(2), write(2) and their relatives.
    pub(super) fn read_or_write(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let descriptor = arguments[0] as i32;
        let writes = is_write(number);
        if self.options.full_log && matches!(number, SYS_write | SYS_sendto | SYS_pwrite64) {
            self.record_call_data(
                id,
                &read_bytes(tracee, (arguments[1], arguments[2].min(LOGGED_MAX)))?,
            );
        }
        // The kernel reports a descriptor that does not exist, or that has no offsets.
        let Some(known) = self.describe(id, descriptor)? else { return self.leave() };
        let flags = message_flags(number, arguments);
        match known.kind {
            Kind::File => {
                // Log lines are events, whether anything observes them or not.
                if writes
                    && let Opened::File(file) = known.opened
                    && !self.observing.is_log(self.node_of(id), file)
                    && self.is_plain_file(id, descriptor)?
                {
                    self.allow_direct(id, descriptor, Allowed::File)?;
                } else if !writes
                    && matches!(known.opened, Opened::File(_))
                    && self.file_calls.flags_in_use & O_DIRECT == 0
                {
                    self.allow_direct(id, descriptor, Allowed::FileReads)?;
                }
                return self.leave();
            }
            _ if matches!(number, SYS_pread64 | SYS_pwrite64) => return self.leave(),
            Kind::Datagram(key) => return self.send_or_receive(id, number, key),
            Kind::Tcp(key) => {
                if let Some(action) = self.prepare_tcp(id, number, key)? {
                    return Ok(action);
                }
            }
            Kind::Unix { is_stream: false } if writes && number != SYS_write => {
                let (at, length) = Message::of_call(tracee, number, arguments, 0)?.address;
                if at != 0 {
                    self.check_unix_peer(id, &read_address(tracee, at, length)?)?;
                }
            }
            Kind::Unix { .. } | Kind::Pipe => {}
        }
        if !known.may_block {
            let node = self.node_of(id);
            let is_log =
                matches!(known.opened, Opened::Pipe(pipe) if self.observing.is_log(node, pipe));
            if !is_log && !self.needs_tracer(known.kind) {
                self.allow_direct(id, descriptor, Allowed::Stream)?;
            }
            return self.leave_transfer(id, known.kind);
        }
        let file = self.process_of(id)?.duplicate_descriptor(descriptor)?;
        if flags & MSG_DONTWAIT != 0 || !is_blocking(&file)? {
            return self.leave_transfer(id, known.kind);
        }
        let length = total_length(&Message::of_call(tracee, number, arguments, 0)?.buffers);
        let is_stream = !matches!(known.kind, Kind::Unix { is_stream: false });
        let is_single = !matches!(number, SYS_sendmmsg | SYS_recvmmsg);
        if writes {
            let fits = is_stream && is_single && length <= WRITE_MAX && is_ready(&file, WRITABLE);
            return if fits { self.leave() } else { self.attempt(id, number) };
        }
        let is_empty = length == 0 && matches!(number, SYS_read | SYS_readv);
        if !is_empty && !is_ready(&file, READABLE) && read_waits(&file, known.kind, flags)? {
            return self.wait_for(id, file, READABLE);
        }
        if is_single && (flags & MSG_WAITALL == 0 || !is_stream) {
            return self.leave_transfer(id, known.kind);
        }
        self.attempt(id, number)
    }

    /// Whether writes to a file are neither recorded for a disk, nor checked, nor synced.
    fn is_plain_file(&mut self, id: Id, descriptor: i32) -> Result<bool, Trouble> {
        let Some(open) = self.open_file(id, descriptor as u64)? else { return Ok(false) };
        Ok(open.on_disk.is_none() && open.flags()? & (O_DSYNC | O_DIRECT) == 0)
    }

    /// Whether a later call at this socket gets an answer that only the tracer knows.
    fn needs_tracer(&mut self, kind: Kind) -> bool {
        let Kind::Tcp(key) = kind else { return false };
        self.network.is_opening_socket(key)
            || self.network.socket(key).is_ok_and(|socket| socket.error != 0)
    }

    /// The memory addresses for the sender's `sockaddr` and for its length, if the current call asks for them.
    fn sender_places(&self, id: Id) -> Result<Option<(u64, u64)>, Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        Ok(match self.caller(id)?.number {
            number @ (SYS_recvfrom | SYS_recvmsg) => {
                Some(Message::of_call(tracee, number, arguments, 0)?.address)
                    .filter(|(at, _)| *at != 0)
            }
            _ => None,
        })
    }

    /// Lets the kernel perform a call that cannot wait.
    fn leave_transfer(&self, id: Id, kind: Kind) -> Result<Action, Trouble> {
        if matches!(kind, Kind::Tcp(_)) && self.sender_places(id)?.is_some() {
            perform()
        } else {
            self.leave()
        }
    }

    /// The parts of a call in which a TCP socket differs from a Unix socket. Returns an action if the
    /// kernel must not see the call.
    fn prepare_tcp(&mut self, id: Id, number: i64, key: u64) -> Result<Option<Action>, Trouble> {
        let (_, mut arguments) = self.call_of(id)?;
        let writes = is_write(number) || number == SYS_sendfile;
        for (flag, name) in [(MSG_OOB, "MSG_OOB"), (MSG_FASTOPEN, "MSG_FASTOPEN")] {
            if message_flags(number, arguments) & flag != 0 {
                return self.refuse_call(id, name, EOPNOTSUPP);
            }
        }
        if number == SYS_sendmmsg {
            self.network.note_calls(usize::MAX);
        }
        let socket = self.network.socket(key)?;
        if socket.error != 0 {
            let file = self.process_of(id)?.duplicate_descriptor(arguments[0] as i32)?;
            let peeked =
                recv(file.as_raw_fd(), &mut [0], MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT);
            // Data that has arrived comes before the error.
            return match self.caller(id)?.transferred {
                _ if !writes && peeked == Ok(1) => Ok(None),
                0 => refuse(self.network.socket(key)?.take_error(file)),
                transferred => answer(transferred.cast_signed()).map(Some),
            };
        }
        if !socket.is_attached() {
            return refuse(if writes { EPIPE } else { ENOTCONN });
        }
        if writes && socket.peer.is_none() && self.network.is_opening_socket(key) {
            let file = self.process_of(id)?.duplicate_descriptor(arguments[0] as i32)?;
            return if is_blocking(&file)? {
                self.wait_for(id, file, WRITABLE).map(Some)
            } else {
                refuse(EAGAIN)
            };
        }
        // TCP ignores an address, and a Unix socket would fail.
        if number == SYS_sendto && arguments[4] != 0 {
            (arguments[4], arguments[5]) = (0, 0);
            self.rewrite(id, number, arguments)?;
            return self.attempt(id, number).map(Some);
        }
        Ok(None)
    }

    /// sendfile(2), splice(2), tee(2) and vmsplice(2).
    pub(super) fn move_bytes(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (_, [first, ..]) = self.call_of(id)?;
        match self.describe(id, first as i32)?.map(|known| known.kind) {
            Some(Kind::Datagram(_)) => {
                return self.refuse_call(id, "sendfile or splice with UDP", EINVAL);
            }
            Some(Kind::Tcp(key)) => {
                if let Some(action) = self.prepare_tcp(id, number, key)? {
                    return Ok(action);
                }
            }
            _ => {}
        }
        self.attempt(id, number)
    }

    /// Lets the kernel perform as much of a call as it can without waiting.
    fn attempt(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, mut arguments) = self.call_of(id)?;
        let done = self.caller(id)?.transferred;
        if number == SYS_vmsplice {
            arguments[3] |= u64::from(SPLICE_F_NONBLOCK);
            self.rewrite(id, number, arguments)?;
        } else if done > 0 && number == SYS_sendfile {
            arguments[3] -= done;
            self.rewrite(id, number, arguments)?;
        } else if done > 0 {
            // The rest of the first buffer that is not finished.
            let message = Message::of_call(tracee, number, arguments, 0)?;
            let mut skipped = done;
            for (at, length) in message.buffers {
                if skipped < length {
                    let call = match number {
                        SYS_write | SYS_writev | SYS_pwritev2 => SYS_write,
                        SYS_sendto | SYS_sendmsg => SYS_sendto,
                        _ => SYS_recvfrom,
                    };
                    let flags = message.flags as u64;
                    self.rewrite(
                        id,
                        call,
                        [arguments[0], at + skipped, length - skipped, flags, 0, 0],
                    )?;
                    break;
                }
                skipped -= length;
            }
        }
        for (descriptor, _) in awaited(number, arguments) {
            let Ok(file) = self.process_of(id)?.duplicate_descriptor(descriptor) else { continue };
            let flags = flags_of(&file)?;
            if !flags.contains(OFlag::O_NONBLOCK) {
                fcntl(&file, FcntlArg::F_SETFL(flags | OFlag::O_NONBLOCK))?;
                self.caller_mut(id)?.unblocked.push(file);
            }
        }
        perform()
    }

    /// The number of bytes that a blocking call must transfer before it returns.
    fn needed(&self, id: Id, number: i64) -> Result<u64, Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let flags = message_flags(number, arguments);
        let needs_all = is_write(number) || flags & (MSG_WAITALL | MSG_PEEK) == MSG_WAITALL;
        Ok(match number {
            SYS_sendfile => arguments[3].min(TRANSFER_MAX),
            SYS_sendmmsg | SYS_recvmmsg => 1,
            _ if needs_all => {
                total_length(&Message::of_call(tracee, number, arguments, 0)?.buffers)
                    .min(TRANSFER_MAX)
            }
            _ => 1,
        })
    }

    /// Ends a call that the kernel has performed, or repeats it if it would have waited.
    pub(super) fn end_transfer(&mut self, id: Id, number: i64, result: i64) -> Result<(), Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let unblocked = std::mem::take(&mut self.caller_mut(id)?.unblocked);
        for file in &unblocked {
            fcntl(file, FcntlArg::F_SETFL(flags_of(file)? - OFlag::O_NONBLOCK))?;
        }
        let kind = self.describe(id, arguments[0] as i32)?.map(|known| known.kind);
        if let (Some(Kind::Tcp(_)), Some((at, length_at))) = (kind, self.sender_places(id)?) {
            write_address(tracee, at, length_at, &[])?;
        }
        let splice_flags = match number {
            SYS_splice => arguments[5],
            SYS_tee | SYS_vmsplice => arguments[3],
            _ => 0,
        };
        let may_wait = splice_flags & u64::from(SPLICE_F_NONBLOCK) == 0
            && message_flags(number, arguments) & MSG_DONTWAIT == 0;
        let before = self.caller(id)?.transferred;
        let done = before + result.max(0).cast_unsigned();
        let would_wait = result == -i64::from(EAGAIN);
        if unblocked.is_empty()
            || !may_wait
            || !(would_wait || result > 0 && done < self.needed(id, number)?)
        {
            return if before > 0 { self.replace_result(id, done.cast_signed()) } else { Ok(()) };
        }
        self.caller_mut(id)?.transferred = done;
        if !would_wait {
            return self.restart_syscall(id, Action::Go(Next::Again));
        }
        let mut action = Action::Wait(Wait::Stall, self.clock.now + TRY_AGAIN);
        for (descriptor, events) in awaited(number, arguments) {
            let file = self.process_of(id)?.duplicate_descriptor(descriptor)?;
            if is_ready(&file, events) {
                continue;
            }
            if !is_blocking(&file)? {
                return Ok(());
            }
            action = self.wait_for(id, file, events)?;
            break;
        }
        self.restart_syscall(id, action)
    }

    /// Changes the result of a call at its end.
    pub(super) fn replace_result(&self, id: Id, result: i64) -> Result<(), Trouble> {
        let tracee = self.caller(id)?.tracee;
        let mut registers = tracee.registers()?;
        registers.rax = result.cast_unsigned();
        Ok(tracee.set_registers(&registers)?)
    }

    /// Rewinds a thread from the end of its call to the beginning, and continues it with `action`.
    pub(super) fn restart_syscall(&mut self, id: Id, action: Action) -> Result<(), Trouble> {
        let thread = self.caller(id)?;
        thread.tracee.begin_again(&thread.call)?;
        let state = match self.unless_signalled(id, action) {
            Ok(action) => action.into(),
            Err(Trouble::Errno(errno)) => State::Ready(Next::Answer(-i64::from(errno))),
            Err(other) => return Err(other),
        };
        self.threads.set_state(id, state);
        Ok(())
    }
}
