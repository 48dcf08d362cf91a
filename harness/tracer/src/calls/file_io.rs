//! Reads and writes of files. The kernel performs most of them. The tracer performs those that need a follow-up: a
//! sync, or an update of its copy of a mapped file.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{FileExt, MetadataExt};

use disk::{PAGE, SECTOR};
use libc::*;

use super::syncs::Syncing;
use super::{answer, refuse};
use crate::disks::{OpenFile, SyncTarget};
use crate::ptrace::tracee::Tracee;
use crate::tracer::files::Opened;
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};

/// Maximum number of buffers in a read or write (IOV_MAX).
const PARTS_MAX: u64 = 1024;
/// Maximum number of bytes in a read or write (MAX_RW_COUNT).
const BYTES_MAX: u64 = 0x7fff_f000;
/// The flags of pwritev2(2) that the world knows.
const KNOWN_FLAGS: i32 = RWF_HIPRI | RWF_DSYNC | RWF_SYNC | RWF_NOWAIT | RWF_APPEND;

/// A read or a write.
pub(super) struct Transfer {
    /// Addresses and lengths in the memory of the program.
    parts: Vec<(u64, u64)>,
    /// The offset in the file; none for the current one.
    at: Option<u64>,
    /// Flags such as RWF_DSYNC.
    flags: i32,
}

impl Transfer {
    pub(super) fn single(address: u64, length: u64, at: Option<u64>, flags: i32) -> Transfer {
        Transfer { parts: vec![(address, length.min(BYTES_MAX))], at, flags }
    }

    /// Reads `count` structures `iovec`.
    pub(super) fn vectored(
        tracee: Tracee,
        (address, count): (u64, u64),
        at: Option<u64>,
        flags: i32,
    ) -> Result<Transfer, Trouble> {
        if count > PARTS_MAX {
            return refuse(EINVAL);
        }
        let mut parts = Vec::new();
        let mut room = BYTES_MAX;
        for part in 0..count {
            let [address, length] = tracee.read_words(address.wrapping_add(16 * part))?;
            parts.push((address, length.min(room)));
            room -= length.min(room);
        }
        Ok(Transfer { parts, at, flags })
    }

    fn of_call(tracee: Tracee, number: i64, arguments: [u64; 6]) -> Result<Transfer, Trouble> {
        let [_, address, length, at, _, flags] = arguments;
        let (at, flags) = match number {
            SYS_pread64 | SYS_pwrite64 | SYS_preadv | SYS_pwritev => (Some(at), 0),
            SYS_preadv2 | SYS_pwritev2 => ((at != u64::MAX).then_some(at), flags as i32),
            _ => (None, 0),
        };
        match number {
            SYS_read | SYS_write | SYS_pread64 | SYS_pwrite64 => {
                Ok(Transfer::single(address, length, at, flags))
            }
            _ => Transfer::vectored(tracee, (address, length), at, flags),
        }
    }

    fn length(&self) -> u64 {
        self.parts.iter().map(|(_, length)| length).sum()
    }

    /// Fails for a negative offset and for unknown flags.
    pub(super) fn check(&self) -> Result<(), Trouble> {
        match self.at {
            _ if self.flags & !KNOWN_FLAGS != 0 => refuse(EOPNOTSUPP),
            Some(at) if at.cast_signed() < 0 => refuse(EINVAL),
            _ => Ok(()),
        }
    }

    /// Fails unless memory, lengths and offset are whole sectors, as O_DIRECT requires on ext4.
    fn check_alignment(&self, open: &OpenFile, at: u64) -> Result<(), Trouble> {
        let parts = self.parts.iter().filter(|(_, length)| *length > 0);
        let bits = parts.fold(0, |bits, (address, length)| bits | address | length | at);
        let is_direct = open.flags()? & O_DIRECT != 0;
        if is_direct && !bits.is_multiple_of(SECTOR) { refuse(EINVAL) } else { Ok(()) }
    }

    fn syncs(&self, open: &OpenFile) -> io::Result<bool> {
        // O_SYNC contains O_DSYNC.
        Ok(open.flags()? & O_DSYNC != 0 || self.flags & (RWF_DSYNC | RWF_SYNC) != 0)
    }
}

/// Calls `work` with zeroed memory that is aligned for O_DIRECT.
fn with_buffer<T>(length: u64, work: impl FnOnce(&mut [u8]) -> T) -> T {
    let mut memory = vec![0_u8; (length + PAGE) as usize];
    let start = memory.as_ptr().align_offset(PAGE as usize);
    work(&mut memory[start..][..length as usize])
}

/// The number of bytes in a pipe.
fn waiting_bytes(pipe: &OwnedFd) -> u64 {
    let mut count: c_int = 0;
    // SAFETY: the kernel writes one number, or none if the descriptor has no such count.
    unsafe { ioctl(pipe.as_raw_fd(), FIONREAD, &raw mut count) };
    u64::try_from(count).unwrap_or(0)
}

impl World {
    /// write(2) and its relatives.
    pub(super) fn write_to_file(&mut self, id: Id, number: i64) -> Result<Option<Action>, Trouble> {
        self.count_write_call(id, number)?;
        let is_special = self.file_calls.flags_in_use & (O_DSYNC | O_DIRECT) != 0;
        if self.disks.is_empty() && !is_special && number != SYS_pwritev2 {
            return Ok(None);
        }
        let (tracee, arguments) = self.call_of(id)?;
        let Some(open) = self.writable_file(id, arguments[0])? else { return Ok(None) };
        let write = Transfer::of_call(tracee, number, arguments)?;
        write.check()?;
        if write.flags == 0 && !write.syncs(&open)? && !self.is_mapped(&open) {
            self.record_write(&open, &write)?;
            return Ok(None);
        }
        match self.perform_write(id, &open, &write)? {
            (written, None) => answer(written).map(Some),
            (written, Some(syncing)) => self.wait_for_sync(id, syncing, written).map(Some),
        }
    }

    fn count_write_call(&mut self, id: Id, number: i64) -> Result<(), Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let opened = self.describe(id, arguments[0] as i32)?.map(|known| known.opened);
        if matches!(opened, Some(Opened::File(file)) if !self.observing.is_log(self.node_of(id), file))
            && let Ok(write) = Transfer::of_call(tracee, number, arguments)
        {
            self.count_write(id, &write);
        }
        Ok(())
    }

    /// Adds a write to the node's byte count. Writes that need no ptrace stop are counted by the stubs instead.
    pub(super) fn count_write(&mut self, id: Id, write: &Transfer) {
        let node = self.node_of(id);
        self.meters.of(node).written += write.length();
    }

    fn is_mapped(&mut self, open: &OpenFile) -> bool {
        open.on_disk.as_ref().is_some_and(|file| {
            self.disks.get(file.node).is_ok_and(|disk| disk.is_mapped(file.inode.number))
        })
    }

    /// Checks a write that is about to be performed, and records it on its disk. Returns its offset.
    fn record_write(&mut self, open: &OpenFile, write: &Transfer) -> Result<u64, Trouble> {
        let at = match write.at {
            _ if open.flags()? & O_APPEND != 0 || write.flags & RWF_APPEND != 0 => {
                open.descriptor.metadata()?.len()
            }
            Some(at) => at,
            None => open.position()?,
        };
        write.check_alignment(open, at)?;
        // ext4 cannot promise that a write to its cache does not wait.
        if write.flags & RWF_NOWAIT != 0 && open.flags()? & O_DIRECT == 0 {
            return refuse(EINVAL);
        }
        if let Some(file) = open.on_disk.as_ref().filter(|_| write.length() > 0) {
            self.disks.get(file.node)?.write(file, at, write.length())?;
        }
        Ok(at)
    }

    /// Performs a write of the caller. Returns its result, and the sync that it has begun.
    pub(super) fn perform_write(
        &mut self,
        id: Id,
        open: &OpenFile,
        write: &Transfer,
    ) -> Result<(i64, Option<Syncing>), Trouble> {
        let tracee = self.caller(id)?.tracee;
        let (at, written) = with_buffer(write.length(), |data| -> Result<_, Trouble> {
            let mut rest = &mut *data;
            for &(address, length) in &write.parts {
                let (part, later) = rest.split_at_mut(length as usize);
                tracee.read(address, part)?;
                rest = later;
            }
            if self.options.full_log {
                self.record_call_data(id, data);
            }
            let at = self.record_write(open, write)?;
            let part = iovec { iov_base: data.as_mut_ptr().cast(), iov_len: data.len() };
            let descriptor = open.descriptor.as_raw_fd();
            let offset = write.at.unwrap_or(u64::MAX);
            let flags = write.flags & RWF_APPEND;
            // SAFETY: the kernel reads one part, which is the given slice.
            let written =
                unsafe { syscall(SYS_pwritev2, descriptor, &raw const part, 1, offset, 0, flags) };
            Ok((at, nix::errno::Errno::result(written)?))
        })?;
        let range = at..at + written.cast_unsigned();
        let mut target = None;
        if let Some(file) = &open.on_disk {
            self.disks.get(file.node)?.record_write_done(file.inode.number, range.clone())?;
            target = Some((file.node, vec![SyncTarget::Range(file.inode.number, range)]));
        }
        if written == 0 || !write.syncs(open)? {
            return Ok((written, None));
        }
        Ok((written, Some(self.begin_sync(id, target, Some(open))?)))
    }

    /// Performs a read of the caller at a given offset. Returns its result.
    pub(super) fn perform_read(
        &mut self,
        id: Id,
        open: &OpenFile,
        read: &Transfer,
    ) -> Result<i64, Trouble> {
        let tracee = self.caller(id)?.tracee;
        let at = read.at.unwrap_or(0);
        read.check_alignment(open, at)?;
        self.bypass_cache(open, at, read.length())?;
        with_buffer(read.length(), |data| {
            let length = open.descriptor.read_at(data, at)?;
            let mut rest = &data[..length];
            for &(address, length) in &read.parts {
                let (part, later) = rest.split_at(rest.len().min(length as usize));
                tracee.write(address, part)?;
                rest = later;
            }
            if self.options.full_log {
                self.record_call_data(id, &data[..length]);
            }
            Ok(length as i64)
        })
    }

    /// Lets a read with O_DIRECT get what the disk has. Its pages are evicted for that, which Linux may
    /// do with a clean page at any time.
    fn bypass_cache(&mut self, open: &OpenFile, at: u64, length: u64) -> Result<(), Trouble> {
        if let Some(file) = open.on_disk.as_ref().filter(|_| length > 0)
            && open.flags()? & O_DIRECT != 0
        {
            let pages = at / PAGE * PAGE..at.saturating_add(length);
            self.disks.get(file.node)?.evict(file.inode.number, pages)?;
        }
        Ok(())
    }

    /// Fails for a read that O_DIRECT does not allow, and lets the others bypass the cache.
    pub(super) fn prepare_direct_read(&mut self, id: Id, number: i64) -> Result<(), Trouble> {
        if self.file_calls.flags_in_use & O_DIRECT == 0 {
            return Ok(());
        }
        let (tracee, arguments) = self.call_of(id)?;
        let Some(open) = self.open_file(id, arguments[0])? else { return Ok(()) };
        let read = Transfer::of_call(tracee, number, arguments)?;
        let at = read.at.map_or_else(|| open.position(), Ok)?;
        // The end of the file need not be aligned.
        if at >= open.descriptor.metadata()?.len() {
            return Ok(());
        }
        read.check_alignment(&open, at)?;
        self.bypass_cache(&open, at, read.length())
    }

    /// copy_file_range(2), sendfile(2) and splice(2). Those that cannot be recorded are refused, and
    /// programs then copy the bytes themselves.
    pub(super) fn copy_to_file(&mut self, id: Id, number: i64) -> Result<Option<Action>, Trouble> {
        let (tracee, [first, second, third, fourth, fifth, _]) = self.call_of(id)?;
        let (source, source_offset, target, target_offset, length) = match number {
            SYS_sendfile => (second, third, first, 0, fourth),
            _ => (first, second, third, fourth, fifth),
        };
        let Some(target) = self.writable_file(id, target)? else { return Ok(None) };
        let Some(file) = &target.on_disk else { return Ok(None) };
        // The kernel refuses these itself.
        if target.flags()? & O_APPEND != 0 {
            return Ok(None);
        }
        if target.flags()? & (O_DSYNC | O_DIRECT) != 0 || self.is_mapped(&target) {
            let what = "a copy by the kernel to a mapped, direct or synchronous file on a disk that \
                        can fail";
            return self.refuse_call(id, what, EINVAL);
        }
        let offset = |open: &OpenFile, address| match address {
            0 => open.position(),
            _ => tracee.read_words(address).map(|[offset]| offset),
        };
        let available = match self.open_file(id, source)? {
            None => waiting_bytes(&self.process_of(id)?.duplicate_descriptor(source as i32)?),
            Some(source) => {
                let metadata = source.descriptor.metadata()?;
                if number == SYS_copy_file_range && metadata.dev() != file.file.metadata()?.dev() {
                    return refuse(EXDEV);
                }
                metadata.len().saturating_sub(offset(&source, source_offset)?)
            }
        };
        let length = length.min(available);
        if length > 0 {
            self.disks.get(file.node)?.write(file, offset(&target, target_offset)?, length)?;
        }
        Ok(None)
    }
}
