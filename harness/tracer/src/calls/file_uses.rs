//! Tracks the use of files: which host files programs read, the timestamps of files that they change, and reads of the
//! random devices.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use libc::*;

use super::files::stand_in_file;
use super::{answer, refuse};
use crate::api::fixed_places::{is_input, is_own_bytecode};
use crate::api::places::SHARED_TEMPORARY;
use crate::clock::SECOND;
use crate::enclosure::roots::{as_inside, is_of_proc};
use crate::events::Kind;
use crate::record::cache::LARGE;
use crate::record::host_files::Use;
use crate::record::log::hash_file;
use crate::tracer::files::{FileCall, Key, Opened, Time, key};
use crate::tracer::tables::{Id, Process};
use crate::tracer::world::{Action, Trouble, World};

/// The descriptor of the current folder, as an argument of a call.
const HERE: u64 = AT_FDCWD as u64;
/// Maximum number of random bytes that one read returns.
const RANDOM_MAX: u64 = 32 << 20;

/// A file as a program names it: the descriptor of a folder, and the address of a path. Without a
/// path it is the file of the descriptor.
type Name = (u64, u64);

/// The effect of a call on the file that it names.
#[derive(Clone, Copy)]
enum Effect {
    /// It opens the file with these flags.
    Opens(i32),
    Executes,
    Examines,
    Creates,
    /// The call creates a hard link to this other file.
    Links(Name),
    Removes,
    /// It moves this other file here.
    Moves(Name),
    Truncates,
    /// It changes the mode or the owner.
    ChangesStatus,
    /// The call sets the timestamps from two values at this address. The number is the unit of their fractions, in
    /// nanoseconds.
    SetsTimes(u64, Option<i64>),
}

/// The file that a call names, and its effect there.
fn named(number: i64, arguments: [u64; 6]) -> Option<(Name, Effect)> {
    let [first, second, third, fourth, ..] = arguments;
    let (path, path_at, descriptor) = ((HERE, first), (first, second), (first, 0));
    Some(match number {
        SYS_open => (path, Effect::Opens(second as i32)),
        SYS_openat => (path_at, Effect::Opens(third as i32)),
        SYS_creat => (path, Effect::Opens(O_WRONLY | O_CREAT | O_TRUNC)),
        SYS_execve => (path, Effect::Executes),
        SYS_execveat => (path_at, Effect::Executes),
        SYS_stat | SYS_lstat | SYS_access | SYS_readlink | SYS_chdir => (path, Effect::Examines),
        SYS_newfstatat | SYS_statx | SYS_faccessat | SYS_faccessat2 | SYS_readlinkat => {
            (path_at, Effect::Examines)
        }
        SYS_fstat | SYS_getdents64 => (descriptor, Effect::Examines),
        SYS_mkdir | SYS_mknod => (path, Effect::Creates),
        SYS_mkdirat | SYS_mknodat => (path_at, Effect::Creates),
        SYS_symlink => ((HERE, second), Effect::Creates),
        SYS_symlinkat => ((second, third), Effect::Creates),
        SYS_link => ((HERE, second), Effect::Links(path)),
        SYS_linkat => ((third, fourth), Effect::Links(path_at)),
        SYS_unlink | SYS_rmdir => (path, Effect::Removes),
        SYS_unlinkat => (path_at, Effect::Removes),
        SYS_rename => ((HERE, second), Effect::Moves(path)),
        SYS_renameat | SYS_renameat2 => ((third, fourth), Effect::Moves(path_at)),
        SYS_truncate => (path, Effect::Truncates),
        SYS_chmod | SYS_chown | SYS_lchown => (path, Effect::ChangesStatus),
        SYS_fchmodat | SYS_fchownat => (path_at, Effect::ChangesStatus),
        SYS_fchmod | SYS_fchown => (descriptor, Effect::ChangesStatus),
        SYS_utime => (path, Effect::SetsTimes(second, None)),
        SYS_utimes => (path, Effect::SetsTimes(second, Some(1_000))),
        SYS_futimesat => (path_at, Effect::SetsTimes(third, Some(1_000))),
        SYS_utimensat => (path_at, Effect::SetsTimes(third, Some(1))),
        _ => return None,
    })
}

fn is_missing(path: &Path) -> bool {
    // These lead to the descriptors of the caller, and nowhere for the tracer.
    !is_of_proc(path) && !as_inside(path).starts_with("/dev/fd") && path.symlink_metadata().is_err()
}

impl World {
    /// Inspects a call that may use a file. Returns `None` if the call should proceed as usual.
    pub(super) fn call_on_file(&mut self, id: Id, number: i64) -> Result<Option<Action>, Trouble> {
        let (_, arguments @ [first, second, third, ..]) = self.call_of(id)?;
        match number {
            SYS_read | SYS_pread64 | SYS_readv | SYS_preadv | SYS_preadv2 => {
                if self.opened(id, first)? == Opened::Random {
                    return self.read_random(id, number).map(Some);
                }
            }
            SYS_write | SYS_pwrite64 | SYS_writev | SYS_pwritev | SYS_pwritev2 if third != 0 => {
                self.note_modified(id, first)?;
            }
            SYS_ftruncate if second == 0 && self.is_assertion_pipe(id, first) => {
                return answer(0).map(Some);
            }
            SYS_ftruncate | SYS_fallocate => self.note_modified(id, first)?,
            SYS_sendfile | SYS_splice | SYS_copy_file_range => {
                let (from, to) =
                    if number == SYS_sendfile { (second, first) } else { (first, third) };
                if self.opened(id, from)? == Opened::Random {
                    // Programs read the bytes themselves then.
                    return refuse(EINVAL);
                }
                self.note_modified(id, to)?;
            }
            _ => {
                if let Some((name, effect)) = named(number, arguments) {
                    self.begin_named(id, name, effect);
                    if self.named_path(id).is_some_and(is_own_bytecode) {
                        return refuse(ENOENT);
                    }
                    if let Some(errno) = self.refusal_of_write(id) {
                        return refuse(errno);
                    }
                }
            }
        }
        Ok(None)
    }

    fn is_assertion_pipe(&self, id: Id, descriptor: u64) -> bool {
        let Ok(thread) = self.caller(id) else { return false };
        let file =
            self.enclosure.read_proc_link(thread.tracee.0, &format!("fd/{}", descriptor as i32));
        file.is_ok_and(|path| ::record::is_assertion_pipe(&path))
    }

    /// The file event that a call is about to cause; `None` for a sync, or for a call that will surely fail.
    pub(super) fn file_event(
        &self,
        id: Id,
        number: i64,
        arguments: [u64; 6],
    ) -> Option<(Kind, PathBuf)> {
        let (name, effect) = match number {
            SYS_ftruncate => ((arguments[0], 0), Effect::Truncates),
            _ => named(number, arguments)?,
        };
        // The kind of event if the file is missing, and if it exists.
        let kinds = match effect {
            Effect::Opens(flags) => [(O_CREAT, Kind::Create), (O_TRUNC, Kind::Truncate)]
                .map(|(flag, kind)| (flags & flag != 0).then_some(kind)),
            Effect::Creates | Effect::Links(_) => [Some(Kind::Create), None],
            Effect::Removes => [None, Some(Kind::Unlink)],
            Effect::Moves(_) => [Some(Kind::Rename); 2],
            Effect::Truncates => [None, Some(Kind::Truncate)],
            _ => return None,
        };
        let path = kinds.iter().any(Option::is_some).then(|| self.absolute(id, name))??;
        let is_special = as_inside(&path).starts_with("/dev") || is_of_proc(&path);
        Some((kinds[usize::from(!is_missing(&path))].filter(|_| !is_special)?, path))
    }

    fn begin_named(&mut self, id: Id, name: Name, effect: Effect) {
        // The kernel reports a bad address or descriptor.
        let Some(path) = self.absolute(id, name) else { return };
        let creates = match effect {
            Effect::Opens(flags) if flags & O_TMPFILE == O_TMPFILE => true,
            Effect::Opens(flags) => flags & O_CREAT != 0 && is_missing(&path),
            _ => false,
        };
        if name.1 != 0 && is_input(&path) && !is_own_bytecode(&path) {
            let used = if matches!(effect, Effect::Executes) { Use::Content } else { Use::Status };
            self.files.of_host.record_use(&path, used);
        }
        match effect {
            Effect::Opens(flags) => {
                self.note_behind_own_links(id, &path, flags & (O_WRONLY | O_PATH) == 0)
            }
            Effect::Executes => self.note_behind_own_links(id, &path, true),
            Effect::Examines if name.1 != 0 => self.note_behind_own_links(id, &path, false),
            // A later read under the new name would not show where the bytes came from.
            Effect::Links(other) | Effect::Moves(other) => {
                if let Some(other) =
                    self.absolute(id, other).filter(|it| is_input(it) && !is_own_bytecode(it))
                {
                    self.files.of_host.record_use(&other, Use::Content);
                }
            }
            _ => {}
        }
        if matches!(effect, Effect::Opens(_) | Effect::Executes) {
            self.record_call_data(id, path.as_os_str().as_bytes());
        }
        let source =
            if let Effect::Moves(other) = effect { self.absolute(id, other) } else { None };
        let written = match effect {
            Effect::Moves(_) => source
                .as_deref()
                .filter(|it| is_input(it) && !is_missing(it))
                .and_then(Path::parent),
            _ if !is_input(&path) => None,
            Effect::Opens(_) if creates => path.parent(),
            Effect::Opens(flags) if flags & (O_WRONLY | O_RDWR) != 0 => Some(path.as_path()),
            Effect::Creates | Effect::Links(_) if is_missing(&path) => path.parent(),
            Effect::Removes if !is_missing(&path) => path.parent(),
            Effect::Truncates => Some(path.as_path()),
            _ => None,
        };
        let written = written.map(Path::to_owned);
        self.files.calls.insert(id, FileCall { path, creates, written, has_stand_in: false });
    }

    /// Notes the effect of a call that has ended. Returns the file that the call named.
    pub(crate) fn end_on_file(&mut self, id: Id, result: i64) -> Option<PathBuf> {
        let call = self.files.calls.remove(&id)?;
        if call.has_stand_in {
            // The program keeps it open.
            let _ = fs::remove_file(stand_in_file(id));
        }
        let number = self.caller(id).ok()?.number;
        let (name, effect) = named(number, self.call_of(id).ok()?.1)?;
        if result >= 0 {
            // A file that is gone by now needs no times.
            let _ = self.note_effect(id, &call, name, effect, result);
        }
        self.note_write(&call, result);
        Some(call.path)
    }

    fn note_effect(
        &mut self,
        id: Id,
        call: &FileCall,
        name: Name,
        effect: Effect,
        result: i64,
    ) -> Result<(), Trouble> {
        let now = self.file_time(id);
        let path = &call.path;
        match effect {
            Effect::Opens(flags) => self.note_opened(id, call, flags, result.cast_unsigned())?,
            Effect::Executes | Effect::Examines => {}
            Effect::Creates => {
                let metadata = path.symlink_metadata()?;
                self.files.has_own_links |= metadata.is_symlink();
                self.files.create(key(&metadata), now);
                self.note_entry(path, now)?;
            }
            Effect::Removes => self.note_entry(path, now)?,
            Effect::Links(other) | Effect::Moves(other) => {
                self.files.record_status_change(key(&path.symlink_metadata()?), now);
                self.note_entry(path, now)?;
                if let (Effect::Moves(_), Some(before)) = (effect, self.absolute(id, other)) {
                    self.note_entry(&before, now)?;
                }
            }
            Effect::Truncates => self.files.record_content_change(key(&path.metadata()?), now),
            Effect::ChangesStatus => {
                let file = self.changed_file(id, name, path)?;
                self.files.record_status_change(file, now);
            }
            Effect::SetsTimes(address, unit) => {
                let [accessed, modified] = self.given_times(id, address, unit)?;
                let file = self.changed_file(id, name, path)?;
                let times = self.files.record_status_change(file, now);
                times.accessed = accessed.unwrap_or(times.accessed);
                times.modified = modified.unwrap_or(times.modified);
            }
        }
        Ok(())
    }

    fn note_opened(
        &mut self,
        id: Id,
        call: &FileCall,
        flags: i32,
        descriptor: u64,
    ) -> Result<(), Trouble> {
        let path = &call.path;
        let is_read = is_input(path) && flags & (O_WRONLY | O_PATH | O_DIRECTORY) == 0;
        if !call.creates && flags & O_TRUNC == 0 && !is_read {
            return Ok(());
        }
        let metadata =
            File::from(self.process_of(id)?.duplicate_descriptor(descriptor as i32)?).metadata()?;
        let (file, now) = (key(&metadata), self.file_time(id));
        if !metadata.is_file() {
            return Ok(());
        } else if call.creates {
            self.files.create(file, now);
            if flags & O_TMPFILE != O_TMPFILE {
                self.note_entry(path, now)?;
            }
        } else if flags & O_TRUNC != 0 {
            self.files.record_content_change(file, now);
        } else if self.files.changed_file(file).is_some() {
            // It may still have bytes of the machine's file, as after an append.
            self.files.of_host.record_use(path, Use::Content);
        } else {
            self.files.of_host.record_use(path, Use::Content);
            let shared =
                SHARED_TEMPORARY.iter().find(|shared| path.parent() == Some(shared.as_ref()));
            self.files.temporary_in_use.extend(shared);
            // The data of reads is in a full log only. This shows a changed file in every log.
            if metadata.len() < LARGE {
                let known = self.files.get(file);
                let content = known.content.map_or_else(|| hash_file(path), Ok)?;
                known.content = Some(content);
                self.record_call_data(id, &content.to_le_bytes());
            }
        }
        Ok(())
    }

    /// Notes that the folder of this path has gained or lost the entry.
    fn note_entry(&mut self, path: &Path, now: Time) -> Result<(), Trouble> {
        self.files.record_content_change(key(&fs::metadata(path.parent().unwrap_or(path))?), now);
        Ok(())
    }

    /// Notes that the caller changes the file of a descriptor.
    pub(crate) fn note_modified(&mut self, id: Id, descriptor: u64) -> Result<(), Trouble> {
        if let Opened::File(file) = self.opened(id, descriptor)? {
            let now = self.file_time(id);
            self.files.record_content_change(file, now);
            let node = self.node_of(id);
            if !self.observing.is_log(node, file) {
                self.observing.note_change(node);
            }
        }
        Ok(())
    }

    /// The file whose status the current call has changed.
    fn changed_file(&mut self, id: Id, name: Name, path: &Path) -> Result<Key, Trouble> {
        if let (Opened::File(file), 0) = (self.opened(id, name.0)?, name.1) {
            return Ok(file);
        }
        let (_, [.., fourth, fifth, _]) = self.call_of(id)?;
        let follows = match self.caller(id)?.number {
            SYS_lchown => false,
            SYS_utimensat => fourth & AT_SYMLINK_NOFOLLOW as u64 == 0,
            SYS_fchownat => fifth & AT_SYMLINK_NOFOLLOW as u64 == 0,
            _ => true,
        };
        Ok(key(&if follows { path.metadata() } else { path.symlink_metadata() }?))
    }

    /// The times of access and modification that a program gives; none for one that stays.
    fn given_times(
        &self,
        id: Id,
        address: u64,
        unit: Option<i64>,
    ) -> Result<[Option<Time>; 2], Trouble> {
        let tracee = self.caller(id)?.tracee;
        let now = self.file_time(id);
        let time = |seconds: u64, fraction: u64| match fraction.cast_signed() {
            UTIME_NOW => Some(now),
            UTIME_OMIT => None,
            fraction => Some(
                Time::from(seconds.cast_signed()) * Time::from(SECOND)
                    + Time::from(fraction * unit.unwrap_or(0)),
            ),
        };
        Ok(match (address, unit) {
            (0, _) => [Some(now); 2],
            (_, None) => tracee.read_words(address)?.map(|seconds| time(seconds, 0)),
            (_, Some(_)) => {
                let words: [u64; 4] = tracee.read_words(address)?;
                [time(words[0], words[1]), time(words[2], words[3])]
            }
        })
    }

    /// The wall clock of the caller's node.
    fn file_time(&self, id: Id) -> Time {
        self.clock.read(self.node_of(id), CLOCK_REALTIME as u64).into()
    }

    /// The absolute path at which the tracer finds a file; none for a descriptor without one, such as a
    /// socket.
    pub(super) fn absolute(&self, id: Id, (folder, address): Name) -> Option<PathBuf> {
        let tracee = self.caller(id).ok()?.tracee;
        let given = match address {
            0 => Vec::new(),
            _ => tracee.read_string(address, PATH_MAX as usize).ok()?,
        };
        let given = Path::new(OsStr::from_bytes(&given));
        let base = match folder as i32 {
            _ if given.is_absolute() => PathBuf::new(),
            AT_FDCWD => self.enclosure.read_proc_link(tracee.0, "cwd").ok()?,
            descriptor => {
                self.enclosure.read_proc_link(tracee.0, &format!("fd/{descriptor}")).ok()?
            }
        };
        let path: PathBuf = base.join(given).components().collect();
        let process = self.process_of(id).ok().filter(|_| path.is_absolute())?;
        Some(match &process.root {
            None => self.find_on_machine(id, path),
            Some(root) if given.is_absolute() => {
                root.tracer_path(&self.enclosure, process.inside, &path)
            }
            Some(_) => self.behind_link(id, path),
        })
    }

    /// The path at which the tracer finds the target of a link in /proc about the caller.
    pub(super) fn behind_link(&self, id: Id, target: PathBuf) -> PathBuf {
        let Ok(Process { root: Some(root), inside, .. }) = self.process_of(id) else {
            return self.find_on_machine(id, target);
        };
        root.tracer_path(&self.enclosure, *inside, &root.inner_path(&target))
    }

    /// Translates a path as the caller's node sees it into the path at which the tracer finds the file.
    pub(super) fn find_on_machine(&self, id: Id, path: PathBuf) -> PathBuf {
        match self.machines.get(&self.node_of(id)) {
            Some(machine) => machine.tracer_path(path),
            None => path,
        }
    }

    /// The kind of object that a descriptor of the caller refers to.
    fn opened(&mut self, id: Id, descriptor: u64) -> Result<Opened, Trouble> {
        // The kernel reports a descriptor that does not exist.
        Ok(self.describe(id, descriptor as i32)?.map_or(Opened::Other, |known| known.opened))
    }

    /// Answers a read of a random device from the seed.
    fn read_random(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [_, address, count, ..]) = self.call_of(id)?;
        let mut parts = Vec::new();
        if matches!(number, SYS_read | SYS_pread64) {
            parts.push([address, count]);
        } else if count > UIO_MAXIOV as u64 {
            return refuse(EINVAL);
        } else {
            for part in 0..count {
                parts.push(tracee.read_words(address + part * size_of::<iovec>() as u64)?);
            }
        }
        let mut total = 0;
        for [address, length] in parts {
            let length = length.min(RANDOM_MAX - total);
            let bytes = self.random_bytes(self.node_of(id), length as usize);
            tracee.write(address, &bytes)?;
            self.record_call_data(id, &bytes);
            total += length;
        }
        answer(total.cast_signed())
    }
}
