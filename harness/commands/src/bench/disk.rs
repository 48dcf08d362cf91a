//! The disk that both systems use: its file system, and the current duration of a sync.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use report::latency::{LatencyHistogram, LatencyPercentiles};
use serde::Serialize;

/// Size of a write of the probe.
const BLOCK: usize = 4096;
/// Size of the probe's file in blocks. The writes reuse them, so the size never changes.
const BLOCKS: u64 = 256;
/// Maximum number of writes in one probe.
const WRITES_MAX: u64 = 500;
/// Longest duration of one probe, unless a sync hangs.
const PROBE_LIMIT: Duration = Duration::from_millis(300);

/// The file system of the data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct FileSystem {
    /// Type, such as `ext4`.
    pub(super) kind: String,
    /// Device, such as `/dev/vda`.
    pub(super) device: String,
    /// Mount point, such as `/`.
    pub(super) mount: PathBuf,
}

/// A file that is written and synced to measure the duration of a sync.
pub(super) struct DiskProbe {
    file: File,
    path: PathBuf,
}

impl FileSystem {
    /// The file system of an existing folder. None if the kernel does not list it.
    pub(super) fn containing(folder: &Path) -> Option<FileSystem> {
        let folder = fs::canonicalize(folder).ok()?;
        find_mount(&folder, &fs::read_to_string("/proc/self/mountinfo").ok()?)
    }

    /// Whether the file system is in memory, so that a sync costs nothing.
    pub(super) fn is_memory(&self) -> bool {
        matches!(self.kind.as_str(), "tmpfs" | "ramfs")
    }
}

/// Finds the last mount above the folder, which hides earlier ones.
fn find_mount(folder: &Path, mountinfo: &str) -> Option<FileSystem> {
    let mounts = mountinfo.lines().filter_map(|line| {
        // 22 1 254:0 / /mnt rw,relatime shared:1 - ext4 /dev/vda rw
        let (before, after) = line.split_once(" - ")?;
        let mount = PathBuf::from(before.split(' ').nth(4)?);
        let mut after = after.split(' ');
        let kind = after.next()?.to_owned();
        Some(FileSystem { kind, device: after.next()?.to_owned(), mount })
    });
    mounts
        .filter(|found| folder.starts_with(&found.mount))
        .max_by_key(|found| found.mount.components().count())
}

impl DiskProbe {
    /// Creates the file in this folder, and writes all its blocks once.
    pub(super) fn create(folder: &Path) -> io::Result<DiskProbe> {
        let path = folder.join("disk-probe");
        let mut file = File::create(&path)?;
        for _ in 0..BLOCKS {
            file.write_all(&[0; BLOCK])?;
        }
        file.sync_all()?;
        Ok(DiskProbe { file, path })
    }

    /// Writes and syncs (fdatasync) block after block for a short time. Blocking.
    pub(super) fn measure(&self) -> io::Result<LatencyPercentiles> {
        let mut latencies = LatencyHistogram::new();
        let began = Instant::now();
        for write in 0..WRITES_MAX {
            let start = Instant::now();
            self.file.write_all_at(&[write as u8; BLOCK], write % BLOCKS * BLOCK as u64)?;
            self.file.sync_data()?;
            latencies.record(start.elapsed().as_nanos() as u64);
            if began.elapsed() > PROBE_LIMIT {
                break;
            }
        }
        Ok(latencies.percentiles())
    }
}

impl Drop for DiskProbe {
    fn drop(&mut self) {
        // If the file cannot be removed, the user finds it in the data folder.
        let _ = fs::remove_file(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_mount_above_a_folder_is_its_own() {
        let mounts = "22 1 254:0 / / rw shared:1 - ext4 /dev/vda rw\n\
                      30 22 0:25 / /dev/shm rw - tmpfs tmpfs rw\n\
                      31 22 0:26 / /device rw - xfs /dev/vdb rw\n";
        let kind = |folder: &str| find_mount(Path::new(folder), mounts).map(|found| found.kind);
        assert_eq!(kind("/dev/shm/x").as_deref(), Some("tmpfs"));
        assert_eq!(kind("/dev").as_deref(), Some("ext4"));
        assert_eq!(kind("/device").as_deref(), Some("xfs"));
        assert!(find_mount(Path::new("/dev/shm"), mounts).is_some_and(|found| found.is_memory()));
    }

    #[test]
    fn a_probe_measures_and_leaves_nothing_behind() {
        let folder = tempfile::tempdir().unwrap();
        let probe = DiskProbe::create(folder.path()).unwrap();
        let seen = probe.measure().unwrap();
        assert!(seen.count > 0 && seen.p50 > 0 && seen.p99 >= seen.p50);
        drop(probe);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
