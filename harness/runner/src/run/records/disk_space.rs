//! The one rule that says when the machine's disk is too full for a run.
//!
//! The nodes keep their data and logs beside the results. Many systems refuse writes long before the disk is full, so
//! on such a disk a correct system misses its recovery, logs errors or exits. A run is therefore refused on a disk that
//! is too full, and has no verdict if the disk becomes too full (see [`report::withdrawal`]).

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nemesis::FaultClass;
use nix::errno::Errno;
use nix::sys::statvfs::statvfs;
use record::FaultRecord;
use report::log_lines;
use report::recorded_run::DISK_WAS_TOO_FULL;

/// The bytes that must stay free beside an empty cluster. The built-in store keeps a reserve of 32 MiB, and other
/// systems preallocate files of up to 100 MB.
const FREE_MIN: u64 = 128 << 20;
/// A node may need the size of its data again for a compaction or a snapshot. The built-in store adds at most this
/// many bytes to its reserve for that.
const COPY_MAX: u64 = 2 << 30;
/// A node that lacks space although this many bytes are free is at fault itself.
const ALLOCATION_MAX: u64 = 16 << 30;
/// The number of files that must still fit.
const FILES_MIN: u64 = 256;
/// The interval at which a run looks at the disk.
const INTERVAL: Duration = Duration::from_millis(100);

/// The bytes that must be free once each node has written `per_node` bytes.
fn required_bytes(per_node: u64) -> u64 {
    FREE_MIN + per_node.min(COPY_MAX)
}

/// The free bytes below `folder`, which need not exist yet. A disk without free inodes has none, and one that does not
/// report its size has `u64::MAX`.
fn free_bytes(folder: &Path) -> u64 {
    let mut folders = folder.ancestors().chain([Path::new(".")]);
    match folders.find_map(|it| statvfs(it).ok()).filter(|disk| disk.blocks() > 0) {
        None => u64::MAX,
        Some(disk) if disk.files() > 0 && disk.files_available() < FILES_MIN => 0,
        // Root may use the reserved blocks too, but a node may run as another user.
        Some(disk) => disk.blocks_available().saturating_mul(disk.fragment_size()),
    }
}

/// The number of bytes that can be copied below `folder` before its disk is too full for a run.
pub fn spare_bytes(folder: &Path) -> u64 {
    free_bytes(folder).saturating_sub(required_bytes(0))
}

/// Whether runs can write `bytes` below `folder` before its disk is too full for one of them.
pub fn has_room_for(folder: &Path, bytes: u64) -> bool {
    free_bytes(folder) >= bytes.saturating_add(required_bytes(bytes))
}

/// Refuses to start nodes below `folder` if its disk is too full.
pub fn refuse_if_too_full(folder: &Path) -> io::Result<()> {
    if has_room_for(folder, 0) {
        return Ok(());
    }
    let reason = format!(
        "the disk of {} is too full: {} MiB are free, and {} MiB must stay free during a run\n\
         hint: free some space, or choose another disk with --out",
        folder.display(),
        free_bytes(folder) >> 20,
        required_bytes(0) >> 20
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, reason))
}

/// Whether a node of the run in the folder `run` has logged ENOSPC, although no fault can have caused that error.
pub fn was_refused_space(run: &Path, faults: &[FaultRecord]) -> bool {
    let may_refuse = |fault: &FaultRecord| {
        matches!(
            FaultClass::of(&fault.kind),
            Some(FaultClass::DiskFull | FaultClass::DiskError | FaultClass::Command)
        )
    };
    let error = Errno::ENOSPC.desc().to_lowercase();
    let nodes = std::fs::read_dir(run.join("nodes")).into_iter().flatten().flatten();
    let mut lines = nodes.flat_map(|node| log_lines::all(&node.path().join("log")));
    free_bytes(run) < ALLOCATION_MAX
        && !faults.iter().any(may_refuse)
        && lines.any(|line| line.text.to_lowercase().contains(&error))
}

/// Applies the rule during one run.
#[derive(Debug)]
pub struct DiskWatch {
    run: PathBuf,
    nodes: u64,
    free_at_start: u64,
    was_too_full: bool,
}

impl DiskWatch {
    /// Begins to watch the run in the folder `run`, before its `nodes` start.
    pub fn new(run: &Path, nodes: u16) -> DiskWatch {
        let nodes = nodes.max(1).into();
        DiskWatch {
            run: run.to_owned(),
            nodes,
            free_at_start: free_bytes(run),
            was_too_full: false,
        }
    }

    /// Looks at the disk, and returns whether it has been too full at any look.
    pub fn look(&mut self) -> bool {
        self.note(free_bytes(&self.run))
    }

    /// Like [`DiskWatch::look`], once the nodes have ended. A node that was refused a large allocation has used no
    /// space, so only its log shows that the disk was too full for it.
    pub fn last_look(&mut self, faults: &[FaultRecord]) -> bool {
        self.was_too_full |= was_refused_space(&self.run, faults);
        self.look()
    }

    fn note(&mut self, free: u64) -> bool {
        // The nodes' folders cannot be measured, because their disks may be under a fault.
        let per_node = self.free_at_start.saturating_sub(free) / self.nodes;
        self.was_too_full |= free < required_bytes(per_node);
        let mark = self.run.join(DISK_WAS_TOO_FULL);
        if self.was_too_full && !mark.exists() {
            // The mark outlives a kill, and needs no block of the disk. After a failure, the next look tries again.
            let _ = File::create(mark);
        }
        self.was_too_full
    }

    /// Looks at the disk until `work` has ended.
    pub async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let look = async {
            loop {
                self.look();
                tokio::time::sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            result = work => result,
            never = look => never,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_required_space_grows_with_the_data_and_a_shortage_is_remembered() {
        let run = tempfile::tempdir().unwrap();
        let watch = |free_mib: u64| DiskWatch {
            free_at_start: free_mib << 20,
            ..DiskWatch::new(run.path(), 3)
        };
        let is_marked = || run.path().join(DISK_WAS_TOO_FULL).exists();
        assert!(!watch(300).note(200 << 20));
        assert!(!watch(100_000).note(3_000 << 20) && !is_marked());
        // Each node has written 300 MiB, and may need as much again.
        let mut filled = watch(1_200);
        assert!(filled.note(300 << 20) && is_marked());
        assert!(filled.note(1_200 << 20));
    }
}
