//! A file or directory of the backing directory, identified by a descriptor instead of a name.

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;

/// The folder with a link for each descriptor of this process, if it is not the usual one.
static DESCRIPTORS: OnceLock<PathBuf> = OnceLock::new();

/// Names the folder with a link for each descriptor of this process. Needed if /proc belongs to
/// other processes; the first call counts.
pub fn find_descriptors_in(folder: &Path) {
    let _ = DESCRIPTORS.set(folder.to_owned());
}

/// A file or directory, whatever names it has, even without any. While this value lives, its inode
/// number is not reused.
#[derive(Debug)]
pub struct Inode {
    /// The inode number in the backing file system.
    pub number: u64,
    /// Opened with O_PATH: can be inspected and reopened, but not read.
    handle: File,
}

impl Inode {
    /// Finds `name` in a directory. Symbolic links are not followed.
    pub fn find(directory: impl AsFd, name: &OsStr) -> io::Result<Inode> {
        let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        Inode::new(openat(directory, name, flags, Mode::empty())?.into())
    }

    /// The file or directory of a descriptor.
    pub fn new(handle: File) -> io::Result<Inode> {
        let number = handle.metadata()?.ino();
        Ok(Inode { number, handle })
    }

    /// Metadata from the backing file system.
    pub fn metadata(&self) -> io::Result<Metadata> {
        self.handle.metadata()
    }

    /// A path to the inode, for system calls that take no descriptor.
    pub fn path(&self) -> PathBuf {
        let folder = DESCRIPTORS.get().map_or(Path::new("/proc/self/fd"), PathBuf::as_path);
        folder.join(self.handle.as_raw_fd().to_string())
    }

    /// Opens the inode for reading and writing.
    pub fn open(&self) -> io::Result<File> {
        File::options().read(true).write(true).open(self.path())
    }

    /// Whether all names of the inode were removed.
    pub fn is_nameless(&self) -> io::Result<bool> {
        Ok(self.metadata()?.nlink() == 0)
    }
}

impl AsFd for Inode {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.handle.as_fd()
    }
}
