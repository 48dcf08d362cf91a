//! Starts only as many runs as the disk has room for, by the rule of [`runner::run::records::disk_space`].

use std::cell::Cell;
use std::fs::FileType;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use platform::output;
use runner::run::records::disk_space::has_room_for;

use super::file_tree::entries;

/// The space that each of several concurrent runs is assumed to need until a larger run was seen, in bytes. Five nodes of the
/// built-in store preallocate 160 MiB of log segments.
const RUN_ESTIMATE: u64 = 192 << 20;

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
        let per_run = self.largest_run.get().max(if running == 0 { 0 } else { RUN_ESTIMATE });
        let fits = has_room_for(folder, per_run.saturating_mul(running as u64 + 1));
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
