//! Files and directories that programs have open.

use std::fs::File;
use std::io::{self, Seek};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI32};
use std::sync::mpsc::Sender;

use disk::Inode;
use nix::fcntl::{FcntlArg, OFlag, fcntl, openat};
use nix::sys::stat::Mode;

use super::{ClosedFile, Disks};

/// Marker for cached flags that must be read again.
const UNKNOWN: i32 = -1;

/// A file or directory that a program has open.
pub(crate) struct OpenFile {
    /// A duplicate of the program's descriptor, which shares its file offset.
    pub(crate) descriptor: File,
    pub(crate) is_directory: bool,
    /// The state for disk faults, if the file is on a disk that can fail.
    pub(crate) on_disk: Option<DiskFile>,
    flags: AtomicI32,
    /// Whether the next sync must report an error, because a sync through another descriptor has failed.
    has_error: AtomicBool,
}

/// A file on a disk that can fail. It counts as closed when this is dropped.
pub(crate) struct DiskFile {
    /// The node of the disk.
    pub(crate) node: u16,
    pub(crate) inode: Arc<Inode>,
    /// Opened by the tracer, to read the bytes that are overwritten.
    pub(crate) file: File,
    closed: Sender<ClosedFile>,
}

impl Drop for DiskFile {
    fn drop(&mut self) {
        // The receiver is gone only at the end of the world.
        let _ = self.closed.send((self.node, self.inode.number));
    }
}

impl OpenFile {
    /// Looks at the copy of a descriptor; none if it is no file or directory. `proc` is the /proc of
    /// the tracer.
    pub(crate) fn new(copy: File, disks: &Disks, proc: &File) -> io::Result<Option<OpenFile>> {
        let metadata = copy.metadata()?;
        let flags = fcntl(&copy, FcntlArg::F_GETFL)?;
        if !(metadata.is_file() || metadata.is_dir()) || flags & libc::O_PATH != 0 {
            return Ok(None);
        }
        let on_disk = disks.node_of(metadata.dev()).map(|node| -> io::Result<DiskFile> {
            // Opened once more, because a copy in the undo log would keep the program's locks.
            let path = format!("self/fd/{}", copy.as_raw_fd());
            let handle = OFlag::O_PATH | OFlag::O_CLOEXEC;
            let inode = Inode::new(openat(proc, path.as_str(), handle, Mode::empty())?.into())?;
            let file = File::open(inode.path()).or_else(|_| copy.try_clone())?;
            Ok(DiskFile { node, inode: Arc::new(inode), file, closed: disks.closed.0.clone() })
        });
        Ok(Some(OpenFile {
            on_disk: on_disk.transpose()?,
            descriptor: copy,
            is_directory: metadata.is_dir(),
            flags: AtomicI32::new(flags),
            has_error: AtomicBool::new(false),
        }))
    }

    /// The flags of fcntl(2), such as O_APPEND.
    pub(crate) fn flags(&self) -> io::Result<i32> {
        if self.flags.load(Relaxed) == UNKNOWN {
            self.flags.store(fcntl(&self.descriptor, FcntlArg::F_GETFL)?, Relaxed);
        }
        Ok(self.flags.load(Relaxed))
    }

    /// Notes that the flags may change.
    pub(crate) fn forget_flags(&self) {
        self.flags.store(UNKNOWN, Relaxed);
    }

    /// The offset of the next read or write.
    pub(crate) fn position(&self) -> io::Result<u64> {
        (&self.descriptor).stream_position()
    }

    /// Makes its next sync fail.
    pub(crate) fn set_error(&self) {
        self.has_error.store(true, Relaxed);
    }

    /// Whether this sync must fail. Clears the pending error.
    pub(crate) fn take_error(&self) -> bool {
        self.has_error.swap(false, Relaxed)
    }
}
