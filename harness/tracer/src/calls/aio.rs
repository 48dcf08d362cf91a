//! Linux AIO. The tracer performs each read and write when it is submitted; its event follows at
//! once, or when its sync has ended.
//!
//! ```text
//! io_submit ──> running ── the sync ends ──> events ──> io_getevents
//!                                        └─> the eventfd of the request
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::io::Write;

use disk::PAGE;
use libc::*;

use super::file_io::Transfer;
use super::syncs::Syncing;
use super::time::read_timespec_nanos;
use super::{answer, refuse};
use crate::WorldError;
use crate::tracer::tables::{Id, Next, State, Wait};
use crate::tracer::world::{Action, Trouble, World};

pub(super) const SYS_io_pgetevents: i64 = 333;

/// Maximum number of requests in all AIO contexts of a process: the default of `fs.aio-max-nr`.
const REQUESTS_MAX: usize = 65_536;
/// Minimum capacity of an AIO context. The kernel rounds up to a page of events.
const CAPACITY_MIN: usize = 127;

/// Operations and flags of `struct iocb`.
const READ: u16 = 0;
const WRITE: u16 = 1;
const SYNC: u16 = 2;
const SYNC_DATA: u16 = 3;
const POLL: u16 = 5;
const READ_VECTORED: u16 = 7;
const WRITE_VECTORED: u16 = 8;
const HAS_EVENTFD: u64 = 1;

/// `struct io_event`: the program's data, the address of the request, and two results.
type Event = [u64; 4];

/// A request whose event is not due yet.
struct Running {
    event: Event,
    syncing: Option<Syncing>,
    eventfd: Option<File>,
}

#[derive(Default)]
struct Context {
    capacity: usize,
    running: Vec<Running>,
    events: VecDeque<Event>,
    /// The threads that wait for an event.
    waiters: BTreeSet<Id>,
}

/// The contexts of all processes.
#[derive(Default)]
pub(super) struct Contexts {
    /// By process and handle.
    all: BTreeMap<(Id, u64), Context>,
    /// The time at which the next running request ends; none if there is no such request.
    due: Option<u64>,
}

impl World {
    pub(super) fn aio_call(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        if number == SYS_io_setup {
            return self.set_up_context(id);
        }
        let (_, [handle, ..]) = self.call_of(id)?;
        let key = (self.caller(id)?.process, handle);
        let context = self.context(key)?;
        context.waiters.remove(&id);
        match number {
            SYS_io_submit => self.submit_all(id, key),
            // Linux cannot cancel requests for files either.
            SYS_io_cancel => refuse(EINVAL),
            SYS_io_destroy if context.running.is_empty() => {
                let waiters = std::mem::take(&mut context.waiters);
                self.file_calls.contexts.all.remove(&key);
                waiters.into_iter().for_each(|waiter| self.wake_for_event(waiter));
                answer(0)
            }
            SYS_io_destroy => {
                context.waiters.insert(id);
                Ok(Action::Wait(Wait::Disk(self.node_of(id)), u64::MAX))
            }
            _ => self.get_events(id, number, key),
        }
    }

    fn context(&mut self, key: (Id, u64)) -> Result<&mut Context, Trouble> {
        self.file_calls.contexts.all.get_mut(&key).ok_or(Trouble::Errno(EINVAL))
    }

    fn set_up_context(&mut self, id: Id) -> Result<Action, Trouble> {
        let (tracee, [requests, result, ..]) = self.call_of(id)?;
        let requests = requests as u32 as usize;
        if requests == 0 || tracee.read_words(result)? != [0] {
            return refuse(EINVAL);
        }
        let caller = self.caller(id)?;
        let (process, code) = (caller.process, caller.call.rip / PAGE * PAGE);
        let all = &mut self.file_calls.contexts.all;
        all.retain(|(process, _), _| self.processes.contains_key(process));
        let own = all.range((process, 0)..=(process, u64::MAX));
        let in_use: usize = own.map(|(_, context)| context.capacity).sum();
        // Libraries look for the kernel's ring of events at the handle, and make system calls if its
        // magic number is not there. So the handle must be readable, as the caller's code is.
        let mut handles = (code..code + PAGE - 32).step_by(8);
        let handle = handles.find(|&handle| !all.contains_key(&(process, handle)));
        let Some(handle) = handle.filter(|_| in_use + requests <= REQUESTS_MAX) else {
            return refuse(EAGAIN);
        };
        tracee.write_words(result, &[handle])?;
        let capacity = requests.max(CAPACITY_MIN);
        all.insert((process, handle), Context { capacity, ..Context::default() });
        answer(0)
    }

    fn submit_all(&mut self, id: Id, key: (Id, u64)) -> Result<Action, Trouble> {
        let (tracee, [_, count, list, ..]) = self.call_of(id)?;
        if count.cast_signed() < 0 {
            return refuse(EINVAL);
        }
        let mut submitted = 0;
        while submitted < count {
            let address =
                tracee.read_words(list.wrapping_add(8 * submitted)).map_err(Trouble::from);
            match address.and_then(|[address]| self.submit(id, key, address)) {
                Ok(()) => submitted += 1,
                Err(Trouble::Errno(_)) if submitted > 0 => break,
                Err(trouble) => return Err(trouble),
            }
        }
        self.end_requests()?;
        answer(submitted.cast_signed())
    }

    /// Submits the `struct iocb` at an address. Errors of the operation itself go into its event.
    fn submit(&mut self, id: Id, key: (Id, u64), address: u64) -> Result<(), Trouble> {
        let tracee = self.caller(id)?.tracee;
        let [data, flags, operation, buffer, length, offset, reserved, notice] =
            tracee.read_words(address)?;
        let (flags, descriptor, operation) =
            ((flags >> 32) as i32, operation >> 32, operation as u16);
        let context = self.context(key)?;
        if reserved != 0 {
            return refuse(EINVAL);
        }
        if context.running.len() + context.events.len() >= context.capacity {
            return refuse(EAGAIN);
        }
        let Some(open) = self.open_file(id, descriptor)?.filter(|_| operation != POLL) else {
            self.process_of(id)?.duplicate_descriptor(descriptor as i32)?;
            return self.refuse_call(id, "AIO that polls, or is not for a file", EINVAL);
        };
        let eventfd = match notice & HAS_EVENTFD {
            0 => None,
            _ => {
                Some(File::from(self.process_of(id)?.duplicate_descriptor((notice >> 32) as i32)?))
            }
        };
        // An eventfd has no file type. A write to another descriptor could block the tracer.
        if let Some(eventfd) = &eventfd
            && nix::sys::stat::fstat(eventfd)?.st_mode & S_IFMT != 0
        {
            return refuse(EINVAL);
        }
        let transfer = match operation {
            READ_VECTORED | WRITE_VECTORED => {
                Transfer::vectored(tracee, (buffer, length), Some(offset), flags)?
            }
            _ => Transfer::single(buffer, length, Some(offset), flags),
        };
        transfer.check()?;
        let outcome = match (operation, open.flags()? & O_ACCMODE) {
            (READ | READ_VECTORED, O_WRONLY) | (WRITE | WRITE_VECTORED, O_RDONLY) => {
                return refuse(EBADF);
            }
            (READ | READ_VECTORED, _) => {
                self.perform_read(id, &open, &transfer).map(|length| (length, None))
            }
            (WRITE | WRITE_VECTORED, _) => {
                self.note_modified(id, descriptor)?;
                self.count_write(id, &transfer);
                self.perform_write(id, &open, &transfer)
            }
            (SYNC | SYNC_DATA, _) if buffer | length | offset == 0 && flags == 0 => {
                self.begin_file_sync(id, &open).map(|syncing| (0, Some(syncing)))
            }
            _ => return refuse(EINVAL),
        };
        let (result, syncing) = match outcome {
            Err(Trouble::Errno(errno)) => (-i64::from(errno), None),
            other => other?,
        };
        let event = [data, address, result.cast_unsigned(), 0];
        self.context(key)?.running.push(Running { event, syncing, eventfd });
        Ok(())
    }

    /// io_getevents(2) and io_pgetevents(2).
    fn get_events(&mut self, id: Id, number: i64, key: (Id, u64)) -> Result<Action, Trouble> {
        let (tracee, [_, least, most, address, timeout, signals]) = self.call_of(id)?;
        if least.cast_signed() < 0 || most.cast_signed() < least.cast_signed() {
            return refuse(EINVAL);
        }
        if number == SYS_io_pgetevents && signals != 0 && tracee.read_words(signals)? != [0] {
            return self.refuse_call(id, "io_pgetevents with a signal mask", ENOSYS);
        }
        let timeout = if timeout == 0 { None } else { Some(read_timespec_nanos(tracee, timeout)?) };
        let deadline = self.deadline(id, timeout);
        let may_wait = deadline > self.clock.now;
        let context = self.context(key)?;
        if (context.events.len() as u64) < least && may_wait {
            context.waiters.insert(id);
            return Ok(Action::Wait(Wait::Time, deadline));
        }
        let count = context.events.len().min(most as usize);
        let words: Vec<u64> = context.events.iter().take(count).flatten().copied().collect();
        tracee.write_words(address, &words)?;
        context.events.drain(..count);
        self.record_call_data(
            id,
            &Vec::from_iter(words.iter().flat_map(|word| word.to_le_bytes())),
        );
        answer(count as i64)
    }

    /// The time at which the next request ends.
    pub(crate) fn next_aio_event(&self) -> Option<u64> {
        self.file_calls.contexts.due
    }

    /// Delivers the events that are due.
    pub(crate) fn fire_aio(&mut self) -> Result<(), WorldError> {
        match self.next_aio_event() {
            Some(due) if due <= self.clock.now => self.end_requests(),
            _ => Ok(()),
        }
    }

    /// Delivers the events of the requests that have ended. Must be called when the conditions of a
    /// disk change.
    pub(crate) fn end_requests(&mut self) -> Result<(), WorldError> {
        let mut all = std::mem::take(&mut self.file_calls.contexts.all);
        all.retain(|(process, _), _| self.processes.contains_key(process));
        let mut next = None;
        let mut faults = Vec::new();
        for context in all.values_mut() {
            for request in std::mem::take(&mut context.running) {
                if let Some(due) = request.syncing.and_then(|syncing| self.sync_due(syncing)) {
                    next = Some(due.min(next.unwrap_or(u64::MAX)));
                    context.running.push(request);
                    continue;
                }
                faults.extend(request.syncing.and_then(|syncing| syncing.fault));
                context.events.push_back(request.event);
                if let Some(mut eventfd) = request.eventfd {
                    // Only a counter that is about to overflow refuses it, and that one is readable.
                    let _ = eventfd.write(&1_u64.to_ne_bytes());
                }
                for waiter in std::mem::take(&mut context.waiters) {
                    self.wake_for_event(waiter);
                }
            }
        }
        self.file_calls.contexts = Contexts { all, due: next.filter(|&due| due != u64::MAX) };
        self.threads.wake_polled();
        faults.into_iter().try_for_each(|fault| self.trigger_fault(fault))
    }

    /// Wakes a thread to retry its call, unless a signal has already interrupted the call.
    fn wake_for_event(&mut self, id: Id) {
        let waits = self.threads.get(&id).is_some_and(|thread| {
            matches!(thread.number, SYS_io_getevents | SYS_io_pgetevents | SYS_io_destroy)
                && matches!(thread.state(), State::Waiting(..))
        });
        if waits {
            self.threads.set_state(id, State::Ready(Next::Again));
        }
    }
}
