//! The processes and nodes of a world.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::rc::Rc;
use std::sync::Arc;

use rand_chacha::ChaCha8Rng;

use crate::debugging::breakpoints::Armed;
use crate::direct::Direct;
use crate::disks::OpenFile;
use crate::enclosure::roots::Root;
use crate::requests::SignalledChild;
pub(crate) use crate::scheduler::threads::{Next, State, Thread, Wait, Watched};
use crate::tracer::files::Opened;

/// Number of a thread or process in the order of their creation.
pub(crate) type Id = u32;

/// The kind of file behind a descriptor, as far as reads and writes differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A file, on which calls never block.
    File,
    /// A pipe, a device, or a descriptor without a file, such as an eventfd.
    Pipe,
    /// A Unix socket.
    Unix { is_stream: bool },
    /// A TCP socket, by its key in the network.
    Tcp(u64),
    /// A UDP or netlink socket, by its key in the network.
    Datagram(u64),
}

/// The facts about a descriptor that are kept between calls.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Descriptor {
    pub(crate) kind: Kind,
    /// False if it is known to be non-blocking.
    pub(crate) may_block: bool,
    pub(crate) opened: Opened,
}

/// A process.
pub(crate) struct Process {
    pub(crate) node: u16,
    /// Its id outside of the world.
    pub(crate) outside: i32,
    /// Its id inside of the world.
    pub(crate) inside: i32,
    pub(crate) parent: Option<Id>,
    pub(crate) threads: BTreeSet<Id>,
    handle: OwnedFd,
    /// Copies of epoll descriptors.
    kept: BTreeMap<i32, Rc<OwnedFd>>,
    /// The files of descriptors that were looked at; none for those that are on no disk.
    pub(crate) on_disks: BTreeMap<i32, Option<Arc<OpenFile>>>,
    pub(crate) descriptors: BTreeMap<i32, Descriptor>,
    pub(crate) direct: Direct,
    pub(crate) armed: Armed,
    /// Its root folder, if that is not the root of the world.
    pub(crate) root: Option<Rc<Root>>,
    /// See [`Setup::launcher_argument`](crate::Setup::launcher_argument).
    pub(crate) is_launcher: bool,
    /// Whether it has listened on a TCP port.
    pub(crate) has_listened: bool,
    pub(crate) earlier_output: resources::EarlierOutput,
    /// The name of its program, if it has listened behind a start script, and is no worker of another process.
    pub(crate) server: Option<String>,
    /// Descriptors from which it reads signals, each with the set of its signals.
    pub(crate) signal_files: BTreeMap<i32, u64>,
    /// The last signal that may end it, with the name that it had then.
    pub(crate) last_signal: Option<SignalledChild>,
}

impl Process {
    pub(crate) fn new(node: u16, outside: i32, inside: i32) -> io::Result<Process> {
        // SAFETY: passes numbers only.
        let handle = unsafe { libc::syscall(libc::SYS_pidfd_open, outside, 0) };
        Ok(Process {
            node,
            outside,
            inside,
            parent: None,
            threads: BTreeSet::new(),
            handle: owned(handle)?,
            kept: BTreeMap::new(),
            on_disks: BTreeMap::new(),
            descriptors: BTreeMap::new(),
            direct: Direct::default(),
            armed: Armed::default(),
            root: None,
            is_launcher: false,
            has_listened: false,
            earlier_output: resources::EarlierOutput::default(),
            server: None,
            signal_files: BTreeMap::new(),
            last_signal: None,
        })
    }

    /// Copies a descriptor of the process.
    pub(crate) fn duplicate_descriptor(&self, descriptor: i32) -> io::Result<OwnedFd> {
        // SAFETY: passes numbers only.
        owned(unsafe {
            libc::syscall(libc::SYS_pidfd_getfd, self.handle.as_fd().as_raw_fd(), descriptor, 0)
        })
    }

    /// Copies a descriptor, and keeps the copy until the process closes it.
    pub(crate) fn copy_kept(&mut self, descriptor: i32) -> io::Result<Rc<OwnedFd>> {
        if let Some(kept) = self.kept.get(&descriptor) {
            return Ok(Rc::clone(kept));
        }
        let copy = Rc::new(self.duplicate_descriptor(descriptor)?);
        self.kept.insert(descriptor, Rc::clone(&copy));
        Ok(copy)
    }

    /// Forgets everything about a descriptor that may now be another file.
    pub(crate) fn forget(&mut self, descriptor: i32) {
        self.kept.remove(&descriptor);
        self.on_disks.remove(&descriptor);
        self.signal_files.remove(&descriptor);
        self.descriptors.remove(&descriptor);
        self.direct.forbid(descriptor);
    }

    /// Clears the cached information about all descriptors.
    pub(crate) fn forget_all(&mut self) {
        self.kept.clear();
        self.on_disks.clear();
        self.descriptors.clear();
        self.direct.forbid_all();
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
    pub(crate) stop: Stop,
    /// Exit status of the last main process.
    pub(crate) status: Option<i32>,
    /// The time of the world at which the last main process ended.
    pub(crate) ended_at: u64,
    pub(crate) is_paused: bool,
    /// The programs and exit statuses of the failed child processes that the first program has not fetched yet.
    pub(crate) failed_children: Vec<(String, i32, bool)>,
    /// The latest processes that died of a crash signal since its last start, the main one included.
    pub(crate) crashes: Vec<(SignalledChild, stacks::Stack)>,
    /// Source of everything random that its programs ask for.
    pub(crate) random: ChaCha8Rng,
}

/// What a stop by SIGTERM awaits beside the main process.
#[derive(Debug, Default)]
pub(crate) struct Stop {
    /// Whether the node has got the signal to stop.
    pub(crate) has_begun: bool,
    /// The processes that listen behind a start script, each with its exit status once it has ended.
    pub(crate) servers: BTreeMap<Id, Option<i32>>,
    /// The other living processes that run the executable of one that listens, such as its workers.
    pub(crate) related: BTreeSet<Id>,
    /// The exit status of the main process, once one of those has taken its place.
    pub(crate) of_script: Option<i32>,
}
