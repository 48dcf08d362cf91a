//! The FUSE interface: turns each request of the kernel into an operation on the files, and a
//! reply.
//!
//! Not supported: devices, extended attributes and O_TMPFILE, without which programs cope.
//! Locks are handled by the kernel.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use disk::ROOT;
use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation,
    INodeNo, InitFlags, KernelConfig, LockOwner, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs,
    ReplyWrite, Request, SecurityContext, SetAttr, WriteFlags,
};
use nix::sys::stat::SFlag;
use nix::sys::statvfs::statvfs;

use super::requests::{attributes, kind};
use super::state::Shared;

/// Lifetime of the kernel's cached attributes. Only the kernel changes files, and after a power
/// loss it starts with an empty cache.
const TTL: Duration = Duration::from_secs(3600);

/// Largest write request of the kernel.
const WRITE_BYTES_MAX: u32 = 1 << 20;

const NAME_LENGTH_MAX: u32 = 255;

/// The file system of one disk, as a FUSE session.
pub(super) struct FileSystem(pub(super) Arc<Shared>);

/// Only the kernel changes files, so its cached pages stay valid.
const OPENED: FopenFlags = FopenFlags::FOPEN_KEEP_CACHE;

fn entry(result: io::Result<FileAttr>, reply: ReplyEntry) {
    match result {
        Ok(attributes) => reply.entry(&TTL, &attributes, Generation(0)),
        Err(error) => reply.error(error.into()),
    }
}

fn attr(result: io::Result<FileAttr>, reply: ReplyAttr) {
    match result {
        Ok(attributes) => reply.attr(&TTL, &attributes),
        Err(error) => reply.error(error.into()),
    }
}

fn empty(result: io::Result<()>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error.into()),
    }
}

impl Filesystem for FileSystem {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // With this capability, the parts of a large direct write could arrive out of order.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        let too_large = |_| {
            io::Error::other("the kernel rejects the maximum write size of the FUSE file system")
        };
        config.set_max_write(WRITE_BYTES_MAX).map(|_| ()).map_err(too_large)
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let found = self.0.lock().tree.look_up(parent.0, name);
        entry(found.and_then(|inode| attributes(inode.number, &inode.metadata()?)), reply);
    }

    fn forget(&self, _: &Request, number: INodeNo, times: u64) {
        self.0.lock().tree.forget(number.0, times);
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        attr(self.attributes(number.0), reply);
    }

    fn setattr(
        &self,
        _: &Request,
        number: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let owned = self.set_owner(number.0, changes.uid, changes.gid);
        attr(owned.and_then(|()| self.set_attributes(number.0, &changes)), reply);
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        owner: Owner,
        _: &[SecurityContext],
        reply: ReplyEntry,
    ) {
        let made = self.add_name(|tree| tree.make_directory(parent.0, name, mode.bits().into()));
        entry(made.map(|made| self.give_to(owner, made)), reply);
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        _: Mode,
        _: u32,
        owner: Owner,
        _: &[SecurityContext],
        reply: ReplyEntry,
    ) {
        let kind = match kind {
            FileType::NamedPipe => SFlag::S_IFIFO,
            FileType::Socket => SFlag::S_IFSOCK,
            FileType::RegularFile => SFlag::S_IFREG,
            _ => return reply.error(Errno::EPERM),
        };
        let made = self.add_name(|tree| tree.make_node(parent.0, name, kind, mode.bits().into()));
        entry(made.map(|made| self.give_to(owner, made)), reply);
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        to: &Path,
        owner: Owner,
        _: &[SecurityContext],
        reply: ReplyEntry,
    ) {
        let made = self.add_name(|tree| tree.make_symlink(parent.0, name, to));
        entry(made.map(|made| self.give_to(owner, made)), reply);
    }

    fn readlink(&self, _: &Request, number: INodeNo, reply: ReplyData) {
        match self.read_link(number.0) {
            Ok(target) => reply.data(target.as_encoded_bytes()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn link(&self, _: &Request, number: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(self.add_name(|tree| tree.link(number.0, parent.0, name)), reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        empty(self.0.lock().tree.remove(parent.0, name), reply);
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        empty(self.0.lock().tree.remove(parent.0, name), reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        // The kernel has already checked that the new name is free, if it must be.
        if !(flags - RenameFlags::RENAME_NOREPLACE).is_empty() {
            return reply.error(Errno::EINVAL);
        }
        let renamed = self.0.lock().tree.rename((parent.0, name), (new_parent.0, new_name));
        empty(renamed, reply);
    }

    fn open(&self, _: &Request, number: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.open_file(number.0, flags) {
            Ok(handle) => reply.opened(FileHandle(handle), OPENED),
            Err(error) => reply.error(error.into()),
        }
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext],
        reply: ReplyCreate,
    ) {
        match self.create_file(parent.0, name, mode.bits().into()) {
            Ok((attributes, handle)) => {
                let attributes = self.give_to(owner, attributes);
                reply.created(&TTL, &attributes, Generation(0), FileHandle(handle), OPENED);
            }
            Err(error) => reply.error(error.into()),
        }
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.read_file(handle.0, offset, size, flags.0) {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(error.into()),
        }
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.write_file(handle.0, offset, data, flags.0) {
            Ok(()) => reply.written(data.len() as u32),
            Err(error) => reply.error(error.into()),
        }
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.close_file(handle.0);
        reply.ok();
    }

    fn fsync(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        only_data: bool,
        reply: ReplyEmpty,
    ) {
        let save = if only_data { ::disk::Tree::sync_data } else { ::disk::Tree::sync };
        self.0.sync(number.0, save, handle.0, request.pid(), reply);
    }

    fn fsyncdir(
        &self,
        request: &Request,
        number: INodeNo,
        handle: FileHandle,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.0.sync(number.0, ::disk::Tree::sync, handle.0, request.pid(), reply);
    }

    fn opendir(&self, _: &Request, number: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        match self.open_directory(number.0) {
            Ok(handle) => reply.opened(FileHandle(handle), FopenFlags::empty()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let state = self.0.lock();
        let entries = state.open_directories.get(&handle.0).map_or(&[][..], Vec::as_slice);
        let from = usize::try_from(offset).unwrap_or(usize::MAX);
        for (position, (name, number, file_type)) in entries.iter().enumerate().skip(from) {
            let Ok(kind) = kind(*file_type) else { continue };
            if reply.add(INodeNo(*number), position as u64 + 1, kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        self.0.lock().open_directories.remove(&handle.0);
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let state = self.0.lock();
        let is_full = state.is_full();
        let found = state.tree.inode(ROOT).map(|root| statvfs(&root.path()));
        match found {
            Ok(Ok(host)) => {
                let free = |blocks: u64| if is_full { 0 } else { blocks };
                reply.statfs(
                    host.blocks(),
                    free(host.blocks_free()),
                    free(host.blocks_available()),
                    host.files(),
                    host.files_free(),
                    host.block_size() as u32,
                    NAME_LENGTH_MAX,
                    host.fragment_size() as u32,
                );
            }
            Ok(Err(error)) => reply.error(io::Error::from(error).into()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let mut state = self.0.lock();
        let done = state.refuse_if_full().and_then(|()| {
            let open = state.open_file(handle.0)?;
            state.tree.allocate(&open.inode, &open.file, (offset, length), mode.bits())
        });
        empty(done, reply);
    }
}
