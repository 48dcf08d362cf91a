//! The facts about files that would differ from run to run: their inode numbers and times.
//!
//! The kernel stamps files with the time of the machine, so the tracer keeps the times itself.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use crate::clock::WALL_START;
use crate::record::host_files::HostFiles;
use crate::tracer::tables::Id;

/// The device and the inode number of a file in the kernel.
pub(crate) type Key = (u64, u64);

pub(crate) fn key(metadata: &Metadata) -> Key {
    (metadata.dev(), metadata.ino())
}

/// Nanoseconds since 1970.
pub(crate) type Time = i128;

/// The times of a file. Reads change none, as on a file system with `noatime`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Times {
    pub(crate) accessed: Time,
    pub(crate) modified: Time,
    pub(crate) changed: Time,
    pub(crate) born: Time,
}

impl Times {
    fn all(time: Time) -> Times {
        Times { accessed: time, modified: time, changed: time, born: time }
    }
}

/// A file that the world has seen.
#[derive(Debug)]
pub(crate) struct Known {
    /// Its inode number in the world: files are counted in the order in which they were first seen.
    pub(crate) number: u64,
    pub(crate) times: Times,
    /// Whether the world has made or changed it.
    pub(crate) is_changed: bool,
    /// The hash of a file of the machine, once it was opened.
    pub(crate) content: Option<u64>,
}

/// The kind of object that a descriptor refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Opened {
    /// A regular file or a folder.
    File(Key),
    Pipe(Key),
    /// /dev/random or /dev/urandom.
    Random,
    Other,
}

impl Opened {
    pub(crate) fn of(status: &libc::stat) -> Opened {
        /// The numbers of /dev/random and /dev/urandom.
        const RANDOM: [libc::dev_t; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];
        match status.st_mode & libc::S_IFMT {
            libc::S_IFREG | libc::S_IFDIR => Opened::File((status.st_dev, status.st_ino)),
            libc::S_IFIFO => Opened::Pipe((status.st_dev, status.st_ino)),
            libc::S_IFCHR if RANDOM.contains(&status.st_rdev) => Opened::Random,
            _ => Opened::Other,
        }
    }
}

/// A call about a file that has begun.
#[derive(Debug)]
pub(crate) struct FileCall {
    /// The absolute path of the file.
    pub(crate) path: PathBuf,
    /// Whether the call creates the file if it succeeds.
    pub(crate) creates: bool,
    /// The file of the machine that it opens for writing, or the folder in which it makes an entry.
    pub(crate) written: Option<PathBuf>,
    /// Whether the kernel opens another file instead.
    pub(crate) has_stand_in: bool,
}

/// The files of a world.
#[derive(Debug, Default)]
pub(crate) struct Files {
    known: BTreeMap<Key, Known>,
    numbers: u64,
    /// The current calls of threads.
    pub(crate) calls: BTreeMap<Id, FileCall>,
    /// The files of the machine that were used.
    pub(crate) of_host: HostFiles,
    /// Whether a program has made a symbolic link.
    pub(crate) has_own_links: bool,
    /// The read-only places of the machine at which a write has failed.
    pub(crate) read_only: BTreeSet<PathBuf>,
    /// The places at which writes must fail, because they did in the run whose files are restored.
    pub(crate) refused_writes: BTreeMap<PathBuf, i32>,
    /// Shared folders for temporary files from which a program has read a file of the machine.
    pub(crate) temporary_in_use: BTreeSet<&'static str>,
}

impl Files {
    pub(crate) fn get(&mut self, key: Key) -> &mut Known {
        self.known.entry(key).or_insert_with(|| {
            self.numbers += 1;
            let times = Times::all(WALL_START.into());
            Known { number: self.numbers, times, is_changed: false, content: None }
        })
    }

    /// A file that the world has made or changed.
    pub(crate) fn changed_file(&self, key: Key) -> Option<&Known> {
        self.known.get(&key).filter(|known| known.is_changed)
    }

    /// Notes a new file. The kernel may have given it the number of a removed one.
    pub(crate) fn create(&mut self, key: Key, now: Time) {
        self.known.remove(&key);
        *self.record_status_change(key, now) = Times::all(now);
    }

    /// Forgets the files of a file system that is gone. Whether the next one reuses its device number depends on other
    /// processes on the host.
    pub(crate) fn forget_device(&mut self, device: u64) {
        self.known.retain(|(other, _), _| *other != device);
    }

    /// Notes a change of the content.
    pub(crate) fn record_content_change(&mut self, key: Key, now: Time) {
        self.record_status_change(key, now).modified = now;
    }

    /// Notes a change of the status.
    pub(crate) fn record_status_change(&mut self, key: Key, now: Time) -> &mut Times {
        let known = self.get(key);
        known.is_changed = true;
        known.times.changed = now;
        &mut known.times
    }
}
