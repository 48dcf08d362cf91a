//! Calls that wait for descriptors, children, locks or signals.

use std::os::fd::{AsFd, AsRawFd};

use libc::*;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::PollFlags;

use super::time::duration;
use super::{answer, perform, refuse};
use crate::clock::SECOND;
use crate::tables::{Copied, Id, State, Wait, Watched};
use crate::tracee::rewind_to_call;
use crate::world::{Action, READABLE, Trouble, World};

/// Most descriptors of one call.
const DESCRIPTORS_MAX: usize = 4096;
/// Most events that epoll_wait(2) returns at once.
const EVENTS_MAX: usize = 128;
/// Most bytes that are written at once where a write may wait.
const WRITE_MAX: u64 = 4096;
/// Time between two attempts to take a lock.
const LOCK_AGAIN: u64 = SECOND / 1_000;

/// Polls without waiting. Returns what happened at each.
fn poll_now(watched: &[Watched]) -> Vec<i16> {
    let polled =
        |it: &Watched| pollfd { fd: it.file.as_raw_fd(), events: it.events.bits(), revents: 0 };
    let mut polls: Vec<pollfd> = watched.iter().map(polled).collect();
    // SAFETY: the pointer and the length are those of the vector.
    unsafe { poll(polls.as_mut_ptr(), polls.len() as nfds_t, 0) };
    polls.iter().map(|it| it.revents).collect()
}

impl World {
    /// If the call would wait for this descriptor, what it waits for. Also returns whether it is
    /// one at which calls may wait.
    pub(super) fn would_wait(
        &mut self,
        id: Id,
        descriptor: i32,
        events: PollFlags,
    ) -> Result<(Option<Wait>, bool), Trouble> {
        let process = self.process_of_mut(id)?;
        if process.never_block.contains(&descriptor) {
            return Ok((None, false));
        }
        // The kernel reports a descriptor that does not exist.
        let Ok(copy) = process.copy(descriptor) else { return Ok((None, false)) };
        let flags = OFlag::from_bits_retain(fcntl(&copy, FcntlArg::F_GETFL)?);
        let kind = nix::sys::stat::fstat(copy.as_fd())?.st_mode & S_IFMT;
        if flags.contains(OFlag::O_NONBLOCK) || !matches!(kind, S_IFIFO | S_IFSOCK | 0) {
            process.never_block.insert(descriptor);
            return Ok((None, false));
        }
        let watched = vec![Watched { file: Copied::Own(copy), events }];
        let is_ready = poll_now(&watched).iter().any(|happened| *happened != 0);
        Ok(((!is_ready).then_some(Wait::Descriptors(watched)), true))
    }

    pub(super) fn read_or_write(&mut self, id: Id, events: PollFlags) -> Result<Action, Trouble> {
        let (tracee, mut arguments) = self.call_of(id)?;
        let number = self.caller(id)?.number;
        let descriptor = arguments[0] as i32;
        let writes = events == PollFlags::POLLOUT;
        if writes && self.options.full_log && self.caller(id)?.data == 0 {
            let bytes = match number {
                SYS_write | SYS_sendto | SYS_pwrite64 => {
                    let mut bytes =
                        vec![0; usize::try_from(arguments[2].min(1 << 20)).unwrap_or(0)];
                    tracee.read(arguments[1], &mut bytes)?;
                    bytes
                }
                _ => Vec::new(),
            };
            self.saw(id, &bytes);
        }
        let (wait, may_wait) = self.would_wait(id, descriptor, events)?;
        if let Some(wait) = wait {
            let process = self.process_of_mut(id)?;
            let timeout = process.timeouts.get(&(descriptor, writes)).copied();
            let deadline = self.deadline(id, timeout);
            if deadline <= self.clock.now {
                return refuse(EAGAIN);
            }
            return Ok(Action::Wait(wait, deadline));
        }
        // The kernel would wait in the middle of a large write.
        if may_wait && matches!(number, SYS_write | SYS_sendto) && arguments[2] > WRITE_MAX {
            arguments[2] = WRITE_MAX;
            self.rewrite(id, number, arguments)?;
            return perform();
        }
        self.leave()
    }

    pub(super) fn epoll_wait(&mut self, id: Id) -> Result<Action, Trouble> {
        let (tracee, [descriptor, address, most, timeout, ..]) = self.call_of(id)?;
        let most = usize::try_from(most as i32).unwrap_or(0).min(EVENTS_MAX);
        let epoll = self.process_of_mut(id)?.copy_kept(descriptor as i32)?;
        let mut events = [epoll_event { events: 0, u64: 0 }; EVENTS_MAX];
        // SAFETY: `most` is at most the length of the array; no waiting.
        let count = unsafe { epoll_wait(epoll, events.as_mut_ptr(), most as i32, 0) };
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
            self.saw(id, &bytes);
            return answer(count as i64);
        }
        let timeout = u64::try_from(timeout as i32).ok().map(|it| it * SECOND / 1_000);
        let deadline = self.deadline(id, timeout);
        if deadline <= self.clock.now {
            return answer(0);
        }
        let watched = Watched { file: Copied::Kept(epoll), events: READABLE };
        Ok(Action::Wait(Wait::Descriptors(vec![watched]), deadline))
    }

    pub(super) fn poll(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [address, count, timeout, ..]) = self.call_of(id)?;
        let timeout = match number {
            SYS_poll => u64::try_from(timeout as i32).ok().map(|it| it * SECOND / 1_000),
            _ if timeout == 0 => None,
            _ => Some(duration(tracee, timeout)?),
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
            match self.process_of(id)?.copy(descriptor) {
                Ok(copy) => {
                    let events = i16::from_ne_bytes([entry[4], entry[5]]);
                    let events = PollFlags::from_bits_retain(events);
                    watched.push(Watched { file: Copied::Own(copy), events });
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
        self.saw(id, &bytes);
        answer(ready)
    }

    pub(super) fn select(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [count, reads, writes, others, timeout, _]) = self.call_of(id)?;
        let timeout = match (timeout, number) {
            (0, _) => None,
            (at, SYS_select) => {
                let [seconds, micros] = tracee.read_words(at)?;
                Some(seconds.saturating_mul(SECOND) + micros * 1_000)
            }
            (at, _) => Some(duration(tracee, at)?),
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
            let copy = self.process_of(id)?.copy(descriptor as i32)?;
            let events = PollFlags::from_bits_retain(*events);
            watched.push(Watched { file: Copied::Own(copy), events });
            places.push(descriptor);
        }
        let happened = poll_now(&watched);
        let deadline = self.deadline(id, timeout);
        if happened.iter().all(|events| *events == 0) && deadline > self.clock.now {
            return Ok(Action::Wait(Wait::Descriptors(watched), deadline));
        }
        let mut ready = 0;
        for (address, event) in sets {
            let mut bytes = vec![0; count.div_ceil(64) * 8];
            for (&descriptor, &happened) in places.iter().zip(&happened) {
                let also = if event == POLLPRI { 0 } else { POLLHUP | POLLERR };
                if wanted[descriptor] & event != 0 && happened & (event | also) != 0 {
                    bytes[descriptor / 8] |= 1 << (descriptor % 8);
                    ready += 1;
                }
            }
            if address != 0 {
                tracee.write(address, &bytes)?;
                self.saw(id, &bytes);
            }
        }
        answer(ready)
    }

    /// Makes the same call once more, after this wait. Only at the end of a call.
    fn repeat(&mut self, id: Id, wait: Wait, deadline: u64) -> Result<(), Trouble> {
        let thread = self.threads.get_mut(&id).ok_or(Trouble::Errno(ESRCH))?;
        let mut registers = thread.tracee.registers()?;
        rewind_to_call(&mut registers, thread.number.cast_unsigned());
        thread.tracee.set_registers(&registers)?;
        thread.state = State::Waiting(wait, deadline);
        Ok(())
    }

    /// flock(2), which must not wait in the kernel.
    pub(super) fn lock(&mut self, id: Id) -> Result<Action, Trouble> {
        let (_, mut arguments) = self.call_of(id)?;
        if arguments[1] & LOCK_NB as u64 == 0 {
            arguments[1] |= LOCK_NB as u64;
            self.rewrite(id, SYS_flock, arguments)?;
        }
        perform()
    }

    pub(super) fn end_lock(&mut self, id: Id, result: i64) -> Result<(), Trouble> {
        let (_, arguments) = self.call_of(id)?;
        if result == -i64::from(EWOULDBLOCK) && arguments[1] & LOCK_NB as u64 == 0 {
            self.repeat(id, Wait::Moment, self.clock.now + LOCK_AGAIN)?;
        }
        Ok(())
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
            self.repeat(id, Wait::Child, u64::MAX)?;
        }
        Ok(())
    }

    pub(super) fn wait_for_signal(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [_, _, timeout, ..]) = self.call_of(id)?;
        let timeout = match number {
            SYS_rt_sigtimedwait if timeout != 0 => Some(duration(tracee, timeout)?),
            _ => None,
        };
        let is_first = self.caller(id)?.deadline.is_none();
        let deadline = self.deadline(id, timeout);
        if !is_first && deadline <= self.clock.now {
            return refuse(EAGAIN);
        }
        if let Some(thread) = self.threads.get_mut(&id) {
            thread.state = State::Waiting(Wait::Time, deadline);
        }
        // The signal may be there already.
        self.wake_signalled();
        let thread = self.threads.get_mut(&id).ok_or(Trouble::Errno(ESRCH))?;
        match std::mem::replace(&mut thread.state, State::Waiting(Wait::Time, deadline)) {
            State::Ready(next) => Ok(Action::Go(next)),
            State::Waiting(wait, deadline) => Ok(Action::Wait(wait, deadline)),
        }
    }
}
