//! Finds the files of a process that has changed its root folder, such as one in an image.
//!
//! ```text
//! its path             the tracer's path
//! /var/lib/db/wal  ->  /mnt/run/nodes/n1/data/volumes/var_lib_db/wal   on a mount that both have
//! /usr/bin/db      ->  /proc/17/root/usr/bin/db                        on its own root
//! ```

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat, openat2, readlinkat};
use nix::sys::stat::Mode;

use crate::api::fixed_places::joined;
use crate::enclosure::{Enclosure, unescape};

/// Maximum number of nested symbolic links that the kernel follows.
const LINKS_MAX: usize = 40;
const FOLDER: OFlag = OFlag::O_PATH.union(OFlag::O_DIRECTORY).union(OFlag::O_CLOEXEC);

/// The root folder of a process.
#[derive(Debug)]
pub(crate) struct Root {
    folder: File,
    /// The prefix of the targets of the process's links in /proc, as the tracer reads them.
    prefix: PathBuf,
    /// Its mount points, each with the tracer's path of the same folder, if there is one.
    mounts: Vec<(PathBuf, Option<PathBuf>)>,
    /// The devices that only this root has mounted. Cached, because they cannot be found once the process has exited.
    own_devices: Vec<u64>,
}

/// A line of mountinfo in proc(5).
struct Mount<'a> {
    device: &'a [u8],
    /// The folder of the file system that appears at the mount point.
    shown: PathBuf,
    point: PathBuf,
}

fn mounts(table: &[u8]) -> impl Iterator<Item = Mount<'_>> {
    table.split(|&byte| byte == b'\n').filter_map(|line| {
        let mut words = line.split(|&byte| byte == b' ').skip(2);
        Some(Mount {
            device: words.next()?,
            shown: unescape(words.next()?),
            point: unescape(words.next()?),
        })
    })
}

fn devices(table: &[u8]) -> BTreeSet<u64> {
    let number = |mount: Mount<'_>| {
        let (major, minor) = str::from_utf8(mount.device).ok()?.split_once(':')?;
        Some(libc::makedev(major.parse().ok()?, minor.parse().ok()?))
    };
    mounts(table).filter_map(number).collect()
}

/// The mount points of a process, given its table and that of the tracer.
fn matched(its_table: &[u8], own_table: &[u8]) -> Vec<(PathBuf, Option<PathBuf>)> {
    let own: Vec<_> = mounts(own_table).collect();
    let find = |mount: Mount<'_>| {
        let same = own.iter().filter(|other| other.device == mount.device);
        let places = same.filter_map(|other| {
            Some(joined(&other.point, mount.shown.strip_prefix(&other.shown).ok()?))
        });
        // A folder can be at several places, such as a device or the data of a node.
        let place = places.min_by_key(|place| *place != mount.point);
        (mount.point, place)
    };
    mounts(its_table).map(find).collect()
}

/// The part of a path that follows `/proc/ID/root`.
fn below_root(path: &Path) -> Option<&Path> {
    let mut parts = path.strip_prefix("/proc").ok()?.components();
    (parts.nth(1)?.as_os_str() == "root").then_some(parts.as_path())
}

/// Whether a path leads to a file on the own root of a process.
pub(crate) fn is_of_root(path: &Path) -> bool {
    below_root(path).is_some()
}

/// Whether a path names a file of /proc itself.
pub(crate) fn is_of_proc(path: &Path) -> bool {
    path.starts_with("/proc") && !is_of_root(path)
}

/// The path that a process has for a file on its own root. Other paths stay as they are.
pub(crate) fn as_inside(path: &Path) -> PathBuf {
    below_root(path).map_or_else(|| path.to_owned(), |below| joined("/".as_ref(), below))
}

impl Root {
    /// Reads the root of a thread; none if the tracer sees it as `/`.
    pub(crate) fn read(enclosure: &Enclosure, thread: i32) -> io::Result<Option<Root>> {
        let prefix = enclosure.read_proc_link(thread, "root")?;
        if prefix.parent().is_none() {
            return Ok(None);
        }
        let folder: File =
            openat(&enclosure.proc, format!("{thread}/root").as_str(), FOLDER, Mode::empty())?
                .into();
        let own_table = enclosure.read_proc_file(std::process::id().cast_signed(), "mountinfo")?;
        let its_table = enclosure.read_proc_file(thread, "mountinfo")?;
        let own_devices = devices(&its_table).difference(&devices(&own_table)).copied().collect();
        Ok(Some(Root { folder, prefix, mounts: matched(&its_table, &own_table), own_devices }))
    }

    /// The devices that are mounted in this root but not in the tracer's, such as the process's image and its /dev.
    pub(crate) fn own_devices(&self) -> &[u64] {
        &self.own_devices
    }

    /// The path that the process has for the target of one of its links in /proc.
    pub(crate) fn inner_path(&self, target: &Path) -> PathBuf {
        target
            .strip_prefix(&self.prefix)
            .map_or_else(|_| target.to_owned(), |below| joined("/".as_ref(), below))
    }

    /// Resolves the symbolic links before a path's last name; `None` if its folder is missing.
    fn resolve(&self, enclosure: &Enclosure, path: &Path) -> Option<PathBuf> {
        let how = OpenHow::new().flags(FOLDER).resolve(ResolveFlag::RESOLVE_IN_ROOT);
        // The kernel asks for another attempt if a mount or a rename anywhere on the machine came between.
        let mut attempts =
            (0..LINKS_MAX).map(|_| openat2(&self.folder, path.parent().unwrap_or(path), how));
        let folder =
            attempts.find(|opened| !matches!(opened, Err(nix::errno::Errno::EAGAIN)))?.ok()?;
        let target =
            readlinkat(&enclosure.proc, format!("self/fd/{}", folder.as_raw_fd()).as_str()).ok()?;
        Some(self.inner_path(target.as_ref()).join(path.file_name()?))
    }

    /// The tracer's path for an absolute path of the process with this id in the world.
    pub(crate) fn tracer_path(&self, enclosure: &Enclosure, process: i32, path: &Path) -> PathBuf {
        // Their links, such as `self`, mean something else for the tracer.
        let is_special = ["/proc", "/dev"].iter().any(|folder| path.starts_with(folder));
        let path = (!is_special)
            .then(|| self.resolve(enclosure, path))
            .flatten()
            .unwrap_or_else(|| path.to_owned());
        let around = self
            .mounts
            .iter()
            .filter_map(|(point, place)| Some((path.strip_prefix(point).ok()?, place)));
        match around.rev().min_by_key(|(below, _)| below.as_os_str().len()) {
            Some((below, Some(place))) => joined(place, below),
            _ => joined(format!("/proc/{process}/root").as_ref(), path.trim_prefix("/")),
        }
    }

    /// Follows the symbolic links at the end of a result of [`Root::tracer_path`].
    pub(crate) fn follow_symlinks(
        &self,
        enclosure: &Enclosure,
        process: i32,
        mut found: PathBuf,
    ) -> PathBuf {
        for _ in 0..LINKS_MAX {
            let Some(target) = found.read_link().ok().filter(|_| !is_of_proc(&found)) else {
                break;
            };
            found = match found.parent() {
                Some(folder) if target.is_relative() && !is_of_root(folder) => folder.join(target),
                folder => self.tracer_path(
                    enclosure,
                    process,
                    &as_inside(folder.unwrap_or(&found)).join(target),
                ),
            };
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_is_found_on_the_tracers_mount_of_its_disk() {
        let own = b"1 0 0:1 / / rw\n2 1 0:2 / /mnt/n1/disk rw\n3 1 0:3 /null /dev/null rw\n";
        let its = b"4 0 0:9 / / rw\n5 4 0:2 /data/a\\040b /var/db rw\n6 4 0:3 /null /dev/null rw\n";
        assert_eq!(
            format!("{:?}", matched(its, own)),
            r#"[("/", None), ("/var/db", Some("/mnt/n1/disk/data/a b")), ("/dev/null", Some("/dev/null"))]"#
        );
    }

    #[test]
    fn files_on_the_root_of_a_process_are_not_those_of_proc() {
        let paths =
            ["/proc/7/root/etc/hosts", "/proc/7/root", "/proc/7/stat", "/etc"].map(Path::new);
        assert_eq!(paths.map(is_of_proc), [false, false, true, false]);
        assert_eq!(
            paths.map(as_inside),
            ["/etc/hosts", "/", "/proc/7/stat", "/etc"].map(PathBuf::from)
        );
    }
}
