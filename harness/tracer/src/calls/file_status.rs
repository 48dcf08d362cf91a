//! Replaces host-specific values in file metadata and directory entries.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{Seek, SeekFrom};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::Path;

use libc::*;

use super::{answer, perform, refuse};
use crate::api::fixed_places::{is_input, is_of_project, is_own_bytecode};
use crate::api::places::{SHARED_TEMPORARY, removed_files};
use crate::clock::SECOND;
use crate::enclosure::node_machine::TMP;
use crate::enclosure::roots::{is_of_proc, is_of_root};
use crate::record::host_files::Use;
use crate::record::log::hash;
use crate::tracer::files::{Key, Time, Times, key};
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};

/// Size of a block, and of every folder.
const BLOCK: u64 = 4096;
/// Bytes of a `struct linux_dirent64` before its name: inode, offset, length and type.
const ENTRY_HEADER: usize = 19;
/// Shift that leaves 30 bits of a hash, which every file system accepts as a directory offset.
const POSITION_SHIFT: u32 = 34;

/// The fields of a status that the world may replace.
struct Status {
    file: Key,
    mode: u32,
    links: u64,
    size: u64,
    /// Seconds since 1970.
    modified: u64,
}

/// The values that programs see for the fields of `Status`.
struct Shown {
    number: u64,
    links: u64,
    size: u64,
    /// Units of 512 bytes.
    blocks: u64,
    times: Times,
    /// Whether the log omits the file's owner, because one user owns all files in an image of the host.
    is_installed: bool,
}

/// A time as a `struct timespec`.
fn words(time: Time) -> [u64; 2] {
    let second = Time::from(SECOND);
    [time.div_euclid(second) as u64, time.rem_euclid(second) as u64]
}

impl World {
    /// The path of the file that the current call names.
    pub(super) fn named_path(&self, id: Id) -> Option<&Path> {
        self.files.calls.get(&id).map(|call| call.path.as_path())
    }

    fn shown(&mut self, id: Id, status: &Status) -> Shown {
        let is_folder = status.mode & S_IFMT == S_IFDIR;
        // The device numbers of a launcher's own mounts may be used again, so their files are not kept.
        let is_launcher = self.process_of(id).is_ok_and(|process| process.is_launcher);
        let path = self.named_path(id);
        // The files of an overlay may have other devices than its folders.
        let is_of_machine =
            self.enclosure.is_host_device(status.file.0) || path.is_some_and(is_input);
        let is_of_image = path.is_some_and(is_of_root);
        let known = self.files.get(if is_launcher && !is_of_machine {
            Key::default()
        } else {
            status.file
        });
        let (number, mut times, is_changed) = (known.number, known.times, known.is_changed);
        // Links on the machine come and go with other installations. For a folder, one link means
        // that they are not counted.
        let hides_links = (is_of_machine || is_of_image) && (is_folder || !is_changed)
            || is_folder
                && self.fixed_places.is_some()
                && self.named_path(id) == Some(TMP.as_ref());
        let dated = self.named_path(id).filter(|path| !is_changed && has_compiled_form(path));
        if let Some(path) = dated.map(Path::to_owned) {
            if is_input(&path) {
                self.files.of_host.record_use(&path, Use::Time);
            }
            times.modified = Time::from(status.modified.cast_signed()) * Time::from(SECOND);
        }
        let size = if is_folder { BLOCK } else { status.size };
        Shown {
            number,
            links: if hides_links || is_launcher {
                status.links.min(1)
            } else {
                self.links(id, status)
            },
            size,
            blocks: size.div_ceil(BLOCK) * (BLOCK / 512),
            times,
            is_installed: is_of_machine && !is_changed,
        }
    }

    /// Whether the current call names a device or a setting of the kernel. A world shows root as its owner,
    /// although a user namespace may not know root.
    fn is_of_kernel(&self, id: Id, mode: u32) -> bool {
        self.named_path(id).is_some_and(|path| {
            let is_in = |folder: &str| path.parent() == Some(folder.as_ref());
            match mode & S_IFMT {
                S_IFCHR => is_in("/dev"),
                S_IFREG => is_in("/proc") || path.starts_with("/proc/sys"),
                _ => false,
            }
        })
    }

    /// The link count of a file, without the links under which a simulated disk keeps removed files.
    fn links(&self, id: Id, status: &Status) -> u64 {
        let Some(kept) = self.disks.node_of(status.file.0).map(removed_files) else {
            return status.links;
        };
        if status.links == 1 && !self.named_path(id).is_some_and(|path| path.starts_with(&kept)) {
            return 1;
        }
        let entries = fs::read_dir(kept).into_iter().flatten().flatten();
        let removed = entries.filter(|entry| entry.ino() == status.file.1).count();
        status.links.saturating_sub(removed as u64)
    }

    /// `struct stat`.
    pub(super) fn hide_status(&mut self, id: Id, at: u64) -> Result<(), Trouble> {
        let mut status: [u64; 18] = self.caller(id)?.tracee.read_words(at)?;
        let real = Status {
            file: (status[0], status[1]),
            mode: status[3] as u32,
            links: status[2],
            size: status[6],
            modified: status[11],
        };
        let Shown { number, links, size, blocks, times, is_installed } = self.shown(id, &real);
        status[..3].copy_from_slice(&[1, number, links]);
        let without_owner: fn(&mut [u64; 18]) = |status| {
            status[3] &= 0xffff_ffff;
            status[4] &= !0xffff_ffff;
        };
        if self.is_of_kernel(id, real.mode) {
            without_owner(&mut status);
        }
        status[6..9].copy_from_slice(&[size, BLOCK, blocks]);
        if !self.options.leaks_clock {
            let times = [times.accessed, times.modified, times.changed].map(words);
            status[9..15].copy_from_slice(times.as_flattened());
        }
        let without_rights: fn(&mut [u64; 18]) = |status| {
            status[3] &= u64::from(S_IFMT);
            status[4] &= !0xffff_ffff;
        };
        let for_log = self.fixed_places.as_ref().map(|_| without_rights);
        self.show(id, at, status, for_log.or(is_installed.then_some(without_owner)))
    }

    /// `struct statx`, with fields of other sizes.
    pub(super) fn hide_extended_status(&mut self, id: Id, at: u64) -> Result<(), Trouble> {
        let mut status: [u64; 32] = self.caller(id)?.tracee.read_words(at)?;
        let real = Status {
            file: (makedev(status[17] as u32, (status[17] >> 32) as u32), status[4]),
            mode: (status[3] >> 32) as u32,
            links: status[2] & 0xffff_ffff,
            size: status[5],
            modified: status[14],
        };
        let Shown { number, links, size, blocks, times, is_installed } = self.shown(id, &real);
        // The known fields and the size of a block, then the attributes.
        status[..2].copy_from_slice(&[u64::from(STATX_BASIC_STATS | STATX_BTIME) | BLOCK << 32, 0]);
        status[2] = status[2] & !0xffff_ffff | links;
        let without_owner: fn(&mut [u64; 32]) = |status| {
            status[2] &= 0xffff_ffff;
            status[3] &= !0xffff_ffff;
        };
        if self.is_of_kernel(id, real.mode) {
            without_owner(&mut status);
        }
        status[4..8].copy_from_slice(&[number, size, blocks, 0]);
        if !self.options.leaks_clock {
            let times = [times.accessed, times.born, times.changed, times.modified].map(words);
            status[8..16].copy_from_slice(times.as_flattened());
        }
        // The device 0:1, and no further fields.
        status[17] = 1 << 32;
        status[18..].fill(0);
        let without_rights: fn(&mut [u64; 32]) = |status| {
            status[2] &= 0xffff_ffff;
            status[3] &= u64::from(S_IFMT) << 32;
        };
        let for_log = self.fixed_places.as_ref().map(|_| without_rights);
        self.show(id, at, status, for_log.or(is_installed.then_some(without_owner)))
    }

    /// `struct statfs`.
    pub(super) fn hide_file_system(&mut self, id: Id, at: u64) -> Result<(), Trouble> {
        let free = if self.disks.is_full(self.node_of(id)) { 0 } else { 2 << 20 };
        // Blocks, free ones, available ones, files, free ones, and the id.
        self.show(id, at + 16, [4 << 20, free, free, 1 << 20, 1 << 20, 1], None)
    }

    fn show<const N: usize>(
        &mut self,
        id: Id,
        at: u64,
        mut words: [u64; N],
        for_log: Option<fn(&mut [u64; N])>,
    ) -> Result<(), Trouble> {
        self.caller(id)?.tracee.write(at, words.map(u64::to_le_bytes).as_flattened())?;
        if let Some(change) = for_log {
            change(&mut words);
        }
        self.record_call_data(id, words.map(u64::to_le_bytes).as_flattened());
        Ok(())
    }

    /// getdents64(2). A shared temporary folder lists only the simulation's own files, unless a program has read a host
    /// file there and may look for its neighbours.
    pub(super) fn getdents(&mut self, id: Id) -> Result<Action, Trouble> {
        let Some(path) = self.named_path(id).map(Path::to_owned) else { return perform() };
        let shared = SHARED_TEMPORARY.iter().find(|shared| path == Path::new(shared));
        if shared.is_some_and(|shared| !self.files.temporary_in_use.contains(shared)) {
            return self.list_own_files(id, &path);
        }
        if is_input(&path) {
            // A new file in the project is no change of an input, unless a program uses it.
            let used = if is_of_project(&path) { Use::Status } else { Use::Content };
            self.files.of_host.record_use(&path, used);
        } else if is_of_proc(&path) || self.fixed_places.is_none() && !is_of_root(&path) {
            return perform();
        }
        self.list_by_hash(id, &path)
    }

    /// Lists a folder in the same order on every host. The offset is the hash of a name, so it survives removals.
    fn list_by_hash(&mut self, id: Id, path: &Path) -> Result<Action, Trouble> {
        // The kernel reports a file that is no folder, and lists one that was removed.
        let Ok(listed) = fs::read_dir(path) else { return perform() };
        let listed = listed.flatten().filter(|entry| !is_own_bytecode(&entry.path()));
        let names = listed.map(|entry| entry.file_name());
        let mut entries =
            Vec::from_iter(names.map(|name| (hash(0, name.as_bytes()) >> POSITION_SHIFT, name)));
        entries.sort_unstable();
        entries.splice(..0, [(0, ".".into()), (0, "..".into())]);
        let mut last = 0;
        for (position, _) in &mut entries {
            last = (last + 1).max(*position);
            *position = last;
        }
        self.give_entries(id, path, entries)
    }

    /// Lists the entries that the world has made or changed, by their numbers. The position in the
    /// folder is the number of the last entry, so it survives removals.
    fn list_own_files(&mut self, id: Id, path: &Path) -> Result<Action, Trouble> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(path)?.flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            entries.extend(
                self.files
                    .changed_file(key(&metadata))
                    .map(|known| (known.number, entry.file_name())),
            );
        }
        entries.sort_unstable();
        self.give_entries(id, path, entries)
    }

    /// Answers getdents64(2) with the entries that follow the descriptor's current offset.
    fn give_entries(
        &mut self,
        id: Id,
        path: &Path,
        entries: Vec<(u64, OsString)>,
    ) -> Result<Action, Trouble> {
        let (tracee, [descriptor, at, room, ..]) = self.call_of(id)?;
        let mut folder = File::from(self.process_of(id)?.duplicate_descriptor(descriptor as i32)?);
        let from = folder.stream_position()?;
        let mut last = from;
        let mut bytes = Vec::new();
        for (position, name) in entries.into_iter().filter(|(position, _)| *position > from) {
            // In an overlay, the inode number of an entry may not be that of its file.
            let (file, kind) = match path.join(&name).symlink_metadata() {
                Ok(metadata) => (key(&metadata), (metadata.mode() >> 12) as u8),
                Err(_) => (Key::default(), DT_UNKNOWN),
            };
            let length = (ENTRY_HEADER + name.len() + 1).next_multiple_of(8);
            let end = bytes.len() + length;
            if end > room as u32 as usize {
                if bytes.is_empty() {
                    return refuse(EINVAL);
                }
                break;
            }
            // A further entry must not move the numbers of all files that are seen later.
            let number = match is_of_project(path) {
                true => hash(0, name.as_bytes()) >> 32 | 1,
                false => self.files.get(file).number,
            };
            bytes.extend([number, position].map(u64::to_le_bytes).as_flattened());
            bytes.extend((length as u16).to_le_bytes());
            bytes.push(kind);
            bytes.extend(name.into_vec());
            bytes.resize(end, 0);
            last = position;
        }
        tracee.write(at, &bytes)?;
        folder.seek(SeekFrom::Start(last))?;
        if !is_of_project(path) {
            self.record_call_data(id, &bytes);
        }
        answer(bytes.len() as i64)
    }

    /// Replaces the inode numbers in the kernel's listing with the simulation's own.
    pub(super) fn hide_entries(&mut self, id: Id, length: i64) -> Result<(), Trouble> {
        let (tracee, [descriptor, at, ..]) = self.call_of(id)?;
        let mut entries = vec![0; usize::try_from(length).unwrap_or(0)];
        tracee.read(at, &mut entries)?;
        let device = File::from(self.process_of(id)?.duplicate_descriptor(descriptor as i32)?)
            .metadata()?
            .dev();
        // The kernel numbers the entries of /proc anew whenever they leave its cache.
        let is_proc = self.named_path(id).is_some_and(is_of_proc);
        let mut rest = entries.as_mut_slice();
        while let Some(header) = rest.first_chunk::<ENTRY_HEADER>() {
            let size = usize::from(u16::from_le_bytes([header[16], header[17]]));
            let real = u64::from_le_bytes(std::array::from_fn(|byte| header[byte]));
            let entry;
            (entry, rest) = rest.split_at_mut(size.clamp(ENTRY_HEADER, rest.len()));
            let name = entry[ENTRY_HEADER..].split(|&byte| byte == 0).next().unwrap_or_default();
            let number = if is_proc {
                hash(0, name) >> 32 | 1
            } else {
                self.files.get((device, real)).number
            };
            entry[..8].copy_from_slice(&number.to_le_bytes());
        }
        tracee.write(at, &entries)?;
        self.record_call_data(id, &entries);
        Ok(())
    }
}

/// Whether this is a Python source on the host that may have cached bytecode, which is valid only with the source's
/// real mtime. All other host files appear as old as the simulation, so touching one changes no run.
fn has_compiled_form(path: &Path) -> bool {
    let compiled = path.with_file_name("__pycache__");
    path.extension().is_some_and(|extension| extension == "py")
        && (is_input(path) || is_of_root(path))
        && !is_own_bytecode(&compiled)
        && compiled.is_dir()
}
