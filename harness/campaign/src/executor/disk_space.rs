//! Keeps a campaign from filling the disk, so that it can always write its result.

use std::cell::Cell;
use std::fs::FileType;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::sys::statvfs::statvfs;
use platform::output;

use super::file_tree::entries;

/// The space that stays free for the records and pages of a campaign, in bytes.
const RESULT_RESERVE: u64 = 64 << 20;
/// The space that a run is assumed to need until a larger run was seen, in bytes. Five nodes of the
/// built-in store preallocate 160 MiB of log segments.
const RUN_ESTIMATE: u64 = 192 << 20;
/// On a small file system, each of the two amounts above is at most the total size divided by this number.
const SHARES_OF_A_SMALL_DISK: u64 = 8;

/// Decides whether the disk has room for another run.
#[derive(Debug, Default)]
pub struct DiskGuard {
    /// The size of the largest run that has ended so far, in bytes.
    largest_run: Cell<u64>,
    has_run_out: Cell<bool>,
}

impl DiskGuard {
    /// Whether another run fits below `folder` while `running` other runs may still grow. If not even a
    /// single run fits, waiting cannot help, and [`DiskGuard::has_run_out`] becomes true.
    pub(crate) fn admits_run(&self, folder: &Path, running: usize) -> bool {
        let Some(Space { spare, total }) = Space::at(folder) else { return true };
        let per_run = RUN_ESTIMATE.min(total / SHARES_OF_A_SMALL_DISK).max(self.largest_run.get());
        let fits = spare >= per_run * (running as u64 + 1);
        if !fits && running == 0 && !self.has_run_out.replace(true) {
            output::note(&format!(
                "warning: the disk of {} is nearly full, so no further run starts",
                folder.display()
            ));
        }
        fits
    }

    /// Measures the folder of a run that has ended, before any of its files are deleted.
    pub(super) fn add_run(&self, folder: &Path) {
        self.largest_run.set(self.largest_run.get().max(allocated_bytes(folder)));
    }

    /// Whether a run was not started for lack of space.
    pub(crate) fn has_run_out(&self) -> bool {
        self.has_run_out.get()
    }
}

/// The size of a file system, in bytes.
struct Space {
    /// The free space without the reserve for results.
    spare: u64,
    total: u64,
}

impl Space {
    /// `None` if the file system does not report its size.
    fn at(folder: &Path) -> Option<Space> {
        let found = folder.ancestors().find_map(|it| statvfs(it).ok())?;
        let [free, total] =
            [found.blocks_available(), found.blocks()].map(|it| it * found.fragment_size());
        let reserve = RESULT_RESERVE.min(total / SHARES_OF_A_SMALL_DISK);
        (total > 0).then(|| Space { spare: free.saturating_sub(reserve), total })
    }
}

/// The number of bytes that can be written below `folder` without using the reserve for results.
pub fn spare_bytes(folder: &Path) -> u64 {
    Space::at(folder).map_or(u64::MAX, |space| space.spare)
}

/// The space that the files below `folder` take on the disk. Files with several hard links are left out,
/// because the runs of a campaign share them.
fn allocated_bytes(folder: &Path) -> u64 {
    let own_size = |file: &Path| {
        file.metadata().ok().filter(|it| it.nlink() == 1).map_or(0, |it| it.blocks() * 512)
    };
    let [files, folders] = [FileType::is_file, FileType::is_dir]
        .map(|is_wanted| entries(folder, is_wanted).unwrap_or_default());
    files.iter().map(|it| own_size(it)).chain(folders.iter().map(|it| allocated_bytes(it))).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guard_gives_up_only_if_no_other_run_can_free_space() {
        let (folder, guard) = (tempfile::tempdir().unwrap(), DiskGuard::default());
        guard.largest_run.set(1 << 60);
        assert!(!guard.admits_run(folder.path(), 1) && !guard.has_run_out());
        assert!(!guard.admits_run(folder.path(), 0) && guard.has_run_out());
    }
}
