//! Detects which of Breakwater's files the user has changed.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use report::file_record::{self, Checksum, RECORD};

use super::saved::{is_document, save};
use super::{OwnFile, is_folder, is_of_node, is_run};

/// Breakwater writes a scenario or a Markdown page within this time of some other file in its folder.
const WRITING_TIME: Duration = Duration::from_secs(2);

/// The contents that Breakwater has given to the files of one folder.
pub(super) struct Contents(pub(super) BTreeMap<PathBuf, Vec<Checksum>>);

impl Contents {
    pub(super) fn read(folder: &Path) -> Contents {
        let mut checksums = file_record::checksums(folder);
        if checksums.is_empty() {
            let edited = edited_by_time(folder).into_iter();
            checksums.extend(edited.map(|name| (name, vec![Checksum::UNKNOWN])));
        }
        Contents(checksums)
    }

    pub(super) fn has(&self, name: &Path, checksum: Checksum) -> bool {
        self.0.get(name).is_some_and(|known| known.contains(&checksum))
    }

    /// False for a file without a checksum, which a process was still writing or an older release has written.
    pub(super) fn is_changed(&self, file: &OwnFile) -> bool {
        self.0.contains_key(&file.name)
            && !Checksum::of_path(&file.path()).is_some_and(|now| self.has(&file.name, now))
    }
}

/// Splits `files` into those that are as Breakwater wrote them, and those that the user has changed.
pub fn split_changed(files: &[OwnFile]) -> (Vec<&OwnFile>, Vec<&OwnFile>) {
    let mut contents = BTreeMap::new();
    files.iter().partition(|file| {
        !contents.entry(&file.owner).or_insert_with(|| Contents::read(&file.owner)).is_changed(file)
    })
}

/// Saves the documents among `files` that have no checksum. Call it before they are replaced or deleted.
pub(super) fn save_unverified(files: &[&OwnFile]) -> io::Result<()> {
    let mut checksums = BTreeMap::new();
    for file in files.iter().filter(|file| is_document(&file.name) && file.path().is_file()) {
        let known =
            checksums.entry(&file.owner).or_insert_with(|| file_record::checksums(&file.owner));
        if !known.contains_key(&file.name) {
            save(&file.path())?;
        }
    }
    Ok(())
}

/// Records the present content of the listed files and the nodes' data in `folder` as Breakwater's, apart from
/// documents. Call it right after the process that wrote them has ended.
pub fn record_contents(folder: &Path) -> io::Result<()> {
    record_present(folder, |name| !is_document(name))
}

/// Like [`record_contents`], with the documents, for a `folder` of copies that this process has just made.
pub(super) fn record_copied_contents(folder: &Path) -> io::Result<()> {
    record_present(folder, |_| true)
}

fn record_present(folder: &Path, is_wanted: fn(&Path) -> bool) -> io::Result<()> {
    let known = Contents(file_record::checksums(folder));
    let mut present = checksums(folder, |name| {
        is_wanted(name) && (is_of_node(name) || !is_folder(&folder.join(name)))
    });
    present.retain(|(name, checksum)| !known.has(name, *checksum));
    append(folder, &present)
}

/// Adds checksums to a record that has none yet. The nodes' data get none, because a run may still have them
/// mounted.
pub(super) fn adopt(folder: &Path) -> io::Result<()> {
    if !file_record::exists(folder) || !file_record::checksums(folder).is_empty() {
        return Ok(());
    }
    add_checksums(folder, edited_by_time(folder))
}

/// Records the present content of the listed files in `folder`, apart from documents, and marks the `edited`
/// documents as the user's.
pub(super) fn add_checksums(folder: &Path, edited: Vec<PathBuf>) -> io::Result<()> {
    let mut all = checksums(folder, |name| folder.join(name).is_file() && !is_document(name));
    all.extend(edited.into_iter().map(|name| (name, Checksum::UNKNOWN)));
    append(folder, &all)
}

pub(super) fn append(folder: &Path, checksums: &[(PathBuf, Checksum)]) -> io::Result<()> {
    if checksums.is_empty() { Ok(()) } else { file_record::append(folder, &[""; 0], checksums) }
}

fn checksums(folder: &Path, is_wanted: impl Fn(&Path) -> bool) -> Vec<(PathBuf, Checksum)> {
    let names = file_record::names(folder).into_iter().flatten();
    let wanted = names.filter(|name| name != RECORD && is_wanted(name));
    wanted.filter_map(|name| Some((name.clone(), Checksum::of_path(&folder.join(name))?))).collect()
}

/// The scenarios and Markdown pages that are younger than all other files in the record of `folder`. In a
/// record without checksums, only these times show an edit. In a run without a record, only the scenario counts.
/// Times miss edits, so they choose only what stays in place, and the other documents are saved.
fn edited_by_time(folder: &Path) -> Vec<PathBuf> {
    let modified = |name: &PathBuf| -> Option<SystemTime> {
        folder.join(name).symlink_metadata().ok().filter(|it| it.is_file())?.modified().ok()
    };
    let of_run = ["facts.json", "history.jsonl", "run.json", crate::scenario::FILE];
    let of_run = || Vec::from_iter(of_run.iter().filter(|_| is_run(folder)).map(PathBuf::from));
    let names = file_record::names(folder).unwrap_or_else(of_run).into_iter();
    let (mut edited, others): (Vec<_>, Vec<_>) =
        names.partition(|name| name.extension().is_some_and(|it| it == "toml" || it == "md"));
    let last_write = others.iter().filter_map(modified).max();
    edited.retain(|name| modified(name) > last_write.map(|time| time + WRITING_TIME));
    edited
}
