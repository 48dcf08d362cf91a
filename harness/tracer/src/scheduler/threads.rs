//! The threads of a world, with queues that spare the scheduler a look at each of them.
//!
//! Invariant: a thread is in exactly the queues that its state names, so only
//! [`Threads::set_state`] changes a state.

use std::collections::BTreeSet;
use std::mem;
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;

use nix::poll::PollFlags;

use crate::ptrace::tracee::{Registers, Tracee};
use crate::tracer::tables::Id;

/// Identifies a futex: its memory (a process or a shared file), and its address there.
pub(crate) type FutexKey = (u64, u64);

/// A thread.
pub(crate) struct Thread {
    pub(crate) tracee: Tracee,
    pub(crate) process: Id,
    pub(crate) node: u16,
    state: State,
    /// The registers at the beginning of the current system call.
    pub(crate) call: Registers,
    /// The number of the current system call.
    pub(crate) number: i64,
    /// Whether the kernel is performing a call whose end the tracer must see.
    pub(crate) in_call: bool,
    /// Whether that call may sleep in the kernel until another thread wakes it.
    pub(crate) may_sleep: bool,
    /// Whether the current call is known to wait, which holds until another thread runs.
    pub(crate) must_wait: bool,
    /// Whether the kernel got other arguments than the program gave.
    pub(crate) rewritten: bool,
    /// The address and original bytes of program memory that the tracer overwrote, to restore when the call ends.
    pub(crate) borrowed: Option<(u64, Vec<u8>)>,
    /// Descriptors that are non-blocking only until the end of the call.
    pub(crate) unblocked: Vec<OwnedFd>,
    /// Bytes that earlier attempts of the current call have transferred.
    pub(crate) transferred: u64,
    /// The time at which the current call ends without success.
    pub(crate) deadline: Option<u64>,
    /// Hash of the data of the current call.
    pub(crate) data: u64,
    /// Whether the current call was looked at for events.
    pub(crate) is_counted: bool,
    /// Whether a signal has ended the current call, and `SA_RESTART` applies to it.
    pub(crate) restarts: bool,
    /// False if no signal is pending for it.
    pub(crate) may_have_signal: bool,
    /// A signal to deliver.
    pub(crate) signal: i32,
    /// Number of calls of sched_yield(2) in a row.
    pub(crate) yields: u32,
    /// Number of polls since it last blocked or did other work.
    pub(crate) polls: u32,
    /// Number of its calls of poll(2) and select(2) since it last blocked, whatever it did between them.
    pub(crate) rounds: u32,
    /// Address to clear and wake when the thread exits (set_tid_address(2)); 0 for none.
    pub(crate) clears: u64,
}

/// Whether a thread can run.
pub(crate) enum State {
    /// The thread can run, and continues in this way.
    Ready(Next),
    /// The thread is blocked, until this time at the latest.
    Waiting(Wait, u64),
}

/// The way in which a thread continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// The thread resumes in its program, or in the call that the kernel is performing.
    Run,
    /// Its system call returns this result; the kernel does not see the call.
    Answer(i64),
    /// The kernel performs the call, and the tracer sees its end.
    Perform,
    /// The kernel performs the call, and the tracer does not see its end.
    Leave,
    /// The call is retried, because something that it waited for has happened.
    Again,
    /// The thread resumes the loop of a busy wait.
    BusyWait,
    /// The thread has woken up in the kernel, and the `Waiter` has its next stop.
    Woken,
}

/// The event that a thread waits for.
pub(crate) enum Wait {
    /// Time, or a signal.
    Time,
    /// A wake-up at an address.
    Futex {
        key: FutexKey,
        bits: u32,
        /// Waiters wake in this order.
        order: u64,
    },
    /// One of these descriptors.
    Descriptors(Vec<Watched>),
    /// The end of a child.
    Child,
    /// The end of a stall before its call.
    Stall,
    /// A short delay, after which the call returns this result.
    Delayed(i64),
    /// A short delay, after which the loop of a busy wait runs again.
    Busy,
    /// The end of vfork(2): this process executes a program, or ends.
    Vfork(Id),
    /// A connection that is being opened.
    Connection(Id),
    /// A sync of the disk of this node.
    Disk(u16),
    /// Something that only the kernel knows, such as a lock. The thread sleeps there.
    Kernel,
    /// The next triggered fault.
    TriggeredFault,
    /// Nothing: the main thread of a process has exited before the others.
    Left,
}

impl Wait {
    /// The way in which a thread continues after this wait.
    pub(crate) fn continuation(&self) -> Next {
        match self {
            Wait::Busy => Next::BusyWait,
            Wait::Delayed(result) => Next::Answer(*result),
            _ => Next::Again,
        }
    }

    /// Whether the tracer ends this wait for a signal.
    pub(crate) fn is_interruptible(&self) -> bool {
        matches!(
            self,
            Wait::Time
                | Wait::Futex { .. }
                | Wait::Descriptors(_)
                | Wait::Child
                | Wait::Connection(_)
        )
    }
}

/// A copy of a descriptor, and the events that are awaited there.
pub(crate) struct Watched {
    pub(crate) file: Rc<OwnedFd>,
    pub(crate) events: PollFlags,
}

impl Watched {
    pub(crate) fn to_poll(&self) -> libc::pollfd {
        libc::pollfd { fd: self.file.as_raw_fd(), events: self.events.bits(), revents: 0 }
    }
}

/// Polls without waiting.
pub(crate) fn poll_now(polls: &mut [libc::pollfd]) {
    // SAFETY: the pointer and the length are those of the slice.
    unsafe { libc::poll(polls.as_mut_ptr(), polls.len() as libc::nfds_t, 0) };
}

impl Thread {
    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// The event that it waits for; none if it is ready.
    pub(crate) fn current_wait(&self) -> Option<&Wait> {
        match &self.state {
            State::Waiting(wait, _) => Some(wait),
            State::Ready(_) => None,
        }
    }

    /// Records the system call at which the thread has just stopped.
    pub(crate) fn begin_call(&mut self, registers: Registers) {
        self.call = registers;
        self.number = registers.orig_rax.cast_signed();
        self.deadline = None;
        self.data = 0;
        self.transferred = 0;
        self.is_counted = false;
        self.restarts = false;
        if self.number != libc::SYS_sched_yield {
            self.yields = 0;
        }
    }
}

/// All threads.
#[derive(Default)]
pub(crate) struct Threads {
    /// By id; none for those that have ended.
    all: Vec<Option<Box<Thread>>>,
    /// The threads that can run, sorted by id.
    ready: Vec<Id>,
    deadlines: BTreeSet<(u64, Id)>,
    futexes: BTreeSet<(FutexKey, u64, Id)>,
    /// The awaited descriptors, and the thread of each.
    polls: Vec<libc::pollfd>,
    pollers: Vec<Id>,
    /// Threads that a poll has woken since the last run of a thread of their node.
    polled: Vec<Id>,
    /// Threads that wait for a child, a connection, a disk or the kernel.
    others: BTreeSet<Id>,
}

impl Threads {
    /// Adds a thread that is ready.
    pub(crate) fn add(&mut self, tracee: Tracee, process: Id, node: u16) -> Id {
        let id = self.all.len() as Id;
        self.all.push(Some(Box::new(Thread {
            tracee,
            process,
            node,
            state: State::Ready(Next::Run),
            // SAFETY: these are numbers, for which zero is a valid value.
            call: unsafe { mem::zeroed() },
            number: -1,
            in_call: false,
            may_sleep: false,
            must_wait: false,
            rewritten: false,
            borrowed: None,
            unblocked: Vec::new(),
            transferred: 0,
            deadline: None,
            data: 0,
            is_counted: false,
            restarts: false,
            may_have_signal: false,
            signal: 0,
            yields: 0,
            polls: 0,
            rounds: 0,
            clears: 0,
        })));
        self.ready.push(id);
        id
    }

    pub(crate) fn get(&self, id: &Id) -> Option<&Thread> {
        self.all.get(*id as usize)?.as_deref()
    }

    pub(crate) fn get_mut(&mut self, id: &Id) -> Option<&mut Thread> {
        self.all.get_mut(*id as usize)?.as_deref_mut()
    }

    pub(crate) fn contains_key(&self, id: &Id) -> bool {
        self.get(id).is_some()
    }

    pub(crate) fn remove(&mut self, id: Id) -> Option<Box<Thread>> {
        self.set_state(id, State::Waiting(Wait::Left, u64::MAX));
        self.all.get_mut(id as usize)?.take()
    }

    pub(crate) fn set_state(&mut self, id: Id, state: State) {
        let Some(Some(thread)) = self.all.get_mut(id as usize) else { return };
        let before = mem::replace(&mut thread.state, state);
        match &before {
            State::Ready(_) if matches!(thread.state, State::Ready(_)) => return,
            State::Ready(_) => self.ready.retain(|ready| *ready != id),
            State::Waiting(wait, deadline) => {
                self.deadlines.remove(&(*deadline, id));
                match wait {
                    Wait::Futex { key, order, .. } => _ = self.futexes.remove(&(*key, *order, id)),
                    Wait::Descriptors(_) => {
                        let mut pollers = self.pollers.iter();
                        self.polls.retain(|_| pollers.next() != Some(&id));
                        self.pollers.retain(|poller| *poller != id);
                    }
                    _ => _ = self.others.remove(&id),
                }
            }
        }
        let State::Waiting(wait, deadline) = &thread.state else {
            self.ready.insert(self.ready.partition_point(|ready| *ready < id), id);
            return;
        };
        if wait.is_interruptible() {
            thread.polls = 0;
            thread.rounds = 0;
        }
        if *deadline != u64::MAX {
            self.deadlines.insert((*deadline, id));
        }
        match wait {
            Wait::Futex { key, order, .. } => _ = self.futexes.insert((*key, *order, id)),
            Wait::Descriptors(watched) => {
                self.polls.extend(watched.iter().map(Watched::to_poll));
                self.pollers.extend(watched.iter().map(|_| id));
            }
            Wait::Time | Wait::Stall | Wait::Delayed(_) | Wait::Busy | Wait::Left => {}
            _ => _ = self.others.insert(id),
        }
    }

    /// The threads that can run, in the order of their creation.
    pub(crate) fn ready(&self) -> &[Id] {
        &self.ready
    }

    pub(crate) fn next_deadline(&self) -> Option<u64> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Ends the wait of a thread.
    pub(crate) fn wake(&mut self, id: Id) {
        if let Some(next) = self.get(&id).and_then(Thread::current_wait).map(Wait::continuation) {
            self.set_state(id, State::Ready(next));
        }
    }

    /// Wakes the threads whose time has come.
    pub(crate) fn wake_due(&mut self, now: u64) {
        while let Some(&(deadline, id)) = self.deadlines.first()
            && deadline <= now
        {
            self.wake(id);
        }
    }

    /// Wakes the threads whose descriptors are ready.
    pub(crate) fn wake_polled(&mut self) {
        poll_now(&mut self.polls);
        while let Some(place) = self.polls.iter().position(|poll| poll.revents != 0) {
            let id = self.pollers[place];
            self.wake(id);
            self.polled.push(id);
        }
    }

    /// Whether the descriptors that woke a thread are certain to be still ready.
    pub(crate) fn is_still_ready(&self, id: Id) -> bool {
        self.polled.contains(&id)
    }

    /// Notes that a thread of a node runs, and may consume the data that woke the others.
    pub(crate) fn note_run(&mut self, node: u16) {
        let all = &self.all;
        self.polled.retain(|id| all[*id as usize].as_ref().is_some_and(|other| other.node != node));
    }

    /// The threads that wait for a child, a connection, a disk or the kernel, and whose wait satisfies `fits`.
    pub(crate) fn waiting(&self, fits: impl Fn(&Wait) -> bool) -> Vec<Id> {
        let has_it = |id: &Id| self.get(id).and_then(Thread::current_wait).is_some_and(&fits);
        self.others.iter().copied().filter(has_it).collect()
    }

    /// Wakes the threads that [`Threads::waiting`] returns.
    pub(crate) fn wake_where(&mut self, fits: impl Fn(&Wait) -> bool) {
        for id in self.waiting(fits) {
            self.wake(id);
        }
    }

    /// The threads that wait at the private futexes of a process, each with its address.
    pub(crate) fn at_own_futexes(&self, process: Id) -> impl Iterator<Item = (u64, Id)> {
        let memory = u64::from(process);
        let all = self.futexes.range(((memory, 0), 0, 0)..((memory + 1, 0), 0, 0));
        all.map(|((_, address), _, id)| (*address, *id))
    }

    /// The threads that wait at futexes between two keys; for each key in the order of their arrival.
    pub(crate) fn at_futexes(&self, first: FutexKey, last: FutexKey) -> impl Iterator<Item = Id> {
        self.futexes.range((first, 0, 0)..=(last, u64::MAX, Id::MAX)).map(|(_, _, id)| *id)
    }
}
