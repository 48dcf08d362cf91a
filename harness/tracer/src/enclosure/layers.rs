//! A copy of the machine's file systems in which writes go to memory.
//!
//! ```text
//! folder ─┬─ an overlay, if the kernel allows one: then the same for each mount below it
//!         ├─ else, if it has mounts below it: a folder in memory, and the same for each entry
//!         └─ else read-only
//! ```
//!
//! A user namespace allows no overlay over a folder with mounts below it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, SFlag, mknod};
use nix::sys::statvfs::{FsFlags, statvfs};
use nix::unistd::{AccessFlags, access, getuid};

use super::patch::Patch;
use super::{bind, mount_tmpfs, remount_read_only};
use crate::api::places::{JAVA_COUNTERS, SHARED_TEMPORARY, is_of_host};

/// Pseudo file systems that expose kernel state. Their mount points stay empty.
const WITHOUT_FILES: [&str; 12] = [
    "autofs",
    "binfmt_misc",
    "bpf",
    "cgroup",
    "cgroup2",
    "devpts",
    "devtmpfs",
    "mqueue",
    "nsfs",
    "proc",
    "rpc_pipefs",
    "sysfs",
];
/// The mount point for the memory that holds the copy of the host's files and its changes. No user keeps files here.
const STORE: &str = "/sys";
/// Maximum number of entries of a folder that each get their own mount.
const ENTRIES_MAX: usize = 512;

/// The mount points of the machine, each with whether it has files.
struct Mounts(BTreeMap<PathBuf, bool>);

impl Mounts {
    fn read() -> io::Result<Mounts> {
        Ok(Mounts::parse(&fs::read("/proc/self/mountinfo")?))
    }

    /// Lines such as `36 32 0:32 / /srv/my\040data rw shared:1 - tmpfs tmpfs rw`.
    fn parse(table: &[u8]) -> Mounts {
        let mounts = table.split(|&byte| byte == b'\n').filter_map(|line| {
            let mut words = line.split(|&byte| byte == b' ');
            let point = unescape(words.nth(4)?);
            let kind = words.skip_while(|word| word != b"-").nth(1)?;
            Some((point, !WITHOUT_FILES.iter().any(|other| other.as_bytes() == kind)))
        });
        Mounts(mounts.collect())
    }

    fn below<'a>(&'a self, folder: &'a Path) -> impl Iterator<Item = (&'a PathBuf, &'a bool)> {
        self.0.iter().filter(move |(point, _)| *point != folder && point.starts_with(folder))
    }

    /// The outermost mounts below a folder that contain real files.
    fn outermost_below(&self, folder: &Path) -> Vec<PathBuf> {
        let mut found: Vec<PathBuf> = Vec::new();
        for (point, has_files) in self.below(folder) {
            if *has_files && !found.last().is_some_and(|outer| point.starts_with(outer)) {
                found.push(point.clone());
            }
        }
        found
    }
}

/// Unescapes a path from /proc/self/mountinfo.
pub(crate) fn unescape(mut text: &[u8]) -> PathBuf {
    let mut path = Vec::new();
    while let Some((&first, rest)) = text.split_first() {
        let digits = rest.get(..3).filter(|_| first == b'\\');
        let escaped =
            digits.and_then(|digits| u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok());
        path.push(escaped.unwrap_or(first));
        text = if escaped.is_some() { &rest[3..] } else { rest };
    }
    OsString::from_vec(path).into()
}

/// A private copy of the host's file tree, made of overlay mounts.
pub(super) struct Layers {
    mounts: Mounts,
    /// The folders that stay empty.
    left_out: &'static [&'static str],
    /// The differences between the copy and the machine.
    patch: Patch,
    overlays: usize,
    /// The root of the copy.
    pub(super) root: PathBuf,
    /// The devices of the copy.
    pub(super) devices: BTreeSet<u64>,
    /// Places that are writable on the machine, but not in the copy.
    pub(super) read_only: Vec<PathBuf>,
}

impl Layers {
    /// Builds the copy. The calling process must have its own mount namespace.
    pub(super) fn build(left_out: &'static [&'static str], patch: Patch) -> io::Result<Layers> {
        let mounts = Mounts::read()?;
        mount_tmpfs(STORE)?;
        let mut layers = Layers {
            mounts,
            left_out,
            patch,
            overlays: 0,
            root: Path::new(STORE).join("root"),
            devices: BTreeSet::new(),
            read_only: Vec::new(),
        };
        fs::create_dir(&layers.root)?;
        layers.cover(Path::new("/"))?;
        left_out
            .iter()
            .try_for_each(|folder| fs::create_dir_all(layers.path_in_copy(folder.as_ref())))?;
        Ok(layers)
    }

    /// Translates a host path to its path in the copy.
    pub(super) fn path_in_copy(&self, place: &Path) -> PathBuf {
        self.root.join(place.trim_prefix("/"))
    }

    /// A copy of a file or folder, even if a world has its own files at that path.
    pub(super) fn copy_of(&mut self, place: &Path) -> io::Result<PathBuf> {
        if is_of_host(place) && self.path_in_copy(place).exists() {
            return Ok(self.path_in_copy(place));
        }
        let root = std::mem::replace(&mut self.root, Path::new(STORE).join("aside"));
        let copy = self.path_in_copy(place);
        copy.parent().map_or(Ok(()), fs::create_dir_all)?;
        self.cover(place)?;
        self.root = root;
        Ok(copy)
    }

    /// Makes a host file or folder visible in the copy.
    pub(super) fn cover(&mut self, place: &Path) -> io::Result<()> {
        let target = self.path_in_copy(place);
        if self.patch.hides_host_path(place) {
            return self.patch.create_replacement(place, &target);
        }
        // A place that cannot be reached is missing in the world, like a mount of another user.
        let Ok(metadata) = fs::symlink_metadata(place) else { return Ok(()) };
        if metadata.is_symlink() {
            return fs::read_link(place).map_or(Ok(()), |link| symlink(link, &target));
        } else if metadata.is_file() {
            if !target.exists() {
                File::create(&target)?;
            }
            self.show_read_only(place, &target)?;
        } else if metadata.is_dir() {
            fs::create_dir_all(&target)?;
            self.cover_folder(place, &target)?;
        }
        self.devices.extend(fs::metadata(&target).map(|metadata| metadata.dev()));
        Ok(())
    }

    fn cover_folder(&mut self, folder: &Path, target: &Path) -> io::Result<()> {
        let is_root = folder.parent().is_none();
        let has_files = is_root || self.mounts.0.get(folder) != Some(&false);
        let has_mounts = is_root || self.mounts.below(folder).next().is_some();
        let is_patched = self.patch.has_changes_under(folder);
        if has_files && !has_mounts && !is_patched && is_read_only(folder) {
            return self.show_read_only(folder, target);
        }
        let below = if !has_files || self.overlay(folder, target).is_ok() {
            BTreeSet::from_iter(
                self.mounts
                    .outermost_below(folder)
                    .into_iter()
                    .chain(self.patch.closed_below(folder)),
            )
        } else if let Some(entries) = (has_mounts || is_patched).then(|| entries(folder)).flatten()
        {
            mount_tmpfs(target)?;
            copy_effective_permissions(folder, target)?;
            entries.into_iter().chain(self.patch.entries_of(folder)).collect()
        } else {
            return self.show_read_only(folder, target);
        };
        for place in below {
            if is_root && self.left_out.iter().any(|folder| place.starts_with(folder)) {
                continue;
            }
            match self.cover(&place) {
                // It was removed meanwhile.
                Err(_) if !place.exists() && !self.patch.has_changes_under(&place) => {}
                covered => covered?,
            }
        }
        Ok(())
    }

    fn overlay(&mut self, folder: &Path, target: &Path) -> io::Result<()> {
        self.overlays += 1;
        let upper = Path::new(STORE).join(format!("upper-{}", self.overlays));
        let work = Path::new(STORE).join(format!("work-{}", self.overlays));
        fs::create_dir(&upper)?;
        fs::create_dir(&work)?;
        copy_effective_permissions(folder, &upper)?;
        prepare_temporary(folder, &upper)?;
        self.patch.write_below(folder, &upper)?;
        // By a descriptor, because commas and colons have a meaning in the options.
        let lower = File::options().read(true).custom_flags(libc::O_PATH).open(folder)?;
        // Without `xino` a folder gets another inode number whenever it leaves the kernel's cache.
        let options = format!(
            "lowerdir=/proc/self/fd/{},upperdir={},workdir={},xino=on,index=off",
            lower.as_raw_fd(),
            upper.display(),
            work.display()
        );
        let mount = |options: &str| {
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
            mount(Some("overlay"), target, Some("overlay"), flags, Some(options))
        };
        // Linux has the option since 5.11, and needs it in a user namespace only.
        let mounted = mount(&format!("{options},userxattr")).or_else(|_| mount(&options));
        if mounted.is_err() {
            // The files of the patch take memory.
            fs::remove_dir_all(&upper)?;
        }
        Ok(mounted?)
    }

    fn show_read_only(&mut self, place: &Path, target: &Path) -> io::Result<()> {
        bind(place, target)?;
        remount_read_only(target)?;
        for (point, _) in self.mounts.below(place) {
            match remount_read_only(&self.path_in_copy(point)) {
                // The world cannot reach it either, or another mount hides it.
                Err(error)
                    if matches!(
                        error.raw_os_error(),
                        Some(libc::EACCES | libc::ENOENT | libc::EINVAL)
                    ) => {}
                remounted => remounted?,
            }
            self.devices.extend(fs::metadata(point).map(|metadata| metadata.dev()));
        }
        let is_writable = access(place, AccessFlags::W_OK).is_ok()
            || place.is_dir() && access(place, AccessFlags::X_OK).is_ok() && !is_read_only(place);
        if is_writable && is_of_host(place) {
            self.read_only.push(place.to_owned());
        }
        Ok(())
    }
}

fn is_read_only(place: &Path) -> bool {
    statvfs(place).is_ok_and(|found| found.flags().contains(FsFlags::ST_RDONLY))
}

/// The entries of a folder in order; none if they are unknown or too many.
fn entries(folder: &Path) -> Option<Vec<PathBuf>> {
    let entries = fs::read_dir(folder).ok()?.flatten().filter(|entry| !is_leftover(entry));
    let mut entries: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    entries.sort_unstable();
    (entries.len() <= ENTRIES_MAX).then_some(entries)
}

/// Whether a host program left this entry behind where it would disturb the same program in the simulation.
fn is_leftover(entry: &fs::DirEntry) -> bool {
    entry.path().as_os_str().as_bytes().starts_with(JAVA_COUNTERS.as_bytes())
        || entry.file_type().is_ok_and(|kind| kind.is_socket())
}

/// Gives a folder in the copy the permissions that this user has on the host's folder.
pub(super) fn copy_effective_permissions(folder: &Path, copy: &Path) -> io::Result<()> {
    let metadata = fs::metadata(folder)?;
    let mut mode = metadata.mode();
    if getuid().is_root() {
        // The root of a container may not know the owner.
        let _ = chown(copy, Some(metadata.uid()), Some(metadata.gid()));
    } else {
        let rights =
            [(AccessFlags::R_OK, 0o400), (AccessFlags::W_OK, 0o200), (AccessFlags::X_OK, 0o100)];
        for (right, bit) in rights {
            mode = if access(folder, right).is_ok() { mode | bit } else { mode & !bit };
        }
    }
    fs::set_permissions(copy, Permissions::from_mode(mode))
}

/// Puts the shared folders for temporary files into a layer, without leftovers. In a user namespace
/// the kernel would not copy them there, because they belong to another user.
fn prepare_temporary(folder: &Path, upper: &Path) -> io::Result<()> {
    for shared in SHARED_TEMPORARY.map(Path::new) {
        let Ok(below) = shared.strip_prefix(folder) else { continue };
        if !shared.canonicalize().is_ok_and(|real| real == shared) {
            continue;
        }
        fs::create_dir_all(upper.join(below))?;
        for part in below.ancestors() {
            copy_effective_permissions(&folder.join(part), &upper.join(part))?;
        }
        for entry in fs::read_dir(shared).into_iter().flatten().flatten().filter(is_leftover) {
            create_whiteout(&upper.join(below).join(entry.file_name()))?;
        }
    }
    Ok(())
}

/// Hides a name in an overlay by creating a whiteout: a character device with the number 0.
pub(super) fn create_whiteout(name: &Path) -> io::Result<()> {
    Ok(mknod(name, SFlag::S_IFCHR, Mode::empty(), 0)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_found_through_those_without_files() {
        let mounts = Mounts::parse(
            b"1 0 8:1 / / rw - ext4 /dev/sda1 rw\n\
              2 1 0:5 / /home rw shared:2 - autofs systemd-1 rw\n\
              3 2 0:6 / /home/a\\040b rw shared:3 - nfs server:/a rw\n\
              4 3 0:7 / /home/a\\040b/cache rw - tmpfs tmpfs rw\n\
              5 1 8:2 / /home2 rw - ext4 /dev/sda2 rw\n",
        );
        let below = |folder: &str| mounts.outermost_below(folder.as_ref());
        assert_eq!(below("/"), ["/home/a b", "/home2"].map(PathBuf::from));
        assert_eq!(below("/home/a b"), [PathBuf::from("/home/a b/cache")]);
        assert!(below("/home2").is_empty());
    }
}
