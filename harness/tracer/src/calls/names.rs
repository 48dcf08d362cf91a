//! Calls that create, rename and remove directory entries on disks that can fail. New entries are recorded before the
//! kernel creates them. The tracer performs renames and removals itself, and keeps the old files.

use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use disk::Inode;
use libc::*;
use nix::fcntl::{OFlag, openat, readlinkat};
use nix::sys::stat::Mode;

use super::{answer, refuse};
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};

/// The kernel's limit on the length of a path.
const PATH_BYTES_MAX: usize = 4096;
/// Maximum number of nested symbolic links that the kernel follows.
const LINKS_MAX: usize = 40;
/// Folders that are never on a simulated disk, and whose links resolve differently for the tracer.
const ELSEWHERE: [&[u8]; 3] = [b"/proc/", b"/dev/", b"/sys/"];
/// The descriptor of the current folder, as an argument of a call.
const HERE: u64 = AT_FDCWD as u64;
const DIRECTORY: OFlag = OFlag::O_PATH.union(OFlag::O_DIRECTORY).union(OFlag::O_CLOEXEC);

/// A path as a program gives it: the descriptor of a folder, and the address of the text.
type Path = (u64, u64);

/// A name in a directory of a disk, which may not exist.
struct Place {
    /// The node of the disk.
    node: u16,
    directory: Arc<Inode>,
    name: OsString,
}

impl Place {
    fn find(&self) -> Option<Inode> {
        Inode::find(&*self.directory, &self.name).ok()
    }

    fn find_kind(&self) -> Result<Option<Kind>, Trouble> {
        let Some(found) = self.find() else { return Ok(None) };
        Ok(Some(if found.metadata()?.is_dir() { Kind::Directory } else { Kind::File }))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    File,
    Directory,
}

/// The error for a directory in the place of a file, or the other way round.
fn other_kind(found: Kind) -> i32 {
    if found == Kind::Directory { EISDIR } else { ENOTDIR }
}

/// Whether a path that ends in a symbolic link means the link itself or its target.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LastLink {
    Itself,
    Target,
}

fn ends_without_name(path: &[u8]) -> bool {
    matches!(
        path.rsplit(|&byte| byte == b'/').find(|name| !name.is_empty()),
        None | Some(b"." | b"..")
    )
}

/// Opens the directory of a path that begins in `folder`, and returns it with the last name. None if
/// the path has no such name, or the kernel is going to report an error.
fn split(folder: &OwnedFd, mut path: Vec<u8>) -> Option<(OwnedFd, OsString)> {
    while path.last() == Some(&b'/') {
        path.pop();
    }
    let name = path.split_off(path.iter().rposition(|&byte| byte == b'/').map_or(0, |at| at + 1));
    let is_elsewhere = ELSEWHERE.iter().any(|folder| path.starts_with(folder));
    if is_elsewhere || ends_without_name(&name) {
        return None;
    }
    let parent = OsStr::from_bytes(if path.is_empty() { b"." } else { &path });
    Some((openat(folder, parent, DIRECTORY, Mode::empty()).ok()?, OsString::from_vec(name)))
}

impl World {
    /// The part of [`World::call_on_disk`] that is about names.
    pub(super) fn name_on_disk(&mut self, id: Id, number: i64) -> Result<Option<Action>, Trouble> {
        let (_, [first, second, third, fourth, fifth, _]) = self.call_of(id)?;
        match number {
            SYS_open => self.note_open(id, (HERE, first), second as i32)?,
            SYS_openat => self.note_open(id, (first, second), third as i32)?,
            SYS_creat => self.note_open(id, (HERE, first), O_CREAT | O_TRUNC)?,
            SYS_truncate if second.cast_signed() >= 0 => {
                if let Some(place) = self.resolve(id, (HERE, first), LastLink::Target)? {
                    self.note_truncate(&place, second)?;
                }
            }
            SYS_mkdir | SYS_mknod => self.note_created(id, (HERE, first))?,
            SYS_mkdirat | SYS_mknodat => self.note_created(id, (first, second))?,
            SYS_link | SYS_symlink => self.note_created(id, (HERE, second))?,
            SYS_symlinkat => self.note_created(id, (second, third))?,
            SYS_linkat => self.note_created(id, (third, fourth))?,
            SYS_unlink => return self.unlink(id, (HERE, first), Kind::File),
            SYS_rmdir => return self.unlink(id, (HERE, first), Kind::Directory),
            SYS_unlinkat => {
                let is_directory = third & AT_REMOVEDIR as u64 != 0;
                let kind = if is_directory { Kind::Directory } else { Kind::File };
                return self.unlink(id, (first, second), kind);
            }
            SYS_rename => return self.rename(id, (HERE, first), (HERE, second), 0),
            SYS_renameat => return self.rename(id, (first, second), (third, fourth), 0),
            SYS_renameat2 => {
                return self.rename(id, (first, second), (third, fourth), fifth as u32);
            }
            _ => {}
        }
        Ok(None)
    }

    /// The directory entry that a path names; `None` if its directory is not on a simulated disk.
    fn place(&mut self, id: Id, path: Path) -> Result<Option<Place>, Trouble> {
        self.resolve(id, path, LastLink::Itself)
    }

    fn resolve(
        &mut self,
        id: Id,
        (folder, text): Path,
        last_link: LastLink,
    ) -> Result<Option<Place>, Trouble> {
        let thread = self.caller(id)?.tracee;
        let mut path = thread.read_string(text, PATH_BYTES_MAX)?;
        // The undo log moves files, which works only within the tracer's own mount of a disk.
        let process = self.process_of(id)?;
        let has_own_mounts = process.root.is_some() || self.machines.contains_key(&process.node);
        if has_own_mounts && !ends_without_name(&path) {
            let Some(mut found) = self.absolute(id, (folder, text)) else { return Ok(None) };
            if let Some(root) = process.root.as_ref().filter(|_| last_link == LastLink::Target) {
                found = root.follow_symlinks(&self.enclosure, process.inside, found);
            }
            path = found.into_os_string().into_vec();
        }
        let folder = if folder as i32 == AT_FDCWD || path.starts_with(b"/") {
            let folder = format!("{}/cwd", thread.0);
            openat(&self.enclosure.proc, folder.as_str(), DIRECTORY, Mode::empty()).ok()
        } else {
            self.process_of(id)?.duplicate_descriptor(folder as i32).ok()
        };
        let mut found = folder.and_then(|folder| split(&folder, path));
        for _ in (0..LINKS_MAX).take_while(|_| last_link == LastLink::Target) {
            let Some((directory, name)) = &found else { break };
            let Ok(target) = readlinkat(directory, name.as_os_str()) else { break };
            found = split(directory, target.into_vec());
        }
        let Some((directory, name)) = found else { return Ok(None) };
        let directory = Inode::new(directory.into())?;
        let Some(node) = self.disks.node_of(directory.metadata()?.dev()) else { return Ok(None) };
        let directory = self.disks.get(node)?.tree.record_lookup(directory);
        Ok(Some(Place { node, directory, name }))
    }

    fn note_open(&mut self, id: Id, path: Path, flags: i32) -> Result<(), Trouble> {
        let creates = flags & O_CREAT != 0;
        if !creates && flags & O_TRUNC == 0 {
            return Ok(());
        }
        let is_new = creates && flags & O_EXCL != 0;
        let follows = !is_new && flags & O_NOFOLLOW == 0;
        let last_link = if follows { LastLink::Target } else { LastLink::Itself };
        let Some(place) = self.resolve(id, path, last_link)? else { return Ok(()) };
        if place.find().is_none() {
            return if creates { self.create(place) } else { Ok(()) };
        }
        if flags & O_TRUNC != 0 && !is_new { self.note_truncate(&place, 0) } else { Ok(()) }
    }

    fn note_truncate(&mut self, place: &Place, size: u64) -> Result<(), Trouble> {
        let Some(found) = place.find() else { return Ok(()) };
        if found.metadata()?.is_file() {
            let (file, found) = (found.open()?, Arc::new(found));
            self.disks.get(place.node)?.truncate(&found, &file, size)?;
        }
        Ok(())
    }

    fn note_created(&mut self, id: Id, path: Path) -> Result<(), Trouble> {
        match self.place(id, path)? {
            Some(place) if place.find().is_none() => self.create(place),
            _ => Ok(()),
        }
    }

    fn create(&mut self, place: Place) -> Result<(), Trouble> {
        let disk = self.disks.get(place.node)?;
        disk.refuse_if_full()?;
        disk.tree.note_created(place.directory, &place.name);
        Ok(())
    }

    fn unlink(&mut self, id: Id, path: Path, kind: Kind) -> Result<Option<Action>, Trouble> {
        let Some(place) = self.place(id, path)? else { return Ok(None) };
        match place.find_kind()? {
            None => refuse(ENOENT),
            Some(found) if found != kind => refuse(other_kind(found)),
            Some(_) => {
                let disk = self.disks.get(place.node)?;
                disk.tree.remove(place.directory.number, &place.name)?;
                answer(0).map(Some)
            }
        }
    }

    fn rename(
        &mut self,
        id: Id,
        from: Path,
        to: Path,
        flags: u32,
    ) -> Result<Option<Action>, Trouble> {
        let (from, to) = match (self.place(id, from)?, self.place(id, to)?) {
            (None, None) => return Ok(None),
            (Some(from), Some(to)) if from.node == to.node => (from, to),
            _ => return refuse(EXDEV),
        };
        let Some(kind) = from.find_kind()? else { return refuse(ENOENT) };
        if flags & !RENAME_NOREPLACE != 0 {
            let what = "renameat2 that exchanges names on a disk that can fail";
            return self.refuse_call(id, what, EINVAL);
        }
        match to.find_kind()? {
            Some(_) if flags & RENAME_NOREPLACE != 0 => return refuse(EEXIST),
            Some(found) if found != kind => return refuse(other_kind(found)),
            _ => {}
        }
        let number = |place: &Place| place.find().map(|found| found.number);
        // Two names of one file stay as they are.
        if let Some(moved) = number(&from).filter(|&moved| Some(moved) != number(&to)) {
            let disk = self.disks.get(from.node)?;
            disk.record_mapped(moved, 0..u64::MAX)?;
            disk.tree
                .rename((from.directory.number, &from.name), (to.directory.number, &to.name))?;
        }
        answer(0).map(Some)
    }
}
