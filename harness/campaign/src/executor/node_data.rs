//! The data directories and temporary files that the nodes of a failed run leave in `RUN/nodes/n1` and
//! so on. They are by far the largest part of a run, so a campaign keeps them for few runs.

use std::fs::{File, FileType};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use nix::fcntl::{FallocateFlags, fallocate};
use runner::run::records::own_files::{self, OwnFile};

use super::file_tree::{entries, files_below};

/// Maximum number of runs that keep their node data, for each finding and for all inconclusive runs together.
pub(crate) const RUNS_WITH_NODE_DATA: usize = 3;
/// The usual block size of file systems. A smaller hole would free no space.
const BLOCK: usize = 4096;
/// Maximum number of folder levels that [`make_sparse`] visits.
const DEPTH_MAX: usize = 16;

/// The folders with node data in the folder of a run.
pub(crate) fn folders(run: &Path) -> Vec<PathBuf> {
    let subfolders = |folder: &Path| entries(folder, FileType::is_dir).unwrap_or_default();
    subfolders(&run.join("nodes")).iter().flat_map(|node| subfolders(node)).collect()
}

/// Whether `folder` is one of the [`folders`] of some run.
pub(super) fn is_data_folder(folder: &Path) -> bool {
    let is_nodes_of_run =
        |it: &Path| it.ends_with("nodes") && it.with_file_name("run.json").exists();
    folder.ancestors().nth(2).is_some_and(is_nodes_of_run)
}

/// Deletes the node data of a run, unless the user has changed it. The logs of the nodes stay.
pub(crate) fn remove(run: &Path) {
    let own =
        |it: &PathBuf| OwnFile { owner: run.to_owned(), name: it.trim_prefix(run).to_owned() };
    let data = Vec::from_iter(folders(run).iter().map(own));
    for folder in own_files::split_changed(&data).0 {
        // If the data cannot be deleted, the user finds it in the folder.
        let _ = std::fs::remove_dir_all(folder.path());
    }
}

/// Frees the blocks of all node data below `folder` that contain only zeros, such as the unused part of a
/// preallocated log segment. The content of the files does not change.
pub(crate) fn make_sparse(folder: &Path) {
    for file in files_below(folder, DEPTH_MAX).unwrap_or_default() {
        if file.ancestors().skip(1).take_while(|it| *it != folder).any(is_data_folder) {
            // A read-only file, or a file system without holes, only takes more space.
            let _ = punch_holes(&file);
        }
    }
}

fn punch_holes(path: &Path) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let metadata = file.metadata()?;
    let punch = |from: i64, to: i64| {
        let mode = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        if from < to { fallocate(&file, mode, from, to - from) } else { Ok(()) }
    };
    let mut reader = io::BufReader::with_capacity(BLOCK * 256, &file);
    let (mut block, mut zeros_from, mut position) = ([0; BLOCK], 0, 0);
    for _ in 0..metadata.len() / BLOCK as u64 {
        reader.read_exact(&mut block)?;
        if block != [0; BLOCK] {
            punch(zeros_from, position)?;
            zeros_from = position + BLOCK as i64;
        }
        position += BLOCK as i64;
    }
    punch(zeros_from, position)?;
    // The times of the files are evidence of what the node did last.
    file.set_modified(metadata.modified()?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn zeros_take_no_space_and_the_log_outlives_the_data() {
        let run = tempfile::tempdir().unwrap();
        let [log, segment] =
            ["log", "data/segment"].map(|name| run.path().join("nodes/n1").join(name));
        std::fs::create_dir_all(segment.parent().unwrap()).unwrap();
        let content = [&b"head"[..], &[0; 1 << 19], b"middle", &[0; 1 << 19], b"tail"].concat();
        [&log, &segment].iter().for_each(|file| std::fs::write(file, &content).unwrap());

        std::fs::write(run.path().join("run.json"), "{}").unwrap();

        make_sparse(run.path());
        assert_eq!(std::fs::read(&segment).unwrap(), content);
        assert!(segment.metadata().unwrap().blocks() * 512 < 1 << 18);
        remove(run.path());
        assert!(log.exists() && !segment.exists());
    }
}
