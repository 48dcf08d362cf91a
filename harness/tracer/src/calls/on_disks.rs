//! Calls that write or sync files. Syncs take time in every world. On disks that can fail, changes
//! are also recorded before they are performed, or refused.
//!
//! ```text
//! call_on_disk ─┬─ file_io    reads and writes       ─┬─ syncs   their time, errors and faults
//!               ├─ aio        the same in the background ─┤
//!               ├─ mappings   mmap, mprotect, msync  ─────┘
//!               └─ names      create, move, remove
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::Arc;

use libc::*;

use super::aio::Contexts;
use super::syncs::Syncing;
use crate::WorldError;
use crate::disks::OpenFile;
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};

/// The calls about files that have not ended.
#[derive(Default)]
pub(crate) struct FileCalls {
    /// The threads that wait for a sync, each with the result of its call.
    pub(super) syncing: BTreeMap<Id, (Syncing, i64)>,
    pub(super) contexts: Contexts,
    /// The union of all flags with which descriptors were opened or changed. Until it includes O_DSYNC or O_DIRECT,
    /// most reads and writes need no check of their file.
    pub(super) flags_in_use: i32,
}

impl World {
    /// Handles a call that may concern a file on a disk. Returns `None` if the call was recorded and proceeds as usual.
    pub(super) fn call_on_disk(&mut self, id: Id, number: i64) -> Result<Option<Action>, Trouble> {
        if let Some((syncing, result)) = self.file_calls.syncing.remove(&id) {
            return self.wait_for_sync(id, syncing, result).map(Some);
        }
        let has_disks = !self.disks.is_empty();
        if has_disks {
            self.disks.advance(self.clock.now).map_err(WorldError::Trace)?;
        }
        let (_, [first, second, third, fourth, ..]) = self.call_of(id)?;
        match number {
            SYS_write | SYS_pwrite64 | SYS_writev | SYS_pwritev | SYS_pwritev2 => {
                return self.write_to_file(id, number);
            }
            SYS_read | SYS_pread64 | SYS_readv | SYS_preadv | SYS_preadv2 => {
                self.prepare_direct_read(id, number)?
            }
            SYS_fsync | SYS_fdatasync | SYS_sync | SYS_syncfs => return self.sync_call(id, number),
            SYS_msync => return self.sync_mappings(id),
            SYS_io_setup
            | SYS_io_destroy
            | SYS_io_submit
            | SYS_io_cancel
            | SYS_io_getevents
            | super::aio::SYS_io_pgetevents => return self.aio_call(id, number).map(Some),
            SYS_open => self.file_calls.flags_in_use |= second as i32,
            SYS_openat => self.file_calls.flags_in_use |= third as i32,
            SYS_fcntl if second == F_SETFL as u64 => {
                self.file_calls.flags_in_use |= third as i32;
                // Copies of the descriptor share its flags.
                let files = self.process_of(id)?.on_disks.values().flatten();
                files.for_each(|open| open.forget_flags());
            }
            _ => {}
        }
        if !has_disks {
            return Ok(None);
        }
        match number {
            SYS_ftruncate if second.cast_signed() >= 0 => {
                let open = self.writable_file(id, first)?;
                if let Some(file) = open.as_ref().and_then(|open| open.on_disk.as_ref()) {
                    self.disks.get(file.node)?.truncate(&file.inode, &file.file, second)?;
                }
            }
            SYS_fallocate if third.cast_signed() >= 0 && fourth.cast_signed() > 0 => {
                let open = self.writable_file(id, first)?;
                if let Some(file) = open.as_ref().and_then(|open| open.on_disk.as_ref()) {
                    self.disks.get(file.node)?.allocate(file, (third, fourth), second as i32)?;
                }
            }
            SYS_fadvise64 if fourth as i32 == POSIX_FADV_DONTNEED && third.cast_signed() >= 0 => {
                let open = self.open_file(id, first)?;
                if let Some(file) = open.as_ref().and_then(|open| open.on_disk.as_ref()) {
                    let pages = disk::advised_pages(second, third, file.file.metadata()?.len());
                    self.disks.get(file.node)?.evict(file.inode.number, pages)?;
                }
            }
            SYS_mmap => self.note_mapping(id)?,
            SYS_mprotect => self.note_protection(id)?,
            SYS_copy_file_range | SYS_sendfile | SYS_splice => {
                return self.copy_to_file(id, number);
            }
            _ => return self.name_on_disk(id, number),
        }
        Ok(None)
    }

    /// The file or directory of a descriptor of the caller; none for other descriptors.
    pub(super) fn open_file(
        &mut self,
        id: Id,
        descriptor: u64,
    ) -> Result<Option<Arc<OpenFile>>, Trouble> {
        self.file_of_process(self.caller(id)?.process, descriptor as i32)
    }

    /// Like [`World::open_file`], but only for a file that is open for writing.
    pub(super) fn writable_file(
        &mut self,
        id: Id,
        descriptor: u64,
    ) -> Result<Option<Arc<OpenFile>>, Trouble> {
        let Some(open) = self.open_file(id, descriptor)? else { return Ok(None) };
        Ok((open.flags()? & O_ACCMODE != O_RDONLY).then_some(open))
    }

    pub(super) fn file_of_process(
        &mut self,
        process: Id,
        descriptor: i32,
    ) -> Result<Option<Arc<OpenFile>>, Trouble> {
        let process = self.processes.get_mut(&process).ok_or(Trouble::Errno(ESRCH))?;
        if let Some(known) = process.on_disks.get(&descriptor) {
            return Ok(known.clone());
        }
        // The kernel reports a descriptor that does not exist.
        let Ok(copy) = process.duplicate_descriptor(descriptor) else { return Ok(None) };
        let open =
            OpenFile::new(File::from(copy), &self.disks, &self.enclosure.proc)?.map(Arc::new);
        process.on_disks.insert(descriptor, open.clone());
        Ok(open)
    }
}
