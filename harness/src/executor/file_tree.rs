//! Operations on the files of results, with errors that name the path.

use std::fs::{self, FileType};
use std::io;
use std::path::{Component, Path, PathBuf};

use anyhow::Context;

use crate::usage::BadUsage;

/// The names of the folders in a folder of results. Each may hold a suite or the searches.
pub(crate) fn groups(results: &Path) -> Result<Vec<String>, BadUsage> {
    let folders =
        entries(results, FileType::is_dir).map_err(|error| BadUsage(format!("{error:#}")))?;
    Ok(folders.iter().filter_map(|folder| Some(folder.file_name()?.to_str()?.to_owned())).collect())
}

/// The error for a folder without any night.
pub(crate) fn no_results(results: &Path) -> BadUsage {
    BadUsage(format!(
        "{} has no results of a suite or a search\nhint: name the folder that was their --out",
        results.display()
    ))
}

/// The sorted entries of one type. A symbolic link is neither a file nor a folder.
pub(crate) fn entries(
    folder: &Path,
    is_wanted: fn(&FileType) -> bool,
) -> anyhow::Result<Vec<PathBuf>> {
    let read = || -> io::Result<Vec<PathBuf>> {
        let mut paths = Vec::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if is_wanted(&entry.file_type()?) {
                paths.push(entry.path());
            }
        }
        paths.sort();
        Ok(paths)
    };
    read().with_context(|| format!("read {}", folder.display()))
}

/// All files in a folder, and in its folders down to `depth` levels.
pub(crate) fn files_below(folder: &Path, depth: usize) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = entries(folder, FileType::is_file)?;
    if depth > 0 {
        for inner in entries(folder, FileType::is_dir)? {
            files.extend(files_below(&inner, depth - 1)?);
        }
    }
    Ok(files)
}

/// The sum of the sizes, in bytes.
pub(crate) fn total_size(files: &[PathBuf]) -> anyhow::Result<u64> {
    let size = |file: &PathBuf| {
        Ok(fs::metadata(file).with_context(|| format!("read {}", file.display()))?.len())
    };
    files.iter().map(size).sum()
}

/// Whether a path from a record stays below the folder to which it is relative.
pub(crate) fn is_below(path: &str) -> bool {
    !path.is_empty()
        && Path::new(path).components().all(|part| matches!(part, Component::Normal(_)))
}

pub(crate) fn create_folder(folder: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))
}

/// Removes a folder with its content, if it exists.
pub(crate) fn remove_folder(folder: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.with_context(|| format!("remove {}", folder.display())),
    }
}

/// Copies a file below `from` to the same place below `to`.
pub(crate) fn copy_file(file: &Path, from: &Path, to: &Path) -> anyhow::Result<()> {
    let copy = to.join(file.strip_prefix(from)?);
    create_folder(copy.parent().unwrap_or(to))?;
    fs::copy(file, &copy)
        .with_context(|| format!("copy {} to {}", file.display(), copy.display()))?;
    Ok(())
}

/// Creates a folder, without the files that an earlier command left there.
pub(crate) fn empty_folder(folder: &Path) -> io::Result<()> {
    let removed = if folder.exists() { std::fs::remove_dir_all(folder) } else { Ok(()) };
    removed.and_then(|()| std::fs::create_dir_all(folder)).map_err(|error| {
        io::Error::new(error.kind(), format!("empty {}: {error}", folder.display()))
    })
}

/// Removes a file, if it exists.
pub(crate) fn remove_file(file: &Path) -> anyhow::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.with_context(|| format!("remove {}", file.display())),
    }
}
