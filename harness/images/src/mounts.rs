//! The system calls that mount the files of a container.

use std::ffi::CString;
use std::fs;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sys::stat::fstat;
use nix::sys::statvfs::{FsFlags, statvfs};

use crate::layers::create_folders;

/// Flags of move_mount(2).
const FROM_DESCRIPTOR: u32 = 0x04;
const FOLLOW_LINKS_OF_TARGET: u32 = 0x10;
pub(crate) const NONE: Option<&str> = None;

/// A detached copy of a folder with the mounts below it.
pub(crate) fn copy_tree(folder: &Path) -> io::Result<OwnedFd> {
    let path = CString::new(folder.as_os_str().as_bytes())?;
    let flags =
        libc::OPEN_TREE_CLONE | libc::OPEN_TREE_CLOEXEC | libc::AT_RECURSIVE.cast_unsigned();
    // SAFETY: the path ends with a zero, and lives until the call returns.
    let tree = Errno::result(unsafe {
        libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, path.as_ptr(), flags)
    })?;
    // SAFETY: the kernel has just created the descriptor.
    Ok(unsafe { OwnedFd::from_raw_fd(tree as i32) })
}

pub(crate) fn attach(tree: &OwnedFd, place: &Path) -> io::Result<()> {
    if !place.exists() {
        if fstat(tree)?.st_mode & libc::S_IFMT == libc::S_IFDIR {
            create_folders(place)?;
        } else {
            place.parent().map_or(Ok(()), create_folders)?;
            fs::File::create(place)?;
        }
    }
    let path = CString::new(place.as_os_str().as_bytes())?;
    let flags = FROM_DESCRIPTOR | FOLLOW_LINKS_OF_TARGET;
    // SAFETY: both paths end with a zero, and live until the call returns.
    let result = unsafe {
        libc::syscall(
            libc::SYS_move_mount,
            tree.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_FDCWD,
            path.as_ptr(),
            flags,
        )
    };
    Ok(Errno::result(result).map(drop)?)
}

pub(crate) fn make_read_only(mount_point: &Path) -> io::Result<()> {
    // A user namespace must keep these flags.
    let locked = FsFlags::ST_NOSUID | FsFlags::ST_NODEV | FsFlags::ST_NOEXEC;
    let kept = MsFlags::from_bits_truncate((statvfs(mount_point)?.flags() & locked).bits());
    let flags = kept | MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    Ok(mount(NONE, mount_point, NONE, flags, NONE)?)
}

/// Makes a mount read-only, together with all mounts below it, such as /sys/fs/cgroup.
pub(crate) fn make_tree_read_only(mount_point: &Path) -> io::Result<()> {
    let path = CString::new(mount_point.as_os_str().as_bytes())?;
    let attributes = libc::mount_attr {
        attr_set: libc::MOUNT_ATTR_RDONLY,
        attr_clr: 0,
        propagation: 0,
        userns_fd: 0,
    };
    // SAFETY: the path ends with a zero, and the size is that of the attributes.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            libc::AT_FDCWD,
            path.as_ptr(),
            libc::AT_RECURSIVE,
            &raw const attributes,
            size_of_val(&attributes),
        )
    };
    match Errno::result(result) {
        // The call came with Linux 5.12.
        Err(Errno::ENOSYS) => {
            let table = fs::read_to_string("/proc/self/mountinfo")?;
            let points = table.lines().filter_map(|line| line.split(' ').nth(4)).map(Path::new);
            points
                .filter(|point| point.starts_with(mount_point))
                .chain([mount_point])
                .try_for_each(make_read_only)
        }
        result => Ok(result.map(drop)?),
    }
}
