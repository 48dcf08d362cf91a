//! Measures the file system of a data directory, on a thread of its own, because a slow disk must
//! not stop the threads that serve clients.

use std::collections::BTreeSet;
use std::ffi::CString;
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use server_core::removal::ASIDE;
use walkdir::os::unix::MetadataExt;

use crate::metrics::Metrics;

/// Interval at which the free space is measured.
const INTERVAL: Duration = Duration::from_millis(100);
/// The sizes of the directories, which only metrics need, are measured once per this many intervals.
const INTERVALS_PER_WALK: u32 = 50;
/// Stands for free space that cannot be measured.
const UNKNOWN: u64 = u64::MAX;

/// The last measurement of a disk. Cheap to clone; the thread ends after the last clone.
#[derive(Debug, Clone)]
pub(crate) struct Disk(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    log: PathBuf,
    state: PathBuf,
    metrics: Arc<Metrics>,
    free_bytes: AtomicU64,
}

impl Disk {
    /// Measures the disk with these directories now, and from now on.
    #[cfg_attr(not(feature = "rocksdb"), expect(dead_code, reason = "nothing is on disk"))]
    pub(crate) fn watch(log: PathBuf, state: PathBuf, metrics: Arc<Metrics>) -> io::Result<Disk> {
        let shared = Arc::new(Shared { log, state, metrics, free_bytes: AtomicU64::new(UNKNOWN) });
        shared.measure_free_space();
        if shared.free_bytes.load(Ordering::Relaxed) == UNKNOWN {
            tracing::warn!("the file system does not report its free space; it may fill up");
        }
        let watched = Arc::downgrade(&shared);
        thread::Builder::new().name("disk".into()).spawn(move || run(&watched))?;
        Ok(Disk(shared))
    }

    /// The free space, if the file system reports it.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        Some(self.0.free_bytes.load(Ordering::Relaxed)).filter(|free| *free != UNKNOWN)
    }
}

fn run(watched: &Weak<Shared>) {
    for round in (0..INTERVALS_PER_WALK).cycle() {
        thread::sleep(INTERVAL);
        let Some(shared) = watched.upgrade() else { return };
        shared.measure_free_space();
        if round == 0 {
            let metrics = &shared.metrics.space;
            metrics.log_directory_bytes.set(directory_bytes(&shared.log));
            metrics.state_directory_bytes.set(directory_bytes(&shared.state));
            let aside = [&shared.log, &shared.state].map(|path| directory_bytes(&path.join(ASIDE)));
            metrics.set_aside_bytes.set(aside.iter().sum());
        }
    }
}

impl Shared {
    /// If the directories are on different file systems, the fuller one counts.
    fn measure_free_space(&self) {
        let both = [&self.log, &self.state].into_iter().filter_map(|path| file_system(path));
        let fullest = both.min_by_key(|space| space.free_bytes);
        self.free_bytes.store(fullest.map_or(UNKNOWN, |space| space.free_bytes), Ordering::Relaxed);
        let FileSystem { size_bytes, free_bytes } = fullest.unwrap_or_default();
        self.metrics.space.disk_size_bytes.set(size_bytes);
        self.metrics.space.disk_free_bytes.set(free_bytes);
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct FileSystem {
    size_bytes: u64,
    /// The free space, without the blocks that are reserved for root.
    free_bytes: u64,
}

/// None if the call fails or reports a size of 0, as ramfs and FUSE file systems without `statfs`
/// do.
#[cfg_attr(
    all(target_os = "linux", target_pointer_width = "64"),
    expect(clippy::useless_conversion, reason = "the types of the fields depend on the platform")
)]
fn file_system(path: &Path) -> Option<FileSystem> {
    let path = CString::new(path.as_os_str().as_bytes()).ok()?;
    let mut status = MaybeUninit::<libc::statvfs>::zeroed();
    // SAFETY: `path` ends with a zero, and `status` has room for the result.
    if unsafe { libc::statvfs(path.as_ptr(), status.as_mut_ptr()) } != 0 {
        return None;
    }
    // SAFETY: the struct has only integers, and was zeroed.
    let status = unsafe { status.assume_init() };
    let bytes = |blocks: u64| blocks.saturating_mul(u64::from(status.f_frsize));
    let size_bytes = bytes(u64::from(status.f_blocks));
    let free_bytes = bytes(u64::from(status.f_bavail)).min(size_bytes);
    (size_bytes > 0).then_some(FileSystem { size_bytes, free_bytes })
}

/// The size of all files below a directory. A file with several names counts once, because
/// snapshots share files with their state. Files that vanish meanwhile are left out.
fn directory_bytes(directory: &Path) -> u64 {
    let mut counted = BTreeSet::new();
    let entries = walkdir::WalkDir::new(directory).min_depth(1).into_iter().flatten();
    let files = entries.flat_map(|entry| entry.metadata()).filter(|file| !file.is_dir());
    files.filter(|file| counted.insert(file.ino())).map(|file| file.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_without_a_size_or_an_answer_is_unknown() {
        let directory = tempfile::tempdir().unwrap();
        assert!(file_system(directory.path()).unwrap().free_bytes > 0);
        assert!(file_system(&directory.path().join("missing")).is_none());
        assert!(file_system(Path::new("/proc")).is_none());
    }

    #[test]
    fn a_file_that_a_snapshot_shares_counts_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        std::fs::create_dir(path("snapshot")).unwrap();
        std::fs::write(path("shared"), [0; 100]).unwrap();
        std::fs::hard_link(path("shared"), path("snapshot/shared")).unwrap();
        std::fs::write(path("snapshot/own"), [0; 10]).unwrap();
        assert_eq!(directory_bytes(directory.path()), 110);
    }
}
