//! The operations behind the FUSE requests, without their replies.

use std::ffi::{OsStr, OsString};
use std::fs::{File, FileTimes, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use disk::{Inode, SECTOR, Tree};
use fuser::{FileAttr, FileType, INodeNo, OpenAccMode, OpenFlags, Owner, SetAttr, TimeOrNow};
use nix::fcntl::AtFlags;
use nix::unistd::fchownat;

use super::file_system::FileSystem;
use super::state::OpenFile;

impl FileSystem {
    pub(super) fn attributes(&self, number: u64) -> io::Result<FileAttr> {
        attributes(number, &self.0.lock().tree.inode(number)?.metadata()?)
    }

    pub(super) fn open_file(&self, number: u64, flags: OpenFlags) -> io::Result<u64> {
        let mut state = self.0.lock();
        let inode = state.tree.inode(number)?;
        let file = match flags.acc_mode() {
            OpenAccMode::O_RDONLY => File::open(inode.path())?,
            // The undo log has to read the bytes that are overwritten.
            OpenAccMode::O_WRONLY | OpenAccMode::O_RDWR => inode.open()?,
        };
        let handle = state.new_handle();
        state.open_files.insert(handle, OpenFile::new(inode, file));
        Ok(handle)
    }

    pub(super) fn create_file(
        &self,
        parent: u64,
        name: &OsStr,
        mode: u32,
    ) -> io::Result<(FileAttr, u64)> {
        let mut state = self.0.lock();
        state.refuse_if_full()?;
        let (inode, file) = state.tree.create(parent, name, mode)?;
        let attributes = attributes(inode.number, &inode.metadata()?)?;
        let handle = state.new_handle();
        state.open_files.insert(handle, OpenFile::new(inode, file));
        Ok((attributes, handle))
    }

    pub(super) fn set_attributes(&self, number: u64, changes: &SetAttr) -> io::Result<FileAttr> {
        let mut state = self.0.lock();
        let inode = state.tree.inode(number)?;
        if let Some(size) = changes.size {
            state.tree.truncate(&inode, size)?;
        }
        if let Some(mode) = changes.mode {
            std::fs::set_permissions(
                inode.path(),
                std::fs::Permissions::from_mode(mode.bits().into()),
            )?;
        }
        if changes.atime.is_some() || changes.mtime.is_some() {
            let set =
                |times: FileTimes, time, setter: fn(FileTimes, SystemTime) -> FileTimes| match time
                {
                    Some(TimeOrNow::SpecificTime(time)) => setter(times, time),
                    Some(TimeOrNow::Now) => setter(times, SystemTime::now()),
                    None => times,
                };
            let times = set(FileTimes::new(), changes.atime, FileTimes::set_accessed);
            std::fs::set_times(inode.path(), set(times, changes.mtime, FileTimes::set_modified))?;
        }
        attributes(number, &inode.metadata()?)
    }

    pub(super) fn set_owner(
        &self,
        number: u64,
        user: Option<u32>,
        group: Option<u32>,
    ) -> io::Result<()> {
        if user.is_none() && group.is_none() {
            return Ok(());
        }
        let inode = self.0.lock().tree.inode(number)?;
        Ok(fchownat(
            &*inode,
            "",
            user.map(Into::into),
            group.map(Into::into),
            AtFlags::AT_EMPTY_PATH,
        )?)
    }

    /// Gives a new file to the user who has made it. Only containers of root have other users than the
    /// harness.
    pub(super) fn give_to(&self, owner: Owner, made: FileAttr) -> FileAttr {
        let Owner { uid, gid, .. } = owner;
        let is_given = uid != made.uid && self.set_owner(made.ino.0, Some(uid), Some(gid)).is_ok();
        if is_given { FileAttr { uid, gid, ..made } } else { made }
    }

    pub(super) fn add_name(
        &self,
        add: impl FnOnce(&mut Tree) -> io::Result<Arc<Inode>>,
    ) -> io::Result<FileAttr> {
        let mut state = self.0.lock();
        state.refuse_if_full()?;
        let inode = add(&mut state.tree)?;
        attributes(inode.number, &inode.metadata()?)
    }

    pub(super) fn read_file(
        &self,
        handle: u64,
        offset: u64,
        size: u32,
        flags: i32,
    ) -> io::Result<Vec<u8>> {
        let open = self.0.lock().open_file(handle)?;
        let mut bytes = vec![0; size as usize];
        let mut length = 0;
        while length < bytes.len() {
            match open.file.read_at(&mut bytes[length..], offset + length as u64)? {
                0 => break,
                more => length += more,
            }
        }
        bytes.truncate(length);
        if flags & libc::O_DIRECT != 0 {
            self.0.lock().tree.bypass_cache(open.inode.number, offset, &mut bytes);
        }
        Ok(bytes)
    }

    pub(super) fn write_file(
        &self,
        handle: u64,
        offset: u64,
        data: &[u8],
        flags: i32,
    ) -> io::Result<()> {
        let mut state = self.0.lock();
        let open = state.open_file(handle)?;
        let is_aligned = (offset | data.len() as u64).is_multiple_of(SECTOR);
        if flags & libc::O_DIRECT != 0 && !is_aligned {
            return Err(nix::errno::Errno::EINVAL.into());
        }
        state.write(&open, offset, data)?;
        // O_SYNC contains O_DSYNC.
        if flags & libc::O_DSYNC != 0 {
            let moment = state.tree.now();
            match flags & libc::O_SYNC {
                libc::O_SYNC => state.tree.sync(open.inode.number, moment),
                _ => state.tree.sync_data(open.inode.number, moment),
            }
        }
        Ok(())
    }

    pub(super) fn close_file(&self, handle: u64) {
        let mut state = self.0.lock();
        if let Some(open) = state.open_files.remove(&handle) {
            state.tree.note_closed(open.inode.number);
        }
    }

    pub(super) fn read_link(&self, number: u64) -> io::Result<OsString> {
        let link = self.0.lock().tree.inode(number)?;
        Ok(nix::fcntl::readlinkat(&link, "")?)
    }

    pub(super) fn open_directory(&self, number: u64) -> io::Result<u64> {
        let mut state = self.0.lock();
        let entries = state.tree.list(number)?;
        let handle = state.new_handle();
        state.open_directories.insert(handle, entries);
        Ok(handle)
    }
}

pub(super) fn kind(file_type: std::fs::FileType) -> io::Result<FileType> {
    FileType::from_std(file_type).ok_or_else(|| nix::errno::Errno::EIO.into())
}

pub(super) fn attributes(number: u64, metadata: &Metadata) -> io::Result<FileAttr> {
    let time = |seconds: i64, nanos: i64| {
        let since = Duration::new(seconds.max(0).unsigned_abs(), nanos.unsigned_abs() as u32);
        UNIX_EPOCH + since
    };
    Ok(FileAttr {
        ino: INodeNo(number),
        size: metadata.size(),
        blocks: metadata.blocks(),
        atime: time(metadata.atime(), metadata.atime_nsec()),
        mtime: time(metadata.mtime(), metadata.mtime_nsec()),
        ctime: time(metadata.ctime(), metadata.ctime_nsec()),
        crtime: UNIX_EPOCH,
        kind: kind(metadata.file_type())?,
        perm: (metadata.mode() & 0o7777) as u16,
        nlink: metadata.nlink() as u32,
        uid: metadata.uid(),
        gid: metadata.gid(),
        rdev: 0,
        blksize: 4096,
        flags: 0,
    })
}
