//! File system helpers for folders of results. Their errors name the path.

use std::fs::{self, FileType};
use std::io;
use std::path::{Component, Path, PathBuf};

use anyhow::Context;
use runner::usage::BadUsage;

/// The names of the subfolders of `results`. Each may hold the campaigns of one suite, or the
/// searches.
pub fn groups(results: &Path) -> Result<Vec<String>, BadUsage> {
    let folders =
        entries(results, FileType::is_dir).map_err(|error| BadUsage(format!("{error:#}")))?;
    Ok(folders.iter().filter_map(|folder| Some(folder.file_name()?.to_str()?.to_owned())).collect())
}

/// The usage error for a folder `results` that contains no campaign.
pub fn no_results(results: &Path) -> BadUsage {
    BadUsage(format!(
        "{} has no results of a suite or a search\n\
         hint: give the folder that you passed to `suite` or `hunt` as --out",
        results.display()
    ))
}

/// The sorted paths of the entries of `folder` whose type satisfies `is_wanted`. A symbolic link
/// counts neither as a file nor as a folder.
pub fn entries(folder: &Path, is_wanted: fn(&FileType) -> bool) -> anyhow::Result<Vec<PathBuf>> {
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
    read().with_context(|| format!("cannot read {}", folder.display()))
}

/// All files in `folder` and in its subfolders, down to `depth` levels.
pub fn files_below(folder: &Path, depth: usize) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = entries(folder, FileType::is_file)?;
    if depth > 0 {
        for inner in entries(folder, FileType::is_dir)? {
            files.extend(files_below(&inner, depth - 1)?);
        }
    }
    Ok(files)
}

/// The sum of the sizes of `files`, in bytes.
pub fn total_size(files: &[PathBuf]) -> anyhow::Result<u64> {
    let size = |file: &PathBuf| {
        Ok(fs::metadata(file).with_context(|| format!("cannot read {}", file.display()))?.len())
    };
    files.iter().map(size).sum()
}

/// Whether `path` is relative and has no `..`, so that a path read from a record cannot escape the
/// folder to which it is joined.
pub fn is_below(path: &str) -> bool {
    !path.is_empty()
        && Path::new(path).components().all(|part| matches!(part, Component::Normal(_)))
}

pub fn create_folder(folder: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))
}

/// Removes a folder with its content, if it exists.
pub fn remove_folder(folder: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.with_context(|| format!("cannot remove {}", folder.display())),
    }
}

/// Copies `file` to the path `copy`, whose folder is created.
pub fn copy_file(file: &Path, copy: &Path) -> anyhow::Result<()> {
    copy.parent().map_or(Ok(()), create_folder)?;
    fs::copy(file, copy)
        .with_context(|| format!("cannot copy {} to {}", file.display(), copy.display()))?;
    Ok(())
}

/// Like [`copy_file`], but makes a hard link where that is possible.
pub(crate) fn link_or_copy(file: &Path, copy: &Path) -> anyhow::Result<()> {
    copy.parent().map_or(Ok(()), create_folder)?;
    fs::hard_link(file, copy).or_else(|_| copy_file(file, copy))
}

/// Removes a file, if it exists.
pub fn remove_file(file: &Path) -> anyhow::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.with_context(|| format!("cannot remove {}", file.display())),
    }
}
