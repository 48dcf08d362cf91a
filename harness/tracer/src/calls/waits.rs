//! Calls that wait for several descriptors, or for children, locks or signals.

use std::ffi::OsStr;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;

use libc::*;
use nix::fcntl::AtFlags;
use nix::poll::PollFlags;
use nix::sys::stat::{FileStat, fstatat};

use super::memory::read_bytes;
use super::time::{read_timespec_nanos, timeval_to_nanos};
use super::transfers::TRY_AGAIN;
use super::{answer, perform, refuse};
use crate::clock::SECOND;
use crate::tracer::tables::{Id, Wait, Watched};
use crate::tracer::world::{Action, READABLE, Trouble, World};

/// Maximum number of descriptors in one call.
const DESCRIPTORS_MAX: usize = 1 << 16;
/// Maximum number of events that epoll_wait(2) returns at once.
const EVENTS_MAX: usize = 128;

/// Polls without waiting. Returns the ready events of each descriptor.
fn poll_now(watched: &[Watched]) -> Vec<i16> {
    let mut polls: Vec<pollfd> = watched.iter().map(Watched::to_poll).collect();
    crate::scheduler::threads::poll_now(&mut polls);
    polls.iter().map(|poll| poll.revents).collect()
}

/// The index of the timeout argument of a semaphore or message queue call.
fn timeout_place(number: i64) -> usize {
    if number == SYS_semtimedop { 3 } else { 4 }
}

impl World {
    pub(super) fn epoll_wait(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [descriptor, address, most, timeout, ..]) = self.call_of(id)?;
        let most = usize::try_from(most as i32).unwrap_or(0).min(EVENTS_MAX);
        let epoll = self.process_of_mut(id)?.copy_kept(descriptor as i32)?;
        let is_first = self.caller(id)?.deadline.is_none();
        if !self.options.full_log && !is_first && self.threads.is_still_ready(id) {
            return self.leave();
        }
        if is_first && number != SYS_epoll_pwait2 {
            self.count_stop(id)?;
        }
        let mut events = [epoll_event { events: 0, u64: 0 }; EVENTS_MAX];
        let count = if self.caller(id)?.must_wait {
            0
        } else {
            // SAFETY: `most` is at most the length of the array; no waiting.
            unsafe { epoll_wait(epoll.as_raw_fd(), events.as_mut_ptr(), most as i32, 0) }
        };
        let Ok(count) = usize::try_from(count) else {
            return Err(std::io::Error::last_os_error().into());
        };
        if count > 0 {
            let bytes = events[..count].iter().flat_map(|event| {
                let (flags, data) = (event.events, event.u64);
                flags.to_ne_bytes().into_iter().chain(data.to_ne_bytes())
            });
            let bytes: Vec<u8> = bytes.collect();
            tracee.write(address, &bytes)?;
            self.record_call_data(id, &bytes);
            return answer(count as i64);
        }
        let timeout = match number {
            SYS_epoll_pwait2 => {
                (timeout != 0).then(|| read_timespec_nanos(tracee, timeout)).transpose()?
            }
            _ => u64::try_from(timeout as i32).ok().map(|millis| millis * SECOND / 1_000),
        };
        let deadline = self.deadline(id, timeout);
        if deadline <= self.clock.now {
            return answer(0);
        }
        let watched = Watched { file: epoll, events: READABLE };
        Ok(Action::Wait(Wait::Descriptors(vec![watched]), deadline))
    }

    pub(super) fn poll(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [address, count, timeout, ..]) = self.call_of(id)?;
        let timeout = match number {
            SYS_poll => u64::try_from(timeout as i32).ok().map(|it| it * SECOND / 1_000),
            _ if timeout == 0 => None,
            _ => Some(read_timespec_nanos(tracee, timeout)?),
        };
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        if count > DESCRIPTORS_MAX {
            return refuse(EINVAL);
        }
        let mut bytes = vec![0; count * 8];
        tracee.read(address, &mut bytes)?;
        let mut happened = vec![0_i16; count];
        let (mut watched, mut places) = (Vec::new(), Vec::new());
        for (place, entry) in bytes.as_chunks::<8>().0.iter().enumerate() {
            let descriptor = i32::from_ne_bytes([entry[0], entry[1], entry[2], entry[3]]);
            if descriptor < 0 {
                continue;
            }
            match self.process_of_mut(id)?.copy_kept(descriptor) {
                Ok(copy) => {
                    let events = i16::from_ne_bytes([entry[4], entry[5]]);
                    let events = PollFlags::from_bits_retain(events);
                    watched.push(Watched { file: copy, events });
                    places.push(place);
                }
                Err(_) => happened[place] = POLLNVAL,
            }
        }
        for (place, events) in places.into_iter().zip(poll_now(&watched)) {
            happened[place] = events;
        }
        let ready = happened.iter().filter(|it| **it != 0).count() as i64;
        let deadline = self.deadline(id, timeout);
        if ready == 0 && deadline > self.clock.now {
            return Ok(Action::Wait(Wait::Descriptors(watched), deadline));
        }
        for (entry, happened) in bytes.as_chunks_mut::<8>().0.iter_mut().zip(happened) {
            entry[6..].copy_from_slice(&happened.to_ne_bytes());
        }
        tracee.write(address, &bytes)?;
        self.record_call_data(id, &bytes);
        self.end_poll(id, ready)
    }

    pub(super) fn select(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [count, reads, writes, others, timeout, _]) = self.call_of(id)?;
        let timeout = match (timeout, number) {
            (0, _) => None,
            (at, SYS_select) => {
                let [seconds, micros] = tracee.read_words(at)?;
                Some(timeval_to_nanos([
                    seconds.saturating_add(micros / 1_000_000),
                    micros % 1_000_000,
                ])?)
            }
            (at, _) => Some(read_timespec_nanos(tracee, at)?),
        };
        let count = usize::try_from(count).unwrap_or(0).min(DESCRIPTORS_MAX);
        let sets = [(reads, POLLIN), (writes, POLLOUT), (others, POLLPRI)];
        let mut wanted = vec![0_i16; count];
        for (address, event) in sets {
            if address == 0 {
                continue;
            }
            let mut bytes = vec![0; count.div_ceil(64) * 8];
            tracee.read(address, &mut bytes)?;
            for (descriptor, wanted) in wanted.iter_mut().enumerate() {
                if bytes[descriptor / 8] >> (descriptor % 8) & 1 == 1 {
                    *wanted |= event;
                }
            }
        }
        let (mut watched, mut places) = (Vec::new(), Vec::new());
        for (descriptor, events) in wanted.iter().enumerate().filter(|(_, events)| **events != 0) {
            let copy = self.process_of_mut(id)?.copy_kept(descriptor as i32)?;
            let events = PollFlags::from_bits_retain(*events);
            watched.push(Watched { file: copy, events });
            places.push(descriptor);
        }
        let counted = |events: i16| {
            let if_asked =
                |event: i16, also: i16| if events & event == 0 { 0 } else { event | also };
            if_asked(POLLIN, POLLHUP | POLLERR) | if_asked(POLLOUT, POLLERR) | if_asked(POLLPRI, 0)
        };
        let happened = poll_now(&watched);
        let deadline = self.deadline(id, timeout);
        let is_quiet =
            |(descriptor, events): (&usize, &i16)| events & counted(wanted[*descriptor]) == 0;
        if places.iter().zip(&happened).all(is_quiet) && deadline > self.clock.now {
            // A poll would report a hang-up that this call does not ask for, again and again.
            let mut events = happened.iter();
            watched.retain(|_| events.next() == Some(&0));
            return Ok(Action::Wait(Wait::Descriptors(watched), deadline));
        }
        let mut ready = 0;
        for (address, event) in sets {
            let mut bytes = vec![0; count.div_ceil(64) * 8];
            for (&descriptor, &happened) in places.iter().zip(&happened) {
                if happened & counted(wanted[descriptor] & event) != 0 {
                    bytes[descriptor / 8] |= 1 << (descriptor % 8);
                    ready += 1;
                }
            }
            if address != 0 {
                tracee.write(address, &bytes)?;
                self.record_call_data(id, &bytes);
            }
        }
        self.end_poll(id, ready)
    }

    /// Answers poll(2) or select(2) with the number of descriptors that are ready.
    fn end_poll(&mut self, id: Id, ready: i64) -> Result<Action, Trouble> {
        if ready > 0 {
            self.caller_mut(id)?.polls = 0;
        }
        self.write_time_left(id)?;
        answer(ready)
    }

    /// Lets the kernel perform a call in which it may sleep until another thread wakes it.
    pub(super) fn perform_or_sleep(&mut self, id: Id) -> Result<Action, Trouble> {
        self.caller_mut(id)?.may_sleep = true;
        perform()
    }

    /// The file at a path of the caller, which may begin at the descriptor of a folder.
    pub(super) fn status_of(&self, id: Id, folder: i32, path: &[u8]) -> Option<FileStat> {
        let thread = self.caller(id).ok()?.tracee.0;
        let start = match folder {
            _ if path.starts_with(b"/") => format!("{thread}/root"),
            AT_FDCWD => format!("{thread}/cwd/"),
            _ => format!("{thread}/fd/{folder}/"),
        };
        let path = [start.as_bytes(), path].concat();
        fstatat(&self.enclosure.proc, OsStr::from_bytes(&path), AtFlags::empty()).ok()
    }

    /// Whether the current call opens a named pipe, and may therefore sleep. Checked only for calls that take long.
    pub(crate) fn opens_named_pipe(&self, id: Id) -> bool {
        let Ok((tracee, [first, second, ..])) = self.call_of(id) else { return false };
        let (folder, path) = match self.caller(id).map(|thread| thread.number) {
            Ok(SYS_open | SYS_creat) => (AT_FDCWD, first),
            Ok(SYS_openat) => (first as i32, second),
            _ => return false,
        };
        let path = tracee.read_string(path, PATH_MAX as usize).unwrap_or_default();
        self.status_of(id, folder, &path).is_some_and(|status| status.st_mode & S_IFMT == S_IFIFO)
    }

    /// Calls at semaphores and message queues with a timeout, which the kernel would measure in real
    /// time. They are tried with a timeout of zero, again and again.
    pub(super) fn try_until_timeout(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let at = arguments[timeout_place(number)];
        if at == 0 {
            return self.perform_or_sleep(id);
        }
        let mut timeout = read_timespec_nanos(tracee, at)?;
        if number != SYS_semtimedop {
            timeout =
                self.clock.simulated_time_of(self.node_of(id), CLOCK_REALTIME as u64, timeout)
                    - self.clock.now;
        }
        self.deadline(id, Some(timeout));
        // The zero is lent to the program below its stack, and below the red zone of the ABI.
        let zero = self.caller(id)?.call.rsp - 256;
        self.caller_mut(id)?.borrowed = Some((zero, read_bytes(tracee, (zero, 16))?));
        tracee.write_words(zero, &[0, 0])?;
        let mut arguments = arguments;
        arguments[timeout_place(number)] = zero;
        self.rewrite(id, number, arguments)?;
        perform()
    }

    pub(super) fn end_try(&mut self, id: Id, number: i64, result: i64) -> Result<(), Trouble> {
        let timed_out = if number == SYS_semtimedop { EAGAIN } else { ETIMEDOUT };
        match self.caller(id)?.deadline {
            Some(deadline) if result == -i64::from(timed_out) && deadline > self.clock.now => self
                .restart_syscall(
                    id,
                    Action::Wait(Wait::Time, deadline.min(self.clock.now + TRY_AGAIN)),
                ),
            _ => Ok(()),
        }
    }

    /// wait4(2) and waitid(2), which must not wait in the kernel.
    pub(super) fn wait_for_child(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (_, mut arguments) = self.call_of(id)?;
        let options = if number == SYS_wait4 { 2 } else { 3 };
        if arguments[options] & WNOHANG as u64 == 0 {
            arguments[options] |= WNOHANG as u64;
            self.rewrite(id, number, arguments)?;
        }
        perform()
    }

    pub(super) fn end_wait(&mut self, id: Id, result: i64) -> Result<(), Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let (options, none) = match self.caller(id)?.number {
            SYS_wait4 => (arguments[2], result == 0),
            // siginfo_t begins with the number of the signal, which is 0 without a child.
            _ => (
                arguments[3],
                result == 0 && arguments[2] != 0 && tracee.read_u32(arguments[2])? == 0,
            ),
        };
        if none && options & WNOHANG as u64 == 0 {
            self.restart_syscall(id, Action::Wait(Wait::Child, u64::MAX))?;
        }
        Ok(())
    }

    pub(super) fn wait_for_signal(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [_, _, timeout, ..]) = self.call_of(id)?;
        let timeout = match number {
            SYS_rt_sigtimedwait if timeout != 0 => Some(read_timespec_nanos(tracee, timeout)?),
            _ => None,
        };
        let is_first = self.caller(id)?.deadline.is_none();
        let deadline = self.deadline(id, timeout);
        if !is_first && deadline <= self.clock.now {
            return refuse(EAGAIN);
        }
        // The signal may be there already.
        self.caller_mut(id)?.may_have_signal = true;
        Ok(Action::Wait(Wait::Time, deadline))
    }
}
