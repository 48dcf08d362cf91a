//! The threads, processes and nodes of a world.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::{io, mem};

use nix::poll::PollFlags;
use rand_chacha::ChaCha8Rng;

use crate::disks::OpenFile;
use crate::tracee::{Registers, Tracee};

/// Number of a thread or process in the order of their creation.
pub(crate) type Id = u32;

/// A thread.
pub(crate) struct Thread {
    pub(crate) tracee: Tracee,
    pub(crate) process: Id,
    pub(crate) state: State,
    /// The registers at the beginning of the current system call.
    pub(crate) call: Registers,
    /// The number of the current system call.
    pub(crate) number: i64,
    /// Whether the kernel performs a call, whose end must be seen.
    pub(crate) in_call: bool,
    /// Whether the kernel got other arguments than the program gave.
    pub(crate) rewritten: bool,
    /// Memory to restore at the end of the call.
    pub(crate) borrowed: Option<(u64, Vec<u8>)>,
    /// The time at which the current call ends without success.
    pub(crate) deadline: Option<u64>,
    /// Hash of the data of the current call.
    pub(crate) data: u64,
    /// Whether the current call was counted for a crash.
    pub(crate) is_counted: bool,
    /// A signal to deliver.
    pub(crate) signal: i32,
    /// Address to clear and wake at the end of the thread; 0 for none.
    pub(crate) clears: u64,
}

/// Whether a thread can run.
pub(crate) enum State {
    /// It can, and continues like this.
    Ready(Next),
    /// It waits, until this time at the latest.
    Waiting(Wait, u64),
}

/// The way in which a thread continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// In its program, or in the call that the kernel performs.
    Run,
    /// Its system call returns this result; the kernel does not see the call.
    Answer(i64),
    /// The kernel performs the call, and its end is seen.
    Perform,
    /// The kernel performs the call, and its end is not seen.
    Leave,
    /// The call is looked at again, because something that it waited for has happened.
    Again,
    /// In the loop of a busy wait.
    BusyWait,
}

/// The event that a thread waits for.
pub(crate) enum Wait {
    /// Time, or a signal.
    Time,
    /// A wake-up at an address.
    Futex {
        /// The memory, and the address in it.
        key: (u64, u64),
        bits: u32,
        /// Waiters wake in this order.
        order: u64,
    },
    /// One of these descriptors.
    Descriptors(Vec<Watched>),
    /// The end of a child. Then the call is made once more.
    Child,
    /// A moment. Then the call is made once more.
    Moment,
    /// A moment. Then the loop of a busy wait runs again.
    Busy,
    /// The end of vfork(2): this process executes a program, or ends.
    Vfork(Id),
    /// A connection that is being opened.
    Connection(Id),
    /// A sync of the disk of this node.
    Disk(u16),
    /// Nothing: the first thread of a process has left before the others.
    Left,
}

impl Wait {
    /// The way in which a thread continues after this wait, unless a signal ended it.
    pub(crate) fn then(&self) -> Next {
        match self {
            Wait::Child | Wait::Moment => Next::Run,
            Wait::Busy => Next::BusyWait,
            _ => Next::Again,
        }
    }
}

/// A copy of a descriptor, and the events that are awaited there.
pub(crate) struct Watched {
    pub(crate) file: Copied,
    pub(crate) events: PollFlags,
}

/// A copy of a program's descriptor. Copies that are asked for often are kept with the process.
pub(crate) enum Copied {
    Own(OwnedFd),
    Kept(RawFd),
}

impl AsRawFd for Copied {
    fn as_raw_fd(&self) -> RawFd {
        match self {
            Copied::Own(file) => file.as_raw_fd(),
            Copied::Kept(file) => *file,
        }
    }
}

/// A process.
pub(crate) struct Process {
    pub(crate) node: u16,
    /// Its id outside of the world.
    pub(crate) outside: i32,
    /// Its id inside of the world.
    pub(crate) inside: i32,
    pub(crate) threads: BTreeSet<Id>,
    handle: OwnedFd,
    /// Copies of epoll descriptors.
    pub(crate) kept: BTreeMap<i32, OwnedFd>,
    /// The files of descriptors that were looked at; none for those that are on no disk.
    pub(crate) on_disks: BTreeMap<i32, Option<Arc<OpenFile>>>,
    /// Descriptors at which no call ever blocks.
    pub(crate) never_block: BTreeSet<i32>,
    /// Time limits of reads and writes at sockets, with whether it is for writes.
    pub(crate) timeouts: BTreeMap<(i32, bool), u64>,
    /// Descriptors from which it reads signals, each with the set of its signals.
    pub(crate) signal_files: BTreeMap<i32, u64>,
    /// Next SIGALRM and the time between two, if it repeats.
    pub(crate) alarm: Option<(u64, u64)>,
}

impl Process {
    pub(crate) fn new(node: u16, outside: i32, inside: i32) -> io::Result<Process> {
        // SAFETY: passes numbers only.
        let handle = unsafe { libc::syscall(libc::SYS_pidfd_open, outside, 0) };
        Ok(Process {
            node,
            outside,
            inside,
            threads: BTreeSet::new(),
            handle: owned(handle)?,
            kept: BTreeMap::new(),
            on_disks: BTreeMap::new(),
            never_block: BTreeSet::new(),
            timeouts: BTreeMap::new(),
            signal_files: BTreeMap::new(),
            alarm: None,
        })
    }

    /// Copies a descriptor of the process.
    pub(crate) fn copy(&self, descriptor: i32) -> io::Result<OwnedFd> {
        // SAFETY: passes numbers only.
        owned(unsafe {
            libc::syscall(libc::SYS_pidfd_getfd, self.handle.as_fd().as_raw_fd(), descriptor, 0)
        })
    }

    /// Copies a descriptor, and keeps the copy until the process closes it.
    pub(crate) fn copy_kept(&mut self, descriptor: i32) -> io::Result<RawFd> {
        if let Some(kept) = self.kept.get(&descriptor) {
            return Ok(kept.as_raw_fd());
        }
        let copy = self.copy(descriptor)?;
        let raw = copy.as_raw_fd();
        self.kept.insert(descriptor, copy);
        Ok(raw)
    }

    /// Forgets everything about a descriptor that may now be another file.
    pub(crate) fn forget(&mut self, descriptor: i32) {
        self.kept.remove(&descriptor);
        self.on_disks.remove(&descriptor);
        self.signal_files.remove(&descriptor);
        self.never_block.remove(&descriptor);
        self.timeouts.retain(|(of, _), _| *of != descriptor);
    }
}

fn owned(descriptor: libc::c_long) -> io::Result<OwnedFd> {
    match RawFd::try_from(descriptor) {
        // SAFETY: the kernel has just created it for this process.
        Ok(raw) if raw >= 0 => Ok(unsafe { OwnedFd::from_raw_fd(raw) }),
        _ => Err(io::Error::last_os_error()),
    }
}

/// A node: a process with all its descendants. Node 0 is the first program.
pub(crate) struct Node {
    /// The main process, if it runs.
    pub(crate) main: Option<Id>,
    /// Exit status of the last main process.
    pub(crate) status: Option<i32>,
    pub(crate) is_paused: bool,
    /// Source of everything random that its programs ask for.
    pub(crate) random: ChaCha8Rng,
}

impl Thread {
    pub(crate) fn new(tracee: Tracee, process: Id) -> Thread {
        Thread {
            tracee,
            process,
            state: State::Ready(Next::Run),
            // SAFETY: these are numbers, for which zero is a valid value.
            call: unsafe { mem::zeroed() },
            number: -1,
            in_call: false,
            rewritten: false,
            borrowed: None,
            deadline: None,
            data: 0,
            is_counted: false,
            signal: 0,
            clears: 0,
        }
    }
}
