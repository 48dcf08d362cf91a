//! Finds the folders of runs.

use std::path::{Path, PathBuf};

/// Depth of the search for runs. A suite's runs are at the fifth level.
const DEPTH_MAX: usize = 6;
/// Maximum number of runs that are listed.
const RUNS_MAX: usize = 20_000;

/// Finds the folders of runs in `root`, or `root` itself, sorted by path. Symbolic links are not
/// followed, so that `latest` is not listed as another run.
pub fn find_runs(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut waiting = vec![(root.to_owned(), 0)];
    while let Some((folder, depth)) = waiting.pop() {
        if folder.join("run.json").is_file() {
            found.push(folder);
            if found.len() == RUNS_MAX {
                tracing::warn!("only the first {RUNS_MAX} runs in {} are read", root.display());
                break;
            }
            continue;
        }
        let Ok(entries) = std::fs::read_dir(&folder) else { continue };
        if depth < DEPTH_MAX {
            let folders = entries.flatten().filter(|entry| {
                // The type of the entry itself, which differs from a folder for a link.
                entry.file_type().is_ok_and(|kind| kind.is_dir())
            });
            waiting.extend(folders.map(|entry| (entry.path(), depth + 1)));
        }
    }
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_found_at_any_depth_and_links_are_no_second_run() {
        let root = tempfile::tempdir().unwrap();
        for run in ["register-kill/1", "nightly/2026-11-22/runs/slot/set-none/2"] {
            let folder = root.path().join(run);
            std::fs::create_dir_all(&folder).unwrap();
            std::fs::write(folder.join("run.json"), "{}").unwrap();
        }
        std::os::unix::fs::symlink("register-kill/1", root.path().join("latest")).unwrap();
        let found = find_runs(root.path());
        assert_eq!(found.len(), 2);
        assert_eq!(find_runs(&found[0]), [found[0].clone()]);
        assert_eq!(find_runs(&root.path().join("latest")).len(), 1);
    }
}
