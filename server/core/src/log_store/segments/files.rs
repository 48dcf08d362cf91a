//! The file operations of the journal, behind a trait with which tests inject errors.

use std::cell::Cell;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::super::LogStoreError;
use crate::medium::UncachedFile;
use crate::removal::{self, ASIDE, Aside, RemovalReason};
use crate::unsynced::{self, Part};

const SUFFIX: &str = ".segment";

/// A flat directory of files.
pub(super) trait FileSystem: Send + Sync {
    /// The names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Opens a file that exists.
    fn open(&self, name: &str) -> io::Result<Box<dyn RawFile>>;
    /// Makes an empty file that did not exist.
    fn create(&self, name: &str) -> io::Result<Box<dyn RawFile>>;
    /// Removes a file without live data.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Moves damaged files into a new folder, durably. A read-only directory ignores this, `copy_aside` and
    /// `discard_aside`.
    fn move_aside(&self, _names: &[String]) -> io::Result<()> {
        Ok(())
    }
    /// Copies damaged files into a new folder, durably.
    fn copy_aside(&self, _names: &[String]) -> io::Result<()> {
        Ok(())
    }
    /// Deletes the folders with damaged files that were set aside.
    fn discard_aside(&self) {}
    /// The folders with damaged files that were set aside.
    fn folders_aside(&self) -> io::Result<Vec<Box<dyn FileSystem>>> {
        Ok(Vec::new())
    }
    /// Makes creations and removals durable.
    fn sync_directory(&self) -> io::Result<()>;
    /// The path of the directory, for messages.
    fn directory(&self) -> &Path;
}

/// An open file.
pub(super) trait RawFile: Send {
    /// Reads up to as much as fits; 0 at the end of the file.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes a prefix of the bytes, and returns its length.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize>;
    /// Makes all written data durable.
    fn sync(&self) -> io::Result<()>;
    /// The size in bytes.
    fn size(&self) -> io::Result<u64>;
    /// Truncates the file, or extends it with zeros.
    fn set_size(&self, size: u64) -> io::Result<()>;
    /// Reopens the file at this path for reads that bypass the page cache. `None` if there is no cache.
    fn uncached(&self, _path: &Path) -> io::Result<Option<Box<dyn RawFile>>> {
        Ok(None)
    }
}

/// A directory of the operating system.
#[derive(Debug)]
pub(super) struct Directory(pub(super) PathBuf);

impl Directory {
    /// The folders with damaged files. This includes their parent folder, where earlier versions put the files.
    pub(super) fn paths_aside(&self) -> io::Result<Vec<PathBuf>> {
        let aside = self.aside();
        let folders = aside.folders()?;
        Ok([aside.0].into_iter().chain(folders).filter(|folder| folder.is_dir()).collect())
    }

    fn aside(&self) -> Aside {
        Aside(self.0.join(ASIDE))
    }
}

impl FileSystem for Directory {
    fn list(&self) -> io::Result<Vec<String>> {
        let names = fs::read_dir(&self.0)?.map(|file| Ok(file?.file_name().into_string().ok()));
        // The store creates no names that are not UTF-8.
        names.filter_map(Result::transpose).collect()
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn RawFile>> {
        let file = File::options().read(true).write(true).open(self.0.join(name))?;
        Ok(Box::new(file))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn RawFile>> {
        let mut options = File::options();
        let file = options.read(true).write(true).create_new(true).open(self.0.join(name))?;
        unsynced::mark(&self.0.join(name), Part::Name);
        Ok(Box::new(file))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        removal::remove(&self.0.join(name), RemovalReason::Replaced)
    }

    fn move_aside(&self, names: &[String]) -> io::Result<()> {
        self.aside().take_files(&self.0, names)
    }

    fn copy_aside(&self, names: &[String]) -> io::Result<()> {
        self.aside().copy_files(&self.0, names)
    }

    fn discard_aside(&self) {
        self.aside().discard(RemovalReason::Replaced);
    }

    fn folders_aside(&self) -> io::Result<Vec<Box<dyn FileSystem>>> {
        let folder = |path| Box::new(Directory(path)) as Box<dyn FileSystem>;
        Ok(self.paths_aside()?.into_iter().map(folder).collect())
    }

    fn sync_directory(&self) -> io::Result<()> {
        unsynced::sync(&self.0)
    }

    fn directory(&self) -> &Path {
        &self.0
    }
}

impl RawFile for File {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        FileExt::read_at(self, buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        FileExt::write_at(self, bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        removal::resize(self, size, RemovalReason::Replaced)
    }

    fn uncached(&self, path: &Path) -> io::Result<Option<Box<dyn RawFile>>> {
        Ok(Some(Box::new(UncachedFile::open(path)?)))
    }
}

impl RawFile for UncachedFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        UncachedFile::read_at(self, buffer, offset)
    }

    fn write_at(&self, _bytes: &[u8], _offset: u64) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn size(&self) -> io::Result<u64> {
        UncachedFile::size(self)
    }

    fn set_size(&self, _size: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// A file of the journal: a segment, a spare, or a file with any other content.
pub(super) struct Slot {
    /// The id of the file, unique among the existing ones.
    pub(super) id: u32,
    /// The initial value of the file's checksums. Only the owner of the directory knows it, so no
    /// client can write a value that looks like a record.
    pub(super) seed: u32,
    pub(super) name: String,
    pub(super) path: PathBuf,
    file: Box<dyn RawFile>,
    unsynced_bytes: Cell<u64>,
}

impl Slot {
    fn new(id: u32, seed: u32, name: &str, path: PathBuf, file: Box<dyn RawFile>) -> Slot {
        Slot { id, seed, name: name.to_owned(), path, file, unsynced_bytes: Cell::new(0) }
    }

    /// Opens a file of this directory; none if its name is not one of the journal's.
    pub(super) fn open(files: &dyn FileSystem, name: &str) -> Result<Option<Slot>, LogStoreError> {
        let Some((id, seed)) = parse_name(name) else { return Ok(None) };
        let path = files.directory().join(name);
        let file = files.open(name).map_err(io_error("open", &path))?;
        Ok(Some(Slot::new(id, seed, name, path, file)))
    }

    /// Makes an empty file that is still there after a power loss.
    pub(super) fn create(files: &dyn FileSystem, id: u32) -> Result<Slot, LogStoreError> {
        // The standard library draws the keys of its hashers from the operating system.
        let seed = RandomState::new().hash_one(id) as u32;
        let name = format!("{id:08}-{seed:08x}{SUFFIX}");
        let path = files.directory().join(&name);
        let file = files.create(&name).map_err(io_error("create", &path))?;
        files.sync_directory().map_err(io_error("sync directory", files.directory()))?;
        Ok(Slot::new(id, seed, &name, path, file))
    }

    /// Opens a file that is no segment; none if it is missing.
    pub(super) fn open_if_there(
        files: &dyn FileSystem,
        name: &str,
    ) -> Result<Option<Slot>, LogStoreError> {
        let path = files.directory().join(name);
        match files.open(name) {
            Ok(file) => Ok(Some(Slot::new(0, 0, name, path, file))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io_error("open", &path)(error)),
        }
    }

    /// Opens a file that is no segment, and makes its name durable.
    pub(super) fn open_or_create(
        files: &dyn FileSystem,
        name: &str,
    ) -> Result<Slot, LogStoreError> {
        let slot = match Slot::open_if_there(files, name)? {
            Some(slot) => slot,
            None => {
                let path = files.directory().join(name);
                let file = files.create(name).map_err(io_error("create", &path))?;
                Slot::new(0, 0, name, path, file)
            }
        };
        files.sync_directory().map_err(io_error("sync directory", files.directory()))?;
        Ok(slot)
    }

    /// Reopens the file for reads that bypass the page cache. `None` if there is no cache.
    pub(super) fn reopen_uncached(&self) -> Result<Option<Slot>, LogStoreError> {
        let file = self.file.uncached(&self.path).map_err(io_error("open", &self.path))?;
        Ok(file.map(|file| Slot::new(self.id, self.seed, &self.name, self.path.clone(), file)))
    }

    /// Fills the buffer from this place on, and returns less than its size at the end of the file.
    pub(super) fn read(&self, buffer: &mut [u8], offset: u64) -> Result<usize, LogStoreError> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.file.read_at(&mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(source) => return Err(io_error("read", &self.path)(source)),
            }
        }
        Ok(filled)
    }

    /// Reads the whole file, replacing the content of the buffer.
    pub(super) fn read_all(&self, buffer: &mut Vec<u8>) -> Result<(), LogStoreError> {
        buffer.resize(self.size()? as usize, 0);
        let read = self.read(buffer, 0)?;
        buffer.truncate(read);
        Ok(())
    }

    /// Writes all bytes, usually with one system call.
    pub(super) fn write(&self, bytes: &[u8], offset: u64) -> Result<(), LogStoreError> {
        self.unsynced_bytes.set(self.unsynced_bytes() + bytes.len() as u64);
        let mut written = 0;
        while written < bytes.len() {
            let source = match self.file.write_at(&bytes[written..], offset + written as u64) {
                Ok(0) => io::ErrorKind::WriteZero.into(),
                Ok(count) => {
                    written += count;
                    continue;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => error,
            };
            return Err(io_error("write", &self.path)(source));
        }
        Ok(())
    }

    /// Makes all written data durable.
    pub(super) fn sync(&self) -> Result<(), LogStoreError> {
        self.file.sync().map_err(io_error("sync", &self.path))?;
        self.unsynced_bytes.set(0);
        Ok(())
    }

    /// The bytes that were written since the last sync.
    pub(super) fn unsynced_bytes(&self) -> u64 {
        self.unsynced_bytes.get()
    }

    /// Asserts that a power loss would not change the file, on which `action` relies.
    #[track_caller]
    pub(super) fn assert_synced(&self, action: &str) {
        let (name, bytes) = (&self.name, self.unsynced_bytes());
        assert!(bytes == 0, "log store: {action}, but {bytes} bytes of {name} are not synced");
        unsynced::assert_durable("log store", &self.path);
    }

    /// The size in bytes.
    pub(super) fn size(&self) -> Result<u64, LogStoreError> {
        self.file.size().map_err(io_error("look at", &self.path))
    }

    /// Truncates the file, or extends it with zeros.
    pub(super) fn set_size(&self, size: u64) -> Result<(), LogStoreError> {
        self.file.set_size(size).map_err(io_error("resize", &self.path))
    }
}

/// Reads `00000001-5ad03c11.segment`.
fn parse_name(name: &str) -> Option<(u32, u32)> {
    let (id, seed) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    Some((id.parse().ok()?, u32::from_str_radix(seed, 16).ok()?))
}

/// An error of the file system, on this file.
pub(super) fn io_error(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LogStoreError {
    let path = path.to_owned();
    move |source| LogStoreError::Io { what, path, source }
}
