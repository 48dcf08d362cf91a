//! Tells the files that Breakwater has written into a folder of results from the user's files. Users keep
//! notes among those files and edit some, so Breakwater replaces, deletes and exports only a file that a record
//! (`report::file_record`) lists, and only while the file has a content that Breakwater gave it.
//!
//! ```text
//! CAMPAIGN/breakwater-files.jsonl                "hunt.json", "findings/1.md", "runs/0001-set-7"
//! CAMPAIGN/runs/0001-set-7/breakwater-files.jsonl    "stdout.txt", "set-kill/20270104T021700Z-7"
//! …/20270104T021700Z-7/breakwater-files.jsonl            "history.jsonl", "nodes/n1/data"
//! ```
//!
//! A path is recorded before its file is written, so a kill leaves no unknown file behind. Only a run
//! writes its record when it ends. Until then, and for runs of version 0.3.0, `run_files` tells its files.
//!
//! A document (a scenario or a page) gets its checksum only from the bytes that Breakwater writes, never from
//! what it finds on the disk later. A document without a checksum is saved before it is replaced or deleted.
//!
//! This file lists and removes files; `changes` detects edits, `writing` writes around the user's files, and
//! `saved` keeps the documents without a checksum.

mod changes;
mod released;
mod saved;
#[cfg(test)]
mod tests;
mod writing;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use anyhow::Context;
pub use report::file_record::RECORD;
use report::file_record::{self, Checksum, EARLY_CHECKSUMS, exists as has_record, names as read};

pub use self::changes::{record_contents, split_changed};
use self::released::of_released_campaign;
pub use self::saved::{SAVED, save_beside};
pub use self::writing::{
    check_unchanged, create_output, edit, move_in, remove_file, usual_name, write, write_json,
    write_new, write_state,
};
use super::run_files;

/// A file that Breakwater has written, or a folder that it treats as one piece, such as a node's data.
#[derive(Debug, Clone)]
pub struct OwnFile {
    /// The folder of the campaign, of the child process or of the run to which the file belongs.
    pub owner: PathBuf,
    /// The path below `owner`.
    pub name: PathBuf,
}

impl OwnFile {
    pub fn path(&self) -> PathBuf {
        self.owner.join(&self.name)
    }

    pub fn is_record(&self) -> bool {
        self.name == *RECORD
    }
}

/// Creates `folder` with a record of its own, which lists `names`. The enclosing record lists the folder.
pub fn create(folder: &Path, names: &[&str]) -> anyhow::Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    append(folder, names)?;
    add_to_enclosing(folder)
}

/// Lists `path` in the nearest record above it, if there is one.
pub fn add_to_enclosing(path: &Path) -> anyhow::Result<()> {
    let found =
        enclosing_record(path).with_context(|| format!("cannot create {}", path.display()))?;
    found.map_or(Ok(()), |OwnFile { owner, name }| append(&owner, &[name]))
}

/// Lists `name`, a new path in `folder`, if that folder has a record.
pub fn add(folder: &Path, name: impl AsRef<Path>) -> anyhow::Result<()> {
    if has_record(folder) { append(folder, &[name]) } else { Ok(()) }
}

/// Lists the file `name` in `folder` with its present content, if that folder has a record.
pub fn add_written(folder: &Path, name: &Path) -> anyhow::Result<()> {
    add(folder, name)?;
    let checksum = Checksum::of_path(&folder.join(name)).filter(|_| has_record(folder));
    Ok(changes::append(folder, checksum.map(|it| (name.to_owned(), it)).as_slice())?)
}

/// Gives the run of this process a record of all its files, as its last step. That replaces a record which `report`
/// has written while the run was under way.
pub fn record_own_run(run: &Path) {
    let mut written = file_record::checksums(run);
    written.retain(|name, _| saved::is_document(name));
    let _ = fs::remove_file(run.join(RECORD));
    record_files(run, written);
}

/// Gives a run that was cut off a record of all its files, unless it has one. Files that appear later are the user's.
pub fn record_run(run: &Path) {
    if !has_record(run) {
        record_files(run, changes::Contents::read(run).0);
    }
}

/// Lists the files of `run`, with the checksums that are `known` and those of the files that are no documents.
fn record_files(run: &Path, known: BTreeMap<PathBuf, Vec<Checksum>>) {
    let mut files = Vec::new();
    walk(run, run, &mut files);
    let names = files.iter().flat_map(|file| file.path().strip_prefix(run).map(Path::to_owned));
    let names = Vec::from_iter(names.filter(|name| name != EARLY_CHECKSUMS));
    let known = known.iter().flat_map(|(name, all)| all.iter().map(|it| (name.clone(), *it)));
    if file_record::append(run, &names, &Vec::from_iter(known)).is_err() {
        // Without a record the names of the files count, which misses fewer than a part of the list.
        let _ = fs::remove_file(run.join(RECORD));
        return;
    }
    let _ = fs::remove_file(run.join(EARLY_CHECKSUMS));
    // A file without a checksum counts as unchanged.
    let _ = changes::add_checksums(run, Vec::new());
}

/// Gives `copy`, which has some files of the folder `original`, a record of these files and of their new content.
pub fn record_copy(original: &Path, copy: &Path) -> anyhow::Result<()> {
    let Some(names) = read(original) else { return Ok(()) };
    let mut names = Vec::from_iter(names.iter().map(|name| usual_name(name)));
    // Runs create the pool when they need it.
    names.retain(|name| name == super::KEPT_FILES_POOL || copy.join(name).exists());
    fs::create_dir_all(copy).with_context(|| format!("cannot create {}", copy.display()))?;
    append(copy, &names)?;
    changes::record_copied_contents(copy)
        .with_context(|| format!("cannot write {}", copy.join(RECORD).display()))
}

/// Gives the folder of a campaign its record, if it has none yet.
pub fn adopt_campaign(folder: &Path) -> anyhow::Result<()> {
    if has_record(folder) { Ok(()) } else { append(folder, &of_released_campaign(folder)) }
}

/// The existing files of the campaign in `folder`, with those of its runs, oldest first.
pub fn of_campaign(folder: &Path) -> Vec<OwnFile> {
    let mut files = Vec::new();
    list(folder, read(folder).unwrap_or_else(|| of_released_campaign(folder)), &mut files);
    files
}

/// The existing files in a `folder` that Breakwater is known to have created, such as that of a run.
pub fn list_below(folder: &Path) -> Vec<OwnFile> {
    let mut files = Vec::new();
    match read(folder) {
        Some(names) => list(folder, names, &mut files),
        None => walk(folder, folder, &mut files),
    }
    files
}

/// Deletes those of `files` that the user has not changed, newest first, and the folders up to `folder` that are
/// empty afterwards.
pub fn remove(folder: &Path, files: &[OwnFile]) -> anyhow::Result<()> {
    let (unchanged, changed) = split_changed(files);
    changes::save_unverified(&unchanged)?;
    // What stays of a run must still be known as the user's when the rest is gone.
    changed.iter().filter(|file| is_run(&file.owner)).for_each(|file| record_run(&file.owner));
    let (records, others): (Vec<_>, Vec<_>) = unchanged.into_iter().partition(|it| it.is_record());
    others.iter().rev().try_for_each(|file| delete(&file.path(), &file.owner))?;
    // Without its record, a later command would take the user's files in a folder for Breakwater's.
    let is_listed_above =
        folder.canonicalize().is_ok_and(|it| file_record::enclosing(&it).is_some());
    for record in records.iter().rev() {
        let is_needed = changed.iter().any(|file| file.owner.starts_with(&record.owner))
            || is_listed_above && children(&record.owner).len() > 1;
        if !is_needed {
            delete(&record.path(), folder)?;
        }
    }
    files.iter().rev().for_each(|file| remove_empty(&file.owner, folder));
    remove_empty(folder, folder);
    Ok(())
}

/// Deletes a file or folder, and the folders up to `root` that are empty afterwards.
fn delete(path: &Path, root: &Path) -> anyhow::Result<()> {
    match if is_folder(path) { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        removed => removed.with_context(|| format!("cannot remove {}", path.display()))?,
    }
    remove_empty(path.parent().unwrap_or(root), root);
    Ok(())
}

/// Removes `folder` and its parents up to `root`, as far as they are empty.
fn remove_empty(folder: &Path, root: &Path) {
    let _ = folder.ancestors().take_while(|it| it.starts_with(root)).try_for_each(fs::remove_dir);
}

/// Deletes the recorded files in `folder`. If it has no record, as the parent of several runs has not,
/// does so in each of its subfolders.
pub fn delete_recorded_files(folder: &Path) -> anyhow::Result<()> {
    if has_record(folder) {
        return remove(folder, &list_below(folder));
    }
    children(folder)
        .iter()
        .filter(|it| is_folder(it))
        .try_for_each(|it| delete_recorded_files(it))?;
    remove(folder, &[])
}

/// The nearest folder above `path` that has a record, and the path below it. `None` also inside a run that has
/// no record yet. Creates the parent of `path`.
fn enclosing_record(path: &Path) -> io::Result<Option<OwnFile>> {
    let path = std::path::absolute(path)?;
    let parent = path.parent().unwrap_or(&path);
    fs::create_dir_all(parent)?;
    let path = parent.canonicalize()?.join(path.file_name().unwrap_or_default());
    let found = file_record::enclosing(&path)
        .filter(|(owner, _)| !path.ancestors().skip(1).take_while(|it| it != owner).any(is_run));
    Ok(found.map(|(owner, name)| OwnFile { owner: owner.into(), name: name.into() }))
}

fn append(folder: &Path, names: &[impl AsRef<Path>]) -> anyhow::Result<()> {
    // An addition changes the time of the record, from which edits in an older folder are recognised.
    changes::adopt(folder)
        .and_then(|()| file_record::append(folder, names, &[]))
        .with_context(|| format!("cannot write {}", folder.join(RECORD).display()))
}

fn list(owner: &Path, names: Vec<PathBuf>, files: &mut Vec<OwnFile>) {
    // A record may come from another machine, and must lead out of its folder neither by `..` nor by a link.
    let is_inside =
        |name: &&PathBuf| name.components().all(|it| matches!(it, Component::Normal(_)));
    let is_of_run = is_run(owner);
    for name in names.iter().filter(is_inside).filter(|name| name.file_name().is_some()) {
        let mut parents = Vec::from_iter(name.ancestors().skip(1).filter(|it| !it.is_empty()));
        parents.reverse();
        let reached = parents.iter().take_while(|it| is_folder(&owner.join(it))).count();
        let path = owner.join(name);
        if reached < parents.len() || path.symlink_metadata().is_err() {
            // The file is gone, and may have left an empty folder behind.
            let left = parents[..reached].last().filter(|it| is_empty(&owner.join(it)));
            files.extend(left.map(|name| OwnFile { owner: owner.into(), name: name.into() }));
        } else if is_of_run && is_plain_folder(owner, name) && !has_record(&path) && !is_run(&path)
        {
            // A run lists such a folder only if it was empty, so whatever it has now is the user's.
        } else {
            visit(owner, name.clone(), files);
        }
    }
}

/// Finds the files in a `folder` that has no record. In a run, only the names that runs use count, because
/// the user may have saved notes there while it ran.
fn walk(owner: &Path, folder: &Path, files: &mut Vec<OwnFile>) {
    let is_run = is_run(owner);
    for child in children(folder) {
        let name = child.trim_prefix(owner);
        if !is_run || run_files::kind(name).is_some() {
            visit(owner, name.to_owned(), files);
        }
    }
}

fn visit(owner: &Path, name: PathBuf, files: &mut Vec<OwnFile>) {
    let path = owner.join(&name);
    if !is_plain_folder(owner, &name) {
        files.push(OwnFile { owner: owner.into(), name });
    } else if has_record(&path) || is_run(&path) {
        files.append(&mut list_below(&path));
    } else {
        walk(owner, &path, files);
    }
}

/// Whether `name` is a folder with entries that are listed one by one.
fn is_plain_folder(owner: &Path, name: &Path) -> bool {
    // The names of kept files are hashes of their content, and a node may give its files any name.
    let is_one_piece = name.ends_with(super::KEPT_FILES)
        || name.ends_with(super::KEPT_FILES_POOL)
        || is_of_node(name);
    let path = owner.join(name);
    !is_one_piece && is_folder(&path) && !is_empty(&path)
}

/// Whether `name` lies directly in the folder of a node, as `nodes/n1/data` does.
fn is_of_node(name: &Path) -> bool {
    name.iter().nth_back(2).is_some_and(|part| part == "nodes")
}

fn is_empty(folder: &Path) -> bool {
    fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none())
}

pub fn is_run(folder: &Path) -> bool {
    folder.join("run.json").exists()
}

fn children(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.sort();
    paths
}

/// False for a symbolic link to a folder.
fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}
